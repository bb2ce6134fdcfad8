{{/* Names, labels and addresses. */}}

{{- define "trine.name" -}}
{{- $word := .Values.nameOverride | default "trine" -}}
{{- $own := ternary .Release.Name (printf "%s-%s" .Release.Name $word) (contains $word .Release.Name) -}}
{{- /* The suffix of a Service or a label has up to 13 characters, and a pod's revision label has 11 more than its StatefulSet's name. */ -}}
{{- .Values.fullnameOverride | default $own | replace "." "-" | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{/* Kubernetes cannot change a selector or a claim's labels, so these equal those of deploy/kubernetes. */}}
{{- define "trine.selector" -}}
app.kubernetes.io/name: {{ include "trine.name" . | quote }}
{{- end }}

{{- define "trine.labels" -}}
{{- merge (include "trine.ownLabels" . | fromYaml) (.Values.commonLabels | default dict) | toYaml -}}
{{- end }}

{{- define "trine.ownLabels" -}}
{{ include "trine.selector" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | quote }}
{{- end }}

{{/* Takes a list: the context, the suffix of the name, and optionally more labels. An empty suffix names the main object. */}}
{{- define "trine.metadata" -}}
{{- $root := first . -}}
name: {{ printf "%s%s" (include "trine.name" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- $more := ternary (last .) dict (eq (len .) 3) | default dict }}
  {{- merge (include "trine.labels" $root | fromYaml) $more | toYaml | nindent 2 }}
{{- end }}

{{- define "trine.account" -}}
{{- .Values.serviceAccount.name | default (ternary (include "trine.name" .) "default" .Values.serviceAccount.create) -}}
{{- end }}

{{- define "trine.image" -}}
{{- with .Values.image.registry }}{{ . }}/{{ end -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end }}

{{/* Not empty if the image is of 0.2, which refuses the variables of later releases and needs a hook to stop safely. */}}
{{- define "trine.hasOldImage" -}}
{{- if regexMatch `^v?0\.2($|[^0-9])` .Values.image.tag }}yes{{ end -}}
{{- end }}

{{/* Not empty if clients must use TLS. */}}
{{- define "trine.needsTls" -}}
{{- $tls := (include "trine.config" . | fromYaml).tls | default dict -}}
{{- if and $tls.certificate_file (not $tls.allow_plain) }}yes{{ end -}}
{{- end }}

{{- define "trine.host" -}}
{{- $service := printf "%s.%s.svc" (include "trine.name" .) .Release.Namespace -}}
{{- if include "trine.needsTls" . }}{{ .Values.tls.serverName | default $service }}{{ else }}{{ $service }}{{ end -}}
{{- end }}

{{/* Address of the Service, for clients inside Kubernetes. */}}
{{- define "trine.url" -}}
{{- $port := (include "trine.ports" . | fromYaml).http.number -}}
http{{ if include "trine.needsTls" . }}s{{ end }}://{{ include "trine.host" . }}:{{ $port }}
{{- end }}

{{- /* The variable of Grafana that has the token of the data sources. Empty if they send none. */}}
{{- define "trine.grafanaToken" -}}
{{- $needsToken := eq (get (include "trine.settings" . | fromJson) "access.mode") "required" -}}
{{ .Values.grafana.datasources.tokenVariable | default (ternary "TRINE_TOKEN" "" $needsToken) }}
{{- end }}
