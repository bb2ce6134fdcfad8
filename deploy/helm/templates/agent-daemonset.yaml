{{- if .Values.agent.enabled }}
{{- $agent := .Values.agent }}
{{- $name := printf "%s-agent" (include "trine.name" .) }}
{{- $selector := include "trine.agent.selector" . | fromYaml }}
{{- $files := include "trine.agent.files" . | fromJson }}
{{- $secrets := include "trine.agent.secrets" . | fromYaml }}
{{- /* Agents before 0.4 cannot listen on [::] on a machine without IPv6. */}}
{{- $any := regexMatch `^v?0\.[23]($|[^0-9])` .Values.image.tag | ternary "0.0.0.0" "[::]" }}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9080" "checksum/config" (toJson $files | sha256sum) -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "trine.agent.metadata" (list . "") | nindent 2 }}
spec:
  # The old pod ends before the new one starts, because two agents cannot share the state folder.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%, maxSurge: 0}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (deepCopy $selector) ($agent.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- merge (deepCopy ($agent.podAnnotations | default dict)) $annotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      securityContext:
        {{- toYaml ($agent.podSecurityContext | default dict) | nindent 8 }}
      {{- range $field, $value := set (pick $agent "nodeSelector" "tolerations" "priorityClassName") "imagePullSecrets" .Values.imagePullSecrets }}
      {{- if $value }}
      {{- dict $field $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: agent
          image: {{ include "trine.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - agent
            - --url={{ include "trine.url" . }}
            - --node-name=$(NODE_NAME)
            - --listen={{ $any }}:9080
            - --state-dir=/var/lib/trine-agent
            - --outbox-size={{ $agent.outboxSize }}
            {{- if $agent.metrics.enabled }}
            - --scrape-config-file=/etc/trine-agent/node-jobs.yml
            {{- end }}
            {{- if $agent.config }}
            - --config-file=/etc/trine-agent/promtail.yaml
            {{- end }}
            {{- with $agent.tenant }}
            - {{ printf "--tenant=%s" . | replace "$" "$$" | toJson }}
            {{- end }}
            {{- range $secrets }}
            - --{{ .flag }}={{ .path }}/{{ .key }}
            {{- end }}
            {{- if $agent.otlp.enabled }}
            - --otlp-grpc={{ $any }}:4317
            - --otlp-http={{ $any }}:4318
            {{- end }}
            {{- range $agent.extraArgs }}
            - {{ toJson . }}
            {{- end }}
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            {{- with $agent.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 9080}
            {{- if $agent.otlp.enabled }}
            - {name: otlp-grpc, containerPort: 4317}
            - {name: otlp-http, containerPort: 4318}
            {{- end }}
          # There is no liveness probe, because the kubelet removes old files while a killed agent starts again.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 10
            timeoutSeconds: 3
          resources:
            {{- toYaml ($agent.resources | default dict) | nindent 12 }}
          securityContext:
            {{- toYaml ($agent.securityContext | default dict) | nindent 12 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/trine-agent}
            - {name: pods, mountPath: /var/log/pods, readOnly: true}
            # With Docker as the runtime, the files in /var/log/pods are links into this folder.
            - {name: docker, mountPath: /var/lib/docker/containers, readOnly: true}
            {{- if $files }}
            - {name: config, mountPath: /etc/trine-agent, readOnly: true}
            {{- end }}
            {{- with $secrets }}{{ include "trine.secretMounts" . | trim | nindent 12 }}{{ end }}
            {{- with $agent.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: state
          hostPath:
            path: {{ or $agent.stateDir (include "trine.live.agentDir" .) | quote }}
            type: DirectoryOrCreate
        - name: pods
          hostPath: {path: /var/log/pods}
        - name: docker
          hostPath: {path: /var/lib/docker/containers}
        {{- if $files }}
        - name: config
          configMap:
            name: {{ $name }}-config
        {{- end }}
        {{- range $volume, $mount := $secrets }}
        - name: {{ $volume }}
          {{- if $mount.secret }}
          secret:
            secretName: {{ quote $mount.secret }}
            defaultMode: 288 # 0440
            items: [{key: {{ quote $mount.key }}, path: {{ quote $mount.key }}}]
          {{- else }}
          projected:
            defaultMode: 288 # 0440
            sources: [{serviceAccountToken: {audience: trine, expirationSeconds: 3600, path: {{ quote $mount.key }}}}]
          {{- end }}
        {{- end }}
        {{- with $agent.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
