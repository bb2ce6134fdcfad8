{{- $settings := include "trine.settings" . | fromJson }}
{{- $hasIssuers := dig "access" "issuers" dict (include "trine.config" . | fromJson) }}
{{- if or $settings $hasIssuers }}
{{- $secrets := omit (include "trine.secrets" $ | fromYaml) "node-certificate" }}
{{- with include "trine.generatedKey" $ }}{{ $_ := set $secrets "generated-key" (dict "secret" . "path" "/etc/trine-key") }}{{ end }}
{{- /* A change waits for an hour if any part of it deletes data. So each such setting gets a change of its own. */}}
{{- $changes := dict }}
{{- range $name, $value := $settings }}
  {{- $mayDelete := regexMatch "retention|^replication_factor$" $name }}
  {{- $change := ternary (regexReplaceAll "[^a-z0-9]+" $name "-") "settings" $mayDelete }}
  {{- $_ := set $changes $change (set (get $changes $change | default dict) $name $value) }}
{{- end -}}
{{- /* Also without grants, because the last one may have left the values. */}}
{{- if $hasIssuers }}{{ $_ := set $changes "grants" dict }}{{ end -}}
# The cluster keeps these settings and grants in its metadata, so no file can change them.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "trine.metadata" (list $ "-settings") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The first tries fail while the nodes start.
  backoffLimit: 8
  template:
    metadata:
      {{- include "trine.jobPodMetadata" (list $ "-settings") | nindent 6 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "trine.podBasics" $ | trim | nindent 6 }}
      containers:
        {{- range $change, $values := $changes }}
        - name: {{ $change }}
          {{- include "trine.jobContainer" $ | nindent 10 }}
          args:
            - admin
            {{- if $values }}
            - settings
            - set
            {{- else }}
            - grant
            - sync
            - helm.
            - {{ include "trine.grants" $ | replace "$" "$$" | toJson }}
            {{- end }}
            {{- range $name, $value := $values }}
            {{- /* Kubernetes reads $$ as $, and would take $(NAME) for a variable. */}}
            - {{ printf "%s=%s" $name (ternary $value (toJson $value) (kindIs "string" $value)) | replace "$" "$$" | toJson }}
            {{- end }}
          env:
            - name: TRINE_URL
              value: {{ include "trine.url" $ | quote }}
            {{- with include "trine.signIn" $ }}{{ trim . | nindent 12 }}{{ end }}
            {{- if hasKey $secrets "generated-key" }}
            - name: TRINE_GENERATED_KEY_FILE
              value: /etc/trine-key/key
            {{- end }}
          {{- with $secrets }}
          volumeMounts:
            {{- include "trine.secretMounts" . | trim | nindent 12 }}
          {{- end }}
        {{- end }}
      {{- with $secrets }}
      volumes:
        {{- include "trine.secretVolumes" . | trim | nindent 8 }}
      {{- end }}
{{- end }}
