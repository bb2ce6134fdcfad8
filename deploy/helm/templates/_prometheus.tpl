{{/* Files and rights for the values below `prometheus`. */}}

{{/* Content of the ConfigMap, by the name of each file. Text is not written anew, because Helm would read `on` as true. */}}
{{- define "trine.prometheus.files" -}}
{{- $values := .Values.prometheus | default dict }}{{ $files := dict -}}
{{- range $name, $file := $values.rules }}{{ $_ := set $files $name (ternary $file (toYaml $file) (kindIs "string" $file)) }}{{ end -}}
{{- if hasKey $files "prometheus.yml" -}}
  {{- fail "prometheus.rules: prometheus.config has the name prometheus.yml. Give the rule file another one." -}}
{{- end -}}
{{- $text := $values.config | default "" -}}
{{- if kindIs "map" $text }}{{ $text = toYaml $text }}{{ end -}}
{{- $config := fromYaml $text -}}
{{- with $config.Error }}{{ fail (printf "prometheus.config: it is not valid YAML: %s" .) }}{{ end -}}
{{- if $files -}}
  {{- /* A relative path could only name one of these files a second time. */ -}}
  {{- $paths := keys $files | sortAlpha -}}
  {{- range $config.rule_files }}{{ if isAbs . }}{{ $paths = append $paths . }}{{ end }}{{ end -}}
  {{- $others := regexReplaceAll `(?m)^["']?rule_files["']? *:.*\n(([ \t\r#\]-].*)?\n)*` (printf "%s\n" $text) "" -}}
  {{- $text = printf "%srule_files: %s\n" $others (toJson $paths) -}}
  {{- $wanted := merge (dict "rule_files" $paths) $config -}}
  {{- /* No line can be added to a file in the form of JSON. */ -}}
  {{- if ne (fromYaml $text | toJson) (toJson $wanted) }}{{ $text = toYaml $wanted }}{{ end -}}
{{- end -}}
{{- with $text }}{{ $_ := set $files "prometheus.yml" . }}{{ end -}}
{{- toJson $files -}}
{{- end }}

{{/* Not empty if the pods get the rights to run the operator's objects. */}}
{{- define "trine.prometheus.readsMonitors" -}}
{{- $values := .Values.prometheus | default dict -}}
{{- if or .Values.rbac.monitors (and .Values.rbac.create (or $values.object $values.monitorSelector $values.ruleSelector)) }}yes{{ end -}}
{{- end }}

{{/* Not empty if the pods get the rights to find targets. */}}
{{- define "trine.prometheus.discovers" -}}
{{- $config := get (include "trine.prometheus.files" . | fromJson) "prometheus.yml" | fromYaml | toJson -}}
{{- if or (include "trine.prometheus.readsMonitors" .) (and .Values.rbac.create (contains `"kubernetes_sd_configs":` $config)) }}yes{{ end -}}
{{- end }}

{{/* Longest scrape interval that the values name, and at least 15 s. Without any, it is Prometheus' default. */}}
{{- define "trine.prometheus.interval" -}}
{{- $values := .Values.prometheus | default dict }}{{ $intervals := list -}}
{{- $files := list (get (include "trine.prometheus.files" . | fromJson) "prometheus.yml") -}}
{{- if .Values.agent.enabled }}{{ $files = append $files (get (include "trine.agent.files" . | fromJson) "node-jobs.yml") }}{{ end -}}
{{- range $files -}}
  {{- $config := fromYaml . }}{{ $global := ($config.global | default dict).scrape_interval | default "1m" -}}
  {{- range $config.scrape_configs }}{{ $intervals = append $intervals ((. | default dict).scrape_interval | default $global) }}{{ end -}}
  {{- if $config.scrape_config_files }}{{ $intervals = append $intervals $global }}{{ end -}}
{{- end -}}
{{- /* The chart cannot see the monitors, so it takes the operator's default. */ -}}
{{- if or $values.monitorSelector $values.object }}{{ $intervals = append $intervals "30s" }}{{ end -}}
{{- $longest := 15 }}{{ $units := dict "s" 1 "m" 60 "h" 3600 "d" 86400 "w" 604800 "y" 31536000 -}}
{{- range $intervals | default (list "1m") -}}
  {{- $seconds := 0 -}}
  {{- range regexFindAll "[0-9]+(ms|[smhdwy])" (toString .) -1 -}}
    {{- $number := regexFind "[0-9]+" . -}}
    {{- $seconds = add $seconds (ternary (div (atoi $number) 1000) (mul (atoi $number) (get $units (trimPrefix $number .))) (hasSuffix "ms" .)) -}}
  {{- end -}}
  {{- $longest = max $longest $seconds -}}
{{- end -}}
{{- $longest }}s
{{- end }}
