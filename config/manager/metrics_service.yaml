# The operator's own metrics: docs/metrics.md. Only the replica that holds the lease reports quorum metrics.
apiVersion: v1
kind: Service
metadata:
  name: metrics
  namespace: system
  annotations: # for a Prometheus that is set up to find Services by them
    prometheus.io/scrape: "true"
    prometheus.io/port: "8080"
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: kraft-operator
    app.kubernetes.io/component: manager
  ports:
  - name: metrics
    port: 8080
    targetPort: metrics
    protocol: TCP
