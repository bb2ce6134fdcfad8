apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trine.metadata" (list . "-config") | nindent 2 }}
data:
  trine.toml: |
    {{- include "trine.toml" . | trim | nindent 4 }}
