{{/* Parts of pods. */}}

{{/* Fields that the pods of the nodes and of the Jobs share. */}}
{{- define "trine.podBasics" -}}
securityContext:
  {{- include "trine.podSecurityContext" . | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* OpenShift refuses ids outside the range of the namespace, and gives a pod its own if it has none. */}}
{{- define "trine.podSecurityContext" -}}
{{- $context := deepCopy (.Values.podSecurityContext | default dict) -}}
{{- $choice := .Values.defaultIds | default "auto" -}}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- if or (eq $choice "remove") (and (eq $choice "auto") $isOpenShift (not (include "trine.live.hasOwnIds" .))) -}}
  {{- range list "runAsUser" "runAsGroup" "fsGroup" -}}
    {{- if eq (get $context . | int) 10001 }}{{ $_ := unset $context . }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}

{{/* Two nodes should not share a machine, because two replicas of a shard would be lost with it. */}}
{{- define "trine.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "trine.selector" . | fromYaml)) -}}
{{- $rules := dict
  "hard" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term))
  "soft" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if not (hasKey $affinity "podAntiAffinity") -}}
  {{- $_ := set $affinity "podAntiAffinity" (get $rules .Values.podAntiAffinity) -}}
{{- end -}}
{{- toYaml $affinity -}}
{{- end }}

{{/* Variables of a node. Their names equal those of deploy/kubernetes, because an adoption removes none. */}}
{{- define "trine.env" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
# `trine admin may-stop` reads the name here.
- name: TRINE__NODE__NAME
  value: $(POD_NAME)
{{- if not (.Values.config.node | default dict).zone }}
- name: TRINE__NODE__ZONE
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['topology.kubernetes.io/zone']
{{- end }}
{{- $key := .Values.clusterKey }}
{{- range $variable, $entry := dict "TRINE__CLUSTER__KEY" $key.key "TRINE__CLUSTER__SECOND_KEY" $key.secondKey }}
{{- if and $key.existingSecret $entry }}
- name: {{ $variable }}
  valueFrom:
    secretKeyRef:
      name: {{ quote $key.existingSecret }}
      key: {{ quote $entry }}
{{- end }}
{{- end }}
{{- include "trine.signIn" . }}
{{- $port := int (include "trine.ports" . | fromYaml).http.number }}
{{- if include "trine.needsTls" . }}
# The certificate does not name 127.0.0.1, so commands in the pod ask the Service.
- name: TRINE_URL
  value: {{ include "trine.url" . | quote }}
{{- else if ne $port 9090 }}
- name: TRINE_URL
  value: http://127.0.0.1:{{ $port }}
{{- end }}
{{- $variables := include "trine.variables" . | fromYaml }}
{{- range .Values.extraEnv }}{{ $_ := unset $variables .name }}{{ end }}
{{- range $name, $value := $variables }}
- name: {{ $name }}
  value: {{ $value | replace "$" "$$" | quote }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Settings that stay out of trine.toml, because a pod of the earlier release may read that file again during an upgrade. */}}
{{- define "trine.variables" -}}
{{- if not (include "trine.hasOldImage" .) }}
TRINE__CLUSTER__STATEFUL_SET: {{ include "trine.name" . | quote }}
TRINE__NODE__STOP_GRACE_S: {{ include "trine.gracePeriod" . | quote }}
{{- /* Commands in the pod, such as an import, can write only to the volume. */}}
TMPDIR: {{ (include "trine.config" . | fromJson).node.data_dir | quote }}
{{- with get (include "trine.settings" . | fromJson) "access.mode" }}
TRINE__ACCESS__FIRST_MODE: {{ quote . }}
{{- end }}
{{- end }}
{{- with include "trine.generatedKey" . }}
TRINE__CLUSTER__KEY_SECRET: {{ quote . }}
TRINE_GENERATED_KEY_FILE: {{ printf "%s/generated-key" (include "trine.config" $ | fromJson).node.data_dir | quote }}
{{- end }}
{{- if include "trine.prometheus.files" . | fromJson }}
TRINE__PROMETHEUS__CONFIG_FILE: /etc/trine-prometheus/prometheus.yml
{{- end }}
{{- range $name, $value := omit (.Values.prometheus | default dict) "config" "rules" }}
{{- if $value }}
TRINE__PROMETHEUS__{{ snakecase $name | upper }}: {{ ternary (toJson $value) $value (kindIs "slice" $value) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Seconds in which a pod must end: 8 minutes to wait for its turn or to drain, and then the stop. */}}
{{- define "trine.gracePeriod" -}}
{{- add 480 (include "trine.config" . | fromJson).node.stop_grace_s -}}
{{- end }}

{{/* Not empty if each pod has a claim. */}}
{{- define "trine.isPersistent" -}}
{{- if dig "enabled" true .Values.persistence }}yes{{ end -}}
{{- end }}

{{/* Takes a list: the context and the suffix of the Job's name. Its pod has another name than the nodes, so no Service leads there. */}}
{{- define "trine.jobPodMetadata" -}}
{{- $root := first . }}{{ $jobs := $root.Values.jobs | default dict -}}
labels:
  {{- merge (dict "app.kubernetes.io/name" (printf "%s%s" (include "trine.name" $root) (last .))) ($jobs.podLabels | default dict) | toYaml | nindent 2 }}
{{- with $jobs.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Fields that the containers of all Jobs share. With less CPU, a container needs minutes to start on a full machine. */}}
{{- define "trine.jobContainer" -}}
image: {{ include "trine.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 256Mi}
securityContext:
  {{- toYaml (.Values.securityContext | default dict) | nindent 2 }}
{{- end }}
