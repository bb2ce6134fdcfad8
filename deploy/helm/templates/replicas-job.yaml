{{- if and .Values.rbac.create (not (include "trine.hasOldImage" .)) (include "trine.live.isScaledByOthers" .) }}
{{- $set := include "trine.name" . }}
{{- $name := printf "%s-replicas" $set }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $metadata := set (include "trine.metadata" (list . "-replicas") | fromYaml) "annotations" $hook -}}
# Kubernetes lets Helm 4 change no field that `kubectl scale` has set. This Job frees the field before the upgrade.
apiVersion: batch/v1
kind: Job
metadata: {{ merge (dict "annotations" (dict "helm.sh/hook-weight" "1")) $metadata | toJson }}
spec:
  backoffLimit: 3
  template:
    metadata:
      {{- include "trine.jobPodMetadata" (list . "-replicas") | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- include "trine.podBasics" . | trim | nindent 6 }}
      containers:
        - name: replicas
          args: [free-replicas, {{ quote $set }}]
          {{- include "trine.jobContainer" . | nindent 10 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $set }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
