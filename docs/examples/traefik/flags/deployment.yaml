# Keeps the keys below flags/ equal to the ConfigMap. The Pod is ready once it has written them.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apply-flags
spec:
  replicas: 1 # a prefix has one writer
  strategy: {type: Recreate} # the previous commit's Pod would undo the new one's writes
  selector:
    matchLabels: {app: apply-flags}
  template:
    metadata:
      labels: {app: apply-flags, orders-client: "true", kraft-operator.io/sync: "true"}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: apply
        image: registry.example.com/kraft-operator:0.18.0
        command: [/quorum, apply, /flags, --prefix=flags/, --prune, --watch, "--health=:8081"]
        args: [--command-config=/etc/orders/client.properties]
        ports: [{name: apply, containerPort: 8081}]
        readinessProbe: {httpGet: {path: /readyz, port: 8081}, periodSeconds: 1}
        volumeMounts: [{name: flags, mountPath: /flags}, {name: orders, mountPath: /etc/orders}]
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
        resources: {requests: {cpu: 10m, memory: 64Mi}}
      volumes:
      - {name: flags, configMap: {name: flags}}
      - name: orders # with items, the Pod waits until the operator has filled the Secret
        secret: {secretName: orders-user-flags, items: [{key: client.properties, path: client.properties}]}
