# Each value differs from its default and has an effect, except those that turn other values off. Other files have these.
fullnameOverride: store
commonLabels: {owner: platform}
replicaCount: 5
clusterDomain: k8s.example
image: {registry: registry.example, repository: tools/trine, tag: "7", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
resources: {requests: {cpu: 2, memory: 8Gi}, limits: {memory: 8Gi}}
persistence: {size: 1.5Ti, storageClassName: fast, accessModes: [ReadWriteOncePod]}
retention: {metrics: forever, logs: 14d, traces: 36h}
settings: {metrics.ingestion_rate: 5000000}
config:
  limits: {query_timeout_s: 60}
  access:
    issuers: {company: {url: "https://id.example.org", audiences: [grafana]}}
    sign_in: {issuer: company, client_id: trine, public_url: "https://trine.example.org"}
clusterKey: {existingSecret: keys, key: new, secondKey: old}
objectStore: {existingSecret: bucket}
nodeCertificate: {existingSecret: nodes, name: nodes.example}
tls: {existingSecret: clients, caKey: authority.pem, serverName: trine.example}
access:
  mode: required
  existingSecret: first-token
  key: admin
  signInSecret: client
  grants:
    shop: {issuer: company, claims: [groups=shop, "dn=ou=shop"], scopes: [read], tenants: [prod], only: ['{app=~"a$"}']}
service:
  type: LoadBalancer
  annotations: {a: "1"}
  labels: {g: h}
  appProtocols: {loki: https}
  trafficDistribution: PreferClose
  aliases: [loki, {name: mimir-nginx, port: 80, listener: mimir}]
ingress:
  enabled: true
  ingressClassName: nginx
  annotations: {b: "true"}
  labels: {c: d}
  hosts: [trine.example, "*.trine.example"]
  path: /trine
  pathType: ImplementationSpecific
  tls: [{secretName: ingress, hosts: [trine.example]}]
serviceMonitor:
  enabled: true
  labels: {release: prometheus}
  interval: 15s
  scrapeTimeout: 5s
  relabelings: [{targetLabel: cluster, replacement: one}]
  metricRelabelings: [{action: labeldrop, regex: shard}]
  existingSecret: reader
networkPolicy: {ingressFrom: [{podSelector: {matchLabels: {app: agent}}}]}
podDisruptionBudget: {maxUnavailable: 20%}
serviceAccount: {name: reader, annotations: {e: f}}
rbac: {monitors: true, secretNamespaces: [shop], oldClusterRoles: keep}
kubernetesEvents: {enabled: true, tenant: platform}
agent:
  enabled: true
  tenant: team-a
  existingSecret: writer
  config: |
    # {{ not a template }}
    scrape_configs: [{job_name: system, static_configs: [{labels: {job: system, __path__: /var/log/*.log}}]}]
  metrics: {config: "scrape_configs: []"}
  otlp: {enabled: true}
  stateDir: /mnt/agent
  outboxSize: 256MiB
  resources: {limits: {cpu: 200m}}
  nodeSelector: {pool: work}
  tolerations: [{key: gpu, operator: Exists}]
  priorityClassName: system-node-critical
  podAnnotations: {prometheus.io/scrape: "false"}
  podLabels: {team: "2"}
  podSecurityContext: {seLinuxOptions: {type: spc_t}}
  securityContext: {runAsGroup: 4}
  extraArgs: [--config-expand-env]
  extraEnv: [{name: TRINE_AGENT_LOG_LEVEL, value: debug}]
  extraVolumes: [{name: system, hostPath: {path: /var/log}}]
  extraVolumeMounts: [{name: system, mountPath: /var/log, readOnly: true}]
grafana:
  namespace: grafana
  datasources: {demo: true, labels: {grafana_datasource: "yes"}, tokenVariable: READ_TOKEN, scrapeInterval: 2m}
  dashboards: {labels: {grafana_dashboard: "yes"}, annotations: {grafana_folder: Trine}}
podAntiAffinity: soft
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, preference: {matchExpressions: [{key: ssd, operator: Exists}]}}
nodeSelector: {pool: storage}
tolerations: [{key: storage, operator: Exists}]
topologySpreadConstraints: [{topologyKey: rack, maxSkew: 2, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: high
podAnnotations: {note: "a: b # {{ c }}"}
podLabels: {team: "1"}
jobs: {podAnnotations: {linkerd.io/inject: disabled}, podLabels: {sidecar.istio.io/inject: "false"}}
defaultIds: remove
podSecurityContext: {runAsUser: 2000}
securityContext: {runAsGroup: 2000}
extraArgs: ["--set=scrub.interval_s=0"]
extraEnv: [{name: RUST_BACKTRACE, value: "1"}]
extraEnvFrom: [{configMapRef: {name: more}}]
extraVolumes: [{name: rules, configMap: {name: rules}}]
extraVolumeMounts: [{name: rules, mountPath: /etc/rules}]
extraObjects:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: rules}, data: {summary: "{{ $labels.instance }} is down"}}
  - '{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ .Release.Name }}-more}}'
