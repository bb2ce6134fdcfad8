//! A line while it passes the stages.
use std::borrow::Cow;

use super::pairs::{LabelSet, Pairs};

#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) text: Vec<u8>,
    pub(super) time_ns: i64,
    pub(super) labels: LabelSet,
    /// Values that stages pass to each other. They begin as a copy of the labels.
    pub(super) extracted: Pairs,
    pub(super) metadata: Pairs,
}

/// Buffers of the stage that runs.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    pub(super) input: String,
    pub(super) output: String,
}

impl Entry {
    pub(super) fn copy_from(&mut self, other: &Self) {
        self.text.clone_from(&other.text);
        self.time_ns = other.time_ns;
        self.labels.copy_from(&other.labels);
        self.extracted.copy_from(&other.extracted);
        self.metadata.copy_from(&other.metadata);
    }

    pub(super) fn set_text(&mut self, text: &[u8]) {
        self.text.clear();
        self.text.extend_from_slice(text);
    }

    /// The text that a stage reads, which is the extracted value `source` or the line, and the values to add to.
    pub(super) fn input<'e>(
        &'e mut self,
        source: Option<&str>,
        copy: &'e mut String,
    ) -> Option<(&'e str, &'e mut Pairs)> {
        let text = match source {
            Some(source) => {
                copy.clear();
                copy.push_str(self.extracted.get(source)?);
                copy
            }
            None => match as_text(&self.text) {
                Cow::Borrowed(text) => text,
                Cow::Owned(text) => {
                    *copy = text;
                    copy
                }
            },
        };
        Some((text, &mut self.extracted))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let pairs = [self.labels.pairs(), &self.extracted, &self.metadata];
        size_of::<Self>() + self.text.capacity() + pairs.into_iter().map(Pairs::memory_bytes).sum::<usize>()
    }
}

/// A line with U+FFFD in the place of invalid bytes, as Go's regular expressions see it.
pub(super) fn as_text(line: &[u8]) -> Cow<'_, str> {
    // The strict check is several times as fast.
    std::str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Cow::Borrowed)
}

/// Cuts a text to at most `bytes_max`, and not inside a character.
pub(super) fn truncate(text: &mut Vec<u8>, bytes_max: usize) {
    if text.len() > bytes_max {
        let begins_character = |index: &usize| text[*index] & 0xc0 != 0x80;
        let end = (bytes_max.saturating_sub(3)..=bytes_max).rev().find(begins_character);
        text.truncate(end.unwrap_or(bytes_max));
    }
}
