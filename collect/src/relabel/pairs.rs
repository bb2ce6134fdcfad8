//! Labels while rules change them.
use std::borrow::Cow;

/// Pairs of names and values. No name occurs twice, and no value is empty.
#[derive(Clone, Debug, Default)]
pub struct LabelPairs<'a> {
    pairs: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// Memory for joined values, kept from rule to rule.
    buffer: String,
}

impl<'a> LabelPairs<'a> {
    /// Removes all labels and keeps the memory.
    pub fn clear(&mut self) {
        self.pairs.clear();
    }

    /// Adds a label whose name is not there yet. A label without a value does not exist, as in Prometheus.
    pub fn push(&mut self, name: impl Into<Cow<'a, str>>, value: impl Into<Cow<'a, str>>) {
        let (name, value) = (name.into(), value.into());
        if !value.is_empty() {
            self.pairs.push((name, value));
        }
    }

    /// Value of a label; empty if there is none.
    pub fn get(&self, name: &str) -> &str {
        self.pairs.iter().find(|(n, _)| n == name).map_or("", |(_, value)| value)
    }

    /// Sets a label, or removes it if the value is empty.
    pub fn set(&mut self, name: &str, value: String) {
        let position = self.pairs.iter().position(|(n, _)| n == name);
        match position {
            Some(position) if value.is_empty() => drop(self.pairs.remove(position)),
            Some(position) => self.pairs[position].1 = Cow::Owned(value),
            None if value.is_empty() => {}
            None => self.pairs.push((Cow::Owned(name.to_owned()), Cow::Owned(value))),
        }
    }

    /// Keeps the labels whose names pass.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&str) -> bool) {
        self.pairs.retain(|(name, _)| is_kept(name));
    }

    /// Orders the pairs by name.
    pub fn sort(&mut self) {
        self.pairs.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    }

    /// Pairs in the order in which they were added.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (&**name, &**value))
    }

    /// Values of labels with a separator between them, in a buffer that [`Self::give_back`] takes.
    pub(super) fn join(&mut self, names: &[String], separator: &str) -> String {
        let mut joined = std::mem::take(&mut self.buffer);
        joined.clear();
        for (position, name) in names.iter().enumerate() {
            if position > 0 {
                joined.push_str(separator);
            }
            joined.push_str(self.get(name));
        }
        joined
    }

    pub(super) fn give_back(&mut self, buffer: String) {
        self.buffer = buffer;
    }
}

/// The last of several values of a name counts.
impl<'a, N: Into<Cow<'a, str>>, V: Into<Cow<'a, str>>> FromIterator<(N, V)> for LabelPairs<'a> {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let mut labels = Self::default();
        for (name, value) in pairs {
            let name = name.into();
            labels.pairs.retain(|(n, _)| *n != name);
            labels.push(name, value);
        }
        labels
    }
}
