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
{{- if .Values.access.signInSecret -}}
  {{- $config = merge (dict "access" (dict "sign_in" (dict "client_secret_file" "/etc/trine-sign-in/client-secret"))) $config -}}
{{- end -}}
{{- if include "trine.agent.hasAccountToken" . -}}
  {{- $audiences := append (dig "access" "issuers" "pods" "audiences" list $config) "trine" | uniq -}}
  {{- $config = merge (dict "access" (dict "issuers" (dict "pods" (dict "kubernetes" true "audiences" $audiences)))) $config -}}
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
{{- if kindIs "map" $item }}
{{- range $inner, $innerItem := $item }}
{{ $key }}.{{ toJson $entry }}.{{ $inner }} = {{ toJson $innerItem }}
{{- end }}
{{- else }}
{{ $key }}.{{ toJson $entry }} = {{ toJson $item }}
{{- end }}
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

{{/* Grants that the Job sets, as `trine admin grant list --json` has them. */}}
{{- define "trine.grants" -}}
{{- $grants := deepCopy (.Values.access.grants | default dict) -}}
{{- if include "trine.agent.hasAccountToken" . -}}
  {{- $account := printf "sub=system:serviceaccount:%s:%s-agent" .Release.Namespace (include "trine.name" .) -}}
  {{- $tenant := .Values.agent.tenant | default "default" -}}
  {{- $grants = merge $grants (dict "agents" (dict "issuer" "pods" "claims" (list $account) "scopes" (list "ingest") "tenants" (list $tenant))) -}}
{{- end -}}
{{- $all := list -}}
{{- range $name, $grant := $grants -}}
  {{- $claims := list -}}
  {{- range $grant.claims }}{{ $pair := splitn "=" 2 . }}{{ $claims = append $claims (dict "name" $pair._0 "value" $pair._1) }}{{ end -}}
  {{- $all = append $all (dict "name" $name "issuer" $grant.issuer "claims" $claims "scopes" $grant.scopes "tenants" ($grant.tenants | default list) "only" ($grant.only | default list)) -}}
{{- end -}}
{{- toJson $all -}}
{{- end }}
