{{- with $settings := include "trine.settings" . | fromJson }}
{{- $secrets := omit (include "trine.secrets" $ | fromYaml) "node-certificate" -}}
# The cluster keeps these settings in its metadata, so no file can change them.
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
      labels:
        # The name differs from that of the nodes, so that no Service leads here.
        app.kubernetes.io/name: {{ include "trine.name" $ }}-settings
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "trine.podBasics" $ | trim | nindent 6 }}
      containers:
        - name: settings
          image: {{ include "trine.image" $ | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args:
            - admin
            - settings
            - set
            {{- range $name, $value := $settings }}
            {{- /* Kubernetes reads $$ as $, and would take $(NAME) for a variable. */}}
            - {{ printf "%s=%s" $name (ternary $value (toJson $value) (kindIs "string" $value)) | replace "$" "$$" | toJson }}
            {{- end }}
          env:
            - name: TRINE_URL
              value: {{ include "trine.url" $ | quote }}
            {{- with include "trine.signIn" $ }}{{ trim . | nindent 12 }}{{ end }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            {{- toYaml ($.Values.securityContext | default dict) | nindent 12 }}
          {{- with $secrets }}
          volumeMounts:
            {{- include "trine.secretMounts" . | trim | nindent 12 }}
      volumes:
        {{- include "trine.secretVolumes" . | trim | nindent 8 }}
          {{- end }}
{{- end }}
