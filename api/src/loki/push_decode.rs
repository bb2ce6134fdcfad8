//! Decoders of the three push bodies: protobuf, JSON, and the first version's JSON.
//!
//! Only a body that breaks the rules of its format is refused as a whole. The collector names streams and entries that
//! cannot be read, and takes the others.
use std::borrow::Cow;
use std::collections::BTreeMap;

use trine_query::dotted;
use trine_query::logql::metadata_name;
use trine_store::model::labels::is_label_name;

use super::collect::Collect;
use crate::decode::time::rfc3339_time_ns;
use crate::decode::wire::{Field, WireError, fields};
use crate::error::ApiError;
use crate::ingest::log_entries::selector::parse_labels;
use crate::ingest::log_entries::{Collector, bytes_of};
use crate::text::json_body;
use crate::text::json_body::raw::{Raw, document};
use crate::text::utf8::lossy;

/// Longest label set in its text form.
const LABELS_BYTES_MAX: usize = 16 << 20;

/// Names and values of structured metadata.
type Metadata<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// [`read_protobuf`] for a node.
pub(crate) fn decode_protobuf(body: &[u8], collector: &mut Collector<'_>) -> Result<(), ApiError> {
    read_protobuf(body, collector)
}

/// [`read_json`] for a node.
pub(crate) fn decode_json(body: &[u8], collector: &mut Collector<'_>) -> Result<(), ApiError> {
    read_json(body, collector)
}

/// [`read_legacy_json`] for a node.
pub(crate) fn decode_legacy_json(body: &[u8], collector: &mut Collector<'_>) -> Result<(), ApiError> {
    read_legacy_json(body, collector)
}

/// `Err`: the request is too large. `Ok(Err)`: these labels cannot be read, and says why. No text stands for no labels.
fn labels_of(text: &str) -> Result<Result<Vec<(String, String)>, String>, ApiError> {
    if text.is_empty() {
        return Ok(Ok(Vec::new()));
    }
    if text.len() > LABELS_BYTES_MAX {
        return Err(ApiError::TooLarge(format!(
            "stream labels size {} exceeds limit of {LABELS_BYTES_MAX}",
            text.len()
        )));
    }
    Ok(parse_labels(text).map_err(|error| dotted::advised(error, text)))
}

/// `logproto.PushRequest`.
pub(super) fn read_protobuf<C: Collect>(body: &[u8], collector: &mut C) -> Result<(), ApiError> {
    let mut request = fields(body, "PushRequest");
    while let Some((number, field)) = request.next_field()? {
        if let (1, Field::Bytes(stream)) = (number, field) {
            decode_stream(stream, collector)?;
        }
    }
    Ok(())
}

fn decode_stream<C: Collect>(bytes: &[u8], collector: &mut C) -> Result<(), ApiError> {
    // The labels may come after the entries: the first walk finds them.
    let (mut labels, mut entries) = (&b""[..], 0);
    let mut walk = fields(bytes, "StreamAdapter");
    while let Some((number, field)) = walk.next_inlined()? {
        match (number, field) {
            (1, Field::Bytes(b)) => labels = b,
            (2, Field::Bytes(_)) => entries += 1,
            _ => {}
        }
    }
    let Some(stream) = open_stream(labels_of(&lossy(labels))?, entries, collector) else { return Ok(()) };
    let mut metadata = Vec::new();
    let mut walk = fields(bytes, "StreamAdapter");
    while let Some((number, field)) = walk.next_inlined()? {
        if let (2, Field::Bytes(entry)) = (number, field) {
            metadata.clear();
            let (time_ns, line) = decode_entry(entry, &mut metadata)?;
            rename(&mut metadata);
            add_entry(time_ns, &line, &metadata, stream.as_ref(), collector);
        }
    }
    Ok(())
}

/// The stream for `entries` entries, which is `None` if it is refused with them. `None` if there is nothing to read.
fn open_stream<C: Collect>(
    labels: Result<Vec<(String, String)>, String>,
    entries: u64,
    collector: &mut C,
) -> Option<Option<C::Stream>> {
    if entries == 0 {
        collector.empty_stream();
        return None;
    }
    match labels {
        Ok(pairs) => Some(collector.stream(pairs, entries)),
        Err(why) => {
            collector.unreadable_stream(entries, &why);
            None
        }
    }
}

/// Adds an entry to its stream, or only counts it if the stream is refused.
fn add_entry<C: Collect>(
    time_ns: i64,
    line: &str,
    metadata: &Metadata<'_>,
    stream: Option<&C::Stream>,
    collector: &mut C,
) {
    collector.received(1, line.len() + bytes_of(metadata));
    if let Some(stream) = stream {
        collector.entry(stream, time_ns, line, metadata);
    }
}

fn decode_entry<'a>(bytes: &'a [u8], metadata: &mut Metadata<'a>) -> Result<(i64, Cow<'a, str>), WireError> {
    let (mut time_ns, mut line) = (0, Cow::Borrowed(""));
    let mut walk = fields(bytes, "EntryAdapter");
    while let Some((number, field)) = walk.next_inlined()? {
        match (number, field) {
            (1, Field::Bytes(b)) => time_ns = decode_timestamp(b)?,
            (2, Field::Bytes(b)) => line = lossy(b),
            (3, Field::Bytes(b)) => metadata.push(decode_pair(b)?),
            _ => {}
        }
    }
    Ok((time_ns, line))
}

fn decode_timestamp(bytes: &[u8]) -> Result<i64, WireError> {
    let (mut seconds, mut nanos) = (0i64, 0i64);
    let mut walk = fields(bytes, "Timestamp");
    while let Some((number, field)) = walk.next_inlined()? {
        match (number, field) {
            (1, Field::Varint(v)) => seconds = v as i64,
            (2, Field::Varint(v)) => nanos = v as i64,
            _ => {}
        }
    }
    Ok(seconds.saturating_mul(1_000_000_000).saturating_add(nanos))
}

fn decode_pair(bytes: &[u8]) -> Result<(Cow<'_, str>, Cow<'_, str>), WireError> {
    let (mut name, mut value) = (Cow::Borrowed(""), Cow::Borrowed(""));
    let mut walk = fields(bytes, "LabelPairAdapter");
    while let Some((number, field)) = walk.next_field()? {
        match (number, field) {
            (1, Field::Bytes(b)) => name = lossy(b),
            (2, Field::Bytes(b)) => value = lossy(b),
            _ => {}
        }
    }
    Ok((name, value))
}

/// Gives metadata the names that queries use. If two names become one, the last that had to change counts, as in Loki.
fn rename(metadata: &mut Metadata<'_>) {
    let has_changed = |name: &str| matches!(metadata_name(name), Cow::Owned(_));
    if metadata.iter().any(|(name, _)| has_changed(name)) {
        metadata.sort_by_key(|(name, _)| has_changed(name));
        metadata.iter_mut().for_each(|(name, _)| *name = Cow::Owned(metadata_name(name).into_owned()));
    }
}

/// Reason why an entry in JSON is refused.
#[derive(Debug, thiserror::Error)]
enum BadEntry<'a> {
    #[error("expected an array of a timestamp string, a line and optional structured metadata")]
    Shape,
    #[error("invalid timestamp {0:?}")]
    Timestamp(Cow<'a, str>),
    #[error("the timestamp {0} is not a string: write \"{0}\"")]
    BareTimestamp(Cow<'a, str>),
    #[error("the line is not a string")]
    Line,
    #[error("structured metadata is not an object of strings")]
    Metadata,
}

/// An entry in JSON.
struct Entry<'a> {
    time_ns: i64,
    line: Cow<'a, str>,
    metadata: Metadata<'a>,
}

impl<'a> Entry<'a> {
    /// Reads `["<ns>", "line", {metadata}]`.
    fn read(entry: Raw<'a>) -> Result<Self, BadEntry<'a>> {
        let mut elements = entry.elements().ok_or(BadEntry::Shape)?;
        let time = elements.next().ok_or(BadEntry::Shape)?;
        let text = time.string().ok_or_else(|| BadEntry::BareTimestamp(time.text()))?;
        let time_ns = text.parse().map_err(|_| BadEntry::Timestamp(text))?;
        Self::new(time_ns, elements.next(), elements.next())
    }

    /// Reads `{"ts": "<RFC 3339>", "line": "line", "structuredMetadata": {metadata}}`.
    fn read_legacy(entry: Raw<'a>) -> Result<Self, BadEntry<'a>> {
        let time = entry.member("ts").ok_or(BadEntry::Shape)?;
        let time_ns =
            time.string().and_then(|time| rfc3339_time_ns(&time)).ok_or_else(|| BadEntry::Timestamp(time.text()))?;
        Self::new(time_ns, entry.member("line"), entry.member("structuredMetadata"))
    }

    fn new(time_ns: i64, line: Option<Raw<'a>>, metadata: Option<Raw<'a>>) -> Result<Self, BadEntry<'a>> {
        let line = line.map_or(Some(Cow::Borrowed("")), Raw::string).ok_or(BadEntry::Line)?;
        let mut metadata = metadata.map_or(Some(Vec::new()), metadata_of).ok_or(BadEntry::Metadata)?;
        rename(&mut metadata);
        Ok(Self { time_ns, line, metadata })
    }
}

/// `None` if any value is no string.
fn metadata_of(object: Raw<'_>) -> Option<Metadata<'_>> {
    object.members()?.map(|(name, value)| Some((name, value.string()?))).collect()
}

fn bad_json(error: impl std::fmt::Display) -> ApiError {
    ApiError::BadRequest(format!("couldn't unmarshal push request: {error}"))
}

/// Streams of a body. `null` is none.
fn streams_of(body: &[u8]) -> Result<impl Iterator<Item = Raw<'_>>, ApiError> {
    let request = document(body).map_err(|error: json_body::Error| bad_json(error))?;
    if request.members().is_none() {
        return Err(bad_json("expected an object"));
    }
    let streams = request.member("streams").filter(|streams| !streams.is_null());
    let elements = streams.map(|streams| streams.elements().ok_or_else(|| bad_json("`streams` is not an array")));
    Ok(elements.transpose()?.into_iter().flatten())
}

/// Reads the entries of a stream, which `list` has. `null` is none, both for the list and for an entry.
fn decode_entries<'a, C: Collect>(
    labels: Result<Vec<(String, String)>, String>,
    list: Option<Raw<'a>>,
    read: fn(Raw<'a>) -> Result<Entry<'a>, BadEntry<'a>>,
    collector: &mut C,
) {
    let entries = || list.and_then(Raw::elements).into_iter().flatten().filter(|entry| !entry.is_null());
    let Some(stream) = open_stream(labels, entries().count() as u64, collector) else { return };
    for entry in entries() {
        match (read(entry), &stream) {
            (Ok(Entry { time_ns, line, metadata }), stream) => {
                add_entry(time_ns, &line, &metadata, stream.as_ref(), collector);
            }
            (Err(bad), Some(stream)) => collector.unreadable_entry(stream, &bad),
            (Err(_), None) => {}
        }
    }
}

/// `{"streams":[{"stream":{…},"values":[[…]]}]}`.
pub(super) fn read_json<C: Collect>(body: &[u8], collector: &mut C) -> Result<(), ApiError> {
    streams_of(body)?.for_each(|stream| decode_json_stream(stream, collector));
    Ok(())
}

fn decode_json_stream<C: Collect>(stream: Raw<'_>, collector: &mut C) {
    let Some(members) = stream.members() else {
        return collector.no_stream(&format!("expected a stream as an object, got {}", stream.text()));
    };
    let (mut labels, mut values) = (None, None);
    for (name, value) in members {
        match name.as_ref() {
            "stream" => labels = Some(value),
            "values" => values = Some(value),
            _ => {}
        }
    }
    decode_entries(labels_of_object(labels), values, Entry::read, collector);
}

/// Labels of a stream, each value as its text. The last value of a name counts. `Err` says what is wrong with them.
fn labels_of_object(labels: Option<Raw<'_>>) -> Result<Vec<(String, String)>, String> {
    let Some(labels) = labels.filter(|labels| !labels.is_null()) else { return Ok(Vec::new()) };
    let labels = labels.members().ok_or_else(|| format!("expected an object, got {}", labels.text()))?;
    let pair = |(name, value): (Cow<'_, str>, Raw<'_>)| match is_label_name(&name) {
        true => Ok((name.into_owned(), value.text().into_owned())),
        false => Err(dotted::advised(format!("{name:?} is not a label name"), &name)),
    };
    Ok(labels.map(pair).collect::<Result<BTreeMap<_, _>, _>>()?.into_iter().collect())
}

/// `{"streams":[{"labels":"{…}","entries":[{"ts":…,"line":…}]}]}`. Streams in the newer form are read, too: Loki accepts
/// them here and loses their lines.
pub(super) fn read_legacy_json<C: Collect>(body: &[u8], collector: &mut C) -> Result<(), ApiError> {
    for stream in streams_of(body)? {
        let labels = match stream.member("labels") {
            None if stream.member("values").is_some() => {
                decode_json_stream(stream, collector);
                continue;
            }
            None => Ok(Vec::new()),
            Some(labels) => match labels.string() {
                Some(text) => labels_of(&text)?,
                None => labels_of_object(Some(labels)),
            },
        };
        decode_entries(labels, stream.member("entries"), Entry::read_legacy, collector);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
