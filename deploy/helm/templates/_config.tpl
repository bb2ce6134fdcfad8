{{/* Content of trine.toml: the chart's own keys, and `config` over them. */}}
{{- define "trine.config" -}}
{{- $headless := printf "%s-headless" (include "trine.name" .) -}}
{{- $ports := include "trine.ports" . | fromYaml -}}
{{- $join := list (printf "%s:%v" $headless $ports.gossip.number) -}}
{{- if .Values.rbac.create }}{{ $join = append $join (printf "k8s:%s" $headless) }}{{ end -}}
{{- $listen := dict -}}
{{- /* Pods open these on IPv6, too. With [::], an image of 0.3 would not start on a machine without IPv6. */ -}}
{{- range $key, $port := $ports }}{{ $_ := set $listen $key (printf "0.0.0.0:%v" $port.number) }}{{ end -}}
{{- $config := dict
  "node" (dict "data_dir" "/var/lib/trine" "stop_grace_s" 120)
  "cluster" (dict "join" $join "bootstrap_expect" (min 3 .Values.replicaCount))
  "listen" $listen
  "telemetry" (dict "log_format" "json" "ingest_own" true) -}}
{{- if .Values.tls.existingSecret -}}
  {{- $_ := set $config "tls" (dict "certificate_file" "/etc/trine-tls/tls.crt" "key_file" "/etc/trine-tls/tls.key" "allow_plain" .Values.tls.allowPlain) -}}
{{- end -}}
{{- if .Values.access.existingSecret -}}
  {{- $_ := set $config "access" (dict "token_file" (printf "/etc/trine-token/%s" .Values.access.key)) -}}
{{- end -}}
{{- if .Values.nodeCertificate.existingSecret -}}
  {{- $_ := merge $config.cluster (dict
    "certificate_file" "/etc/trine-node/tls.crt"
    "certificate_key_file" "/etc/trine-node/tls.key"
    "certificate_authority_file" "/etc/trine-node/ca.crt"
    "certificate_name" .Values.nodeCertificate.name) -}}
{{- end -}}
{{- $events := .Values.kubernetesEvents | default dict -}}
{{- if $events.enabled -}}
  {{- $_ := set $config "kubernetes_events" (dict "enabled" true "tenant" ($events.tenant | default "")) -}}
{{- end -}}
{{- /* Key by key, because a merge would mix tables and might skip false and 0. */ -}}
{{- range $name, $keys := .Values.config -}}
  {{- $section := get $config $name | default dict -}}
  {{- range $key, $value := $keys }}{{ $_ := set $section $key $value }}{{ end -}}
  {{- $_ := set $config $name $section -}}
{{- end -}}
{{- toJson $config -}}
{{- end }}

{{/* Helm's toToml writes whole numbers with a fraction, which Trine refuses. JSON's scalars and lists are valid TOML. */}}
{{- define "trine.toml" -}}
{{- range $name, $keys := include "trine.config" . | fromJson }}
[{{ $name }}]
{{- range $key, $value := $keys }}
{{- if kindIs "map" $value }}
{{- range $entry, $item := $value }}
{{ $key }}.{{ toJson $entry }} = {{ toJson $item }}
{{- end }}
{{- else }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Settings of the cluster that the Job sets. */}}
{{- define "trine.settings" -}}
{{- $settings := deepCopy (.Values.settings | default dict) -}}
{{- range $signal, $age := .Values.retention -}}
  {{- if $age }}{{ $_ := set $settings (printf "retention.%s" $signal) $age }}{{ end -}}
{{- end -}}
{{- with .Values.access.mode }}{{ $_ := set $settings "access.mode" . }}{{ end -}}
{{- toJson $settings -}}
{{- end }}
