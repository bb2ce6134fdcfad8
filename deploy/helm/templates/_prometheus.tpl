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
