//! The values of one attribute of a source's streams. The cache keeps them, so that most ranges need no granule.
use hashbrown::HashMap;

use super::source::SpanSource;
use crate::model::{Scope, Value};
use crate::rows::error::Result;
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::{Form, Reading};
use crate::rows::scan::overlaps;
use crate::rows::stream::StreamRef;

/// A source with more streams gets no list.
const STREAMS_MAX: usize = 4096;
/// Max memory of a list.
const BYTES_MAX: usize = 256 << 10;
/// Streams that are read at a time.
const STREAMS_AT_ONCE: usize = 256;

/// Each value with the times of its first and last row.
type List = Vec<(Value, (i64, i64))>;

/// The values in a half-open range, in any order. `None` if only the granules can tell.
pub(crate) fn stream_values(
    source: &SpanSource,
    (scope, key): (Scope, &str),
    (min_ns, max_ns): (i64, i64),
    reading: &Reading,
) -> Result<Option<Vec<Value>>> {
    let is_in_range = |times: (i64, i64)| overlaps(times, min_ns, max_ns);
    // The list needs the entries of all granules, which a short range would not read.
    if 2 * source.outlines.iter().filter(|outline| is_in_range(outline.times())).count() <= source.outlines.len() {
        return Ok(None);
    }
    let question = format!("stream values {} {key}", scope as u8);
    let [first, last] = source.identity();
    let load = || Ok(collect(source, scope, key)?.map_or((None, 0), |(list, bytes)| (Some(list), bytes)));
    let list = reading.cached_while::<Option<List>>(first, Form::Answer(question.as_bytes()), last, load)?;
    let Some(list) = &*list else { return Ok(None) };
    let mut values = Vec::new();
    for (value, times) in list {
        if is_in_range((times.0, times.0)) || is_in_range((times.1, times.1)) {
            values.push(value.clone());
        } else if is_in_range(*times) {
            return Ok(None);
        }
    }
    Ok(Some(values))
}

/// The list and its bytes. `None` for a tail, for too many values, and if rows have the attribute, too.
fn collect(source: &SpanSource, scope: Scope, key: &str) -> Result<Option<(List, usize)>> {
    let widen = |all: &mut (i64, i64), one: (i64, i64)| *all = (all.0.min(one.0), all.1.max(one.1));
    let mut streams: Vec<(u32, (i64, i64))> = Vec::new();
    for number in 0..source.outlines.len() {
        let ClosedPiece::Granule(granule) = source.piece(number)? else { return Ok(None) };
        if granule.meta.columns.iter().any(|column| column.is(scope, key)) {
            return Ok(None);
        }
        for span in &granule.meta.spans {
            match streams.binary_search_by_key(&span.stream, |known| known.0) {
                Ok(at) => widen(&mut streams[at].1, (span.min_ns, span.max_ns)),
                Err(_) if streams.len() == STREAMS_MAX => return Ok(None),
                Err(at) => streams.insert(at, (span.stream, (span.min_ns, span.max_ns))),
            }
        }
    }
    let mut list = List::new();
    let mut positions: HashMap<Vec<u8>, u32> = HashMap::new();
    let mut bytes = 0;
    for some in streams.chunks(STREAMS_AT_ONCE) {
        let table = source.streams(some.iter().map(|known| known.0))?;
        for &(stream, times) in some {
            let Some(stream) = table.get(StreamRef(stream)) else { continue };
            for (_, value) in stream.attrs_with_key(key).filter(|(of, _)| *of == scope) {
                let mut encoded = vec![value.value_type() as u8];
                value.encode(&mut encoded);
                if let Some(&at) = positions.get(&encoded) {
                    widen(&mut list[at as usize].1, times);
                    continue;
                }
                bytes += encoded.len() + 2 * size_of::<(Value, (i64, i64))>();
                // The memory of an array or a map does not follow from its encoding.
                if bytes > BYTES_MAX || matches!(value, Value::Array(_) | Value::Map(_)) {
                    return Ok(None);
                }
                positions.insert(encoded, list.len() as u32);
                list.push((value, times));
            }
        }
    }
    Ok(Some((list, bytes)))
}
