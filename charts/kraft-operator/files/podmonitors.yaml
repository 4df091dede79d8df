apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: manager
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: kraft-operator
      app.kubernetes.io/component: manager
  podMetricsEndpoints:
  - port: metrics
    honorLabels: true # namespace is the quorum's, not the operator's
---
# The members and backups of all quorums in all namespaces. Their metrics get the labels namespace, quorum and pod.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: members
spec:
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: metadataquorum
    matchExpressions:
    - {key: app.kubernetes.io/component, operator: In, values: [member, backup]}
  podMetricsEndpoints:
  - port: health
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_label_kraft_operator_io_quorum]
      targetLabel: quorum
---
# The sidecars that run quorum sync or serve. Give their Pods this label, and name the port of --health "sync".
# Writers get the same label, and name their ports "apply" and "git-sync".
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: sidecars
spec:
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      kraft-operator.io/sync: "true"
  podMetricsEndpoints:
  - port: sync
  - port: apply
    relabelings: # so that an alert finds the containers of a writer that are down
    - sourceLabels: [__meta_kubernetes_pod_container_port_name]
      targetLabel: kraft_writer
  - port: git-sync
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_container_port_name]
      targetLabel: kraft_writer
