{{- include "kraft.defaults" . }}
{{- $selector := dict "app.kubernetes.io/name" "kraft-operator" "app.kubernetes.io/component" "manager" }}
{{- $named := dict "root" . "name" (printf "%s-controller-manager" (include "kraft.name" .)) "namespace" .Release.Namespace }}
{{- if and (eq .Values.image.repository "controller") (has .Values.image.pullPolicy (list "" "Always")) }}
{{- fail "image.repository is not set. `make push IMAGE=registry.example.com/kraft-operator:v1` makes the image and dist/install/values.yaml, which names it: add --values dist/install/values.yaml" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "kraft.metadata" $named | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml (merge (dict "app.kubernetes.io/part-of" "kraft-operator") $selector .Values.podLabels .Values.commonLabels) | nindent 8 }}
      annotations: {{- toYaml (merge (dict "kubectl.kubernetes.io/default-container" "manager") .Values.podAnnotations .Values.commonAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "kraft.account" . | quote }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: 30
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
      - name: manager
        image: {{ include "kraft.image" . | quote }}
        {{- with .Values.image.pullPolicy }}
        imagePullPolicy: {{ . }}
        {{- end }}
        command: [/manager]
        args:
        - --leader-elect
        - --quorum-image=$(QUORUM_IMAGE)
        {{- if ne (toString .Values.dnsCacheTTL) "30s" }}
        - --dns-cache-ttl={{ .Values.dnsCacheTTL }}
        {{- end }}
        {{- with .Values.logLevel }}
        - --log-level={{ . }}
        {{- end }}
        {{- with .Values.watchNamespaces }}
        - --watch-namespaces={{ join "," . }}
        {{- end }}
        {{- with .Values.imagePullSecrets }}
        - --image-pull-secrets={{ range $i, $secret := . }}{{ if $i }},{{ end }}{{ $secret.name }}{{ end }}
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        - name: QUORUM_IMAGE
          value: ""
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: metrics
          containerPort: 8080
          protocol: TCP
        - name: probes
          containerPort: 8081
          protocol: TCP
        livenessProbe:
          httpGet:
            path: /healthz
            port: probes
          initialDelaySeconds: 10
          periodSeconds: 20
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 5
        resources: {{- toYaml .Values.resources | nindent 10 }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "kraft.metadata" (dict "root" . "name" (printf "%s-metrics" (include "kraft.name" .)) "namespace" .Release.Namespace
  "annotations" (dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080")) | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
  - name: metrics
    port: 8080
    targetPort: metrics
    protocol: TCP
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "kraft.metadata" $named | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
{{- end }}
