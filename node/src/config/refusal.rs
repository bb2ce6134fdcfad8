//! figment's errors in an operator's words: the key, the value, what is allowed, and where it was read.
use std::path::Path;

use figment::error::{Kind, Origin};
use trine_api::identity::sections::{IssuerSection, SignInSection};
use trine_query::go::yaml::{invisible_in, without_value};

use super::Config;
use crate::error::Error;

/// Pointer to the page that describes all keys.
const ALL_KEYS: &str = "see docs/config.md for all keys";

/// The first of figment's errors.
pub(super) fn refusal(error: &figment::Error) -> Error {
    let place = place(error);
    let section = error.path.join(".");
    match &error.kind {
        Kind::UnknownField(field, _) => {
            // figment's path ends with the unknown field.
            let parents: Vec<&str> = error.path.iter().map(String::as_str).filter(|p| p != field).collect();
            let field = without_value(field);
            let key = parents.iter().copied().chain([field.as_str()]).collect::<Vec<_>>().join(".");
            let reason = format!("{place}: unknown key{}; {}; {ALL_KEYS}", invisible_in(&field), siblings(&parents));
            Error::Config { key, reason }
        }
        _ if section.is_empty() => {
            // The further lines quote the file, which may have a secret there.
            let text = error.kind.to_string();
            let position = text.lines().next().unwrap_or_default();
            Error::ConfigSource(format!(
                "configuration{place}: {position}; texts need quotes, and each key may stand only once"
            ))
        }
        Kind::InvalidType(found, expected) | Kind::InvalidValue(found, expected) => {
            let found = if may_be_secret(&error.path) { "the value".to_owned() } else { found.to_string() };
            let reason = format!("{place}: {found} is not {}; {ALL_KEYS}", plain(expected));
            Error::Config { key: section, reason }
        }
        other => Error::Config { key: section, reason: format!("{place}: {other}") },
    }
}

/// Refuses a text that is no TOML because of an invisible character. figment's error would give only the place.
pub(super) fn check_invisible(path: &Path, text: &str) -> Result<(), Error> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let error = text.parse::<toml::Table>().err();
    let Some(before) = error.and_then(|error| text.get(..error.span()?.start)) else { return Ok(()) };
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    let hint = invisible_in(text.lines().nth(line - 1).unwrap_or_default());
    if hint.is_empty() {
        return Ok(());
    }
    let path = path.display();
    Err(Error::ConfigSource(format!("configuration in {path}: TOML parse error at line {line}, column {column}{hint}")))
}

/// Whether a value is a secret, a URL that may have a password, or stands in place of a whole section.
fn may_be_secret(path: &[String]) -> bool {
    const WORDS: [&str; 7] = ["key", "token", "credentials", "account", "url", "endpoint", "alertmanagers"];
    path.get(1).is_none_or(|key| WORDS.iter().any(|word| key.contains(word)))
}

/// The keys that a section has, or the sections.
fn siblings(parents: &[&str]) -> String {
    let defaults = toml::Table::try_from(Config::default()).unwrap_or_default();
    let names = |table: &toml::Table| table.keys().cloned().collect::<Vec<_>>().join(", ");
    let of_access = |keys: Result<toml::Table, _>| {
        format!("the keys of [{}] are {}", parents.join("."), names(&keys.unwrap_or_default()))
    };
    match parents {
        ["access", "sign_in"] => of_access(toml::Table::try_from(SignInSection::default())),
        ["access", "issuers", _] => of_access(toml::Table::try_from(IssuerSection::default())),
        [section, ..] => {
            let keys = defaults.get(*section).and_then(toml::Value::as_table).map(names).unwrap_or_default();
            format!("the keys of [{section}] are {keys}")
        }
        [] => format!("the sections are {}", names(&defaults)),
    }
}

/// serde's names of types in plain words.
fn plain(expected: &str) -> &str {
    match expected {
        "u16" | "u32" | "u64" | "usize" => "a whole number, 0 or more",
        "a boolean" => "true or false",
        "a sequence" => "a list like [\"a:1\", \"b:1\"]",
        "a string" => "a text in quotes",
        "path string" => "a path",
        other if other.starts_with("struct ") => "a section with keys",
        other => other,
    }
}

/// Where the value was read, as ` in …`; empty where that is not known.
fn place(error: &figment::Error) -> String {
    let Some(Origin { metadata, .. }) = error.origins().first() else { return String::new() };
    if let Some(path) = metadata.source.as_ref().and_then(|s| s.file_path()) {
        return format!(" in {}", path.display());
    }
    if metadata.name.contains("environment") {
        return " in the environment (TRINE__SECTION__KEY)".to_owned();
    }
    if metadata.name.starts_with("TOML") { String::new() } else { " in --set".to_owned() }
}
