//! The value filters of one attribute for all granules of a source, as one entry of the cache.
//!
//! A search for a rare text then skips a granule without its directory entry, which costs far more than its filter.
use super::source::SpanSource;
use crate::model::{Scope, ValueType};
use crate::rows::column::Blobs;
use crate::rows::columns::Mask;
use crate::rows::error::Result;
use crate::rows::filter::{may_contain, value_hash};
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::{Form, Reading};
use crate::rows::scan::{AttrCondition, AttrTest};

/// A sieve ends at this size. Later granules always pass.
const BYTES_MAX: usize = 1 << 20;

/// The pieces of a source that may satisfy some alternative, by the sieves in the cache. No alternatives: all.
pub(super) fn passing(source: &SpanSource, alternatives: &[Vec<AttrCondition>], reading: &Reading) -> Mask {
    let count = source.outlines.len() as u32;
    let mut passing = if alternatives.is_empty() { Mask::all(count) } else { Mask::none(count) };
    for all in alternatives {
        let mut pieces = Mask::all(count);
        for (scope, key, texts) in all.iter().filter_map(wanted_texts) {
            let found = reading.find::<Blobs>(source.identity()[0], Form::Answer(name(scope, key).as_bytes()));
            let Some(sieve) = found else { continue };
            let hashes: Vec<u64> = texts.iter().map(|text| value_hash(text.as_bytes())).collect();
            for (filter, piece) in sieve.iter().zip(0..count) {
                if !hashes.iter().any(|hash| may_contain(filter, *hash)) {
                    pieces.remove(piece);
                }
            }
        }
        passing.add(&pieces);
    }
    passing
}

/// Puts the sieves that [`passing`] looks for into the cache.
pub(super) fn keep(source: &SpanSource, alternatives: &[Vec<AttrCondition>], reading: &Reading) -> Result<()> {
    for (scope, key, _) in alternatives.iter().flatten().filter_map(wanted_texts) {
        let load = || build(source, scope, key, reading);
        reading.cached(source.identity()[0], Form::Answer(name(scope, key).as_bytes()), load)?;
    }
    Ok(())
}

fn wanted_texts(condition: &AttrCondition) -> Option<(Scope, &str, &[String])> {
    let AttrTest::StrIn(texts) = &condition.test else { return None };
    condition.is_of_rows().then_some((condition.scope?, condition.key.as_str(), texts.as_slice()))
}

fn name(scope: Scope, key: &str) -> String {
    format!("sieve {} {key}", scope as u8)
}

/// A filter for each piece, and their memory. Every text passes an empty filter, and none passes one of zeros.
fn build(source: &SpanSource, scope: Scope, key: &str, reading: &Reading) -> Result<(Blobs, usize)> {
    let mut sieve = Blobs::default();
    for number in 0..source.outlines.len() {
        let ClosedPiece::Granule(granule) = source.piece(number)? else { break };
        let column =
            |wanted: ValueType| granule.meta.columns.iter().find(|c| c.value_type == wanted && c.is(scope, key));
        // The elements of arrays are in no filter.
        match (column(ValueType::Array), column(ValueType::Str).map(|texts| texts.filter)) {
            (None, None) => sieve.push(&[0; 8]),
            (None, Some(Some(region))) => sieve.push(&granule.filter(&region, "value filter", reading)?),
            _ => sieve.push(&[]),
        }
        if sieve.bytes.len() >= BYTES_MAX {
            break;
        }
    }
    sieve.bytes.shrink_to_fit();
    let bytes = sieve.bytes.len() + sieve.ends.capacity() * size_of::<u32>();
    Ok((sieve, bytes))
}
