//! Finds the `docker_sd_configs` and `consul_sd_configs` that cannot be read, so that they stop only their own jobs.
//!
//! Release 0.2.0 starts with any content in these fields. The parser cannot go on behind an error, so such a field gets
//! another name, under which [`Discovery`] skips it. All lines, columns and anchors stay as they are.
use serde::de::DeserializeOwned;
use trine_query::go::yaml;

use super::discovery::{Discovery, SKIPPED_PREFIX};

const NAMES: [&str; 2] = ["docker_sd_configs", "consul_sd_configs"];

/// Gives the sources of all jobs and Alertmanagers of a document.
pub(super) type Sources<T> = fn(&mut T) -> Vec<&mut Discovery>;

/// Reads a document whose errors all lie in these fields, and gives each error to its sources. `None` for other errors.
pub(super) fn read_around<T: DeserializeOwned>(original: &str, sources: Sources<T>) -> Option<T> {
    let is_key = |(offset, name): &(usize, &str)| {
        original[offset + name.len()..].trim_start_matches(['"', '\'', ' ']).starts_with(':')
    };
    let fields: Vec<_> = NAMES.iter().flat_map(|name| original.match_indices(*name)).filter(is_key).collect();
    let skipped = |offset: usize| format!("{SKIPPED_PREFIX}{offset:08}");
    let mut text = original.to_owned();
    for (offset, name) in &fields {
        text.replace_range(*offset..offset + name.len(), &skipped(*offset));
    }
    let mut document: T = yaml::read(&text).ok()?;

    // The fields get their names back by halves, so a few bad ones among many cost few readings.
    let (mut groups, mut faults) = (vec![&fields[..]], Vec::new());
    while let Some(group) = groups.pop() {
        let mut trial = text.clone();
        for (offset, name) in group {
            trial.replace_range(*offset..offset + name.len(), name);
        }
        match (yaml::read(&trial), group) {
            (Ok(read), _) => (document, text) = (read, trial),
            (Err(error), [(offset, name)]) => faults.push((skipped(*offset), format!("error in {name}: {error}"))),
            (Err(_), _) => groups.extend(group.chunks(group.len().div_ceil(2))),
        }
    }
    for fault in sources(&mut document).into_iter().filter_map(|sources| sources.fault.as_mut()) {
        let (_, reason) = faults.iter().find(|(name, _)| name == fault)?;
        fault.clone_from(reason);
    }
    Some(document)
}
