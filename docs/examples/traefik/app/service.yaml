# quorum apply --wait finds the sidecars through this Service, including those of Pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: traefik-sync
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: traefik}
  ports: [{name: sync, port: 8081}]
