apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata:
  name: orders
  namespace: NAMESPACE
  uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
spec:
  image: quorum.test/quorum:b
  observers:
    replicas: 1
  raft:
    electionBackoffMax: 300ms
    electionTimeout: 800ms
    fetchTimeout: 1.5s
    requestTimeout: 1.5s
  rollout:
    minReadySeconds: 0
status:
  clusterID: kqQ5urOaSz2Algh72Fp1Hg
  conditions:
  - lastTransitionTime: "2026-12-24T15:31:12Z"
    message: 1 leads, confirmed by a majority of 3 voters
    observedGeneration: 3
    reason: Available
    status: "True"
    type: QuorumAvailable
  - lastTransitionTime: "2026-12-24T15:31:12Z"
    message: the quorum's log exists
    observedGeneration: 3
    reason: Bootstrapped
    status: "True"
    type: Bootstrapped
  - lastTransitionTime: "2026-12-24T15:32:00Z"
    message: all gates hold for the member that would be replaced next
    observedGeneration: 3
    reason: Safe
    status: "True"
    type: SafeToRestart
  - lastTransitionTime: "2026-12-24T15:32:07Z"
    message: 3 voters and 1 observers run what the spec asks for
    observedGeneration: 3
    reason: UpToDate
    status: "True"
    type: Ready
  effective:
    observers: 1
    raft:
      appendLinger: 0s
      electionBackoffMax: 300ms
      electionTimeout: 800ms
      fetchTimeout: 1.5s
      requestTimeout: 1.5s
    rollout:
      catchUpTimeout: 10s
      maxPause: 250ms
      memberTimeout: 10m0s
      minReadySeconds: 0
      onMemberFailure: Pause
      strategy: InPlace
    segmentBytes: 1Gi
    storage:
      accessMode: ReadWriteOnce
      size: 1Gi
      whenDeleted: Retain
      whenScaled: Retain
    upgradePolicy: Manual
    voters: 3
  image: quorum.test/quorum:b
  leader:
    confirmedBy: 3
    epoch: 2
    nodeID: 1
    pod: orders-1
  members:
  - caughtUp: true
    claim: orders-0-2406ecf6
    directoryID: W5p2kWy5QWGuIzLDAbrgpQ
    lag: 0
    logEndOffset: 6
    node: podrunner
    nodeID: 0
    pod: orders-0
    ready: true
    revision: orders-3ad89ecdb6
    role: Voter
  - caughtUp: true
    claim: orders-1-34eec95f
    directoryID: Ji3iHx2KTJWT0MzpFhVrfQ
    lag: 0
    logEndOffset: 6
    node: podrunner
    nodeID: 1
    pod: orders-1
    ready: true
    revision: orders-3ad89ecdb6
    role: Voter
  - caughtUp: true
    claim: orders-2-a86f6ee4
    directoryID: zWIEsVtvSxulddFjQfG61w
    lag: 0
    logEndOffset: 6
    node: podrunner
    nodeID: 2
    pod: orders-2
    ready: true
    revision: orders-3ad89ecdb6
    role: Voter
  - caughtUp: true
    claim: orders-1000-d01f42fc
    directoryID: uDyZZjJIS9C9V42VYpiT-w
    lag: 0
    logEndOffset: 6
    node: podrunner
    nodeID: 1000
    pod: orders-1000
    ready: true
    revision: orders-3ad89ecdb6
    role: Observer
  observedGeneration: 3
  observers:
    ready: 1
    replicas: 1
    selector: kraft-operator.io/pool=observers,kraft-operator.io/quorum=orders
  quorum:
    contributing: 3
    highWatermark: 6
    logEndOffset: 6
    majority: 2
    maxLag: 0
    size: 3
  revision: orders-3ad89ecdb6
  rollout:
    completedAt: "2026-12-24T15:32:00Z"
    epoch: 2
    lastHandoff:
      at: "2026-12-24T15:31:45Z"
      from: 0
      fromEpoch: 1
      id: 1-2
      measuredBy: OldLeader
      outcome: Succeeded
      to: 1
      toEpoch: 2
      writeGap: 549.052367ms
    lastLeaderChange: "2026-12-24T15:31:45Z"
    revision: orders-3ad89ecdb6
    startedAt: "2026-12-24T15:31:17Z"
  summary:
    observers: 1/1
    updated: 4/4
    voters: 3/3
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    kraft-operator.io/cluster-id: kqQ5urOaSz2Algh72Fp1Hg
    kraft-operator.io/directory-id: W5p2kWy5QWGuIzLDAbrgpQ
    kraft-operator.io/formatted: 9aea2d9f-052a-49c4-8499-e55e206e5054
    kraft-operator.io/image: quorum.test/quorum:a
    kraft-operator.io/initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "0"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-0-2406ecf6
  namespace: NAMESPACE
  uid: 9aea2d9f-052a-49c4-8499-e55e206e5054
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    kraft-operator.io/cluster-id: kqQ5urOaSz2Algh72Fp1Hg
    kraft-operator.io/directory-id: Ji3iHx2KTJWT0MzpFhVrfQ
    kraft-operator.io/formatted: 5694bfb1-f5d0-4037-b33c-a9e4206b5610
    kraft-operator.io/image: quorum.test/quorum:a
    kraft-operator.io/initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "1"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-1-34eec95f
  namespace: NAMESPACE
  uid: 5694bfb1-f5d0-4037-b33c-a9e4206b5610
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    kraft-operator.io/cluster-id: kqQ5urOaSz2Algh72Fp1Hg
    kraft-operator.io/image: quorum.test/quorum:a
    kraft-operator.io/initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "1000"
    kraft-operator.io/pool: observers
    kraft-operator.io/quorum: orders
  name: orders-1000-d01f42fc
  namespace: NAMESPACE
  uid: 8331c278-263e-4c83-96c8-28066d592860
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    kraft-operator.io/cluster-id: kqQ5urOaSz2Algh72Fp1Hg
    kraft-operator.io/image: quorum.test/quorum:a
    kraft-operator.io/initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
    kraft-operator.io/parked: "true"
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "1001"
    kraft-operator.io/pool: observers
    kraft-operator.io/quorum: orders
  name: orders-1001-633614bf
  namespace: NAMESPACE
  uid: 120d37d6-7b88-4307-8693-a1d3750649c6
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    kraft-operator.io/cluster-id: kqQ5urOaSz2Algh72Fp1Hg
    kraft-operator.io/directory-id: zWIEsVtvSxulddFjQfG61w
    kraft-operator.io/formatted: e62872b0-8f60-427d-9caf-3a99fa07f8e3
    kraft-operator.io/image: quorum.test/quorum:a
    kraft-operator.io/initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "2"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-2-a86f6ee4
  namespace: NAMESPACE
  uid: e62872b0-8f60-427d-9caf-3a99fa07f8e3
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
  volumeMode: Filesystem
---
apiVersion: v1
data:
  quorum.properties: |
    node.id=${env:NODE_ID}
    cluster.id=kqQ5urOaSz2Algh72Fp1Hg
    observer.only=${env:OBSERVER_ONLY}
    process.roles=controller
    broker.rack=${env:RACK}
    config.revision=orders-04b109c895
    listeners=CONTROLLER://:9093,CLIENT://:9092,ADMIN://:9091,HEALTH://:8080
    advertised.listeners=CONTROLLER://${env:MEMBER_HOST}:9093,CLIENT://${env:MEMBER_HOST}:9092,ADMIN://${env:MEMBER_HOST}:9091,HEALTH://${env:MEMBER_HOST}:8080
    controller.listener.names=CONTROLLER
    controller.quorum.bootstrap.servers=orders-peers.NAMESPACE.svc:9093
    metadata.log.dir=/var/lib/quorum
    metadata.log.segment.bytes=1073741824
    controller.quorum.election.timeout.ms=800
    controller.quorum.election.backoff.max.ms=300
    controller.quorum.fetch.timeout.ms=1500
    controller.quorum.request.timeout.ms=1500
    controller.quorum.append.linger.ms=0
immutable: true
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-04b109c895
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: b529baf8-148c-40a4-b0b3-95c044ab3d68
---
apiVersion: v1
data:
  quorum.properties: |
    node.id=${env:NODE_ID}
    cluster.id=kqQ5urOaSz2Algh72Fp1Hg
    observer.only=${env:OBSERVER_ONLY}
    process.roles=controller
    broker.rack=${env:RACK}
    config.revision=orders-3ad89ecdb6
    listeners=CONTROLLER://:9093,CLIENT://:9092,ADMIN://:9091,HEALTH://:8080
    advertised.listeners=CONTROLLER://${env:MEMBER_HOST}:9093,CLIENT://${env:MEMBER_HOST}:9092,ADMIN://${env:MEMBER_HOST}:9091,HEALTH://${env:MEMBER_HOST}:8080
    controller.listener.names=CONTROLLER
    controller.quorum.bootstrap.servers=orders-peers.NAMESPACE.svc:9093
    metadata.log.dir=/var/lib/quorum
    metadata.log.segment.bytes=1073741824
    controller.quorum.election.timeout.ms=800
    controller.quorum.election.backoff.max.ms=300
    controller.quorum.fetch.timeout.ms=1500
    controller.quorum.request.timeout.ms=1500
    controller.quorum.append.linger.ms=0
immutable: true
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-3ad89ecdb6
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: d6f5bfea-4607-469a-9c3f-0b81d04c2011
---
apiVersion: v1
data:
  cluster-id: kqQ5urOaSz2Algh72Fp1Hg
  image: quorum.test/quorum:a
  initial-voters: '[{"nodeID":0,"claim":"orders-0-2406ecf6","directoryID":"W5p2kWy5QWGuIzLDAbrgpQ"},{"nodeID":1,"claim":"orders-1-34eec95f","directoryID":"Ji3iHx2KTJWT0MzpFhVrfQ"},{"nodeID":2,"claim":"orders-2-a86f6ee4","directoryID":"zWIEsVtvSxulddFjQfG61w"}]'
immutable: true
kind: ConfigMap
metadata:
  annotations:
    kraft-operator.io/seal: '[{"nodeID":0,"claimUID":"9aea2d9f-052a-49c4-8499-e55e206e5054"},{"nodeID":1,"claimUID":"5694bfb1-f5d0-4037-b33c-a9e4206b5610"},{"nodeID":2,"claimUID":"e62872b0-8f60-427d-9caf-3a99fa07f8e3"}]'
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-identity
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 979e7cf3-bc52-4a6e-be6c-68038a53ad95
---
apiVersion: apps/v1
data:
  image: quorum.test/quorum:a
  observer:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --config
        - /etc/quorum/quorum.properties
        command:
        - /quorum
        image: quorum.test/quorum:a
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 2
        name: quorum
        ports:
        - containerPort: 9093
          name: controller
          protocol: TCP
        - containerPort: 9092
          name: client
          protocol: TCP
        - containerPort: 9091
          name: admin
          protocol: TCP
        - containerPort: 8080
          name: health
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /var/lib/quorum
          name: data
        - mountPath: /etc/quorum
          name: config
          readOnly: true
      enableServiceLinks: false
      restartPolicy: Always
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-member
      subdomain: orders-peers
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: observers
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: observers
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: ""
      - configMap:
          name: orders-04b109c895
        name: config
  properties: |
    node.id=${env:NODE_ID}
    cluster.id=kqQ5urOaSz2Algh72Fp1Hg
    observer.only=${env:OBSERVER_ONLY}
    process.roles=controller
    broker.rack=${env:RACK}
    config.revision=orders-04b109c895
    listeners=CONTROLLER://:9093,CLIENT://:9092,ADMIN://:9091,HEALTH://:8080
    advertised.listeners=CONTROLLER://${env:MEMBER_HOST}:9093,CLIENT://${env:MEMBER_HOST}:9092,ADMIN://${env:MEMBER_HOST}:9091,HEALTH://${env:MEMBER_HOST}:8080
    controller.listener.names=CONTROLLER
    controller.quorum.bootstrap.servers=orders-peers.NAMESPACE.svc:9093
    metadata.log.dir=/var/lib/quorum
    metadata.log.segment.bytes=1073741824
    controller.quorum.election.timeout.ms=800
    controller.quorum.election.backoff.max.ms=300
    controller.quorum.fetch.timeout.ms=1500
    controller.quorum.request.timeout.ms=1500
    controller.quorum.append.linger.ms=0
  voter:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --config
        - /etc/quorum/quorum.properties
        command:
        - /quorum
        image: quorum.test/quorum:a
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 2
        name: quorum
        ports:
        - containerPort: 9093
          name: controller
          protocol: TCP
        - containerPort: 9092
          name: client
          protocol: TCP
        - containerPort: 9091
          name: admin
          protocol: TCP
        - containerPort: 8080
          name: health
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /var/lib/quorum
          name: data
        - mountPath: /etc/quorum
          name: config
          readOnly: true
      enableServiceLinks: false
      restartPolicy: Always
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-member
      subdomain: orders-peers
      terminationGracePeriodSeconds: 60
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: voters
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: voters
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: ""
      - configMap:
          name: orders-04b109c895
        name: config
kind: ControllerRevision
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-04b109c895
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: be228080-9124-4dd7-8729-16dd25a86d96
revision: 1
---
apiVersion: apps/v1
data:
  image: quorum.test/quorum:b
  observer:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --config
        - /etc/quorum/quorum.properties
        command:
        - /quorum
        image: quorum.test/quorum:b
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 2
        name: quorum
        ports:
        - containerPort: 9093
          name: controller
          protocol: TCP
        - containerPort: 9092
          name: client
          protocol: TCP
        - containerPort: 9091
          name: admin
          protocol: TCP
        - containerPort: 8080
          name: health
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /var/lib/quorum
          name: data
        - mountPath: /etc/quorum
          name: config
          readOnly: true
      enableServiceLinks: false
      restartPolicy: Always
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-member
      subdomain: orders-peers
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: observers
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: observers
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: ""
      - configMap:
          name: orders-3ad89ecdb6
        name: config
  properties: |
    node.id=${env:NODE_ID}
    cluster.id=kqQ5urOaSz2Algh72Fp1Hg
    observer.only=${env:OBSERVER_ONLY}
    process.roles=controller
    broker.rack=${env:RACK}
    config.revision=orders-3ad89ecdb6
    listeners=CONTROLLER://:9093,CLIENT://:9092,ADMIN://:9091,HEALTH://:8080
    advertised.listeners=CONTROLLER://${env:MEMBER_HOST}:9093,CLIENT://${env:MEMBER_HOST}:9092,ADMIN://${env:MEMBER_HOST}:9091,HEALTH://${env:MEMBER_HOST}:8080
    controller.listener.names=CONTROLLER
    controller.quorum.bootstrap.servers=orders-peers.NAMESPACE.svc:9093
    metadata.log.dir=/var/lib/quorum
    metadata.log.segment.bytes=1073741824
    controller.quorum.election.timeout.ms=800
    controller.quorum.election.backoff.max.ms=300
    controller.quorum.fetch.timeout.ms=1500
    controller.quorum.request.timeout.ms=1500
    controller.quorum.append.linger.ms=0
  voter:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --config
        - /etc/quorum/quorum.properties
        command:
        - /quorum
        image: quorum.test/quorum:b
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 2
        name: quorum
        ports:
        - containerPort: 9093
          name: controller
          protocol: TCP
        - containerPort: 9092
          name: client
          protocol: TCP
        - containerPort: 9091
          name: admin
          protocol: TCP
        - containerPort: 8080
          name: health
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /var/lib/quorum
          name: data
        - mountPath: /etc/quorum
          name: config
          readOnly: true
      enableServiceLinks: false
      restartPolicy: Always
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-member
      subdomain: orders-peers
      terminationGracePeriodSeconds: 60
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: voters
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            kraft-operator.io/pool: voters
            kraft-operator.io/quorum: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: ""
      - configMap:
          name: orders-3ad89ecdb6
        name: config
kind: ControllerRevision
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-3ad89ecdb6
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 272737e6-9c63-4e25-abd3-597d988a7a1d
revision: 2
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-member
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: afdac81e-c303-4eb5-ac17-882845786202
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-bootstrap
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 1a38775f-a5f1-4b16-aea0-d703c36809c1
spec:
  clusterIP: 10.0.0.238
  clusterIPs:
  - 10.0.0.238
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  ports:
  - name: client
    port: 9092
    protocol: TCP
    targetPort: client
  - name: controller
    port: 9093
    protocol: TCP
    targetPort: controller
  selector:
    app.kubernetes.io/component: member
    kraft-operator.io/quorum: orders
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/quorum: orders
  name: orders-peers
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 537c74f0-2bfe-477f-b5f9-b625e6d47229
spec:
  clusterIP: None
  clusterIPs:
  - None
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  ports:
  - name: controller
    port: 9093
    protocol: TCP
    targetPort: controller
  - name: client
    port: 9092
    protocol: TCP
    targetPort: client
  - name: admin
    port: 9091
    protocol: TCP
    targetPort: admin
  - name: health
    port: 8080
    protocol: TCP
    targetPort: health
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: member
    kraft-operator.io/quorum: orders
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/pool: observers
    kraft-operator.io/quorum: orders
  name: orders-observers
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: e6c7eb8a-50a4-47df-8055-e8d3cacf4ede
spec:
  minAvailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/component: member
      kraft-operator.io/pool: observers
      kraft-operator.io/quorum: orders
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-voters
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: c3c127fa-3e88-4567-bbca-2059e2745f73
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: member
      kraft-operator.io/pool: voters
      kraft-operator.io/quorum: orders
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/claim-uid: 9aea2d9f-052a-49c4-8499-e55e206e5054
    kraft-operator.io/revision: orders-04b109c895
  labels:
    app.kubernetes.io/component: format
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/format: "true"
    kraft-operator.io/node-id: "0"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-0-format
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: ef90d19a-eb6e-4b9e-ab4c-7e951e122032
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - format
    - --cluster-id
    - kqQ5urOaSz2Algh72Fp1Hg
    - --config
    - /etc/quorum/quorum.properties
    - --initial-controllers
    - 0@orders-0.orders-peers.NAMESPACE.svc:9093:W5p2kWy5QWGuIzLDAbrgpQ,1@orders-1.orders-peers.NAMESPACE.svc:9093:Ji3iHx2KTJWT0MzpFhVrfQ,2@orders-2.orders-peers.NAMESPACE.svc:9093:zWIEsVtvSxulddFjQfG61w
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "0"
    - name: MEMBER_HOST
      value: orders-0.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:a
    imagePullPolicy: IfNotPresent
    name: quorum
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-0-format
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Never
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-0-2406ecf6
  - configMap:
      defaultMode: 420
      name: orders-04b109c895
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/claim-uid: 5694bfb1-f5d0-4037-b33c-a9e4206b5610
    kraft-operator.io/revision: orders-04b109c895
  labels:
    app.kubernetes.io/component: format
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/format: "true"
    kraft-operator.io/node-id: "1"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-1-format
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: e2213e47-2e46-485a-9ca7-aadca98744b5
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - format
    - --cluster-id
    - kqQ5urOaSz2Algh72Fp1Hg
    - --config
    - /etc/quorum/quorum.properties
    - --initial-controllers
    - 0@orders-0.orders-peers.NAMESPACE.svc:9093:W5p2kWy5QWGuIzLDAbrgpQ,1@orders-1.orders-peers.NAMESPACE.svc:9093:Ji3iHx2KTJWT0MzpFhVrfQ,2@orders-2.orders-peers.NAMESPACE.svc:9093:zWIEsVtvSxulddFjQfG61w
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "1"
    - name: MEMBER_HOST
      value: orders-1.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:a
    imagePullPolicy: IfNotPresent
    name: quorum
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-1-format
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Never
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-1-34eec95f
  - configMap:
      defaultMode: 420
      name: orders-04b109c895
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/claim-uid: e62872b0-8f60-427d-9caf-3a99fa07f8e3
    kraft-operator.io/revision: orders-04b109c895
  labels:
    app.kubernetes.io/component: format
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/format: "true"
    kraft-operator.io/node-id: "2"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-2-format
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 03b583f6-ab96-486f-b6d6-c4933a239c12
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - format
    - --cluster-id
    - kqQ5urOaSz2Algh72Fp1Hg
    - --config
    - /etc/quorum/quorum.properties
    - --initial-controllers
    - 0@orders-0.orders-peers.NAMESPACE.svc:9093:W5p2kWy5QWGuIzLDAbrgpQ,1@orders-1.orders-peers.NAMESPACE.svc:9093:Ji3iHx2KTJWT0MzpFhVrfQ,2@orders-2.orders-peers.NAMESPACE.svc:9093:zWIEsVtvSxulddFjQfG61w
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "2"
    - name: MEMBER_HOST
      value: orders-2.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:a
    imagePullPolicy: IfNotPresent
    name: quorum
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-2-format
  nodeName: podrunner
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Never
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-2-a86f6ee4
  - configMap:
      defaultMode: 420
      name: orders-04b109c895
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/revision: orders-3ad89ecdb6
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "0"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-0
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: c4c1a0e0-2015-4199-a221-20a468456afe
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - run
    - --config
    - /etc/quorum/quorum.properties
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "0"
    - name: MEMBER_HOST
      value: orders-0.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:b
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 6
      httpGet:
        path: /livez
        port: health
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 2
    name: quorum
    ports:
    - containerPort: 9093
      name: controller
      protocol: TCP
    - containerPort: 9092
      name: client
      protocol: TCP
    - containerPort: 9091
      name: admin
      protocol: TCP
    - containerPort: 8080
      name: health
      protocol: TCP
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: health
        scheme: HTTP
      periodSeconds: 2
      successThreshold: 1
      timeoutSeconds: 2
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-0
  nodeName: podrunner
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-0-2406ecf6
  - configMap:
      defaultMode: 420
      name: orders-3ad89ecdb6
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/revision: orders-3ad89ecdb6
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "1"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-1
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 515a5792-6e01-4f01-ab55-ff7111cd2b4b
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - run
    - --config
    - /etc/quorum/quorum.properties
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "1"
    - name: MEMBER_HOST
      value: orders-1.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:b
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 6
      httpGet:
        path: /livez
        port: health
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 2
    name: quorum
    ports:
    - containerPort: 9093
      name: controller
      protocol: TCP
    - containerPort: 9092
      name: client
      protocol: TCP
    - containerPort: 9091
      name: admin
      protocol: TCP
    - containerPort: 8080
      name: health
      protocol: TCP
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: health
        scheme: HTTP
      periodSeconds: 2
      successThreshold: 1
      timeoutSeconds: 2
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-1
  nodeName: podrunner
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-1-34eec95f
  - configMap:
      defaultMode: 420
      name: orders-3ad89ecdb6
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/revision: orders-3ad89ecdb6
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "2"
    kraft-operator.io/pool: voters
    kraft-operator.io/quorum: orders
  name: orders-2
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 5e27e8f3-8c0f-41f9-bcd4-1c253b3f86a9
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - run
    - --config
    - /etc/quorum/quorum.properties
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "2"
    - name: MEMBER_HOST
      value: orders-2.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "false"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:b
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 6
      httpGet:
        path: /livez
        port: health
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 2
    name: quorum
    ports:
    - containerPort: 9093
      name: controller
      protocol: TCP
    - containerPort: 9092
      name: client
      protocol: TCP
    - containerPort: 9091
      name: admin
      protocol: TCP
    - containerPort: 8080
      name: health
      protocol: TCP
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: health
        scheme: HTTP
      periodSeconds: 2
      successThreshold: 1
      timeoutSeconds: 2
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-2
  nodeName: podrunner
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: voters
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-2-a86f6ee4
  - configMap:
      defaultMode: 420
      name: orders-3ad89ecdb6
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    kraft-operator.io/revision: orders-3ad89ecdb6
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kraft-operator
    app.kubernetes.io/name: metadataquorum
    app.kubernetes.io/part-of: kraft-operator
    kraft-operator.io/node-id: "1000"
    kraft-operator.io/pool: observers
    kraft-operator.io/quorum: orders
  name: orders-1000
  namespace: NAMESPACE
  ownerReferences:
  - apiVersion: kraft-operator.io/v1alpha1
    controller: true
    kind: MetadataQuorum
    name: orders
    uid: 02640bcc-c115-446f-a360-afe3ecea3c8e
  uid: 99963803-fe2f-44b6-9314-cfe2137ef560
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - run
    - --config
    - /etc/quorum/quorum.properties
    command:
    - /quorum
    env:
    - name: NODE_ID
      value: "1000"
    - name: MEMBER_HOST
      value: orders-1000.orders-peers.NAMESPACE.svc
    - name: OBSERVER_ONLY
      value: "true"
    - name: RACK
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.labels['topology.kubernetes.io/zone']
    image: quorum.test/quorum:b
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 6
      httpGet:
        path: /livez
        port: health
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 2
    name: quorum
    ports:
    - containerPort: 9093
      name: controller
      protocol: TCP
    - containerPort: 9092
      name: client
      protocol: TCP
    - containerPort: 9091
      name: admin
      protocol: TCP
    - containerPort: 8080
      name: health
      protocol: TCP
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: health
        scheme: HTTP
      periodSeconds: 2
      successThreshold: 1
      timeoutSeconds: 2
    resources:
      limits:
        memory: 512Mi
      requests:
        cpu: 100m
        memory: 256Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
    volumeMounts:
    - mountPath: /var/lib/quorum
      name: data
    - mountPath: /etc/quorum
      name: config
      readOnly: true
  dnsPolicy: ClusterFirst
  enableServiceLinks: false
  hostname: orders-1000
  nodeName: podrunner
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccount: orders-member
  serviceAccountName: orders-member
  subdomain: orders-peers
  terminationGracePeriodSeconds: 60
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
    tolerationSeconds: 300
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: observers
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        kraft-operator.io/pool: observers
        kraft-operator.io/quorum: orders
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: orders-1000-d01f42fc
  - configMap:
      defaultMode: 420
      name: orders-3ad89ecdb6
    name: config
