# Values that users of kube-prometheus-stack and of other charts bring along.
nameOverride: stack
persistence: {enabled: false}
clusterKey: {generate: false}
podDisruptionBudget: {minAvailable: 2}
prometheus:
  config: {global: {scrape_interval: 15s}}
  rules:
    shop.yml: {groups: [{name: shop, rules: [{alert: Down, expr: up == 0, annotations: {summary: "{{ $labels.job }}"}}]}]}
  alertmanagers: ["http://alertmanager:9093"]
  monitorSelector: all
  ruleSelector: release=kps,team in (a,b)
  namespaceSelector: monitored
