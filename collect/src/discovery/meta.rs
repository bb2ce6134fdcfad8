//! Meta labels from the answers of Docker and Consul.
use serde::{Deserialize, Deserializer};

use super::Labels;
use super::kubernetes::labels::sanitize;

/// Labels with a common prefix. An empty value sets nothing, because relabelling takes it for a missing label.
pub(super) struct Meta {
    prefix: &'static str,
    pub(super) labels: Labels,
}

impl Meta {
    pub(super) fn new(prefix: &'static str) -> Self {
        Self { prefix, labels: Labels::new() }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.labels.insert([self.prefix, name].concat(), value.to_owned());
        }
    }

    /// Sets one label for each pair that a user has named.
    pub(super) fn set_all(&mut self, sort: &str, pairs: &Labels) {
        pairs.iter().for_each(|(name, value)| self.set(&format!("{sort}_{}", sanitize(name)), value));
    }
}

/// Reads a field for which Go writes `null` when it is empty.
pub(super) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}
