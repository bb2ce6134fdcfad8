{{- include "trine.checkValues" . }}
{{- include "trine.checkUpgrade" . }}
{{- $name := include "trine.name" . }}
{{- $selector := include "trine.selector" . | fromYaml }}
{{- $config := include "trine.config" . | fromJson }}
{{- $ports := include "trine.ports" . | fromYaml }}
{{- $secrets := include "trine.secrets" . | fromYaml }}
{{- with (.Values.objectStore | default dict).existingSecret }}
{{- $_ := set $secrets "trine-object-store" (dict "secret" . "path" "/etc/trine-object-store") }}
{{- end }}
{{- with .Values.access.signInSecret }}
{{- $_ := set $secrets "trine-sign-in" (dict "secret" . "path" "/etc/trine-sign-in") }}
{{- end }}
{{- $prometheus := include "trine.prometheus.files" . | fromJson }}
{{- $scheme := include "trine.needsTls" . | empty | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "trine.metadata" (list . "") | nindent 2 }}
  {{- if include "trine.hasKey" . }}
  annotations:
    # The next upgrade reads this, because a key from a file cannot be seen in the pod's variables.
    trine/has-cluster-key: "true"
  {{- end }}
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  # All pods start together, because a new cluster needs three nodes, and any of them may be the first to return.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (deepCopy $selector) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "trine.toml" . | sha256sum)) (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "trine.account" . | quote }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ include "trine.gracePeriod" . }}
      {{- include "trine.podBasics" . | trim | nindent 6 }}
      affinity:
        {{- include "trine.affinity" . | nindent 8 }}
      topologySpreadConstraints:
        {{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" (dict "matchLabels" $selector) }}
        {{- .Values.topologySpreadConstraints | default (list $zones) | toYaml | nindent 8 }}
      containers:
        - name: trine
          image: {{ include "trine.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - node
            - --config=/etc/trine/trine.toml
            - --node-name=$(POD_NAME)
            # The full name is in the pod's own /etc/hosts, so it resolves before DNS knows the pod.
            - --advertise=$(POD_NAME).{{ $name }}-headless.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
            {{- range .Values.extraArgs }}
            - {{ toJson . }}
            {{- end }}
          env:
            {{- include "trine.env" . | trim | nindent 12 }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- range $ports }}
            - name: {{ .name }}
              containerPort: {{ .number }}
              protocol: {{ .protocol }}
            {{- end }}
          {{- if and (include "trine.hasOldImage" .) (gt (int .Values.replicaCount) 1) }}
          # Waits until no shard would lose its majority by the end of this pod.
          lifecycle:
            preStop:
              exec:
                command: [/usr/local/bin/trine, admin, may-stop, --wait, 8m]
          {{- else if include "trine.live.adoptsHook" . }}
          lifecycle: null
          {{- end }}
          startupProbe:
            httpGet: {path: /-/healthy, port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          # This checks only that the process answers, because a node that waits for its peers must not be killed.
          livenessProbe:
            httpGet: {path: /-/healthy, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            {{- toYaml (.Values.resources | default dict) | nindent 12 }}
          securityContext:
            {{- toYaml (.Values.securityContext | default dict) | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: {{ toJson $config.node.data_dir }}
            - name: config
              mountPath: /etc/trine
              readOnly: true
            {{- with $secrets }}{{ include "trine.secretMounts" . | trim | nindent 12 }}{{ end }}
            {{- if $prometheus }}
            - name: trine-prometheus
              mountPath: /etc/trine-prometheus
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}-config
        {{- with $secrets }}{{ include "trine.secretVolumes" . | trim | nindent 8 }}{{ end }}
        {{- if $prometheus }}
        - name: trine-prometheus
          configMap:
            name: {{ $name }}-prometheus
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not (include "trine.isPersistent" .) }}
        - name: data
          emptyDir: {}
  {{- else }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would see a difference without them.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- toYaml $selector | nindent 10 }}
      spec:
        accessModes: {{ .Values.persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
        {{- with .Values.persistence.storageClassName }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
  {{- end }}
