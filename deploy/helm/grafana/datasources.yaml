# Grafana's own data sources for one Trine cluster, linked to each other. Set these environment variables for Grafana:
#   TRINE_URL     the address of any node, or of a Service in front of them, such as http://trine:9090
#   TRINE_TENANT  the tenant to read. `trine` has the metrics, logs and traces of the nodes themselves
apiVersion: 1

# Data sources that are removed from this file are removed from Grafana too.
prune: true

datasources:
  - name: Trine metrics
    uid: trine-metrics
    type: prometheus
    access: proxy
    url: $TRINE_URL
    isDefault: true
    jsonData:
      httpMethod: POST
      prometheusType: Prometheus
      prometheusVersion: 2.50.1
      # Grafana lists and edits the rules of this source. The second header leaves out the rules of logs.
      manageAlerts: true
      httpHeaderName1: X-Scope-OrgID
      httpHeaderName2: X-Trine-Rules
      exemplarTraceIdDestinations:
        - name: trace_id
          datasourceUid: trine-traces
        - name: traceID
          datasourceUid: trine-traces
    secureJsonData:
      httpHeaderValue1: $TRINE_TENANT
      httpHeaderValue2: metrics

  - name: Trine logs
    uid: trine-logs
    type: loki
    access: proxy
    url: $TRINE_URL
    jsonData:
      maxLines: 1000
      manageAlerts: true
      httpHeaderName1: X-Scope-OrgID
      httpHeaderName2: X-Trine-Rules
      derivedFields:
        # Logs from OpenTelemetry have the trace id as structured metadata.
        - name: Trace
          datasourceUid: trine-traces
          matcherType: label
          matcherRegex: trace_id
          url: $${__value.raw}
          urlDisplayLabel: Show the trace
        # Other lines may have it in their text, as traceID=… or "trace_id":"…".
        - name: Trace in the line
          datasourceUid: trine-traces
          matcherType: regex
          matcherRegex: '[tT]race_?(?:id|ID|Id)"?[=:]\s*"?([0-9a-fA-F]{16,32})'
          url: $${__value.raw}
          urlDisplayLabel: Show the trace
    secureJsonData:
      httpHeaderValue1: $TRINE_TENANT
      httpHeaderValue2: logs

  - name: Trine traces
    uid: trine-traces
    type: tempo
    access: proxy
    url: $TRINE_URL
    jsonData:
      httpMethod: GET
      # Results come over gRPC on the same port.
      streamingEnabled:
        search: true
        metrics: true
      httpHeaderName1: X-Scope-OrgID
      tracesToLogsV2:
        datasourceUid: trine-logs
        spanStartTimeShift: -5m
        spanEndTimeShift: 5m
        tags:
          - key: service.name
            value: service_name
        filterByTraceID: true
        filterBySpanID: false
        customQuery: true
        query: '{$${__tags}} | trace_id = "$${__span.traceId}"'
      tracesToMetrics:
        datasourceUid: trine-metrics
        spanStartTimeShift: -5m
        spanEndTimeShift: 5m
        tags:
          - key: service.name
            value: service
        queries:
          - name: Rate
            query: 'sum by (span_name) (rate(traces_spanmetrics_calls_total{$$__tags}[$$__rate_interval]))'
          - name: Errors
            query: 'sum by (span_name) (rate(traces_spanmetrics_calls_total{$$__tags, status_code="STATUS_CODE_ERROR"}[$$__rate_interval]))'
          - name: Duration, 90th percentile
            query: 'histogram_quantile(0.9, sum by (span_name, le) (rate(traces_spanmetrics_latency_bucket{$$__tags}[$$__rate_interval])))'
      # Trine makes the metrics of the graph from the spans.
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
    secureJsonData:
      httpHeaderValue1: $TRINE_TENANT
