//! A tenant's settings for metrics from traces, as they travel in a shard's log.
use super::numbers::{floats, numbers, put_floats, put_numbers, put_times, times};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};

/// Most dimensions, attributes or buckets in one list.
pub const ITEMS_MAX: usize = 64;

/// A metric or an option that is on or off. The numbers are bits on disk: never reuse one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    Calls = 0,
    Latency = 1,
    Size = 2,
    Requests = 3,
    RequestLatency = 4,
    ConnectionInfo = 5,
    HostInfo = 6,
    TargetInfo = 7,
    /// Span metrics have the label `status_message`.
    StatusMessage = 8,
    /// Each dimension of an edge appears as `client_X` and `server_X`.
    ClientServerPrefix = 9,
    MessagingLatency = 10,
    VirtualNodeLabel = 11,
    ClassicHistograms = 12,
    NativeHistograms = 13,
    /// Span metrics weigh a span by the sampling threshold in its trace state.
    SpanThreshold = 14,
    /// The service graph weighs a span by the sampling threshold in its trace state.
    GraphThreshold = 15,
}

/// A set of [`Feature`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Features(u16);

impl Features {
    pub fn has(self, feature: Feature) -> bool {
        self.0 >> feature as u16 & 1 == 1
    }

    pub(super) fn has_span_metrics(self) -> bool {
        self.has(Feature::Calls) || self.has(Feature::Latency) || self.has(Feature::Size)
    }

    pub(super) fn has_graph(self) -> bool {
        self.has(Feature::Requests) || self.has(Feature::RequestLatency) || self.has(Feature::ConnectionInfo)
    }
}

impl FromIterator<Feature> for Features {
    fn from_iter<I: IntoIterator<Item = Feature>>(features: I) -> Self {
        Self(features.into_iter().fold(0, |bits, feature| bits | 1 << feature as u16))
    }
}

/// Settings of one tenant. The default counts nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    pub features: Features,
    /// A span counts if it ends within this distance from the shard's time.
    pub slack_ms: i64,
    /// Time for which a span waits for the other end of its edge.
    pub wait_ms: i64,
    /// Active series of the tenant in all shards together; 0 for no bound.
    pub series_max: u64,
    /// Attributes that become labels of span metrics.
    pub span_dimensions: Vec<String>,
    /// Attributes that become labels of edges.
    pub graph_dimensions: Vec<String>,
    /// Attributes that name a peer without spans. The first one that a span has counts.
    pub peer_attributes: Vec<String>,
    /// Resource attributes that `traces_target_info` leaves out.
    pub target_excluded: Vec<String>,
    /// Resource attributes that name a host. The first one that a resource has counts.
    pub host_identifiers: Vec<String>,
    /// Attribute with the sampling ratio for span metrics; empty for none.
    pub span_multiplier: String,
    /// Attribute with the sampling ratio for edges; empty for none.
    pub graph_multiplier: String,
    /// Label of exemplars.
    pub trace_id_label: String,
    /// Upper bounds of the latency of spans in seconds: finite and rising.
    pub span_buckets: Vec<f64>,
    /// Upper bounds of the latencies of edges in seconds: finite and rising.
    pub graph_buckets: Vec<f64>,
}

// Bounds are never NaN.
impl Eq for Settings {}

impl Settings {
    /// Max number of the tenant's series.
    pub(super) fn series_bound(&self) -> u64 {
        if self.series_max == 0 { u64::MAX } else { self.series_max }
    }

    /// Whether any processor is on.
    pub fn is_on(&self) -> bool {
        self.features.has_span_metrics() || self.features.has_graph() || self.features.has(Feature::HostInfo)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.features.0.to_le_bytes());
        put_times(out, [self.slack_ms, self.wait_ms]);
        put_numbers(out, [self.series_max]);
        let Self { span_dimensions, graph_dimensions, peer_attributes, target_excluded, host_identifiers, .. } = self;
        for names in [span_dimensions, graph_dimensions, peer_attributes, target_excluded, host_identifiers] {
            put_uvarint(out, names.len() as u64);
            names.iter().for_each(|name| put_bytes(out, name.as_bytes()));
        }
        for name in [&self.span_multiplier, &self.graph_multiplier, &self.trace_id_label] {
            put_bytes(out, name.as_bytes());
        }
        put_floats(out, &self.span_buckets);
        put_floats(out, &self.graph_buckets);
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let features = Features(r.u16("generator features")?);
        let [slack_ms, wait_ms] = times(r)?;
        let [series_max] = numbers(r)?;
        Ok(Self {
            features,
            slack_ms,
            wait_ms,
            series_max,
            span_dimensions: names(r)?,
            graph_dimensions: names(r)?,
            peer_attributes: names(r)?,
            target_excluded: names(r)?,
            host_identifiers: names(r)?,
            span_multiplier: r.str("multiplier")?.to_owned(),
            graph_multiplier: r.str("multiplier")?.to_owned(),
            trace_id_label: r.str("exemplar label")?.to_owned(),
            span_buckets: buckets(r)?,
            graph_buckets: buckets(r)?,
        })
    }
}

fn names(r: &mut Reader<'_>) -> Result<Vec<String>, Error> {
    let at = r.position();
    match r.count(1, "attributes count")? {
        count @ ..=ITEMS_MAX => (0..count).map(|_| r.str("attribute").map(str::to_owned)).collect(),
        _ => Err(Error::Invalid { what: "attributes count", at }),
    }
}

fn buckets(r: &mut Reader<'_>) -> Result<Vec<f64>, Error> {
    let at = r.position();
    let bounds = floats(r)?;
    let is_sound = bounds.iter().all(|bound| bound.is_finite()) && bounds.is_sorted_by(|a, b| a < b);
    if is_sound && bounds.len() <= ITEMS_MAX { Ok(bounds) } else { Err(Error::Invalid { what: "buckets", at }) }
}
