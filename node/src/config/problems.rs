//! All errors of a configuration file with their lines, for `trine check config`. A node stops at the first one.
use figment::Figment;
use figment::providers::{Format, Toml};
use toml::Table;
use toml::de::DeTable;
use trine_query::go::yaml::invisible_in;

use super::Config;
use crate::config::flags::NodeFlags;
use crate::error::Error;

/// Errors that are reported for one file.
const PROBLEMS_MAX: usize = 30;

impl Config {
    /// Lists the errors of the keys in a file's text, in the order of their lines. A text that is no TOML has none.
    pub(crate) fn problems(text: &str) -> Vec<String> {
        let (Ok(mut table), Ok(places)) = (text.parse::<Table>(), DeTable::parse(text)) else { return Vec::new() };
        let load =
            |table: &Table| Self::load_over(Figment::from(Toml::string(&table.to_string())), &NodeFlags::default());
        let mut problems: Vec<(Option<usize>, String)> = Vec::new();
        // Each bad key gives way to its default, so that the next error shows.
        while problems.len() < PROBLEMS_MAX
            && let Err(error) = load(&table)
        {
            let message = error.to_string();
            let offset = match &error {
                Error::Config { key, .. } => remove(&mut table, places.get_ref(), key),
                _ => None,
            };
            // The keys of these sections need each other, so a default would cause an error of its own.
            if matches!(&error, Error::Config { key, .. } if key.starts_with("object_store.")) {
                table.remove("object_store");
            }
            if matches!(&error, Error::Config { key, .. } if key.starts_with("access.sign_in.") || key.starts_with("access.issuers."))
                && let Some(access) = table.get_mut("access").and_then(toml::Value::as_table_mut)
            {
                access.retain(|key, _| !matches!(key, "sign_in" | "issuers"));
            }
            // An error that outlasts its key comes from the environment.
            problems.retain(|(_, earlier)| *earlier != message);
            problems.push((offset.map(|offset| text[..offset].matches('\n').count() + 1), message));
            if offset.is_none() {
                break;
            }
        }
        problems.sort();
        let placed = |(line, message): (Option<usize>, String)| {
            let Some(line) = line else { return message };
            let hint = invisible_in(text.trim_start_matches('\u{feff}').lines().nth(line - 1).unwrap_or_default());
            // The message about an unknown key has the hint already.
            format!("line {line}: {message}{}", if message.contains(&hint) { "" } else { &hint })
        };
        problems.into_iter().map(placed).collect()
    }
}

/// Removes a key such as `cluster.shards`, and returns its offset in the text. A part of the key may have dots itself.
fn remove(table: &mut Table, places: &DeTable<'_>, key: &str) -> Option<usize> {
    places.iter().find_map(|(spanned, value)| {
        let name: &str = spanned.get_ref();
        let rest = key.strip_prefix(name).filter(|rest| rest.is_empty() || rest.starts_with('.'))?;
        match rest.strip_prefix('.').zip(value.get_ref().as_table()) {
            Some((inner, places)) => remove(table.get_mut(name)?.as_table_mut()?, places, inner),
            None => table.remove(name).map(|_| spanned.span().start),
        }
    })
}
