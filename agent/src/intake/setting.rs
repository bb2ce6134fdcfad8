//! Values that the sections `journal`, `syslog` and `loki_push_api` have in common.
use serde::{Deserialize, Deserializer, de};
use trine_collect::names::NameScheme;

use crate::line::Labels;

/// Reads a setting whose empty value means the default.
pub(crate) fn nullable<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Reads `labels`, and checks their names.
pub(crate) fn labels<'de, D: Deserializer<'de>>(from: D) -> Result<Labels, D::Error> {
    let labels: Labels = nullable(from)?;
    match labels.keys().find(|name| !NameScheme::Legacy.is_label(name)) {
        Some(name) => Err(de::Error::custom(format!("{name:?} is not a label name; use letters, digits and _"))),
        None => Ok(labels),
    }
}
