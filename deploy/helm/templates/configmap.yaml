apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trine.metadata" (list . "-config") | nindent 2 }}
data:
  trine.toml: |
    {{- include "trine.toml" . | trim | nindent 4 }}
{{- with include "trine.prometheus.files" . | fromJson }}
---
# The nodes read changed files by themselves, so the pods have no checksum of them.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trine.metadata" (list $ "-prometheus") | nindent 2 }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
