{{- $name := include "trine.name" . }}
{{- $account := include "trine.account" . }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "trine.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
  {{- with include "trine.generatedKey" . }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ . }}]
    verbs: [get, update]
  # A pod of an earlier release among these shows that the cluster is not new.
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [{{ $name }}-0, {{ $name }}-1, {{ $name }}-2]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "trine.metadata" (list . "") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- range $role, $rules := include "trine.clusterRoles" . | fromYaml }}
{{- $names := list (printf "%s:%s" $role $.Release.Namespace) }}
{{- if include "trine.live.keepsOldRole" (list $ $role) }}{{ $names = append $names $role }}{{ end }}
{{- range $names }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote . }}
  labels:
    {{- include "trine.labels" $ | nindent 4 }}
rules:
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- if include "trine.prometheus.discovers" . }}
---
{{ include "trine.binding" (list . "-monitors" $account "") }}
{{- end }}
{{- if include "trine.readsEvents" . }}
---
{{ include "trine.binding" (list . "-events" $account "") }}
{{- end }}
{{- if include "trine.prometheus.readsMonitors" . }}
{{- range append (.Values.rbac.secretNamespaces | default list) .Release.Namespace | uniq }}
---
{{ include "trine.binding" (list $ "-monitor-secrets" $account .) }}
{{- end }}
{{- end }}
