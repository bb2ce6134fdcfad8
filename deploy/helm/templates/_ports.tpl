{{/* Listeners by their key in trine.toml: name in the pod, name in a Service, protocol and default port. */}}
{{- define "trine.listeners" -}}
http: {name: http, service: http, protocol: TCP, number: 9090}
loki: {name: loki, service: http-loki, protocol: TCP, number: 3100}
tempo: {name: tempo, service: http-tempo, protocol: TCP, number: 3200}
mimir: {name: mimir, service: http-mimir, protocol: TCP, number: 8080}
otlp_grpc: {name: otlp-grpc, service: grpc-otlp, protocol: TCP, number: 4317}
otlp_http: {name: otlp-http, service: http-otlp, protocol: TCP, number: 4318}
jaeger_grpc: {name: jaeger-grpc, service: grpc-jaeger, protocol: TCP, number: 14250}
jaeger_http: {name: jaeger-http, service: http-jaeger, protocol: TCP, number: 14268}
jaeger_compact: {name: jaeger-compact, service: jaeger-compact, protocol: UDP, number: 6831}
jaeger_binary: {name: jaeger-binary, service: jaeger-binary, protocol: UDP, number: 6832}
zipkin: {name: zipkin, service: http-zipkin, protocol: TCP, number: 9411}
syslog_tcp: {name: syslog-tcp, service: tcp-syslog, protocol: TCP, number: 1514}
syslog_udp: {name: syslog-udp, service: syslog-udp, protocol: UDP, number: 1515}
rpc: {name: rpc, service: grpc-node, protocol: TCP, number: 7070}
gossip: {name: gossip, service: gossip, protocol: UDP, number: 7071}
{{- end }}

{{/* The listeners that are on, with the ports of `config.listen`. */}}
{{- define "trine.ports" -}}
{{- $ports := include "trine.listeners" . | fromYaml -}}
{{- range $key, $address := .Values.config.listen -}}
  {{- if $address -}}
    {{- $_ := set (get $ports $key) "number" ($address | splitList ":" | last | atoi) -}}
  {{- else if has $key (list "http" "rpc" "gossip") -}}
    {{- fail (printf "config.listen.%s: this listener cannot be turned off. Remove the value, or name an address such as 0.0.0.0:%v." $key (get $ports $key).number) -}}
  {{- else -}}
    {{- $_ := unset $ports $key -}}
  {{- end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/* The same for Services. Istio reads the protocol from a port's name, so `appProtocol` corrects each name that misleads. */}}
{{- define "trine.portsOfServices" -}}
{{- $ports := include "trine.ports" . | fromYaml -}}
{{- $tls := (include "trine.config" . | fromJson).tls | default dict -}}
{{- range $key, $port := $ports -}}
  {{- if eq $key "rpc" -}}
    {{- /* The nodes use TLS or not, as their key and their releases decide. */ -}}
    {{- $_ := set $port "appProtocol" "tcp" -}}
  {{- else if and $tls.certificate_file (eq $port.protocol "TCP") -}}
    {{- $_ := set $port "appProtocol" (ternary "tls" "tcp" (empty $tls.allow_plain)) -}}
  {{- end -}}
{{- end -}}
{{- range $key, $protocol := .Values.service.appProtocols -}}
  {{- with get $ports $key }}{{ $_ := set . "appProtocol" $protocol }}{{ end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{- define "trine.servicePorts" -}}
{{- range . }}
- name: {{ .service }}
  protocol: {{ .protocol }}
  {{- with .appProtocol }}
  appProtocol: {{ quote . }}
  {{- end }}
  port: {{ .number }}
  targetPort: {{ .name }}
{{- end }}
{{- end }}
