{{- if .Values.networkPolicy.enabled }}
{{- $ports := include "trine.ports" . | fromYaml }}
{{- $rpc := int $ports.rpc.number }}
{{- $gossip := int $ports.gossip.number -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "trine.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "trine.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Clients reach all ports but the two between nodes.
    - ports:
        {{- range $protocol, $closed := dict "TCP" $rpc "UDP" $gossip }}
        - {protocol: {{ $protocol }}, port: 1, endPort: {{ sub $closed 1 }}}
        {{- if lt $closed 65535 }}
        - {protocol: {{ $protocol }}, port: {{ add1 $closed }}, endPort: 65535}
        {{- end }}
        {{- end }}
        # A network plugin without ranges opens only the first port of each.
        {{- range omit $ports "rpc" "gossip" }}
        - {protocol: {{ .protocol }}, port: {{ .number }}}
        {{- end }}
      {{- with .Values.networkPolicy.ingressFrom }}
      from:
        # Commands in the pods, the Job and the agents are clients, too.
        {{- range concat (list "" "-settings") (ternary (list "-agent") list $.Values.agent.enabled) }}
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ printf "%s%s" (include "trine.name" $) . | quote }}
        {{- end }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "trine.selector" . | nindent 14 }}
      ports:
        - {protocol: TCP, port: {{ $rpc }}}
        - {protocol: UDP, port: {{ $gossip }}}
{{- end }}
