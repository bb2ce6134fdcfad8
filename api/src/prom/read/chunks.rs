//! A series' records cut into chunks.
use trine_protocol::chunk::{self, Encoding};
use trine_protocol::remote_read::Chunk;
use trine_protocol::remote_write::{Histogram, Span};
use trine_query::promql::SeriesRecords;
use trine_store::part::SampleKind;

use crate::decode::histogram::{self, Side};
use crate::error::ApiError;

/// Samples of a chunk, as Prometheus has it.
const SAMPLES_MAX: usize = 120;

/// The chunks of a series, by time.
pub(super) fn of(series: &SeriesRecords) -> Result<Vec<Chunk>, ApiError> {
    let (mut times, mut values) = (Vec::new(), Vec::new());
    series.floats_into(&mut times, &mut values)?;
    let mut chunks: Vec<Chunk> = Vec::new();
    for (times, values) in times.chunks(SAMPLES_MAX).zip(values.chunks(SAMPLES_MAX)) {
        let (min_time_ms, max_time_ms) = (times[0], times[times.len() - 1]);
        chunks.push(Chunk {
            min_time_ms,
            max_time_ms,
            encoding: Encoding::Xor as i32,
            data: chunk::encode(times, values),
        });
    }
    for kind in [SampleKind::IntHistogram, SampleKind::FloatHistogram] {
        let mut open: Vec<Histogram> = Vec::new();
        for (time_ms, payload) in series.blobs(kind) {
            // Bytes were checked when they were taken in; the record's time is the histogram's.
            let Ok(histogram) = histogram::read(payload) else { continue };
            let histogram = message(histogram, time_ms);
            let continues = open.last().is_none_or(|before| chunk::histogram::continues(before, &histogram));
            if !continues || open.len() == SAMPLES_MAX {
                chunks.extend(close(&mut open));
            }
            open.push(histogram);
        }
        chunks.extend(close(&mut open));
    }
    chunks.sort_by_key(|chunk| chunk.min_time_ms);
    Ok(chunks)
}

/// The server stores some histograms that prost would refuse, so its own decoder has read this one.
fn message(h: histogram::Histogram, timestamp: i64) -> Histogram {
    let span = |&(offset, length): &(i64, u64)| Span { offset: offset as i32, length: length as u32 };
    let spans = |side: &Side| side.spans.iter().map(span).collect();
    Histogram {
        count_int: Some(h.count_int),
        count_float: h.is_float.then_some(h.count_float),
        sum: h.sum,
        schema: h.schema as i32,
        zero_threshold: h.zero_threshold,
        zero_count_int: Some(h.zero_int),
        zero_count_float: Some(h.zero_float),
        negative_spans: spans(&h.negative),
        negative_deltas: h.negative.deltas,
        negative_counts: h.negative.counts,
        positive_spans: spans(&h.positive),
        positive_deltas: h.positive.deltas,
        positive_counts: h.positive.counts,
        reset_hint: h.reset_hint as i32,
        timestamp,
        custom_values: h.custom,
        start_timestamp: h.start_ms,
    }
}

fn close(open: &mut Vec<Histogram>) -> Option<Chunk> {
    let (first, last) = (open.first()?, open.last()?);
    let encoding = if first.count_float.is_some() { Encoding::FloatHistogram } else { Encoding::Histogram };
    let (min_time_ms, max_time_ms) = (first.timestamp, last.timestamp);
    let data = chunk::histogram::encode(open);
    open.clear();
    Some(Chunk { min_time_ms, max_time_ms, encoding: encoding as i32, data })
}
