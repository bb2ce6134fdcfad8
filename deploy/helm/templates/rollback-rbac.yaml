{{- $set := include "trine.name" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $set }}
{{- if and $live .Values.rbac.create (not (include "trine.live.env" . | fromJson).TRINE__CLUSTER__STATEFUL_SET) }}
{{- $metadata := include "trine.metadata" (list . "-rollback") | fromYaml }}
{{- $_ := set $metadata "annotations" (dict "helm.sh/hook" "pre-upgrade") }}
{{- $_ := set $metadata "ownerReferences" (list (dict "apiVersion" "apps/v1" "kind" "StatefulSet" "name" $set "uid" $live.metadata.uid)) -}}
# A rollback to chart 0.2.0 takes the pods' rights before it ends them, but the last ones must still learn that they are
# scaled away. Helm leaves the objects of a hook alone, and Kubernetes deletes these with the StatefulSet.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $set }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $metadata.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "trine.account" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
