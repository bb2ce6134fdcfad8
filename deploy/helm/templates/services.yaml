{{- $ports := include "trine.ports" . | fromYaml -}}
# Clients use this Service. It has all APIs and leads to any ready pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "" (dict "app.kubernetes.io/component" "api")) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (omit $ports "rpc" "gossip") | trim | nindent 4 }}
---
# Exporters of deltas use this Service, because it keeps each client on one pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "-sticky") | nindent 2 }}
spec:
  sessionAffinity: ClientIP
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (pick $ports "http" "otlp_grpc" "otlp_http") | trim | nindent 4 }}
---
# The pods use this Service to find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (list . "-headless") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- include "trine.servicePorts" (pick $ports "rpc" "gossip") | trim | nindent 4 }}
