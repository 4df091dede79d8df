{{/* `helm upgrade --reuse-values` passes the previous chart's values, which may lack newer keys. This fills in their
defaults. resources has always existed, so if it is missing, the user set it to null on purpose. */}}
{{- define "kraft.defaults" -}}
{{- range $key, $default := omit (fromYaml (.Files.Get "files/values.yaml")) "resources" }}
  {{- if not (hasKey $.Values $key) }}
    {{- $_ := set $.Values $key $default }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The prefix of all object names. */}}
{{- define "kraft.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "kraft.account" -}}
{{ .Values.serviceAccount.name | default (printf "%s-controller-manager" (include "kraft.name" .)) }}
{{- end }}

{{- define "kraft.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag }}{{ end }}
{{- end }}
{{- end }}

{{/* The metadata of an object. Called with a dict: root, name, and if there are any namespace, labels, annotations. */}}
{{- define "kraft.metadata" -}}
{{- $metadata := dict "name" .name "labels" (merge (dict "app.kubernetes.io/part-of" "kraft-operator") (.labels | default dict) .root.Values.commonLabels) }}
{{- with .namespace }}
  {{- $_ := set $metadata "namespace" . }}
{{- end }}
{{- with merge (dict) (.annotations | default dict) .root.Values.commonAnnotations }}
  {{- $_ := set $metadata "annotations" . }}
{{- end }}
{{- toYaml $metadata }}
{{- end }}
