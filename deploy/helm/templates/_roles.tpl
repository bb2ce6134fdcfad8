{{/* ClusterRoles. Their names end in the namespace, so that releases with one name can share a Kubernetes cluster. */}}

{{/* Rules of the roles that the release needs, by their names without the namespace, as chart 0.2.0 had them. */}}
{{- define "trine.clusterRoles" -}}
{{- $name := include "trine.name" . -}}
{{- if include "trine.prometheus.discovers" . }}
{{ $name }}-monitors:
  - apiGroups: [""]
    resources: [endpoints, namespaces, nodes, pods, services]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, probes, prometheuses, prometheusrules, scrapeconfigs, servicemonitors]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
  - nonResourceURLs: [/metrics, /metrics/slis]
    verbs: [get]
{{- end }}
{{- if include "trine.prometheus.readsMonitors" . }}
{{ $name }}-monitor-secrets:
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get]
{{- end }}
{{- if include "trine.readsEvents" . }}
{{ $name }}-events:
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch]
{{- end }}
{{- if .Values.agent.enabled }}
{{ $name }}-agent:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  {{- if .Values.agent.metrics.enabled }}
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
  {{- end }}
{{- end }}
{{- end }}

{{/* Not empty if the pods get the right to read events. */}}
{{- define "trine.readsEvents" -}}
{{- if and .Values.rbac.create (dig "kubernetes_events" "enabled" false (include "trine.config" . | fromJson)) }}yes{{ end -}}
{{- end }}

{{/* Takes a list: the context, the suffix of the role, the account, and the namespace of the right. Empty: all namespaces. */}}
{{- define "trine.binding" -}}
{{- $root := first . }}{{ $role := printf "%s%s:%s" (include "trine.name" $root) (index . 1) $root.Release.Namespace -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if not (last .) }}Cluster{{ end }}RoleBinding
metadata:
  name: {{ quote $role }}
  {{- with last . }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- include "trine.labels" $root | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ index . 2 | quote }}, namespace: {{ quote $root.Release.Namespace }}}
{{- end }}
