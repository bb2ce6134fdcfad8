//! Traces in OTLP's protobuf: one `ExportTraceServiceRequest`, or several that follow each other.
//!
//! Such a file is a list of `ResourceSpans`, each with the byte 0x0a and its length in front. One is read at a time.
use std::io::{self, BufRead, ErrorKind, Read};

use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use prost::Message;

use super::file::Contents;
use super::input::Input;
use super::intake::Intake;
use super::lines::BROKEN_FILES;
use super::tally::Place;
use crate::error::{Error, io};

/// Largest group of spans. A node takes requests of twice this size.
const GROUP_BYTES_MAX: usize = 32 << 20;
const GROUP_KEY: u8 = 0x0a;
const TRACE_ID_BYTES: usize = 16;

/// Whether the first group has a span. The messages of OTLP's logs and metrics begin alike, but have no trace id there.
pub(super) fn begins_with_spans(contents: &mut Contents) -> bool {
    let mut bytes = Vec::new();
    let has_span = |group: ResourceSpans| {
        group.scope_spans.iter().flat_map(|scope| &scope.spans).any(|span| span.trace_id.len() == TRACE_ID_BYTES)
    };
    next_group(&mut contents.reader, &mut bytes).unwrap_or(false) && ResourceSpans::decode(&*bytes).is_ok_and(has_span)
}

pub(super) fn read(input: &Input, from: Place, intake: &mut Intake) -> Result<(), Error> {
    let mut contents = Contents::open(&input.path).map_err(io(format!("read {}", input.name())))?;
    let mut bytes = Vec::new();
    for number in 1.. {
        match next_group(&mut contents.reader, &mut bytes) {
            Ok(true) if number <= from.units => continue,
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                return intake.damage(
                    BROKEN_FILES,
                    format_args!("group {number} of spans and all behind it cannot be read: {error}"),
                );
            }
        }
        match ResourceSpans::decode(&*bytes) {
            Ok(group) => intake.spans(group),
            Err(error) => {
                intake.damage("damaged group[s] of spans", format_args!("group {number} of spans: {error}"))?
            }
        }
        intake.reached(Place { offset: 0, units: number }, contents.share())?;
    }
    Ok(())
}

/// Replaces `bytes` by the next group. Returns false at the end of the file.
fn next_group(reader: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<bool> {
    let invalid = |text: String| io::Error::new(ErrorKind::InvalidData, text);
    match reader.fill_buf()?.first() {
        None => return Ok(false),
        Some(&GROUP_KEY) => reader.consume(1),
        Some(other) => return Err(invalid(format!("it begins with the byte {other:#04x}"))),
    }
    let mut len = 0;
    for shift in (0..35).step_by(7) {
        let mut byte = [0];
        reader.read_exact(&mut byte)?;
        len |= u64::from(byte[0] & 0x7f) << shift;
        if byte[0] < 0x80 {
            break;
        }
    }
    if len > GROUP_BYTES_MAX as u64 {
        return Err(invalid(format!("it claims {len} bytes, and the limit is {GROUP_BYTES_MAX}")));
    }
    bytes.clear();
    // The buffer grows with the bytes that are really there.
    if (reader.take(len).read_to_end(bytes)? as u64) < len {
        return Err(invalid("the file ends within it".to_owned()));
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::trace::v1::{ScopeSpans, Span, TracesData};

    use super::super::mutation::{mutate_file, of_bytes};
    use super::*;

    fn request(start_time_unix_nano: u64) -> Vec<u8> {
        let span = Span { trace_id: vec![1; 16], span_id: vec![2; 8], start_time_unix_nano, ..Span::default() };
        let scope_spans = vec![ScopeSpans { spans: vec![span; 2], ..ScopeSpans::default() }];
        TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] }.encode_to_vec()
    }

    #[test]
    fn a_damaged_group_is_skipped_and_a_cut_file_is_named() {
        let bytes =
            [request(5_000_000), vec![GROUP_KEY, 2, 0x12, 9], request(9_000_000), request(1)[..9].to_vec()].concat();
        let (seen, tally) = of_bytes(&bytes).unwrap();
        assert_eq!((seen.facts, seen.times.map(|t| (t.start_ms, t.end_ms))), (4, Some((5, 9))));
        assert_eq!((tally.missing["damaged group[s] of spans"], tally.missing[BROKEN_FILES]), (1, 1));
    }

    #[test]
    fn mutated_files_end_without_a_panic() {
        mutate_file(&[request(1), request(2)].concat());
    }
}
