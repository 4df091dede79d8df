# Of the objects that this template names, only the ConfigMap and the Secret "present" exist.
spec:
  voters: {replicas: 1}
  podTemplate:
    spec:
      readinessGates: [{conditionType: example.com/registered}]
      initContainers:
      - {name: prepare, image: example.com/prepare}
      - {name: proxy, image: example.com/proxy, restartPolicy: Always}
      containers:
      - {name: logs, image: example.com/logs}
      - name: quorum
        envFrom: [{configMapRef: {name: absent}}, {secretRef: {name: present}}]
        env:
        - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
        - {name: ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
        - {name: GOMEMLIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
        - {name: TOKEN, valueFrom: {secretKeyRef: {name: absent, key: token}}}
        - {name: FORMAT, valueFrom: {configMapKeyRef: {name: present, key: format}}}
        volumeMounts:
        - {name: info, mountPath: /var/lib/q, readOnly: true} # the data directory starts with these characters
        - {name: token, mountPath: /token}
        - {name: vault, mountPath: /vault}
        - {name: items, mountPath: /items}
        - {name: secret, mountPath: /secret}
        - {name: secret, mountPath: /format, subPath: format}
        - {name: absent-config, mountPath: /absent/config}
        - {name: absent-secret, mountPath: /absent/secret}
        - {name: absent-claim, mountPath: /absent/claim}
      volumes:
      - name: info
        downwardAPI:
          items:
          - {path: pod/labels, fieldRef: {fieldPath: metadata.labels}}
          - {path: memory, resourceFieldRef: {containerName: quorum, resource: limits.memory}}
      - {name: token, projected: {sources: [{serviceAccountToken: {path: token}}]}}
      - {name: vault, csi: {driver: secrets-store.csi.k8s.io}}
      - {name: items, configMap: {name: present, items: [{key: format, path: log/format}]}}
      - {name: secret, secret: {secretName: present}}
      - {name: absent-config, configMap: {name: absent}}
      - {name: absent-secret, secret: {secretName: absent}}
      - {name: absent-claim, persistentVolumeClaim: {claimName: absent}}
