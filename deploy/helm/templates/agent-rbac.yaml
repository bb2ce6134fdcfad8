{{- if .Values.agent.enabled }}
{{- $name := printf "%s-agent" (include "trine.name" .) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "trine.agent.metadata" (list . "") | nindent 2 }}
---
{{ include "trine.binding" (list . "-agent" $name "") }}
{{- end }}
