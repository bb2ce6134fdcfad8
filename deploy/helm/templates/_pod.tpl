{{/* Parts of pods. */}}

{{/* Fields that the pods of the nodes and of the Job share. */}}
{{- define "trine.podBasics" -}}
securityContext:
  {{- toYaml (.Values.podSecurityContext | default dict) | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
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
# The preStop hook reads the name here, because Kubernetes expands no variables in hooks and the image has no shell.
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
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}
