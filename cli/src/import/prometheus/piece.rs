//! The samples of one answer. They stay in their chunks until they are delivered.
use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trine_protocol::chunk::{Encoding, Split, encode, put_frame, split};
use trine_protocol::remote_read::{Chunk, ChunkedReadResponse, ChunkedSeries};
use trine_protocol::remote_write::Label;

use crate::error::Error;
use crate::import::chunk;
use crate::import::intake::Intake;
use crate::transfer::remote_write::{Metadata, Pairs};
use crate::transfer::{Range, time_text};

/// Samples of a chunk that is made from a query's result.
const CHUNK_SAMPLES: usize = 120;

pub(super) struct Piece {
    /// The times that were asked for. Chunks may reach beyond them.
    pub(super) range: Range,
    /// Whether a query has returned native histograms, whose schema is not in its result.
    pub(super) lacks_histograms: bool,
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
            Ok("") => Ok(Self { range, lacks_histograms: false, frames }),
            Ok(text) => Err(format!("the stream ends with: {text}")),
            Err(_) => Err("a frame is cut or damaged".to_owned()),
        }
    }

    /// Returns `None` if a value is no number.
    pub(super) fn of_matrix(matrix: Matrix, range: Range) -> Option<Self> {
        let lacks_histograms =
            matrix.result.iter().any(|row| row.histograms.as_ref().is_some_and(|all| !all.is_empty()));
        let mut frames = Vec::new();
        for Row { metric, values, .. } in matrix.result {
            let labels = metric.into_iter().map(|(name, value)| Label { name, value }).collect();
            let chunks = values.unwrap_or_default().chunks(CHUNK_SAMPLES).map(chunk_of).collect::<Option<_>>()?;
            let frame = ChunkedReadResponse { chunked_series: vec![ChunkedSeries { labels, chunks }], query_index: 0 };
            put_frame(&mut frames, &frame.encode_to_vec());
        }
        Some(Self { range, lacks_histograms, frames: frames.into() })
    }

    pub(super) fn bytes(&self) -> usize {
        self.frames.len()
    }

    /// Hands the samples to the intake. Their series lose the labels in `added`.
    pub(super) fn deliver(&self, added: &[(String, String)], intake: &mut Intake) -> Result<(), Error> {
        let is_own = |label: &&Label| !added.iter().any(|(name, value)| *name == label.name && *value == label.value);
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

    /// Counts the samples. Returns `None` for damage.
    pub(super) fn count(&self) -> Option<u64> {
        let of_chunk = |chunk: &Chunk| {
            if self.range.start_ms <= chunk.min_time_ms && chunk.max_time_ms <= self.range.end_ms {
                // Each encoding begins with the number of its samples.
                return Some(u16::from_be_bytes(*chunk.data.first_chunk()?).into());
            }
            chunk::count((chunk::encoding(chunk.encoding)?, &chunk.data), self.range).ok()
        };
        let of_frame = |frame: ChunkedReadResponse| -> Option<u64> {
            frame.chunked_series.iter().flat_map(|series| &series.chunks).map(of_chunk).sum()
        };
        self.frames().map(|frame| of_frame(frame.ok()?)).sum()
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

fn chunk_of(samples: &[(f64, String)]) -> Option<Chunk> {
    let times_ms: Vec<i64> = samples.iter().map(|(seconds, _)| (seconds * 1000.0).round() as i64).collect();
    let values: Vec<f64> = samples.iter().map(|(_, text)| text.parse().ok()).collect::<Option<_>>()?;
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
        Piece::of_matrix(serde_json::from_slice(json).ok()?, RANGE)
    }

    fn delivered(piece: &Piece) -> Tally {
        let position = Position::new(Range { start_ms: i64::MIN, end_ms: i64::MAX });
        let mut intake = Intake::of_system(Pass::Check, "", Signal::Metrics, position);
        piece.deliver(&[], &mut intake).unwrap();
        intake.finish().unwrap()
    }

    #[test]
    fn a_chunk_that_reaches_beyond_the_range_is_trimmed() {
        let piece = of_json(MATRIX).unwrap();
        assert_eq!((piece.count(), delivered(&piece).facts[0]), (Some(2), 2));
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
            pieces.map(|piece| (piece.count().is_some(), delivered(&piece).missing.is_empty())).collect();
        assert!(found.contains(&(true, true)) && found.contains(&(false, false)) && !found.contains(&(false, true)));
    }
}
