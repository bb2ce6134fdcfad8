//! A log line on its way from a pipeline to an outbox.
mod equal;

use std::collections::BTreeMap;

pub use self::equal::EqualLines;

/// Labels of a target or of a message, before the stages.
pub type Labels = BTreeMap<String, String>;

/// A line that has passed all stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// Sorted by name, without names that begin with `__`. A client adds its `external_labels`.
    pub labels: &'a [(&'a str, &'a str)],
    /// Tenant that a stage or the label `__tenant_id__` has chosen. `None` leaves the choice to the client.
    pub tenant: Option<&'a str>,
    /// Unix ns.
    pub time_ns: i64,
    /// Any bytes, without the end of the line.
    pub text: &'a [u8],
    pub metadata: &'a [(&'a str, &'a str)],
}

/// Receiver of finished lines. It copies them, and never waits.
pub trait Sink {
    fn push(&mut self, line: Line<'_>);

    /// The memory that keeps equal lines apart among all sessions that write here, if the source wants that.
    fn equal_lines(&mut self) -> Option<&mut EqualLines> {
        None
    }
}

impl<F: FnMut(Line<'_>)> Sink for F {
    fn push(&mut self, line: Line<'_>) {
        self(line);
    }
}

/// Cuts a text into pieces that have at most `bytes_max` once a receiver has replaced invalid bytes by U+FFFD.
///
/// No character is cut. An empty text is one piece.
pub fn pieces(text: &[u8], bytes_max: usize) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest?;
        let (piece, behind) = text.split_at(fitting_bytes(text, bytes_max));
        rest = (!behind.is_empty()).then_some(behind);
        Some(piece)
    })
}

/// Length of the first of the [`pieces`].
fn fitting_bytes(text: &[u8], bytes_max: usize) -> usize {
    const REPLACEMENT_BYTES: usize = char::REPLACEMENT_CHARACTER.len_utf8();
    if text.len() <= bytes_max / REPLACEMENT_BYTES {
        return text.len();
    }
    let (mut end, mut room) = (0, bytes_max.max(size_of::<char>()));
    for chunk in text.utf8_chunks() {
        let (valid, invalid) = (chunk.valid(), chunk.invalid());
        let needed = valid.len() + if invalid.is_empty() { 0 } else { REPLACEMENT_BYTES };
        if needed > room {
            return end + valid.floor_char_boundary(room);
        }
        room -= needed;
        end += valid.len() + invalid.len();
    }
    end
}

/// The clock of the host in Unix ns. It may jump.
#[expect(clippy::disallowed_methods, reason = "this function owns the clock of the crate")]
pub fn now_ns() -> i64 {
    i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    static PARTS: [&[u8]; 4] = [b"a", b"\xfc", b"\xe2\x82", "€𝄞".as_bytes()];

    proptest! {
        #[test]
        fn pieces_fit_and_give_the_same_text(
            parts in prop::collection::vec(prop::sample::select(&PARTS[..]), 0..40),
            bytes_max in 4..30_usize,
        ) {
            let text = parts.concat();
            let stored: Vec<_> = pieces(&text, bytes_max).map(String::from_utf8_lossy).collect();
            prop_assert!(stored.iter().all(|piece| piece.len() <= bytes_max));
            let whole = String::from_utf8_lossy(&text);
            prop_assert_eq!(stored.len() == 1, whole.len() <= bytes_max);
            prop_assert_eq!(stored.concat(), whole);
        }
    }
}
