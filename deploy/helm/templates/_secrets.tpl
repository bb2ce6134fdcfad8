{{/* The Secrets, as the nodes and the Job use them. */}}

{{/* Secrets that are mounted, by the name of their volume. */}}
{{- define "trine.secrets" -}}
{{- with .Values.clusterKey.existingSecret }}
cluster-key: {secret: {{ quote . }}, path: /etc/trine-key}
{{- end }}
{{- with .Values.access.existingSecret }}
token: {secret: {{ quote . }}, path: /etc/trine-token}
{{- end }}
{{- with .Values.tls.existingSecret }}
tls: {secret: {{ quote . }}, path: /etc/trine-tls}
{{- end }}
{{- with .Values.nodeCertificate.existingSecret }}
node-certificate: {secret: {{ quote . }}, path: /etc/trine-node}
{{- end }}
{{- end }}

{{- define "trine.secretVolumes" -}}
{{- range $name, $mount := . }}
- name: {{ $name }}
  secret:
    secretName: {{ quote $mount.secret }}
    defaultMode: 288 # 0440
{{- end }}
{{- end }}

{{- define "trine.secretMounts" -}}
{{- range $name, $mount := . }}
- name: {{ $name }}
  mountPath: {{ $mount.path }}
  readOnly: true
{{- end }}
{{- end }}

{{/* Variables with which `trine admin` is answered once the nodes ask for tokens or TLS. */}}
{{- define "trine.signIn" -}}
{{- if and .Values.clusterKey.existingSecret .Values.clusterKey.key }}
- name: TRINE_CLUSTER_KEY_FILE
  value: {{ printf "/etc/trine-key/%s" .Values.clusterKey.key | quote }}
{{- else if .Values.access.existingSecret }}
- name: TRINE_TOKEN_FILE
  value: {{ printf "/etc/trine-token/%s" .Values.access.key | quote }}
{{- end }}
{{- if and .Values.tls.existingSecret .Values.tls.caKey (include "trine.needsTls" .) }}
- name: TRINE_CA_FILE
  value: {{ printf "/etc/trine-tls/%s" .Values.tls.caKey | quote }}
{{- end }}
{{- end }}

{{/* Not empty if the user gives the nodes a cluster key, in whichever way. */}}
{{- define "trine.hasKey" -}}
{{- $cluster := .Values.config.cluster | default dict -}}
{{- if or (and .Values.clusterKey.existingSecret .Values.clusterKey.key) $cluster.key $cluster.key_file }}yes{{ end -}}
{{- range .Values.extraEnv }}{{ if hasPrefix "TRINE__CLUSTER__KEY" .name }}yes{{ end }}{{ end -}}
{{- end }}

{{/* Name of the Secret in which the pods make a key. Empty if they make none. Every pod may have the account `default`. */}}
{{- define "trine.generatedKey" -}}
{{- $cluster := pick (.Values.config.cluster | default dict) "second_key" "second_key_file" | values | compact -}}
{{- $isOwn := or .Values.clusterKey.existingSecret (include "trine.hasKey" .) $cluster -}}
{{- /* Such pods join nodes outside the release. */ -}}
{{- $onlyJoins := eq (int (include "trine.config" . | fromJson).cluster.bootstrap_expect) 0 -}}
{{- $isAble := and .Values.rbac.create (ne (include "trine.account" .) "default") (not (include "trine.hasOldImage" .)) -}}
{{- if and (dig "generate" true .Values.clusterKey) $isAble (not $isOwn) (not $onlyJoins) -}}
{{- include "trine.name" . }}-generated-key
{{- end -}}
{{- end }}
