//! Names with values in one buffer, so that a line reuses the memory of the line before it.
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Label that names the tenant of a line.
pub(super) const TENANT: &str = "__tenant_id__";

/// Names with values, in the order of their arrival. A name may be null: known, but without a value.
#[derive(Clone, Debug, Default)]
pub(super) struct Pairs {
    /// Replaced values stay in here until the next line.
    text: String,
    spans: Vec<Span>,
}

/// Place of a name, and of the value behind it. Lines are bounded far below 4 GiB.
#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    name_bytes: u32,
    /// `None` for null.
    value_bytes: Option<u32>,
}

impl Pairs {
    pub(super) fn clear(&mut self) {
        self.text.clear();
        self.spans.clear();
    }

    pub(super) fn copy_from(&mut self, other: &Self) {
        self.text.clone_from(&other.text);
        self.spans.clone_from(&other.spans);
    }

    /// The value; `None` also for null.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.value(self.spans[self.position(name)?])
    }

    pub(super) fn is_null(&self, name: &str) -> bool {
        self.position(name).is_some_and(|index| self.spans[index].value_bytes.is_none())
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.put(name, Some(value));
    }

    /// Sets a value, or null.
    pub(super) fn put(&mut self, name: &str, value: Option<&str>) {
        let span = self.append(name, value);
        match self.position(name) {
            Some(index) => self.spans[index] = span,
            None => self.spans.push(span),
        }
    }

    /// Adds a pair without a search for its name.
    pub(super) fn push(&mut self, name: &str, value: &str) {
        let span = self.append(name, Some(value));
        self.spans.push(span);
    }

    pub(super) fn remove(&mut self, name: &str) {
        if let Some(index) = self.position(name) {
            self.spans.remove(index);
        }
    }

    /// The pairs that are not null.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.spans.iter().filter_map(|span| Some((self.name(*span), self.value(*span)?)))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.text.capacity() + self.spans.capacity() * size_of::<Span>()
    }

    fn append(&mut self, name: &str, value: Option<&str>) -> Span {
        let start = self.text.len() as u32;
        self.text.push_str(name);
        self.text.push_str(value.unwrap_or_default());
        Span { start, name_bytes: name.len() as u32, value_bytes: value.map(|value| value.len() as u32) }
    }

    fn position(&self, name: &str) -> Option<usize> {
        // Stages mostly ask for the names that came last. Length and first byte spare most calls of `memcmp`.
        let text = self.text.as_bytes();
        self.spans.iter().rposition(|span| {
            let start = span.start as usize;
            span.name_bytes as usize == name.len()
                && name.as_bytes().first().is_none_or(|first| text[start] == *first)
                && &text[start..start + name.len()] == name.as_bytes()
        })
    }

    fn name(&self, span: Span) -> &str {
        &self.text[span.start as usize..(span.start + span.name_bytes) as usize]
    }

    fn value(&self, span: Span) -> Option<&str> {
        let start = (span.start + span.name_bytes) as usize;
        Some(&self.text[start..start + span.value_bytes? as usize])
    }
}

/// Labels, sorted by name, with the key of the stream that they make.
#[derive(Clone, Debug, Default)]
pub(super) struct LabelSet {
    pairs: Pairs,
    /// Sum of the hashes of the labels, so that a change of one label costs one hash.
    key: u64,
}

impl LabelSet {
    /// Replaces all labels.
    pub(super) fn fill<'l>(&mut self, labels: impl Iterator<Item = (&'l str, &'l str)>) {
        self.pairs.clear();
        self.key = 0;
        labels.for_each(|(name, value)| self.set(name, value));
    }

    pub(super) fn copy_from(&mut self, other: &Self) {
        self.pairs.copy_from(&other.pairs);
        self.key = other.key;
    }

    pub(super) fn pairs(&self) -> &Pairs {
        &self.pairs
    }

    /// Equal for labels that a receiver takes for one stream of one tenant.
    pub(super) fn key(&self) -> u64 {
        self.key
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.pairs.get(name)
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        let pairs = &mut self.pairs;
        let span = pairs.append(name, Some(value));
        match pairs.spans.binary_search_by(|span| pairs.name(*span).cmp(name)) {
            Ok(index) => {
                self.key = self.key.wrapping_sub(hash(name, pairs.value(pairs.spans[index]).unwrap_or_default()));
                pairs.spans[index] = span;
            }
            Err(index) => pairs.spans.insert(index, span),
        }
        self.key = self.key.wrapping_add(hash(name, value));
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&str) -> bool) {
        let mut spans = std::mem::take(&mut self.pairs.spans);
        spans.retain(|span| {
            let name = self.pairs.name(*span);
            let is_kept = keeps(name);
            if !is_kept {
                self.key = self.key.wrapping_sub(hash(name, self.pairs.value(*span).unwrap_or_default()));
            }
            is_kept
        });
        self.pairs.spans = spans;
    }

    /// The labels that are sent.
    pub(super) fn public(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().filter(|(name, _)| !name.starts_with("__"))
    }
}

/// Hash of a pair; 0 for one that makes no difference to a receiver.
pub(super) fn hash(name: &str, value: &str) -> u64 {
    if value.is_empty() || (name.starts_with("__") && name != TENANT) {
        return 0;
    }
    xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes()))
}
