{{- with .Values.serviceMonitor }}
{{- if .enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "trine.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  # Only one of the Services, so that each node is scraped once.
  selector:
    matchLabels:
      {{- include "trine.selector" $ | nindent 6 }}
      app.kubernetes.io/component: api
  endpoints:
    - port: http
      path: /metrics
      {{- range $field, $value := pick . "interval" "scrapeTimeout" "relabelings" "metricRelabelings" }}
      {{- if $value }}
      {{- dict $field $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .existingSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
      {{- if include "trine.needsTls" $ }}
      scheme: https
      tlsConfig:
        serverName: {{ include "trine.host" $ | quote }}
        {{- if and $.Values.tls.existingSecret $.Values.tls.caKey }}
        ca:
          secret: {name: {{ quote $.Values.tls.existingSecret }}, key: {{ quote $.Values.tls.caKey }}}
        {{- end }}
      {{- end }}
{{- end }}
{{- end }}
