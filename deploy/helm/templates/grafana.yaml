{{- /* The files in grafana/ are copies from deploy/grafana, because a chart cannot read outside its folder. */}}
{{- $grafana := .Values.grafana }}
{{- $namespace := dict "namespace" ($grafana.namespace | default .Release.Namespace) }}
{{- if $grafana.datasources.enabled }}
{{- $token := include "trine.grafanaToken" . }}
{{- $text := .Files.Get "grafana/datasources.yaml" | replace "$TRINE_TENANT" "default" }}
{{- $document := $text | replace "$TRINE_TOKEN" (printf "$%s" $token) | fromYaml }}
{{- $sources := list }}
{{- range $document.datasources }}
  {{- if or $grafana.datasources.demo (not (hasSuffix "-demo" .uid)) }}{{ $sources = append $sources . }}{{ end }}
{{- end }}
{{- $_ := set $document "datasources" $sources }}
{{- range $sources }}
  {{- $_ := set . "url" (include "trine.url" $) }}
  {{- /* Grafana refuses all provisioning if two data sources are the default, and it usually has one already. */}}
  {{- $_ := unset . "isDefault" }}
  {{- if not $token }}
    {{- $_ := unset (unset . "basicAuth") "basicAuthUser" }}
    {{- $_ := unset .jsonData "httpHeaderName3" }}
    {{- $_ := unset (unset .secureJsonData "basicAuthPassword") "httpHeaderValue3" }}
  {{- end }}
  {{- /* Grafana derives $__rate_interval from this. A shorter one than that of the samples leaves gaps in each rate. */}}
  {{- if eq .uid "trine-metrics" }}
    {{- $_ := set .jsonData "timeInterval" ($grafana.datasources.scrapeInterval | default (include "trine.prometheus.interval" $)) }}
  {{- else if eq .uid "trine-metrics-trine" }}
    {{- $_ := set .jsonData "timeInterval" (printf "%ds" (dig "telemetry" "interval_s" 0 $.Values.config | max 15)) }}
  {{- end }}
  {{- /* Grafana 12 and older stream without TLS unless basic auth is on. */}}
  {{- if and (eq .type "tempo") (not (include "trine.needsTls" $)) }}
    {{- $_ := set .jsonData "streamingEnabled" (dict "search" true "metrics" true) }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- merge (deepCopy $namespace) (include "trine.metadata" (list . "-datasources" $grafana.datasources.labels) | fromYaml) | toYaml | nindent 2 }}
data:
  {{ include "trine.name" . }}.yaml: |
    {{- toYaml $document | nindent 4 }}
{{- end }}
{{- if $grafana.dashboards.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- merge (deepCopy $namespace) (include "trine.metadata" (list . "-dashboards" $grafana.dashboards.labels) | fromYaml) | toYaml | nindent 2 }}
  {{- with $grafana.dashboards.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- range $path, $_ := .Files.Glob "grafana/dashboards/*.json" }}
  {{- /* The sidecar writes the dashboards of all charts into one folder. */}}
  {{ include "trine.name" $ }}-{{ base $path }}: |
    {{- $.Files.Get $path | trim | nindent 4 }}
  {{- end }}
{{- end }}
