{{- $ports := include "trine.portsOfServices" . | fromYaml -}}
# Clients use this Service. It has all APIs and leads to any ready pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "" (merge (dict "app.kubernetes.io/component" "api") (.Values.service.labels | default dict))) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (omit $ports "rpc" "gossip") | trim | nindent 4 }}
---
# Exporters of deltas use this Service, because it keeps each client on one pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "-sticky") | nindent 2 }}
spec:
  sessionAffinity: ClientIP
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (pick $ports "http" "otlp_grpc" "otlp_http") | trim | nindent 4 }}
---
# The pods use this Service to find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "-headless") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (pick $ports "rpc" "gossip") | trim | nindent 4 }}
{{- range $alias := .Values.service.aliases }}
{{- $open := omit $ports "rpc" "gossip" }}
{{- if kindIs "map" $alias }}
  {{- if not (hasKey $open $alias.listener) }}
    {{- fail (printf "service.aliases: %s leads to %q, which is no open listener for clients. Use one of %s." $alias.name $alias.listener (keys $open | sortAlpha | join ", ")) }}
  {{- end }}
  {{- $open = list (merge (dict "number" $alias.port) (get $open $alias.listener)) }}
  {{- $alias = $alias.name }}
{{- end }}
{{- if regexMatch (printf "^%s(|-sticky|-headless|-agent)$" (include "trine.name" $)) $alias }}
  {{- fail (printf "service.aliases: the chart has a Service %s of its own. Remove the alias." $alias) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- set (include "trine.metadata" (list $ "") | fromYaml) "name" $alias | toYaml | nindent 2 }}
spec:
  {{- with $.Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector:
    {{- include "trine.selector" $ | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" $open | trim | nindent 4 }}
{{- end }}
