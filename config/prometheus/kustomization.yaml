# For clusters with the Prometheus Operator: what to scrape, and the alerts of docs/metrics.md.
#
#   kubectl apply -k config/prometheus
#
# If your Prometheus selects objects by a label, such as `release`, add it with an overlay's `labels`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kraft-operator-system
namePrefix: kraft-operator-
labels:
- pairs:
    app.kubernetes.io/part-of: kraft-operator
resources:
- podmonitors.yaml
- alerts.yaml
