//! Reasons why flags and files cannot be used.
use std::path::{Path, PathBuf};

use serde::de;
use trine_protocol::text::size::short;
use trine_query::go::yaml;

use crate::{outbox, scrape, stage};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// All errors of Promtail's file, each with its line.
    #[error("{}", listed(path, errors))]
    File { path: PathBuf, errors: Vec<yaml::Error> },
    #[error("no address to send to; pass --url http://HOST:9090, or list `clients` in the file of --config")]
    NoClient,
    #[error("cannot use --url")]
    Url(#[source] Box<outbox::ConfigError>),
    #[error("two clients would share the outbox {name}; give each item of `clients` a `name` of its own")]
    SameClient { name: String },
    #[error("cannot run the stages of the job {job:?}")]
    Stage { job: String, source: Box<stage::Error> },
    #[error("{flag} is {}, but the agent needs {} or more", short(*bytes), short(*bytes_min))]
    TooSmall { flag: &'static str, bytes: u64, bytes_min: u64 },
    #[error(transparent)]
    Scrape(#[from] scrape::Error),
}

fn listed(path: &Path, errors: &[yaml::Error]) -> String {
    errors.iter().map(|error| format!("{}: {error}", path.display())).collect::<Vec<_>>().join("\n")
}

/// The error for a key that Promtail has and the agent lacks. The parser gives this kind of error the line of the key,
/// and a custom one only that of its mapping.
pub(super) fn unsupported<E: de::Error>(key: &str, expected: &str) -> E {
    E::invalid_value(de::Unexpected::Other(&format!("{key} is not supported")), &expected)
}
