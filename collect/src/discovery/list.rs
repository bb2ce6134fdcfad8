//! Lists of target groups in JSON or YAML, as files and HTTP servers hold them.
mod go_json;

use std::collections::BTreeMap;

use serde::Deserialize;
use trine_query::go::yaml;

use super::{Labels, TargetGroup};

/// Memory for the groups of one list. It holds about 200,000 targets.
const MEMORY_BYTES_MAX: usize = 128 << 20;
/// Memory of a set of labels without their texts. The smallest node of a `BTreeMap` has room for 11 labels.
const SET_BYTES: usize = 576;
/// Memory of one more label or text, beside its characters.
const ITEM_BYTES: usize = 64;

/// Reason why a list is not used.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListError {
    #[error("read the list of targets as JSON")]
    Json(#[from] serde_json::Error),
    #[error("read the list of targets as YAML")]
    Yaml(#[from] yaml::Error),
    #[error("the list of targets needs more than {} MiB of memory", MEMORY_BYTES_MAX >> 20)]
    Memory,
}

/// A group as it is written. `null` is an empty value.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Entry {
    targets: Option<Vec<Option<String>>>,
    labels: Option<BTreeMap<String, Option<String>>>,
}

impl Entry {
    /// Memory that the targets and the labels will take in a group.
    fn memory_bytes(&self) -> usize {
        let bytes = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let targets = self.targets.iter().flatten().map(|address| SET_BYTES + ITEM_BYTES + bytes(address));
        let labels = self.labels.iter().flatten().map(|(name, value)| 2 * ITEM_BYTES + name.len() + bytes(value));
        targets.chain(labels).sum()
    }
}

/// Estimated memory of a group.
pub(super) fn memory_bytes(group: &TargetGroup) -> u64 {
    let sets = group.targets.iter().chain([&group.labels]);
    let labels: usize = sets.flatten().map(|(name, value)| 2 * ITEM_BYTES + name.len() + value.len()).sum();
    ((group.targets.len() + 1) * SET_BYTES + labels) as u64
}

/// Reads a list in JSON.
pub(super) fn json(bytes: &[u8], source: &str, meta: (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    // Short items take far more memory than text, so their number is checked before any of them is read.
    let cost = |byte: &u8| match byte {
        b'{' => SET_BYTES / 2,
        b',' | b'[' => ITEM_BYTES,
        _ => 1,
    };
    if bytes.iter().map(cost).sum::<usize>() > MEMORY_BYTES_MAX {
        return Err(ListError::Memory);
    }
    // Windows' tools write UTF-16 and byte order marks. Bytes that are neither are read as Go reads them.
    let is_wide = bytes.iter().take(4).any(|byte| *byte == 0);
    let text = is_wide.then(|| yaml::decode(bytes.to_vec()).ok()).flatten();
    let bytes = text.as_ref().map_or(bytes, String::as_bytes);
    groups(go_json::read(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes))?, source, meta)
}

/// Reads a list in YAML.
pub(super) fn yaml(bytes: &[u8], source: &str, meta: (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    let entries: Option<_> = yaml::read(&yaml::first_document(&yaml::decode(bytes.to_vec())?).0)?;
    groups(entries.unwrap_or_default(), source, meta)
}

/// Groups with a label that names their source.
fn groups(entries: Vec<Entry>, source: &str, (name, value): (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    let group_bytes = SET_BYTES + 2 * ITEM_BYTES + source.len() + value.len();
    if entries.iter().map(|entry| group_bytes + entry.memory_bytes()).sum::<usize>() > MEMORY_BYTES_MAX {
        return Err(ListError::Memory);
    }
    let group = |(i, entry): (usize, Entry)| {
        let mut labels: Labels =
            entry.labels.into_iter().flatten().filter_map(|(name, value)| Some((name, value?))).collect();
        labels.insert(name.to_owned(), value.to_owned());
        let targets: Vec<String> = entry.targets.into_iter().flatten().map(Option::unwrap_or_default).collect();
        TargetGroup::new(format!("{source}:{i}"), &targets, labels)
    };
    Ok(entries.into_iter().enumerate().map(group).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The targets, each as its labels in the form `name=value`.
    fn shown(groups: Result<Vec<TargetGroup>, ListError>) -> Vec<String> {
        let show = |labels: Labels| labels.iter().map(|(name, value)| format!("{name}={value} ")).collect::<String>();
        groups.unwrap().iter().flat_map(|group| group.targets()).map(show).collect()
    }

    const ONE: &str = "__address__=h:1 b=c m=v ";

    #[test]
    fn json_is_read_as_go_reads_it() {
        let read = |bytes: &[u8]| shown(json(bytes, "s", ("m", "v")));
        assert_eq!(read(b"null"), [""; 0]);
        assert_eq!(read(br#"[{"targets":null,"labels":null},{}]"#), [""; 0]);
        let plain = r#"[{"targets":["h:1"],"labels":{"b":"c"}}]"#;
        for text in [
            r#"[{"targets":["h:1"],"labels":{"a":null,"b":"c"}}]"#,
            r#"[{"Targets":["h:1"],"LABELS":{"b":"c"}}]"#,
            r#"[{"targets":["x:1"],"labels":{"b":"x","b":"c"},"Targets":["h:1"]}]"#,
            &format!("\u{feff}{plain}\r\n"),
        ] {
            assert_eq!(read(text.as_bytes()), [ONE], "{text}");
        }
        let wide: Vec<u8> = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&wide), [ONE]);
        let latin = b"[{\"targets\":[\"h:1\"],\"labels\":{\"b\":\"K\xf6ln \\u00e9\"}}]";
        assert_eq!(read(latin), ["__address__=h:1 b=K\u{fffd}ln é m=v "]);
        for text in ["", "[null]", r#"[{"target":[]}]"#, r#"[{"labels":{"a":1}}]"#, r#"{"targets":[]}"#] {
            assert!(json(text.as_bytes(), "s", ("m", "v")).is_err(), "{text}");
        }
    }

    #[test]
    fn yaml_is_read_as_go_reads_it() {
        for text in [
            "- {targets: ['h:1'], labels: {b: c}}\n---\n",
            "---\n- {targets: ['h:1'], labels: {b: c}}\n---\n- targets: ['x:1']\n",
            "- targets: ['h:1']#c\n  labels: {a: null, b: c, d: ~}\n",
        ] {
            assert_eq!(shown(yaml(text.as_bytes(), "s", ("m", "v"))), [ONE], "{text}");
        }
        for text in ["", "null", "---\n", "[]"] {
            assert_eq!(shown(yaml(text.as_bytes(), "s", ("m", "v"))), [""; 0], "{text}");
        }
    }
}
