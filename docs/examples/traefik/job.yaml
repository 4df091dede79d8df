# Writes the routes to the quorum. A Job is immutable, so the annotations tell Flux and Argo CD to replace it.
apiVersion: batch/v1
kind: Job
metadata:
  name: apply-routes
  annotations:
    kustomize.toolkit.fluxcd.io/force: enabled
    argocd.argoproj.io/hook: Sync
spec:
  template:
    spec:
      restartPolicy: OnFailure
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: apply
        image: registry.example.com/kraft-operator:0.4.0
        command: [/quorum, apply, /routes, --prefix=routes/, --prune, --command-config=/etc/orders/client.properties]
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: routes, mountPath: /routes}, {name: orders, mountPath: /etc/orders}]
      volumes:
      - {name: routes, configMap: {name: routes}}
      - {name: orders, secret: {secretName: orders-user-app}}
