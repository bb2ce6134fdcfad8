//! The samples of one answer. They stay in their chunks until they are delivered.
use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trine_protocol::chunk::{Encoding, Split, encode, put_frame, split};
use trine_protocol::remote_read::{Chunk, ChunkedReadResponse, ChunkedSeries};
use trine_protocol::remote_write::Label;
use trine_store::model::STALE_NAN_BITS;

use super::api::Dialect;
use crate::error::Error;
use crate::import::chunk::{self, Count};
use crate::import::intake::Intake;
use crate::import::tally::LeftOut;
use crate::transfer::remote_write::{Metadata, Pairs};
use crate::transfer::{Range, time_text};

/// Samples of a chunk that is made from a query's result.
const CHUNK_SAMPLES: usize = 120;

pub(super) struct Piece {
    /// The times that were asked for. Chunks may reach beyond them.
    pub(super) range: Range,
    /// Whether a query has returned native histograms, whose schema is not in its result.
    pub(super) lacks_histograms: bool,
    /// Number of the samples that are left out because their series has another one of the same time.
    duplicates: u64,
    /// Whole frames of remote read.
    frames: Bytes,
}

/// The result of a query for raw samples.
#[derive(Deserialize)]
pub(super) struct Matrix {
    result: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    metric: BTreeMap<String, String>,
    /// Unix seconds and value.
    values: Option<Vec<(f64, String)>>,
    histograms: Option<Vec<IgnoredAny>>,
}

impl Piece {
    /// Checks the frames. A server that fails after the first one appends its error as text, with the status 200.
    pub(super) fn of_stream(frames: Bytes, range: Range) -> Result<Self, String> {
        let mut rest = &frames[..];
        while let Split::Frame { from, to } = split(rest)
            && rest[..from].ends_with(&crc32c::crc32c(&rest[from..to]).to_be_bytes())
        {
            rest = &rest[to..];
        }
        match str::from_utf8(rest) {
            Ok("") => Ok(Self { range, lacks_histograms: false, duplicates: 0, frames }),
            Ok(text) => Err(format!("the stream ends with: {text}")),
            Err(_) => Err("a frame is cut or damaged".to_owned()),
        }
    }

    /// Returns `None` if a value is no number.
    pub(super) fn of_matrix(matrix: Matrix, range: Range, dialect: Dialect) -> Option<Self> {
        let lacks_histograms =
            matrix.result.iter().any(|row| row.histograms.as_ref().is_some_and(|all| !all.is_empty()));
        let mut frames = Vec::new();
        let mut duplicates = 0;
        for Row { metric, values, .. } in matrix.result {
            let labels = metric.into_iter().map(|(name, value)| Label { name, value }).collect();
            let mut samples = samples_of(&values.unwrap_or_default(), range, dialect)?;
            duplicates += deduplicate(&mut samples);
            let chunks = samples.chunks(CHUNK_SAMPLES).map(chunk_of).collect::<Option<_>>()?;
            let frame = ChunkedReadResponse { chunked_series: vec![ChunkedSeries { labels, chunks }], query_index: 0 };
            put_frame(&mut frames, &frame.encode_to_vec());
        }
        Some(Self { range, lacks_histograms, duplicates, frames: frames.into() })
    }

    pub(super) fn bytes(&self) -> usize {
        self.frames.len()
    }

    /// Hands the samples to the intake. Their series lose the labels in `added`.
    pub(super) fn deliver(&self, added: &[(String, String)], intake: &mut Intake) -> Result<(), Error> {
        let is_own = |label: &&Label| !added.iter().any(|(name, value)| *name == label.name && *value == label.value);
        if self.duplicates > 0 {
            intake.leave_out(LeftOut { time_ms: self.range.start_ms, stored: 0, twice: self.duplicates });
        }
        let mut labels = Pairs::default();
        for frame in self.frames() {
            let Ok(frame) = frame else {
                intake.damage("damaged frame[s]", format_args!("a frame of {} cannot be read", self.range.flags()))?;
                continue;
            };
            for series in &frame.chunked_series {
                labels.clear();
                series.labels.iter().filter(is_own).for_each(|label| labels.push(&label.name, &label.value));
                labels.sort();
                intake.series(labels.as_slice(), &Metadata::default());
                series.chunks.iter().try_for_each(|chunk| self.deliver_chunk(chunk, &labels, intake))?;
            }
        }
        Ok(())
    }

    fn deliver_chunk(&self, chunk: &Chunk, labels: &Pairs, intake: &mut Intake) -> Result<(), Error> {
        let takes = |_: &mut Intake, time_ms| (self.range.start_ms..=self.range.end_ms).contains(&time_ms);
        let reason = match chunk::encoding(chunk.encoding) {
            Some(encoding) => chunk::deliver((encoding, &chunk.data), intake, takes)?.err().map(|_| chunk::DAMAGED),
            None => Some(chunk::UNKNOWN),
        };
        if let Some(reason) = reason {
            intake.damage(
                reason,
                format_args!("the chunk of {labels} from {} cannot be read", time_text(chunk.min_time_ms)),
            )?;
        }
        intake.send_if_full()
    }

    /// Adds the samples to `count`. Returns `None` for damage.
    pub(super) fn count(&self, count: &mut Count) -> Option<()> {
        for frame in self.frames() {
            for chunk in frame.ok()?.chunked_series.iter().flat_map(|series| &series.chunks) {
                chunk::count((chunk::encoding(chunk.encoding)?, &chunk.data), self.range, count).ok()?;
            }
        }
        Some(())
    }

    fn frames(&self) -> impl Iterator<Item = Result<ChunkedReadResponse, prost::DecodeError>> {
        let mut rest = &self.frames[..];
        std::iter::from_fn(move || {
            let Split::Frame { from, to } = split(rest) else { return None };
            let frame = ChunkedReadResponse::decode(&rest[from..to]);
            rest = &rest[to..];
            Some(frame)
        })
    }
}

/// The samples of a row that lie in the range, with their times in ms. Returns `None` if a value is no number.
fn samples_of(values: &[(f64, String)], range: Range, dialect: Dialect) -> Option<Vec<(i64, f64)>> {
    let mut samples = Vec::with_capacity(values.len());
    for (seconds, text) in values {
        let time_ms = (seconds * 1000.0).round() as i64;
        let value: f64 = text.parse().ok()?;
        // VictoriaMetrics stores no NaN but the stale marker, and prints that as `NaN`.
        let is_stale = value.is_nan() && dialect == Dialect::VictoriaMetrics;
        if (range.start_ms..=range.end_ms).contains(&time_ms) {
            samples.push((time_ms, if is_stale { f64::from_bits(STALE_NAN_BITS) } else { value }));
        }
    }
    Some(samples)
}

/// Keeps the largest value of each time, as VictoriaMetrics does once it deduplicates. Counts the removed samples.
fn deduplicate(samples: &mut Vec<(i64, f64)>) -> u64 {
    let before = samples.len();
    samples.dedup_by(|next, kept| {
        let is_same_time = next.0 == kept.0;
        if is_same_time && (next.1 > kept.1 || kept.1.is_nan()) {
            kept.1 = next.1;
        }
        is_same_time
    });
    (before - samples.len()) as u64
}

fn chunk_of(samples: &[(i64, f64)]) -> Option<Chunk> {
    let (times_ms, values): (Vec<i64>, Vec<f64>) = samples.iter().copied().unzip();
    Some(Chunk {
        min_time_ms: *times_ms.first()?,
        max_time_ms: *times_ms.last()?,
        encoding: Encoding::Xor as i32,
        data: encode(&times_ms, &values),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::intake::Pass;
    use crate::import::mutation::mutations;
    use crate::import::tally::{Position, Signal, Tally};

    const RANGE: Range = Range { start_ms: 2_001, end_ms: 3_000 };
    const MATRIX: &[u8] =
        br#"{"result":[{"metric":{"__name__":"a"},"values":[[2,"1"],[2.001,"NaN"],[3,"+Inf"],[3.001,"-0"]]}]}"#;

    fn of_json(json: &[u8]) -> Option<Piece> {
        Piece::of_matrix(serde_json::from_slice(json).ok()?, RANGE, Dialect::Queries)
    }

    fn count(piece: &Piece) -> Option<Count> {
        let mut count = Count::default();
        piece.count(&mut count).map(|()| count)
    }

    fn delivered(piece: &Piece) -> Tally {
        let position = Position::new(Range { start_ms: i64::MIN, end_ms: i64::MAX });
        let mut intake = Intake::of_system(Pass::Check, "", Signal::Metrics, position);
        piece.deliver(&[], &mut intake).unwrap();
        intake.finish().unwrap()
    }

    #[test]
    fn a_chunk_that_reaches_beyond_the_range_is_trimmed() {
        let whole = Range { start_ms: 0, end_ms: 4_000 };
        let wide = Piece::of_matrix(serde_json::from_slice(MATRIX).unwrap(), whole, Dialect::Queries).unwrap();
        let piece = Piece { range: RANGE, ..wide };
        assert_eq!((count(&piece), delivered(&piece).facts[0]), (Some(Count { all: 2, stale: 0 }), 2));
    }

    #[test]
    fn nan_is_a_stale_marker_only_in_victoria_metrics() {
        let piece = Piece::of_matrix(serde_json::from_slice(MATRIX).unwrap(), RANGE, Dialect::VictoriaMetrics).unwrap();
        assert_eq!(count(&piece), Some(Count { all: 2, stale: 1 }));
    }

    #[test]
    fn a_mutated_stream_is_refused() {
        let whole = of_json(MATRIX).unwrap().frames;
        for (seed, bytes) in mutations(&whole).enumerate() {
            assert_eq!(bytes == whole, Piece::of_stream(bytes.into(), RANGE).is_ok(), "seed {seed}");
        }
    }

    #[test]
    fn mutated_contents_that_cannot_be_counted_are_named_as_damage() {
        let message = of_json(MATRIX).unwrap().frames().next().unwrap().unwrap().encode_to_vec();
        let framed = mutations(&message).map(|message| {
            let mut frames = Vec::new();
            put_frame(&mut frames, &message);
            Piece::of_stream(frames.into(), RANGE).unwrap()
        });
        let pieces = framed.chain(mutations(MATRIX).filter_map(|json| of_json(&json)));
        let found: Vec<_> =
            pieces.map(|piece| (count(&piece).is_some(), delivered(&piece).missing.is_empty())).collect();
        assert!(found.contains(&(true, true)) && found.contains(&(false, false)) && !found.contains(&(false, true)));
    }
}
