{{- include "kraft.defaults" . }}
{{- $name := include "kraft.name" . }}
{{- $account := dict "kind" "ServiceAccount" "name" (include "kraft.account" .) "namespace" .Release.Namespace }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "kraft.metadata" (dict "root" . "name" $account.name "namespace" .Release.Namespace "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
{{- end }}
{{- if .Values.rbac.create }}
{{- /* role.yaml is generated, and has one role for namespaces with quorums and one for the operator's own. With
watchNamespaces, the operator gets the first role in each of those namespaces, and no permissions in the others. */}}
{{- range splitList "\n---\n" (.Files.Get "files/role.yaml") }}
{{- $role := fromYaml . }}
{{- $places := list (dict "kind" $role.kind "name" (printf "%s-manager" $name) "namespace" $.Release.Namespace) }}
{{- if eq $role.kind "ClusterRole" }}
  {{- $places = list (dict "kind" $role.kind "name" (printf "%s-manager" $name)) }}
  {{- if $.Values.watchNamespaces }}
    {{- $places = list }}
    {{- range $.Values.watchNamespaces }}
      {{- $places = append $places (dict "kind" "Role" "name" (printf "%s-quorums" $name) "namespace" .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $places }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata: {{- include "kraft.metadata" (dict "root" $ "name" .name "namespace" .namespace) | nindent 2 }}
{{- /* Nodes and PersistentVolumes are not namespaced, so a Role cannot grant access to them. */}}
{{- $rules := list }}
{{- $kind := .kind }}
{{- range $role.rules }}
  {{- if or (eq $kind "ClusterRole") (without .resources "nodes" "persistentvolumes") }}
    {{- $rules = append $rules . }}
  {{- end }}
{{- end }}
rules: {{- toYaml $rules | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata: {{- include "kraft.metadata" (dict "root" $ "name" .name "namespace" .namespace) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ .kind }}
  name: {{ .name }}
subjects: {{- toYaml (list $account) | nindent 0 }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.rbac.aggregateClusterRoles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- include "kraft.metadata" (dict "root" . "name" (printf "%s-edit" $name) "labels" (dict
    "rbac.authorization.k8s.io/aggregate-to-admin" "true"
    "rbac.authorization.k8s.io/aggregate-to-edit" "true")) | nindent 2 }}
rules:
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums, quorumrecoveries]
  verbs: [create, delete, deletecollection, patch, update]
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums/scale]
  verbs: [patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- include "kraft.metadata" (dict "root" . "name" (printf "%s-view" $name) "labels" (dict
    "rbac.authorization.k8s.io/aggregate-to-admin" "true"
    "rbac.authorization.k8s.io/aggregate-to-edit" "true"
    "rbac.authorization.k8s.io/aggregate-to-view" "true")) | nindent 2 }}
rules:
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums, metadataquorums/scale, metadataquorums/status, quorumrecoveries, quorumrecoveries/status]
  verbs: [get, list, watch]
{{- end }}
