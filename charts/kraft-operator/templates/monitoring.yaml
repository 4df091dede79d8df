{{- include "kraft.defaults" . }}
{{- $name := include "kraft.name" . }}
{{- with .Values.monitoring }}
{{- $objects := list }}
{{- if .podMonitors.enabled }}
  {{- range splitList "\n---\n" ($.Files.Get "files/podmonitors.yaml") }}
    {{- $monitor := fromYaml . }}
    {{- if and (eq $monitor.metadata.name "members") $.Values.watchNamespaces }}
      {{- $_ := set $monitor.spec "namespaceSelector" (dict "matchNames" $.Values.watchNamespaces) }}
    {{- end }}
    {{- $objects = append $objects (dict "object" $monitor "labels" $.Values.monitoring.podMonitors.labels) }}
  {{- end }}
{{- end }}
{{- if .alerts.enabled }}
  {{- $objects = append $objects (dict "object" (fromYaml ($.Files.Get "files/alerts.yaml")) "labels" .alerts.labels) }}
{{- end }}
{{- if .dashboard.enabled }}
  {{- $file := "metadata-quorums.json" }}
  {{- $map := dict "apiVersion" "v1" "kind" "ConfigMap" "metadata" (dict "name" "dashboard") "data" (dict $file ($.Files.Get (printf "files/%s" $file))) }}
  {{- $objects = append $objects (dict "object" $map "labels" .dashboard.labels) }}
{{- end }}
{{- range $objects }}
  {{- $_ := set .object "metadata" (fromYaml (include "kraft.metadata" (dict "root" $ "name" (printf "%s-%s" $name .object.metadata.name) "namespace" $.Release.Namespace "labels" .labels))) }}
---
{{ toYaml .object }}
{{- end }}
{{- end }}
