//! Reads whose queries are not parsed yet. Their texts share one buffer.
use trine_query::fragment::Language;

use super::Who;

/// One query of one tenant.
#[derive(Clone, Copy)]
pub(super) struct Read<'a> {
    pub(super) tenant: &'a str,
    pub(super) who: Who<'a>,
    pub(super) language: Language,
    pub(super) text: &'a str,
    /// Hash of the reader and the query.
    pub(super) hash: u64,
    pub(super) at_ms: i64,
}

#[derive(Debug)]
struct Entry {
    /// Bytes of the tenant, the reader's name and the query.
    lengths: [usize; 3],
    kind: &'static str,
    language: Language,
    hash: u64,
    at_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    entries: Vec<Entry>,
    texts: String,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.texts.len() + self.entries.len() * size_of::<Entry>()
    }

    /// Returns whether the read has found room.
    pub(super) fn push(&mut self, read: Read<'_>, bytes_max: usize) -> bool {
        let Read { tenant, who, language, text, hash, at_ms } = read;
        let texts = [tenant, who.name, text];
        let lengths = texts.map(str::len);
        let fits = self.bytes() + size_of::<Entry>() + lengths.iter().sum::<usize>() <= bytes_max;
        if fits {
            self.texts.extend(texts);
            self.entries.push(Entry { lengths, kind: who.kind, language, hash, at_ms });
        }
        fits
    }

    /// Oldest first.
    pub(super) fn reads(&self) -> impl Iterator<Item = Read<'_>> {
        let mut end = 0;
        self.entries.iter().map(move |&Entry { lengths, kind, language, hash, at_ms }| {
            let [tenant, name, text] = lengths.map(|length| {
                end += length;
                &self.texts[end - length..end]
            });
            Read { tenant, who: Who { kind, name }, language, text, hash, at_ms }
        })
    }
}
