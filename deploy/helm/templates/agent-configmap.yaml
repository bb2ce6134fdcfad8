{{- if .Values.agent.enabled }}
{{- with include "trine.agent.files" . | fromJson -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trine.agent.metadata" (list $ "-config") | nindent 2 }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
