{{/* Parts of the agent's objects. */}}

{{/* The name differs from that of the nodes, so that their Services and their network policy leave the agents out. */}}
{{- define "trine.agent.selector" -}}
app.kubernetes.io/name: {{ printf "%s-agent" (include "trine.name" .) | quote }}
{{- end }}

{{- define "trine.agent.labels" -}}
{{- merge (include "trine.agent.selector" . | fromYaml) (include "trine.labels" . | fromYaml) | toYaml -}}
{{- end }}

{{/* Takes a list: the context and the suffix of the name. */}}
{{- define "trine.agent.metadata" -}}
{{- $root := first . -}}
name: {{ include "trine.name" $root }}-agent{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "trine.agent.labels" $root | nindent 2 }}
{{- end }}

{{/* Content of the agent's ConfigMap, by the name of each file. */}}
{{- define "trine.agent.files" -}}
{{- $files := dict -}}
{{- with .Values.agent.config }}{{ $_ := set $files "promtail.yaml" . }}{{ end -}}
{{- if .Values.agent.metrics.enabled -}}
  {{- $_ := set $files "node-jobs.yml" (.Values.agent.metrics.config | default (.Files.Get "agent/node-jobs.yml")) -}}
{{- end -}}
{{- toJson $files -}}
{{- end }}

{{- define "trine.agent.hasAccountToken" -}}
{{- if and .Values.agent.enabled .Values.agent.serviceAccountToken }}yes{{ end -}}
{{- end }}

{{/* Credentials that are mounted, by the name of their volume. The key of the nodes' certificate stays out. */}}
{{- define "trine.agent.secrets" -}}
{{- if include "trine.agent.hasAccountToken" . }}
token: {key: token, path: /etc/trine-token, flag: token-file}
{{- end }}
{{- with .Values.agent.existingSecret }}
token: {secret: {{ quote . }}, key: token, path: /etc/trine-token, flag: token-file}
{{- end }}
{{- if and .Values.tls.existingSecret .Values.tls.caKey (include "trine.needsTls" .) }}
authority: {secret: {{ quote .Values.tls.existingSecret }}, key: {{ quote .Values.tls.caKey }}, path: /etc/trine-tls, flag: ca-file}
{{- end }}
{{- end }}
