# Written by `trine grafana`. A new run replaces this file.
apiVersion: 1
prune: true
datasources:
- name: Trine metrics
  uid: trine-metrics
  type: prometheus
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: POST
    prometheusType: Prometheus
    prometheusVersion: "2.50.1"
    timeInterval: 1m
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
    exemplarTraceIdDestinations:
    - name: trace_id
      datasourceUid: trine-traces
    - name: traceID
      datasourceUid: trine-traces
  secureJsonData:
    httpHeaderValue1: $TRINE_TENANT
    httpHeaderValue2: metrics
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
  isDefault: true
- name: Trine logs
  uid: trine-logs
  type: loki
  access: proxy
  url: $TRINE_URL
  jsonData:
    maxLines: 1000
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
    derivedFields:
    - name: Trace
      datasourceUid: trine-traces
      matcherType: label
      matcherRegex: trace_id
      url: $${__value.raw}
      urlDisplayLabel: Show the trace
    - name: Trace in the line
      datasourceUid: trine-traces
      matcherType: regex
      matcherRegex: "[tT]race_?(?:id|ID|Id)\"?[=:]\\s*\"?([0-9a-fA-F]{16,32})"
      url: $${__value.raw}
      urlDisplayLabel: Show the trace
  secureJsonData:
    httpHeaderValue1: $TRINE_TENANT
    httpHeaderValue2: logs
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
  correlations:
  - label: Rate
    description: Written by trine grafana
    targetUID: trine-metrics
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${value}"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Errors
    description: Written by trine grafana
    targetUID: trine-metrics
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name) (rate(traces_spanmetrics_calls_total{service="$${value}",
          status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Duration, 90th percentile
    description: Written by trine grafana
    targetUID: trine-metrics
    config:
      type: query
      field: Line
      target:
        expr: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${value}"}[$$__rate_interval])))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
- name: Trine traces
  uid: trine-traces
  type: tempo
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: GET
    streamingEnabled:
      search: false
      metrics: false
    timeRangeForTags: 604800
    serviceMap:
      datasourceUid: trine-metrics
    nodeGraph:
      enabled: true
    search:
      hide: false
    traceQuery:
      timeShiftEnabled: true
      spanStartTimeShift: -30m
      spanEndTimeShift: 30m
    httpHeaderName1: X-Scope-OrgID
    httpHeaderName2: X-Trine-Strict
    httpHeaderName3: Authorization
    tracesToLogsV2:
      datasourceUid: trine-logs
      spanStartTimeShift: -5m
      spanEndTimeShift: 5m
      customQuery: true
      query: "{service_name=~\".+\"} | trace_id=\"$${__span.traceId}\""
    tracesToMetrics:
      datasourceUid: trine-metrics
      spanStartTimeShift: -5m
      spanEndTimeShift: 5m
      queries:
      - name: Rate
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}"}[$$__rate_interval]))
      - name: Errors
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}", status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      - name: Duration, 90th percentile
        query: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${__span.tags["service.name"]}"}[$$__rate_interval])))
  secureJsonData:
    httpHeaderValue1: $TRINE_TENANT
    httpHeaderValue2: "true"
    httpHeaderValue3: Bearer $TRINE_TOKEN
- name: Trine metrics (demo)
  uid: trine-metrics-demo
  type: prometheus
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: POST
    prometheusType: Prometheus
    prometheusVersion: "2.50.1"
    timeInterval: 15s
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
    exemplarTraceIdDestinations:
    - name: trace_id
      datasourceUid: trine-traces-demo
    - name: traceID
      datasourceUid: trine-traces-demo
  secureJsonData:
    httpHeaderValue1: demo
    httpHeaderValue2: metrics
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
- name: Trine logs (demo)
  uid: trine-logs-demo
  type: loki
  access: proxy
  url: $TRINE_URL
  jsonData:
    maxLines: 1000
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
    derivedFields:
    - name: Trace
      datasourceUid: trine-traces-demo
      matcherType: label
      matcherRegex: trace_id
      url: $${__value.raw}
      urlDisplayLabel: Show the trace
  secureJsonData:
    httpHeaderValue1: demo
    httpHeaderValue2: logs
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
  correlations:
  - label: Rate
    description: Written by trine grafana
    targetUID: trine-metrics-demo
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${value}"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Errors
    description: Written by trine grafana
    targetUID: trine-metrics-demo
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name) (rate(traces_spanmetrics_calls_total{service="$${value}",
          status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Duration, 90th percentile
    description: Written by trine grafana
    targetUID: trine-metrics-demo
    config:
      type: query
      field: Line
      target:
        expr: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${value}"}[$$__rate_interval])))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Memory of the pod
    description: Written by trine grafana
    targetUID: trine-metrics-demo
    config:
      type: query
      field: Line
      target:
        expr: max by (container) (container_memory_working_set_bytes{pod="$${value}"})
      transformations:
      - type: regex
        field: labels
        expression: "\"k8s_pod_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: CPU of the pod
    description: Written by trine grafana
    targetUID: trine-metrics-demo
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (container)
          (rate(container_cpu_usage_seconds_total{pod="$${value}"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"k8s_pod_name\":\\s*\"([^\"]+)\""
        mapValue: value
- name: Trine traces (demo)
  uid: trine-traces-demo
  type: tempo
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: GET
    streamingEnabled:
      search: false
      metrics: false
    timeRangeForTags: 604800
    serviceMap:
      datasourceUid: trine-metrics-demo
    nodeGraph:
      enabled: true
    search:
      hide: false
    traceQuery:
      timeShiftEnabled: true
      spanStartTimeShift: -30m
      spanEndTimeShift: 30m
    httpHeaderName1: X-Scope-OrgID
    httpHeaderName2: X-Trine-Strict
    httpHeaderName3: Authorization
    tracesToLogsV2:
      datasourceUid: trine-logs-demo
      spanStartTimeShift: -5m
      spanEndTimeShift: 5m
      customQuery: true
      query: "{service_name=~\".+\"} | trace_id=\"$${__span.traceId}\""
    tracesToMetrics:
      datasourceUid: trine-metrics-demo
      spanStartTimeShift: -5m
      spanEndTimeShift: 5m
      queries:
      - name: Rate
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}"}[$$__rate_interval]))
      - name: Errors
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}", status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      - name: Duration, 90th percentile
        query: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${__span.tags["service.name"]}"}[$$__rate_interval])))
      - name: Memory of the pod
        query: >-
          max by (container)
          (container_memory_working_set_bytes{pod="$${__span.tags["k8s.pod.name"]}"})
      - name: CPU of the pod
        query: >-
          sum by (container)
          (rate(container_cpu_usage_seconds_total{pod="$${__span.tags["k8s.pod.name"]}"}[$$__rate_interval]))
  secureJsonData:
    httpHeaderValue1: demo
    httpHeaderValue2: "true"
    httpHeaderValue3: Bearer $TRINE_TOKEN
  correlations:
  - label: Logs of the pod
    description: Written by trine grafana
    targetUID: trine-logs-demo
    config:
      type: query
      field: traceID
      target:
        expr: "{k8s_pod_name=\"$${__span.tags[\"k8s.pod.name\"]}\"}"
- name: Trine metrics (trine)
  uid: trine-metrics-trine
  type: prometheus
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: POST
    prometheusType: Prometheus
    prometheusVersion: "2.50.1"
    timeInterval: 15s
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
    exemplarTraceIdDestinations:
    - name: traceID
      datasourceUid: trine-traces-trine
  secureJsonData:
    httpHeaderValue1: trine
    httpHeaderValue2: metrics
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
- name: Trine logs (trine)
  uid: trine-logs-trine
  type: loki
  access: proxy
  url: $TRINE_URL
  jsonData:
    maxLines: 1000
    httpHeaderName1: X-Scope-OrgID
    manageAlerts: true
    httpHeaderName2: X-Trine-Rules
  secureJsonData:
    httpHeaderValue1: trine
    httpHeaderValue2: logs
    basicAuthPassword: $TRINE_TOKEN
  basicAuth: true
  basicAuthUser: grafana
  correlations:
  - label: Rate
    description: Written by trine grafana
    targetUID: trine-metrics-trine
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${value}"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Errors
    description: Written by trine grafana
    targetUID: trine-metrics-trine
    config:
      type: query
      field: Line
      target:
        expr: >-
          sum by (span_name) (rate(traces_spanmetrics_calls_total{service="$${value}",
          status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
  - label: Duration, 90th percentile
    description: Written by trine grafana
    targetUID: trine-metrics-trine
    config:
      type: query
      field: Line
      target:
        expr: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${value}"}[$$__rate_interval])))
      transformations:
      - type: regex
        field: labels
        expression: "\"service_name\":\\s*\"([^\"]+)\""
        mapValue: value
- name: Trine traces (trine)
  uid: trine-traces-trine
  type: tempo
  access: proxy
  url: $TRINE_URL
  jsonData:
    httpMethod: GET
    streamingEnabled:
      search: false
      metrics: false
    timeRangeForTags: 604800
    serviceMap:
      datasourceUid: trine-metrics-trine
    nodeGraph:
      enabled: true
    search:
      hide: false
    traceQuery:
      timeShiftEnabled: true
      spanStartTimeShift: -30m
      spanEndTimeShift: 30m
    httpHeaderName1: X-Scope-OrgID
    httpHeaderName2: X-Trine-Strict
    httpHeaderName3: Authorization
    tracesToMetrics:
      datasourceUid: trine-metrics-trine
      spanStartTimeShift: -5m
      spanEndTimeShift: 5m
      queries:
      - name: Rate
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}"}[$$__rate_interval]))
      - name: Errors
        query: >-
          sum by (span_name)
          (rate(traces_spanmetrics_calls_total{service="$${__span.tags["service.name"]}", status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))
      - name: Duration, 90th percentile
        query: >-
          histogram_quantile(0.9, sum by (span_name, le)
          (rate(traces_spanmetrics_latency_bucket{service="$${__span.tags["service.name"]}"}[$$__rate_interval])))
  secureJsonData:
    httpHeaderValue1: trine
    httpHeaderValue2: "true"
    httpHeaderValue3: Bearer $TRINE_TOKEN
