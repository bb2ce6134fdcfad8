{{- if include "trine.generatedKey" . -}}
# The pods fill this Secret. It exists beforehand, because Kubernetes cannot limit the right to create one to a name.
# The volumes have the key too, so the Secret may go with the release.
apiVersion: v1
kind: Secret
metadata:
  {{- include "trine.metadata" (list . "-generated-key") | nindent 2 }}
type: Opaque
{{- end }}
