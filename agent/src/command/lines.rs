//! Finished lines as a dry run prints them.
use std::collections::BTreeMap;

use trine_protocol::text::columns::printable;

use crate::line::{Labels, Line};

/// Time, labels, text, and then metadata and tenant if there are any. `external` are the labels that a client adds.
pub(super) fn shown(line: Line<'_>, external: &Labels) -> String {
    let time = jiff::Timestamp::from_nanosecond(line.time_ns.into());
    let time = time.map_or_else(|_| line.time_ns.to_string(), |time| time.to_string());
    let external = external.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let labels: BTreeMap<&str, &str> = external.chain(line.labels.iter().copied()).collect();
    let mut cells = vec![time, pairs(labels), String::from_utf8_lossy(line.text).into_owned()];
    if !line.metadata.is_empty() {
        cells.push(format!("metadata {}", pairs(line.metadata.iter().copied())));
    }
    cells.extend(line.tenant.map(|tenant| format!("tenant {tenant}")));
    cells.iter().map(|cell| printable(cell)).collect::<Vec<_>>().join("\t") + "\n"
}

fn pairs<'p>(pairs: impl IntoIterator<Item = (&'p str, &'p str)>) -> String {
    let pairs: Vec<String> = pairs.into_iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{{{}}}", pairs.join(", "))
}
