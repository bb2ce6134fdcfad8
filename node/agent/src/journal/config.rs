//! The section `journal` of a job.
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, de};
use trine_actors::collect::config::Duration;

use super::entry::Entry;
use crate::intake::setting::{labels, nullable};
use crate::line::Labels;

const MAX_AGE_MS: u64 = 7 * 3_600_000;

/// The section `journal`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JournalConfig {
    /// Age of the oldest entry that the first start reads. The default is 7 hours.
    pub max_age: Option<Duration>,
    /// Makes each line an object with all fields, in place of the field `MESSAGE`.
    #[serde(deserialize_with = "nullable")]
    pub json: bool,
    #[serde(deserialize_with = "labels")]
    pub labels: Labels,
    /// Folder of the journal. The host's folders count if it is empty.
    #[serde(deserialize_with = "nullable")]
    pub path: PathBuf,
    pub matches: Matches,
}

impl JournalConfig {
    pub(super) fn max_age_us(&self) -> u64 {
        self.max_age.map_or(MAX_AGE_MS, |age| age.0).saturating_mul(1000)
    }
}

/// Conditions such as `_TRANSPORT=kernel PRIORITY=3`. An entry must have one of the values of each field that is named.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matches(Vec<(String, String)>);

impl Matches {
    pub(super) fn accept(&self, entry: &Entry) -> bool {
        let holds = |(name, value): &(String, String)| entry.fields().any(|field| field == (name, value.as_bytes()));
        self.0.chunk_by(|a, b| a.0 == b.0).all(|choices| choices.iter().any(holds))
    }
}

impl<'de> Deserialize<'de> for Matches {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let is_letter = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
        let mut conditions = Vec::new();
        for word in nullable::<_, String>(from)?.split_whitespace() {
            match word.split_once('=') {
                Some((name, value)) if !name.is_empty() && name.bytes().all(is_letter) => {
                    conditions.push((name.to_owned(), value.to_owned()));
                }
                _ => return Err(de::Error::custom(format!("{word:?} in matches is not of the form FIELD=value"))),
            }
        }
        conditions.sort();
        Ok(Self(conditions))
    }
}

#[cfg(test)]
mod tests {
    use trine_query::yaml;

    use super::*;

    #[test]
    fn a_wrong_setting_is_refused_with_its_line() {
        for (text, word) in
            [("matches: a + b", "FIELD=value"), ("max_ago: 1h", "max_age"), ("labels: {a-b: c}", "label name")]
        {
            let error = yaml::read::<JournalConfig>(&format!("json: true\n{text}\n")).unwrap_err();
            assert!(error.line == 2 && error.message.contains(word), "{error}");
        }
        assert_eq!(yaml::read::<JournalConfig>("path:\nlabels:\nmatches:\n").unwrap().path, PathBuf::new());
    }
}
