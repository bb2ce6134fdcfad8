# Values of the chart. docs/operations/helm.md has examples. values.schema.json refuses a value that is not here.

# Name of all objects. Empty: the name of the release, with "-trine" behind it unless it contains "trine".
fullnameOverride: ""
# Replaces "trine" in that name.
nameOverride: ""
# More labels for all objects but pods and claims.
commonLabels: {}
# Number of nodes: 1, or 3 and more.
replicaCount: 3
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

image:
  # Without a registry, load the image of the release into your machines.
  repository: trine
  # Host and path that stand before the repository. A published chart names the registry that it came from.
  registry: ""
  # Empty: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# A node takes half of its memory limit as its budget. docs/operations/sizing.md helps to choose.
resources:
  requests:
    cpu: "1"
    memory: 4Gi
  limits:
    memory: 4Gi

# Volume of each node. Kubernetes does not let an upgrade change these values.
persistence:
  # false: a pod loses its data when it ends. Only for trials.
  enabled: true
  accessModes: [ReadWriteOnce]
  size: 100Gi
  # Empty: the default class. "-": no class, for volumes that you make yourself.
  storageClassName: ""

# Max age of data, such as 14d or forever. A Job sets it after each install and upgrade.
# Empty: the cluster keeps its value, which is 30 days by default.
retention:
  metrics: ""
  logs: ""
  traces: ""

# More settings for the same Job, with the names of `trine admin settings`, such as `metrics.ingestion_rate: 50000`.
settings: {}

# Any key of trine.toml, by section, such as `limits: {query_timeout_s: 60}`. A change restarts the pods one by one.
# Services, probes and the network policy follow the section `listen`.
config: {}

# The bucket itself is in config.object_store: see docs/operations/object-storage.md.
# With `config.object_store.enable_tier: true`, old blocks move into the bucket: see docs/operations/tier.md.
# The cluster enables the tier by itself once every node can use the bucket and the upgrade is finalised.
objectStore:
  # Secret with keys or certificates. The nodes see its entries in /etc/trine-object-store. A change restarts no pod.
  existingSecret: ""

# Scraping, rules and alerts. With rbac.create, the pods get the rights that these values need.
prometheus:
  # URLs of the members of one Alertmanager cluster, such as http://alertmanager:9093. Without any, here or in `config`, alerts go nowhere.
  alertmanagers: []
  # A prometheus.yml, as text or as a map. A change restarts no pod.
  config: ""
  # Rule files by their name, each as text or as a map.
  rules: {}
  # ServiceMonitors, PodMonitors, Probes and ScrapeConfigs to run: "all", or labels as for `kubectl -l`. Empty: none.
  monitorSelector: ""
  # PrometheusRules to run, in the same form.
  ruleSelector: ""
  # Labels of the namespaces in which these two look. Empty: all.
  namespaceSelector: ""
  # NAMESPACE/NAME of a `Prometheus` object, instead of the three selectors.
  object: ""

# Stores the events of all namespaces as log lines: see docs/operations/kubernetes-events.md.
kubernetesEvents:
  # With rbac.create, the pods get the right to list and watch events.
  enabled: false
  # Empty: the tenant `default`.
  tenant: ""

# Secret by which the nodes know each other and encrypt their traffic.
clusterKey:
  # Without a key of yours, the pods of a new cluster make one. They need rbac.create and an account other than `default`.
  generate: true
  existingSecret: ""
  # Entry of the Secret that has the key.
  key: key
  # Entry that has a second key, while you introduce or change the key.
  secondKey: ""

# Certificate of the nodes from a CA of your own, for the traffic between them.
nodeCertificate:
  # Secret with tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # DNS name in that certificate.
  name: ""

# TLS for clients, on all ports but those of UDP.
tls:
  # Secret with tls.crt and tls.key.
  existingSecret: ""
  # Entry of the Secret that has the CA. Empty: a public CA has signed the certificate.
  caKey: ca.crt
  # Name in the certificate that leads to the Service. Empty: NAME.NAMESPACE.svc.
  serverName: ""
  # Accept connections without TLS, too.
  allowPlain: false

access:
  # "required": clients need a token. "observe": list those without one. "off": ask for none. Empty: the cluster keeps its mode.
  mode: ""
  # Secret with a token of 16 characters or more that has all rights, to make the first tokens with.
  existingSecret: ""
  # Entry of the Secret that has the token.
  key: token
  # Secret whose entry `client-secret` belongs to config.access.sign_in.client_id: see docs/operations/sign-in.md.
  signInSecret: ""
  # Rights of people and service accounts, by name. The cluster knows each as helm.NAME, and loses it when it leaves this map.
  #   shop: {issuer: company, claims: [groups=shop], scopes: [read], tenants: [prod], only: ['{namespace="shop"}']}
  grants: {}

service:
  type: ClusterIP
  annotations: {}
  labels: {}
  # More Services with the same ports, such as [loki, tempo, mimir], so that clients keep their addresses.
  # An entry such as {name: loki-gateway, port: 80, listener: loki} has one port, which leads to a key of config.listen.
  aliases: []
  # `appProtocol` of the ports, by their key in config.listen, such as {http: https}. "" removes it. By default, the port
  # between nodes has `tcp`. With a certificate, the other TCP ports have `tls`, or `tcp` with tls.allowPlain.
  appProtocols: {}
  # Keeps the requests of clients in their zone, for this Service and its aliases: PreferSameZone from Kubernetes 1.34 on,
  # and PreferClose before. Set it only if the clients are spread evenly, because each zone's pods get all of its requests.
  trafficDistribution: ""

# Leads to the web interface and all HTTP APIs.
ingress:
  enabled: false
  ingressClassName: ""
  annotations: {}
  labels: {}
  # Host names, such as [trine.example.com]. Empty: all hosts.
  hosts: []
  path: /
  pathType: Prefix
  tls: []

# Lets the Prometheus operator scrape the nodes.
serviceMonitor:
  enabled: false
  labels: {}
  interval: ""
  scrapeTimeout: ""
  relabelings: []
  metricRelabelings: []
  # Secret whose entry `token` has the scope read for all tenants, once clients need a token.
  existingSecret: ""

# Closes the ports between nodes to all other pods.
networkPolicy:
  enabled: true
  # Peers that may reach the other ports, in the form of a NetworkPolicy's `from`. Empty: all.
  ingressFrom: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  # Replaces maxUnavailable unless it is empty.
  minAvailable: ""

serviceAccount:
  create: true
  # Empty: the name of the other objects, or `default` if the chart creates no account.
  name: ""
  annotations: {}

rbac:
  # Lets the pods find their zones, drain themselves and make a key: see docs/operations/kubernetes.md#rights.
  create: true
  # Lets the pods find scrape targets and monitors in all namespaces: see docs/operations/kubernetes-monitors.md.
  monitors: false
  # More namespaces in which the pods may read the Secrets that monitors name.
  secretNamespaces: []
  # The ClusterRoles of chart 0.2.0, whose names lack the namespace. Bindings of your own may need them.
  # "auto": keep those that this release has. "keep": for Argo CD and `helm template`, which cannot see them. Or "remove".
  oldClusterRoles: auto

# An agent on each machine, which sends the logs of its pods and its metrics to the nodes: see docs/agent/deployment.md.
# The namespace must allow hostPath. Of the values for pods outside this section, the agents take only those of the image.
agent:
  enabled: false
  # Empty: the tenant `default`, or that of the token.
  tenant: ""
  # Secret whose entry `token` has the scope ingest, once clients need a token.
  existingSecret: ""
  # Send a token of the agents' service account instead, which Kubernetes renews. Adds the issuer `pods` and a grant.
  serviceAccountToken: false
  # Promtail's configuration file, as text. It needs no `clients`. Empty: all pods, with the labels of Promtail's chart.
  config: ""
  metrics:
    # Scrapes the targets on the agent's machine.
    enabled: true
    # Jobs in Prometheus' format, as text. Empty: those of agent/node-jobs.yml.
    config: ""
  otlp:
    # Receives OTLP from the pods of the machine, behind the Service NAME-agent. It asks for no token.
    enabled: false
  # Folder on each machine for the outbox and the positions. Empty: /var/lib/NAME-agent.
  # Helm adds .NAMESPACE to that if another namespace has agents with this name.
  stateDir: ""
  # Space in that folder for data that the nodes have not acknowledged.
  outboxSize: 1GiB
  # The agent takes its budget from the memory limit.
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 128Mi
  nodeSelector:
    kubernetes.io/os: linux
  tolerations:
    - operator: Exists
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  # The log files belong to root. Their owner needs no capability to read them.
  podSecurityContext:
    runAsUser: 0
    runAsGroup: 0
    seccompProfile:
      type: RuntimeDefault
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop: [ALL]
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# ConfigMaps for the sidecar of Grafana's chart.
grafana:
  # Empty: the namespace of the release.
  namespace: ""
  datasources:
    enabled: true
    labels:
      grafana_datasource: "1"
    # Environment variable of Grafana with a token of the scope `read`. Empty: TRINE_TOKEN if access.mode is required.
    tokenVariable: ""
    # Longest interval between two samples of a series. Empty: the longest one below `prometheus` and `agent`, or else 1m.
    scrapeInterval: ""
    # Also add data sources for the tenant of `trine demo`.
    demo: false
  dashboards:
    enabled: true
    labels:
      grafana_dashboard: "1"
    annotations: {}

# "hard": two nodes never share a machine. "soft": they may, as on a test cluster with one machine.
podAntiAffinity: hard
# An entry `podAntiAffinity` here replaces the value above.
affinity: {}
nodeSelector: {}
tolerations: []
# Empty: spread over zones where possible.
topologySpreadConstraints: []
priorityClassName: ""

podAnnotations: {}
podLabels: {}
# Pods of the Jobs that run at an install or upgrade. A Job never ends beside a sidecar that keeps running.
jobs:
  podAnnotations: {}
  podLabels: {}
# The ids 10001 below. "auto": remove them on OpenShift, unless pods run with them already. Or "keep", or "remove".
defaultIds: auto
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

extraArgs: []
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
# More objects of the release. An entry that is text is a template. An entry that is a map stays as it is.
extraObjects: []
