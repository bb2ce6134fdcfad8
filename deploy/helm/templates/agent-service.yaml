{{- if and .Values.agent.enabled .Values.agent.otlp.enabled -}}
# Leads each pod to the agent of its own machine, because only that agent knows the pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.agent.metadata" (list . "") | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  selector:
    {{- include "trine.agent.selector" . | nindent 4 }}
  ports:
    - {name: grpc-otlp, port: 4317, targetPort: otlp-grpc}
    - {name: http-otlp, port: 4318, targetPort: otlp-http}
{{- end }}
