# The image contains both programs. Members use it too, unless their MetadataQuorum sets spec.image.
# `make push IMAGE=registry.example.com/kraft-operator:v1` builds it and writes these values to dist/install/values.yaml.
image:
  repository: controller
  tag: latest
  digest: "" # sha256:…; takes precedence over the tag
  pullPolicy: "" # Kubernetes' own default: Always for tag latest, else IfNotPresent
# Pull Secrets for the operator and the members. Each namespace with a quorum needs its own copy.
imagePullSecrets: [] # - name: registry-login

# One replica is the leader and the others stand by. With more than one, a PDB keeps a drain from evicting two at once.
replicas: 1
podDisruptionBudget:
  enabled: true

# Namespaces in which the operator works. Empty means all, with a ClusterRole. Otherwise it gets a Role in each of them,
# and they have to exist.
watchNamespaces: []

logLevel: "" # DEBUG, INFO (the default), WARN or ERROR

# How long clients may resolve a replaced Pod's name to its old address. Drains and an update's handoff wait that long.
# 0s turns the waits off.
dnsCacheTTL: 30s

resources:
  requests:
    cpu: 100m
    memory: 64Mi
  limits:
    memory: 256Mi

# Scheduling of the operator. For members, use each quorum's podTemplate.
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: "" # such as system-cluster-critical

# common* apply to every object of this chart, pod* only to the operator's Pods. Neither applies to the objects of quorums.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

# The prefix of object names. Default: the release name.
fullnameOverride: ""

serviceAccount:
  create: true
  name: "" # an existing ServiceAccount, with create: false
  annotations: {}

rbac:
  # Create the operator's roles and bindings.
  create: true
  # Add MetadataQuorums to the built-in roles view, edit and admin.
  aggregateClusterRoles: true

crds:
  # The CRDs are ordinary objects of the release, so `helm upgrade` upgrades them. They are kept on uninstall, because
  # deleting them would delete every MetadataQuorum. Existing CRDs that the release does not own are left unchanged.
  install: true

# podMonitors and alerts need the Prometheus Operator, and dashboard needs Grafana's sidecar. Set the labels that they
# select by, such as `release: prometheus`.
monitoring:
  podMonitors: # for the operator and for all members
    enabled: false
    labels: {}
  alerts:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

podSecurityContext:
  runAsNonRoot: true # as the image's user, or as one that the cluster assigns
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

extraArgs: [] # of the operator: /manager --help lists them
extraEnv: [] # such as HTTPS_PROXY
