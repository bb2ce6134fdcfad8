# Give the receiver a webhook, a mail address or a pager, and restart the service. docs/start/alerts.md has an example.
route:
  receiver: on-call
  group_by: [tenant, alertname]
receivers:
  - name: on-call
