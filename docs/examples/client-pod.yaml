# quorum and kcat for the quorum orders, logged in as its administrator. See docs/operations.md.
apiVersion: v1
kind: Pod
metadata:
  name: orders-client
  labels: {orders-client: "true"} # for the NetworkPolicy in docs/security.md
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: quorum
    image: registry.example.com/kraft-operator:0.18.0
    # The image has no sleep, so it follows an unused prefix. That goes on during an outage.
    command: [/quorum, sync, unused/, /files]
    env:
    - {name: QUORUM_COMMAND_CONFIG, value: /etc/orders/client.properties}
    - {name: QUORUM_CONTROLLER_COMMAND_CONFIG, value: /etc/orders/admin.properties}
    - {name: QUORUM_BOOTSTRAP_CONTROLLER, value: "orders-peers:9093"}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: orders, mountPath: /etc/orders}, {name: files, mountPath: /files}]
  - name: kcat
    image: edenhill/kcat:1.7.1
    command: [sleep, 1d]
    env:
    - {name: KCAT_CONFIG, value: /etc/orders/librdkafka.properties}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: orders, mountPath: /etc/orders}]
  volumes:
  - {name: orders, secret: {secretName: orders-user-ops}}
  - {name: files, emptyDir: {}}
