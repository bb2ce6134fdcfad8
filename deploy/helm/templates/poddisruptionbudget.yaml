{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "trine.metadata" (list . "") | nindent 2 }}
spec:
  {{- $budget := .Values.podDisruptionBudget }}
  {{- /* As text, because 0 is a value. */}}
  {{- if get $budget "minAvailable" | toString }}
  minAvailable: {{ $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ get $budget "maxUnavailable" | toString | default 1 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "trine.selector" . | nindent 6 }}
{{- end }}
