//! Messages between the asking node and the shards. On the wire: never reuse a field number.
//!
//! A request carries LogQL text that the shard side parses again: simple, and readable over versions. Replies are frames of
//! at most about [`FRAME_BYTES`] each, in no order between shards.
use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use trine_store::index::Matcher;

use crate::error::{Error, Result};
use crate::fragment::filter::Filter;
use crate::fragment::{Fragment, Language};

/// Version of requests and frames that this build writes and reads.
pub const VERSION: u32 = 1;
/// Comment at the end of a metric query by which the asking node says that it knows labels without a value.
///
/// The first release knows none: it would show the character that stands for an empty value in a message. It ignores the
/// comment, and without it a node leaves such labels out.
pub(crate) const KEEPS_EMPTY: &str = " # keeps empty labels";
/// Size at which a frame is sent.
pub const FRAME_BYTES: usize = 1 << 20;

/// What is asked of every shard of a node.
#[derive(Clone, PartialEq, Message)]
pub struct Request {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(oneof = "Ask", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub ask: Option<Ask>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Ask {
    #[prost(message, tag = "2")]
    Logs(LogsAsk),
    #[prost(message, tag = "3")]
    Metric(MetricAsk),
    #[prost(message, tag = "4")]
    Streams(StreamsAsk),
    #[prost(message, tag = "5")]
    Stats(StatsAsk),
    #[prost(message, tag = "6")]
    Volume(VolumeAsk),
    /// The first release refuses this and the next request.
    #[prost(message, tag = "7")]
    Tail(TailAsk),
    #[prost(message, tag = "8")]
    Patterns(PatternsAsk),
    /// Needs feature level 3.
    #[prost(message, tag = "9")]
    Values(ValuesAsk),
    /// Needs feature level 3.
    #[prost(message, tag = "10")]
    Keep(crate::keep::LinesAsk),
}

/// The distinct values of a key among the entries of `start_ns <= t < end_ns`.
#[derive(Clone, PartialEq, Message)]
pub struct ValuesAsk {
    #[prost(string, tag = "1")]
    pub query: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
    /// The first of these labels that has a value counts.
    #[prost(string, repeated, tag = "4")]
    pub labels: Vec<String>,
    #[prost(bool, tag = "5")]
    pub has_ids: bool,
}

/// Counts of the lines of `start_ns <= t < end_ns` that each pattern matches.
#[derive(Clone, PartialEq, Message)]
pub struct PatternsAsk {
    #[prost(string, tag = "1")]
    pub selector: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
    #[prost(sfixed64, tag = "4")]
    pub step_ns: i64,
    #[prost(string, repeated, tag = "5")]
    pub patterns: Vec<String>,
    /// Read only some of the lines.
    #[prost(bool, tag = "6")]
    pub is_first_look: bool,
}

/// The entries from `start_ns` on that came to each shard behind a log position.
#[derive(Clone, PartialEq, Message)]
pub struct TailAsk {
    #[prost(string, tag = "1")]
    pub query: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    /// By shard. A shard that is not named only tells its position.
    #[prost(btree_map = "uint32, uint64", tag = "3")]
    pub positions: BTreeMap<u32, u64>,
}

/// The first `limit` entries of `start_ns <= t < end_ns` in the direction; 0 for all.
#[derive(Clone, PartialEq, Message)]
pub struct LogsAsk {
    #[prost(string, tag = "1")]
    pub query: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
    #[prost(bool, tag = "4")]
    pub backward: bool,
    #[prost(uint64, tag = "5")]
    pub limit: u64,
}

/// A range aggregation, or a vector aggregation over one that can be merged from parts, at `start_ns + i * step_ns`.
#[derive(Clone, PartialEq, Message)]
pub struct MetricAsk {
    #[prost(string, tag = "1")]
    pub query: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub step_ns: i64,
    #[prost(uint32, tag = "4")]
    pub steps: u32,
    /// Count anew, whatever is kept from earlier queries. The first release keeps nothing and drops this field.
    #[prost(bool, tag = "5")]
    pub no_cache: bool,
    /// Bytes that earlier slices of the query have read from the bucket. They count for its limit. Nodes of 0.3.0 ignore this.
    #[prost(uint64, tag = "6")]
    pub bucket_bytes: u64,
}

/// Streams of any of the selectors; all without selectors.
#[derive(Clone, PartialEq, Message)]
pub struct StreamsAsk {
    #[prost(string, repeated, tag = "1")]
    pub selectors: Vec<String>,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
    /// 0 label names, 1 values of `name`, 2 label sets.
    #[prost(uint32, tag = "4")]
    pub want: u32,
    #[prost(string, tag = "5")]
    pub name: String,
}

/// Values of [`StreamsAsk::want`].
pub const WANT_NAMES: u32 = 0;
pub const WANT_VALUES: u32 = 1;
pub const WANT_LABEL_SETS: u32 = 2;

#[derive(Clone, PartialEq, Message)]
pub struct StatsAsk {
    #[prost(string, tag = "1")]
    pub selector: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct VolumeAsk {
    #[prost(string, tag = "1")]
    pub selector: String,
    #[prost(sfixed64, tag = "2")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "3")]
    pub end_ns: i64,
    #[prost(string, repeated, tag = "4")]
    pub target_labels: Vec<String>,
    /// Group by label name instead of by the labels' values.
    #[prost(bool, tag = "5")]
    pub by_label: bool,
}

impl VolumeAsk {
    /// Whether volumes are grouped by a stream label: by the labels that the request names. Without any, by all labels if the
    /// groups are labels, and by those of the selector if the groups are series.
    pub fn groups_by(&self, name: &str, matchers: &[Matcher]) -> bool {
        let is_about = |m: &Matcher| {
            m.name == name
                || matches!(Filter::of_matcher(m), Ok(Some(filter)) if filter.outer.trim_matches('"') == name)
        };
        match self.target_labels.is_empty() {
            false => self.target_labels.iter().any(|target| target == name),
            true => self.by_label || matchers.is_empty() || matchers.iter().any(is_about),
        }
    }
}

/// One piece of an answer.
#[derive(Clone, PartialEq, Message)]
pub struct Frame {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(oneof = "Reply", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub reply: Option<Reply>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Reply {
    #[prost(message, tag = "2")]
    Entries(Entries),
    #[prost(message, tag = "3")]
    Series(SeriesList),
    #[prost(message, tag = "4")]
    Texts(Texts),
    #[prost(message, tag = "5")]
    LabelSets(LabelSets),
    #[prost(message, tag = "6")]
    Stats(Stats),
    #[prost(message, tag = "7")]
    Volumes(Volumes),
    #[prost(message, tag = "8")]
    Cost(Cost),
    #[prost(message, tag = "9")]
    Arrived(Arrived),
    #[prost(message, tag = "10")]
    Patterns(PatternCounts),
}

#[derive(Clone, PartialEq, Message)]
pub struct PatternCounts {
    #[prost(message, repeated, tag = "1")]
    pub counts: Vec<PatternCount>,
    /// Lines that no pattern matches.
    #[prost(uint64, tag = "2")]
    pub unmatched: u64,
    /// Some of these lines.
    #[prost(message, repeated, tag = "3")]
    pub samples: Vec<PatternSample>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PatternCount {
    /// Position in [`PatternsAsk::patterns`].
    #[prost(uint32, tag = "1")]
    pub pattern: u32,
    #[prost(string, tag = "2")]
    pub level: String,
    /// The time divided by the step.
    #[prost(sint64, tag = "3")]
    pub step: i64,
    #[prost(uint64, tag = "4")]
    pub count: u64,
}

/// The start of a line, and the number of lines like it.
#[derive(Clone, PartialEq, Message)]
pub struct PatternSample {
    #[prost(string, tag = "1")]
    pub line: String,
    #[prost(uint64, tag = "2")]
    pub count: u64,
}

/// The entries that came to a shard between two log positions.
#[derive(Clone, PartialEq, Message)]
pub struct Arrived {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    #[prost(uint64, optional, tag = "2")]
    pub after: Option<u64>,
    #[prost(uint64, tag = "3")]
    pub through: u64,
    /// The shard no longer keeps all of them for tails.
    #[prost(bool, tag = "4")]
    pub has_gap: bool,
    #[prost(message, optional, tag = "5")]
    pub entries: Option<Entries>,
}

/// Entries in the query's direction.
#[derive(Clone, PartialEq, Message)]
pub struct Entries {
    /// Canonical label sets that entries refer to.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub streams: Vec<Bytes>,
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Entry {
    /// Position in [`Entries::streams`].
    #[prost(uint32, tag = "1")]
    pub stream: u32,
    #[prost(sfixed64, tag = "2")]
    pub time_ns: i64,
    #[prost(string, tag = "3")]
    pub line: String,
    /// Name, value, name, value, …
    #[prost(string, repeated, tag = "4")]
    pub structured_metadata: Vec<String>,
    #[prost(string, repeated, tag = "5")]
    pub parsed: Vec<String>,
    /// Place among the entries of one time: a hash of the stream's labels, before the query has removed any.
    /// Tails and nodes of 0.3.0 do not send it.
    #[prost(fixed64, optional, tag = "6")]
    pub stream_order: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct SeriesList {
    #[prost(message, repeated, tag = "1")]
    pub series: Vec<SeriesPart>,
}

/// States of one series; a series may come in several parts.
#[derive(Clone, PartialEq, Message)]
pub struct SeriesPart {
    /// Canonical label set.
    #[prost(bytes = "bytes", tag = "1")]
    pub labels: Bytes,
    /// Positions on the grid, rising; empty for raw samples.
    #[prost(uint32, repeated, tag = "2")]
    pub steps: Vec<u32>,
    /// As many for each step as the state has, or one for each raw sample.
    #[prost(double, repeated, tag = "3")]
    pub values: Vec<f64>,
    /// Times in ns of first and last values and of raw samples.
    #[prost(sfixed64, repeated, tag = "4")]
    pub times_ns: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Texts {
    #[prost(string, repeated, tag = "1")]
    pub texts: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct LabelSets {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub sets: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Stats {
    /// Streams that [`Self::hashes`] does not name.
    #[prost(uint64, tag = "1")]
    pub streams: u64,
    #[prost(uint64, tag = "2")]
    pub chunks: u64,
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    #[prost(uint64, tag = "4")]
    pub entries: u64,
    /// Canonical hashes of streams: one that is spread is in several shards and counts once.
    #[prost(fixed64, repeated, tag = "5")]
    pub hashes: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Volumes {
    #[prost(message, repeated, tag = "1")]
    pub volumes: Vec<VolumePart>,
}

#[derive(Clone, PartialEq, Message)]
pub struct VolumePart {
    /// Name, value, name, value, …
    #[prost(string, repeated, tag = "1")]
    pub labels: Vec<String>,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
}

/// What the fragment cost on one node; its last frame.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Cost {
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
    #[prost(uint64, tag = "2")]
    pub lines: u64,
    #[prost(uint64, tag = "3")]
    pub structured_metadata_bytes: u64,
    #[prost(uint64, tag = "4")]
    pub post_filter_lines: u64,
}

impl Cost {
    pub(super) fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.lines += other.lines;
        self.structured_metadata_bytes += other.structured_metadata_bytes;
        self.post_filter_lines += other.post_filter_lines;
    }
}

/// A request as a fragment.
pub fn encode_request(ask: Ask) -> Fragment {
    let payload = Request { version: VERSION, ask: Some(ask) }.encode_to_vec();
    Fragment { language: Language::LogQl, payload: Bytes::from(payload) }
}

/// The request of a fragment. Fails with [`Error::Corrupt`], and with [`Error::Unsupported`] for another version.
pub fn decode_request(payload: &Bytes) -> Result<Ask> {
    let request = Request::decode(payload.clone()).map_err(|e| corrupt("LogQL request", &e.to_string()))?;
    check_version(request.version)?;
    request.ask.ok_or_else(|| corrupt("LogQL request", "the request is empty"))
}

/// Reads [`MetricAsk::bucket_bytes`]. Other requests give 0. So does a damaged one, because its run reports the damage.
pub fn bucket_bytes(payload: &Bytes) -> u64 {
    match decode_request(payload) {
        Ok(Ask::Metric(ask)) => ask.bucket_bytes,
        _ => 0,
    }
}

pub fn encode_frame(reply: Reply) -> Bytes {
    Bytes::from(Frame { version: VERSION, reply: Some(reply) }.encode_to_vec())
}

/// The content of a frame. Fails as [`decode_request`].
pub fn decode_frame(frame: Bytes) -> Result<Reply> {
    let frame = Frame::decode(frame).map_err(|e| corrupt("LogQL frame", &e.to_string()))?;
    check_version(frame.version)?;
    frame.reply.ok_or_else(|| corrupt("LogQL frame", "the frame is empty"))
}

fn check_version(version: u32) -> Result<()> {
    if version == VERSION {
        Ok(())
    } else {
        Err(Error::Unsupported { what: format!("LogQL fragment version {version}") })
    }
}

pub(super) fn corrupt(what: &'static str, reason: &str) -> Error {
    Error::Corrupt { what, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_request_of_a_slice_has_its_format() {
        let fixture = Bytes::from_static(b"\x08\x01\x1a\x02\x30\x05");
        assert_eq!(bucket_bytes(&fixture), 5);
        assert_eq!(encode_request(Ask::Metric(MetricAsk { bucket_bytes: 5, ..MetricAsk::default() })).payload, fixture);
    }

    #[test]
    fn an_entry_has_its_format_with_and_without_the_order_of_its_stream() {
        for (fixture, stream_order) in [(&b"\x1a\x01a"[..], None), (b"\x1a\x01a\x31\x05\0\0\0\0\0\0\0", Some(5))] {
            let entry = Entry { line: "a".to_owned(), stream_order, ..Entry::default() };
            assert_eq!(Entry::decode(fixture).unwrap(), entry);
            assert_eq!(entry.encode_to_vec(), fixture);
        }
    }

    #[test]
    fn a_request_for_values_has_its_format() {
        let fixture = Bytes::from_static(
            b"\x08\x01\x4a\x1e\x0a\x02{}\x11\x01\0\0\0\0\0\0\0\x19\x02\0\0\0\0\0\0\0\x22\x01a\x22\x01b\x28\x01",
        );
        let labels = vec!["a".to_owned(), "b".to_owned()];
        let ask = Ask::Values(ValuesAsk { query: "{}".to_owned(), start_ns: 1, end_ns: 2, labels, has_ids: true });
        assert_eq!(decode_request(&fixture).unwrap(), ask);
        assert_eq!(encode_request(ask).payload, fixture);
    }
}
