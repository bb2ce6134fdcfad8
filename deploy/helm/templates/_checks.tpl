{{/* Refusals that the schema cannot express. Each one names the value and the way out. */}}

{{- define "trine.checkValues" -}}
{{- if eq (int .Values.replicaCount) 2 -}}
  {{- fail "replicaCount: two nodes cannot keep a majority if one fails. Use 3 or more, or 1 for a trial without copies." -}}
{{- end -}}
{{- range list "name" "advertise" -}}
  {{- if hasKey ($.Values.config.node | default dict) . -}}
    {{- fail (printf "config.node.%s: each pod needs its own, so the chart sets it. Remove the value, and use fullnameOverride or clusterDomain." .) -}}
  {{- end -}}
{{- end -}}
{{- with .Values.config.object_store -}}
  {{- if not (and .url .credentials) -}}
    {{- fail "config.object_store: it needs url and credentials. Set credentials to keys, web-identity, container or metadata." -}}
  {{- else if include "trine.hasOldImage" $ -}}
    {{- fail "image.tag: Trine 0.2 does not know config.object_store. Use a later image, or remove the section." -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.nodeCertificate.existingSecret (not .Values.nodeCertificate.name) -}}
  {{- fail "nodeCertificate.name: it is empty. Set it to the DNS name in the certificate of nodeCertificate.existingSecret." -}}
{{- end -}}
{{- if eq .Values.clusterKey.existingSecret (printf "%s-generated-key" (include "trine.name" .)) -}}
  {{- fail "clusterKey.existingSecret: Helm would delete this Secret, because it belongs to the release. Copy its key into a Secret with another name." -}}
{{- end -}}
{{- $prometheus := .Values.prometheus | default dict }}{{ $section := .Values.config.prometheus | default dict -}}
{{- if or $prometheus.monitorSelector $prometheus.ruleSelector $prometheus.namespaceSelector -}}
  {{- if or $prometheus.object $section.object -}}
    {{- fail "prometheus.object: the object has selectors of its own. Remove it, or the selectors below `prometheus`." -}}
  {{- else if include "trine.hasOldImage" . -}}
    {{- fail "image.tag: Trine 0.2 does not know the selectors below `prometheus`. Use a later image, or prometheus.object." -}}
  {{- end -}}
{{- end -}}
{{- if and $prometheus.alertmanagers (include "trine.hasOldImage" .) -}}
  {{- fail "image.tag: Trine 0.2 does not know prometheus.alertmanagers. Use a later image, or `alerting` in prometheus.config." -}}
{{- end -}}
{{- if and (include "trine.config" . | fromJson).kubernetes_events (regexMatch `^v?0\.[23]($|[^0-9])` .Values.image.tag) -}}
  {{- fail "image.tag: Trine before 0.4 does not know kubernetesEvents. Use a later image, or remove the value." -}}
{{- end -}}
{{- if and $section.config_file (or $prometheus.config $prometheus.rules) -}}
  {{- fail "config.prometheus.config_file: prometheus.config and prometheus.rules replace this file. Remove the value, and put the file's text into prometheus.config." -}}
{{- end -}}
{{- if eq (get (include "trine.settings" . | fromJson) "access.mode") "required" -}}
  {{- if not (or .Values.access.existingSecret (and .Values.clusterKey.existingSecret .Values.clusterKey.key)) -}}
    {{- fail "access.mode: with \"required\", no client could make the first token. Set access.existingSecret or clusterKey.existingSecret." -}}
  {{- end -}}
  {{- if and .Values.serviceMonitor.enabled (not .Values.serviceMonitor.existingSecret) (not (.Values.config.access | default dict).open_metrics) -}}
    {{- fail "serviceMonitor.enabled: with access.mode \"required\", scrapes need a token. Set serviceMonitor.existingSecret, or config.access.open_metrics=true." -}}
  {{- end -}}
  {{- if and .Values.agent.enabled (not .Values.agent.existingSecret) (not .Values.agent.serviceAccountToken) -}}
    {{- fail "agent.enabled: with access.mode \"required\", the agents need a token. Set agent.existingSecret, or agent.serviceAccountToken=true." -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.agent.existingSecret .Values.agent.serviceAccountToken -}}
  {{- fail "agent.serviceAccountToken: the agents send only one token. Remove agent.existingSecret." -}}
{{- end -}}
{{- $access := (include "trine.config" . | fromJson).access | default dict -}}
{{- if and $access.issuers (regexMatch `^v?0\.[23]($|[^0-9])` .Values.image.tag) -}}
  {{- fail "image.tag: Trine before 0.4 knows no issuers. Use a later image, or remove config.access.issuers and agent.serviceAccountToken." -}}
{{- end -}}
{{- range $name, $grant := .Values.access.grants -}}
  {{- if not (hasKey ($access.issuers | default dict) $grant.issuer) -}}
    {{- fail (printf "access.grants.%s: config.access.issuers has no issuer %q, and agent.serviceAccountToken adds only \"pods\"." $name $grant.issuer) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Compares the values with what runs. `helm template` sees no cluster, so it refuses nothing here. */}}
{{- define "trine.checkUpgrade" -}}
{{- $name := include "trine.name" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $live -}}
  {{- $claims := $live.spec.volumeClaimTemplates -}}
  {{- if ne (empty $claims) (empty (include "trine.isPersistent" .)) -}}
    {{- fail (printf "persistence.enabled: Kubernetes cannot change the claims of a StatefulSet. Set it to %v again." (not (empty $claims))) -}}
  {{- end -}}
  {{- with $claims }}{{ include "trine.checkDisk" (list $ (first .).spec true) }}{{ end -}}
  {{- include "trine.checkKey" (list . $live) -}}
  {{- if lt (int .Values.replicaCount) (int $live.spec.replicas) -}}
    {{- $mayDrain := and .Values.rbac.create (include "trine.live.env" . | fromJson).TRINE__CLUSTER__STATEFUL_SET -}}
    {{- $steps := printf "Move it away with `trine admin drain`, run `kubectl -n %s scale statefulset %s --replicas=%v`, and upgrade again." .Release.Namespace $name .Values.replicaCount -}}
    {{- if eq (int .Values.replicaCount) 1 -}}
      {{- fail (printf "replicaCount: one node keeps no copies, and %v nodes run. If you want that, scale in with kubectl first, as docs/operations/kubernetes.md shows." $live.spec.replicas) -}}
    {{- else if not $mayDrain -}}
      {{- fail (printf "replicaCount: %v is less than the %v nodes that run. They are of Trine 0.2 or lack rbac.create, so the last pods would end with their data. %s" .Values.replicaCount $live.spec.replicas $steps) -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- /* Claims outlive their StatefulSet. */ -}}
  {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
    {{- include "trine.checkDisk" (list $ .spec false) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Takes a list: the context, the claim's spec, and whether a StatefulSet has fixed that spec. */}}
{{- define "trine.checkDisk" -}}
{{- $root := index . 0 }}{{ $claim := index . 1 }}{{ $isFixed := index . 2 -}}
{{- $size := $root.Values.persistence.size }}{{ $before := $claim.resources.requests.storage -}}
{{- $bytes := include "trine.bytes" $size | int64 }}{{ $bytesBefore := include "trine.bytes" $before | int64 -}}
{{- if lt $bytes $bytesBefore -}}
  {{- fail (printf "persistence.size: %s is less than the %s of the volumes, and Kubernetes cannot shrink a volume. Set it to %s again. To store less, shorten `retention` or set config.retention.bytes." $size $before $before) -}}
{{- else if and $isFixed (gt $bytes $bytesBefore) -}}
  {{- fail (printf "persistence.size: Kubernetes cannot change the claims of a StatefulSet from %s to %s. Enlarge each PersistentVolumeClaim, run `kubectl -n %s delete statefulset %s --cascade=orphan`, which leaves the pods running, and upgrade again." $before $size $root.Release.Namespace (include "trine.name" $root)) -}}
{{- end -}}
{{- $classBefore := ternary ($claim.storageClassName | default "-") "" (hasKey $claim "storageClassName") -}}
{{- if and $isFixed (ne $root.Values.persistence.storageClassName $classBefore) -}}
  {{- fail (printf "persistence.storageClassName: Kubernetes cannot change the class of existing volumes. Set it to %q again." $classBefore) -}}
{{- end -}}
{{- end }}

{{/* Nodes with and without the key cannot reach each other, so a rolling update between them would split the cluster. */}}
{{- define "trine.checkKey" -}}
{{- $root := index . 0 }}{{ $live := index . 1 }}{{ $key := $root.Values.clusterKey -}}
{{- $before := include "trine.live.env" $root | fromJson -}}
{{- $generated := (include "trine.live.generatedKey" $root | fromJson).key -}}
{{- $hadKey := or (hasKey $before "TRINE__CLUSTER__KEY") (hasKey ($live.metadata.annotations | default dict) "trine/has-cluster-key") -}}
{{- $isInSteps := or $key.secondKey (hasKey $before "TRINE__CLUSTER__SECOND_KEY") (eq (int $live.spec.replicas) 1) -}}
{{- if and $generated (gt (int $live.spec.replicas) 1) -}}
  {{- $own := "" -}}
  {{- with $key.existingSecret }}{{ $own = dig "data" $key.key "" (lookup "v1" "Secret" $root.Release.Namespace .) }}{{ end -}}
  {{- if not (or (include "trine.generatedKey" $root) (eq $own $generated)) -}}
    {{- fail (printf "clusterKey.existingSecret: the nodes that run have made a key, and nodes with these values would not have it. Copy it from the Secret %s into one of your own and name that, as docs/operations/helm.md shows." $before.TRINE__CLUSTER__KEY_SECRET.value) -}}
  {{- end -}}
{{- else if $isInSteps -}}
{{- else if and $hadKey (not (include "trine.hasKey" $root)) -}}
  {{- $secret := dig "valueFrom" "secretKeyRef" "name" "NAME" (get $before "TRINE__CLUSTER__KEY" | default dict) -}}
  {{- fail (printf "clusterKey.existingSecret: the nodes that run have a key, and nodes without it could not reach them. Set clusterKey.existingSecret=%s." $secret) -}}
{{- else if and (not $hadKey) (include "trine.hasKey" $root) -}}
  {{- fail (printf "clusterKey.existingSecret: the nodes that run have no key, and nodes with one could not reach them. Introduce it with clusterKey.secondKey, as docs/operations/helm.md shows. Or stop all nodes with `kubectl -n %s delete statefulset %s`, which keeps the volumes, and upgrade again." $root.Release.Namespace (include "trine.name" $root)) -}}
{{- end -}}
{{- end }}

{{/* Bytes of a quantity such as 100Gi or 1.5T. */}}
{{- define "trine.bytes" -}}
{{- $number := regexFind "^[0-9.]+" (toString .) -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- mulf $number (get $units (trimPrefix $number (toString .))) | int64 -}}
{{- end }}
