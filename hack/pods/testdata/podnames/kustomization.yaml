# The sample quorum, whose members advertise the names of their Pods.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../../../config/samples]
patches:
- patch: |
    apiVersion: kraft-operator.io/v1alpha1
    kind: MetadataQuorum
    metadata: {name: orders}
    spec: {advertisedAddress: Pod}
