//! The section `journal` of a job.
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};

use super::entry::Entry;
use crate::intake::setting::{labels, nullable};
use crate::line::Labels;

const MAX_AGE: Duration = Duration::from_secs(7 * 3600);

/// The section `journal`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JournalConfig {
    /// Age of the oldest entry that the first start reads. The default is 7 hours.
    #[serde(deserialize_with = "crate::period::read_with_unit")]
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
        u64::try_from(self.max_age.unwrap_or(MAX_AGE).as_micros()).unwrap_or(u64::MAX)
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
    use trine_query::go::yaml;

    use super::*;

    #[test]
    fn max_age_is_a_duration_of_go_with_a_unit() {
        let minutes =
            |text: &str| yaml::read::<JournalConfig>(text).ok().map(|config| config.max_age_us() / 60_000_000);
        for (age, expected) in
            [("1.5h", Some(90)), ("30m1h", Some(90)), ("''", Some(420)), ("1d", Some(1440)), ("12", None)]
        {
            assert_eq!(minutes(&format!("max_age: {age}")), expected, "{age}");
        }
    }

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
