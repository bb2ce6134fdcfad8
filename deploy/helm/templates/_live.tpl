{{/* Facts about the objects that exist. `helm template` and Argo CD see none, so the chart must work without them. */}}

{{/* Variables of the running StatefulSet, by name. */}}
{{- define "trine.live.env" -}}
{{- $variables := dict -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trine.name" .) -}}
  {{- range (first .spec.template.spec.containers).env }}{{ $_ := set $variables .name . }}{{ end -}}
{{- end -}}
{{- toJson $variables -}}
{{- end }}

{{/* Entries that the running pods have put into the Secret of the generated key. */}}
{{- define "trine.live.generatedKey" -}}
{{- $entries := dict -}}
{{- with (include "trine.live.env" . | fromJson).TRINE__CLUSTER__KEY_SECRET -}}
  {{- $entries = (lookup "v1" "Secret" $.Release.Namespace .value).data | default dict -}}
{{- end -}}
{{- toJson $entries -}}
{{- end }}

{{/* Not empty if Helm applies on the server, and another program has scaled. An adoption shares far more than this field. */}}
{{- define "trine.live.isScaledByOthers" -}}
{{- $isApplied := false }}{{ $isScaled := false -}}
{{- range dig "metadata" "managedFields" list (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trine.name" .)) -}}
  {{- if eq .operation "Apply" }}{{ $isApplied = true -}}
  {{- else if and (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") (not (regexMatch "^helm|client-side-apply$" .manager)) }}{{ $isScaled = true }}{{ end -}}
{{- end -}}
{{- if and $isApplied $isScaled }}yes{{ end -}}
{{- end }}

{{/* Not empty if Kubernetes has admitted pods that name their user. Their volumes belong to that user. */}}
{{- define "trine.live.hasOwnIds" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trine.name" .) -}}
{{- if and (dig "status" "replicas" 0 $live) (dig "spec" "template" "spec" "securityContext" "runAsUser" 0 $live) }}yes{{ end -}}
{{- end }}

{{/* Takes a list: the context and a ClusterRole's name in chart 0.2.0. Not empty if that role stays for the user's bindings. */}}
{{- define "trine.live.keepsOldRole" -}}
{{- $root := first . }}{{ $choice := $root.Values.rbac.oldClusterRoles | default "auto" -}}
{{- /* Chart 0.2.0 had no role for events. */ -}}
{{- if hasSuffix "-events" (last .) }}{{ else if eq $choice "keep" }}yes{{ else if eq $choice "auto" -}}
  {{- $owner := dig "metadata" "annotations" dict (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" (last .)) -}}
  {{- if and (eq (get $owner "meta.helm.sh/release-name") $root.Release.Name) (eq (get $owner "meta.helm.sh/release-namespace") $root.Release.Namespace) }}yes{{ end -}}
{{- end -}}
{{- end }}

{{/* Default folder of the agents. Those of two namespaces cannot share one, and running agents keep theirs. */}}
{{- define "trine.live.agentDir" -}}
{{- $name := printf "%s-agent" (include "trine.name" .) -}}
{{- $folder := printf "/var/lib/%s" $name }}{{ $apart := printf "%s.%s" $folder .Release.Namespace -}}
{{- with lookup "apps/v1" "DaemonSet" .Release.Namespace $name -}}
  {{- range .spec.template.spec.volumes }}{{ if eq (dig "hostPath" "path" "" .) $apart }}{{ $folder = $apart }}{{ end }}{{ end -}}
{{- else -}}
  {{- range (lookup "apps/v1" "DaemonSet" "" "").items -}}
    {{- if eq .metadata.name $name -}}
      {{- range .spec.template.spec.volumes }}{{ if eq (dig "hostPath" "path" "" .) $folder }}{{ $folder = $apart }}{{ end }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $folder -}}
{{- end }}

{{/* Not empty if the manifests of 0.2.0 run. An adoption would keep their hook, which takes the time that a drain needs. */}}
{{- define "trine.live.adoptsHook" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trine.name" .) -}}
  {{- $command := dig "lifecycle" "preStop" "exec" "command" list (first .spec.template.spec.containers) -}}
  {{- if and (has "may-stop" $command) (not (dig "annotations" "meta.helm.sh/release-name" "" .metadata)) }}yes{{ end -}}
{{- end -}}
{{- end }}
