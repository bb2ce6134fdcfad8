//! Meaning and effect of each setting, in words for the operator.
//!
//! This one table serves `trine admin settings`, `trine admin limits` and `docs/settings.md`. It changes no behaviour.
use super::Setting;

// Effects that several settings share.
const AGE: &str = "Older data is deleted for good, and new data of that age is refused. A lower value first \
                       waits for `retention.delay`. A higher value brings nothing back.";
const SPLIT: &str = "The cluster halves a shard beyond it while automatic balancing may run. Shards cannot be \
                       merged again.";
const LOCAL: &str = "An older block leaves the disks, and queries read it from the bucket. A higher value fetches \
                       blocks back while there is room.";
const RATE: &str = "A request over the rate gets status 429, and agents retry it.";
const BURST: &str = "It applies only together with the rate. While it is `off`, a client may send one second's \
                       worth at once.";
const SERIES: &str = "Further series are refused, and the rest of the request is stored. A series is active for 20 \
                       minutes after its latest sample.";
const LONG: &str = "A query with a longer range is refused.";
const FAILS: &str = "A query that needs more fails.";
const DIMENSIONS: &str = "Each value makes more series. The resource's value wins over the span's.";
const BUCKETS: &str = "Each bound makes more series. A change resets the histograms.";
const MULTIPLIER: &str = "A span with the ratio 0.1 counts ten times.";
const THRESHOLD: &str = "A span with `ot=th:…` in its trace state also counts for those that were not sampled.";

impl Setting {
    /// A few words without a full stop, for a column of a table.
    pub fn meaning(self) -> &'static str {
        self.words().0
    }

    /// Sentences that say what the value causes.
    pub fn effect(self) -> &'static str {
        self.words().1
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::RetentionMetrics => ("Max age of samples", AGE),
            Self::RetentionLogs => ("Max age of log lines", AGE),
            Self::RetentionTraces => ("Max age of spans", AGE),
            Self::RetentionKept => (
                "Max age of kept traces and their log lines",
                "Older kept data is deleted for good. A lower value first waits for `retention.delay`.",
            ),
            Self::RetentionDelay => (
                "Wait before a change deletes data",
                "A shorter retention, a lower size limit or fewer replicas apply only after this time. Until then, \
                 you can undo the change.",
            ),
            Self::ReplicationFactor => (
                "Replicas of each shard",
                "Three replicas survive the loss of one node, and five that of two. A higher value copies data once \
                 there are enough nodes. A lower value removes copies after `retention.delay`.",
            ),
            Self::AccessMode => (
                "Whether requests need a token",
                "`off` accepts requests without a token. `observe` accepts them, and `trine admin access` lists \
                 them. `required` refuses them.",
            ),
            Self::BalanceMode => (
                "Moves that the cluster begins by itself",
                "`full` balances data and load. `repair` only replaces dead nodes and separates zones. `off` only \
                 adds missing replicas.",
            ),
            Self::BalanceHours => ("Hours of the day for balancing", "Automatic balancing begins only in these hours."),
            Self::BalanceRate => (
                "Bytes per second that a node copies for moves",
                "A lower rate leaves more disk and network to clients, and makes moves longer. With `default`, \
                 `recovery.fetch_bytes_per_s` of the node's configuration applies.",
            ),
            Self::BalanceBegin => (
                "Deviation at which balancing begins",
                "Replicas move once a node differs this much from its share of the data.",
            ),
            Self::BalanceEnd => {
                ("Deviation at which balancing ends", "Moves end once no node exceeds its share by more.")
            }
            Self::BalanceDisk => ("Max use of a disk", "A node with a fuller disk gives replicas away."),
            Self::BalanceRest => (
                "Pause between two moves of a shard",
                "The cluster does not move or split a shard again within this time. `trine admin rebalance` ignores \
                 it.",
            ),
            Self::BalanceSettle => (
                "Wait before a new node gets large replicas",
                "A node that leaves again within this time causes no large copies.",
            ),
            Self::BalanceDead => (
                "Wait before a dead node is replaced",
                "The cluster then makes its replicas again on other nodes. Choose more than the time of a restart.",
            ),
            Self::SplitBytes => ("Size at which a shard is split", SPLIT),
            Self::SplitLoad => ("Bytes per second at which a shard is split", SPLIT),
            Self::TierLocalMetrics => ("Age up to which samples stay on the disks", LOCAL),
            Self::TierLocalLogs => ("Age up to which log lines stay on the disks", LOCAL),
            Self::TierLocalTraces => ("Age up to which spans stay on the disks", LOCAL),
            Self::TierDisk => {
                ("Max use of a disk with a tier", "A node with a fuller disk also evicts younger blocks, oldest first.")
            }
            Self::TierQueryBytes => (
                "Bytes that a query reads from the bucket",
                "A query fails if one of its parts fetches more on one node.",
            ),
            Self::TierSweepInterval => (
                "Time between two searches for unused objects",
                "A shorter time frees space in the bucket sooner, and costs more requests.",
            ),
            Self::TierDeleteDelay => (
                "Wait before an unused object is deleted",
                "An object stays in the bucket for this time after a search has found it unused.",
            ),
            Self::RemoteWriteEnabled => (
                "Forward samples to the receivers of remote_write",
                "With `false`, the section `remote_write` of prometheus.yml has no effect. An upgrade from 0.2.0 \
                 leaves it `false`.",
            ),
            Self::RemoteWriteDelay => (
                "Time that pushed samples have to arrive",
                "Forwarding stays this far behind the present. Samples that arrive later are stored, but not \
                 forwarded.",
            ),
            Self::QueryAcrossSignals => (
                "Allow filters across signals in queries",
                "With `false`, `__promql__`, `__logql__` and `__traceql__` are plain labels. Turn it off behind a \
                 proxy that enforces labels. An upgrade from 0.2.0 leaves it `false`.",
            ),
            Self::McpEnabled => (
                "Serve the Model Context Protocol at /mcp",
                "AI assistants can then read all three signals through one path. Turn it off behind a proxy that \
                 grants access by path. An upgrade from 0.2.0 leaves it `false`.",
            ),
            Self::WriteMaxWait => (
                "Max time for which a write waits, so that it shares its replication with others",
                "Only steady traffic waits. A longer wait saves CPU, and `0s` turns it off. It needs feature level 4.",
            ),
            Self::ZonesTraffic => (
                "Traffic between nodes in different zones",
                "`compressed` compresses the connections that carry data. With `least`, followers also write their own \
                 blocks instead of fetching them, which takes more CPU. It needs feature level 4.",
            ),
            Self::QueryStrict => (
                "Fail a query instead of giving a partial answer",
                "With `true`, a query fails unless every shard answers. Otherwise the answer has a warning.",
            ),
            Self::MetricsRate => (
                "Samples per second",
                "A request over the rate gets status 429. Prometheus drops its samples then, unless it has \
                 `retry_on_http_429: true`.",
            ),
            Self::MetricsBurst => ("Samples that may arrive at once", BURST),
            Self::MetricsSeries => ("Active series", SERIES),
            Self::MetricsSeriesOfMetric => ("Active series of one metric", SERIES),
            Self::MetricsLabels => ("Labels of a series", "A series with more labels is refused."),
            Self::MetricsLabelNameBytes => ("Bytes of a label name", "A series with a longer name is refused."),
            Self::MetricsLabelValueBytes => ("Bytes of a label value", "A series with a longer value is refused."),
            Self::MetricsQueryRange => ("Time range of a query", LONG),
            Self::MetricsQuerySeries => ("Series that a query reads", FAILS),
            Self::MetricsQuerySamples => ("Samples that a query holds at a time", FAILS),
            Self::MetricsQueryBytes => (
                "Memory of a query, in any language",
                "A query that needs more fails. While it is `off`, the node's memory for queries is the bound.",
            ),
            Self::LogsRate => ("Megabytes of logs per second", RATE),
            Self::LogsBurst => ("Megabytes of logs that may arrive at once", BURST),
            Self::LogsStreams => (
                "Active streams",
                "Further streams are refused with status 429, and the rest of the request is stored.",
            ),
            Self::LogsLabels => ("Labels of a stream", "A stream with more labels is refused."),
            Self::LogsLabelNameBytes => ("Bytes of a label name", "A stream with a longer name is refused."),
            Self::LogsLabelValueBytes => ("Bytes of a label value", "A stream with a longer value is refused."),
            Self::LogsLineBytes => {
                ("Size of a line", "A longer line is refused, or cut if `logs.max_line_size_truncate` is `true`.")
            }
            Self::LogsMetadataBytes => ("Size of a line's structured metadata", "A line with more is refused."),
            Self::LogsMetadataEntries => ("Entries of a line's structured metadata", "A line with more is refused."),
            Self::LogsAge => {
                ("Age of a new line", "An older line is refused, unless `logs.reject_old_samples` is `false`.")
            }
            Self::LogsGrace => (
                "Time by which a line may lie in the future",
                "A later line is refused. Lines in the future delay the spreading of all tenants' streams.",
            ),
            Self::LogsQueryRange => ("Time range of a query", LONG),
            Self::LogsQueryLookback => {
                ("Age of the oldest lines that a query sees", "Queries leave older lines out. The lines stay stored.")
            }
            Self::LogsQueryInterval => ("Range in brackets, such as [1d]", LONG),
            Self::LogsQueryTimeout => {
                ("Running time of a query", "A query that runs longer fails. The node's own timeout also applies.")
            }
            Self::LogsQuerySeries => ("Series in the answer of a query", "A query with more series fails."),
            Self::LogsQueryBytes => {
                ("Size of the streams that a query selects", "A query that selects more is refused.")
            }
            Self::LogsQueryEntries => {
                ("Lines in the answer of a query", "A query that asks for more lines is refused.")
            }
            Self::LogsTruncate => (
                "Cut long lines instead of refusing them",
                "With `true`, a line over `logs.max_line_size` is stored without its end.",
            ),
            Self::LogsTruncateMark => (
                "Text at the end of a line that was cut",
                "It applies only if `logs.max_line_size_truncate` is `true`.",
            ),
            Self::LogsMetadata => (
                "Accept structured metadata",
                "With `false`, lines with metadata are refused, and no line gets a level. Syslog loses its metadata \
                 instead.",
            ),
            Self::LogsRejectOld => {
                ("Refuse lines above the max age", "With `false`, `logs.reject_old_samples_max_age` has no effect.")
            }
            Self::LogsServiceLabels => (
                "Labels that give a stream its service_name",
                "A stream without `service_name` gets the value of the first of these labels that it has. With \
                 `none`, Trine adds no such label.",
            ),
            Self::LogsLevels => (
                "Give each line a detected_level",
                "With `false`, new lines lack this metadata, so graphs cannot split them by level.",
            ),
            Self::LogsLevelFields => (
                "Fields that hold the level of a line",
                "The first of these labels, metadata and fields gives a new line its `detected_level`.",
            ),
            Self::LogsEnforcedLabels => {
                ("Labels that each stream must have", "A stream without one of them is refused.")
            }
            Self::LogsRequiredLabels => (
                "Labels that each selector must name",
                "A query without one of them is refused. Recording and alerting rules are exempt.",
            ),
            Self::LogsMatchers => (
                "Min number of matchers in a selector",
                "A query with fewer matchers is refused. Recording and alerting rules are exempt.",
            ),
            Self::LogsBlockedQueries => {
                ("Queries that are refused", "A matching query gets status 400 and `query blocked by policy`.")
            }
            Self::LogsOtlpRules => (
                "OTLP attributes that become labels or are dropped",
                "The rules apply to new lines. Each value of a label makes a stream, so choose attributes with few \
                 values.",
            ),
            Self::LogsSyslogRules => (
                "Syslog fields that become labels or are dropped",
                "The rules apply to new lines. Each value of a label makes a stream, so choose fields with few \
                 values.",
            ),
            Self::LogsStreamRetention => (
                "Retention of selected streams",
                "Matching streams have their own period, and the others follow `retention.logs`. A change that \
                 expires more lines first waits for `retention.delay`.",
            ),
            Self::LogsCancelPeriod => (
                "Time to cancel a delete request",
                "Deleted lines, traces and tenants are only hidden for this time. Then they are removed for good. A \
                 change affects only new requests.",
            ),
            Self::TracesRate => ("Bytes of spans per second", RATE),
            Self::TracesBurst => ("Bytes of spans that may arrive at once", BURST),
            Self::TracesSearchRange => ("Time range of a search", LONG),
            Self::TracesMetricsRange => ("Time range of a metrics query", LONG),
            Self::GeneratorProcessors => (
                "Metrics that are made from spans",
                "Span metrics count requests, errors and durations. Service graphs count the calls between services. \
                 `none` turns all off.",
            ),
            Self::GeneratorInterval => {
                ("Time between two samples", "A shorter time gives finer graphs and more samples.")
            }
            Self::GeneratorSlack => (
                "Max delay of a counted span",
                "Spans that end further from now are stored, but not counted. Raise it if clients retry for longer.",
            ),
            Self::GeneratorSeries => (
                "Series that are made from spans",
                "Further sets of labels share the label `metric_overflow`, so totals stay right.",
            ),
            Self::GeneratorHistograms => (
                "Kind of the histograms",
                "Native histograms need far fewer series than classic ones, and other queries.",
            ),
            Self::GeneratorTraceLabel => (
                "Label of an exemplar with its trace id",
                "Grafana's link from a graph to a trace must name the same label.",
            ),
            Self::SpanDimensions => ("Attributes that become labels of span metrics", DIMENSIONS),
            Self::SpanBuckets => ("Bounds of the histogram of spans", BUCKETS),
            Self::SpanStatusMessage => ("Add the label status_message", "Each different message makes more series."),
            Self::SpanTargetInfo => (
                "Add traces_target_info",
                "Span metrics also get the labels `job` and `instance`, by which a query joins them with the \
                 attributes of the resource.",
            ),
            Self::SpanTargetExcluded => (
                "Attributes that traces_target_info leaves out",
                "List attributes that change often, because each value makes a series.",
            ),
            Self::SpanMultiplier => ("Attribute with the sampling ratio", MULTIPLIER),
            Self::SpanThreshold => ("Take the sampling ratio from the trace state", THRESHOLD),
            Self::GraphDimensions => ("Attributes that become labels of the service graph", DIMENSIONS),
            Self::GraphBuckets => ("Bounds of the histograms of calls", BUCKETS),
            Self::GraphPeers => (
                "Attributes that name a peer",
                "The first of them names a called system that sends no spans, such as a database.",
            ),
            Self::GraphWait => {
                ("Wait for the other span of a call", "A longer time pairs more late spans, and takes more memory.")
            }
            Self::GraphPrefix => (
                "Keep the dimensions of client and server apart",
                "Each dimension becomes two labels, with `client_` and `server_` before its name.",
            ),
            Self::GraphMessaging => (
                "Measure the delay of messages",
                "This adds the histogram `traces_service_graph_request_messaging_system_seconds`.",
            ),
            Self::GraphVirtualLabel => {
                ("Add the label virtual_node", "The label names the side of a call that has sent no span.")
            }
            Self::GraphMultiplier => ("Attribute with the sampling ratio", MULTIPLIER),
            Self::GraphThreshold => ("Take the sampling ratio from the trace state", THRESHOLD),
            Self::HostIdentifiers => ("Attributes that name a host", "They apply only with the processor `host-info`."),
        }
    }
}
