# Traefik reads its routes from /files, which the sidecar keeps current. Traefik starts when routes.yaml is there.
# ../kustomization.yaml generates the fallback for a start during an outage.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: traefik
spec:
  selector:
    matchLabels: {app: traefik}
  template:
    metadata:
      labels:
        app: traefik
        kraft-operator.io/sync: "true" # for the PodMonitor, which scrapes the port "sync"
        orders-client: "true" # for the NetworkPolicy
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      initContainers:
      - name: sync
        image: registry.example.com/kraft-operator:0.18.0
        restartPolicy: Always
        command: [/quorum, sync, routes/, /files, --require=routes.yaml, --fallback=/fallback,
          "--health=:8081", --command-config=/etc/orders/client.properties]
        # Read from a member in this zone. Kubernetes sets the label since 1.35; without it, the sidecar reads in any zone.
        args: ["--rack=$(ZONE)"]
        env: [{name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}]
        ports: [{name: sync, containerPort: 8081}]
        # There is no readinessProbe, so that no change of the keys takes all Pods out of service.
        startupProbe: {httpGet: {path: /readyz, port: 8081}, periodSeconds: 1, failureThreshold: 600}
        volumeMounts: [{name: files, mountPath: /files}, {name: orders, mountPath: /etc/orders}, {name: fallback, mountPath: /fallback}]
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
        resources: {requests: {cpu: 10m, memory: 32Mi}}
      containers:
      - name: traefik
        image: traefik:v3.7
        args:
        - --entrypoints.web.address=:8000
        - --providers.file.directory=/files
        - --providers.providersThrottleDuration=10ms # by default, Traefik applies one change every two seconds
        volumeMounts: [{name: files, mountPath: /files, readOnly: true}]
        securityContext: {runAsUser: 1000, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumes:
      - {name: files, emptyDir: {}}
      - name: orders # with items, the Pod waits until the operator has filled the Secret
        secret: {secretName: orders-user-reader, items: [{key: client.properties, path: client.properties}]}
      - {name: fallback, configMap: {name: routes-fallback, optional: true}}
