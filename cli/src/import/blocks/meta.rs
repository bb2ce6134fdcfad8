//! A block's `meta.json`, with the fields that Thanos, Cortex and Mimir add.
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value as Json;
use xxhash_rust::xxh3::xxh3_64;

use crate::transfer::Range;
use crate::transfer::remote_write::Pairs;

/// Longest `meta.json` that is read. It lists the blocks that were merged.
pub(super) const META_BYTES_MAX: u64 = 16 << 20;
/// Label of Mimir's split compactor, with a value such as `1_of_4`.
const SHARD: &str = "__compactor_shard_id__";
/// Labels with which Mimir and Cortex manage blocks. Their queries do not show them.
const INTERNAL: [&str; 5] = [SHARD, "__org_id__", "__ingester_id__", "__shard_id__", "__out_of_order__"];

/// External labels, by name.
pub(super) type Labels = Vec<(String, String)>;

#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) id: String,
    pub(super) times: Range,
    pub(super) samples: u64,
    pub(super) labels: Labels,
    pub(super) shard: Shard,
    /// Sorted hashes of the ids of the original blocks whose samples it has. There is at least one.
    pub(super) sources: Vec<u64>,
    pub(super) is_downsampled: bool,
    /// Whether Thanos, Cortex or Mimir has put it into a bucket.
    pub(super) is_uploaded: bool,
    /// Whether it belongs to the blocks that make the counts by day. No two of those share a sample.
    pub(super) is_counted: bool,
}

/// The series whose hash leaves the remainder `index` when it is divided by `count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shard {
    pub(super) count: u64,
    pub(super) index: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Meta {
    min_time: i64,
    /// The first time behind the block.
    max_time: i64,
    #[serde(default)]
    stats: Json,
    #[serde(default)]
    compaction: Compaction,
    thanos: Option<Thanos>,
}

#[derive(Default, Deserialize)]
struct Compaction {
    sources: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Thanos {
    labels: Option<BTreeMap<String, String>>,
    downsample: Json,
    extensions: Json,
}

impl Block {
    pub(super) fn parse(id: &str, json: &[u8]) -> Result<Self, String> {
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        let meta: Meta = serde_json::from_slice(json).map_err(|error| format!("{:.200}", error.to_string()))?;
        if meta.max_time <= meta.min_time {
            return Err("maxTime is not after minTime".to_owned());
        }
        let is_uploaded = meta.thanos.is_some();
        let thanos = meta.thanos.unwrap_or_default();
        let shard = thanos.shard().ok_or("the compactor's shard has an unknown form")?;
        let sources = meta.compaction.sources.filter(|ids| !ids.is_empty()).unwrap_or_else(|| vec![id.to_owned()]);
        let mut sources: Vec<u64> = sources.iter().map(|id| xxh3_64(id.as_bytes())).collect();
        sources.sort_unstable();
        let labels = thanos.labels.into_iter().flatten();
        Ok(Self {
            id: id.to_owned(),
            times: Range { start_ms: meta.min_time, end_ms: meta.max_time - 1 },
            samples: meta.stats["numSamples"].as_u64().unwrap_or(0),
            labels: labels.filter(|(name, value)| !value.is_empty() && !INTERNAL.contains(&name.as_str())).collect(),
            shard,
            sources,
            is_downsampled: thanos.downsample["resolution"].as_u64().is_some_and(|step_ms| step_ms > 0),
            is_uploaded,
            is_counted: false,
        })
    }

    /// Gives a series the external labels, and adds to `exported` the names that the series had with another value.
    ///
    /// Such a value moves to `exported_NAME`, as in a scrape. Thanos hides it, but series that differ only in it must stay apart.
    pub(super) fn label(&self, series: &mut Pairs, exported: &mut BTreeSet<String>) {
        for (name, value) in &self.labels {
            let has = |wanted: &str| series.as_slice().iter().chain(&self.labels).any(|(other, _)| other == wanted);
            let own = series.as_slice().iter().find(|(other, own)| other == name && own != value && !own.is_empty());
            if let Some((mut free, own)) = own.cloned() {
                while has(&free) {
                    free.insert_str(0, "exported_");
                }
                series.set(&free, &own);
                exported.insert(name.clone());
            }
            series.set(name, value);
        }
    }

    /// Memory that it holds.
    pub(super) fn bytes(&self) -> usize {
        let texts: usize = self.labels.iter().map(|(name, value)| name.len() + value.len()).sum();
        size_of::<Self>() + size_of_val(&*self.sources) + size_of_val(&*self.labels) + texts
    }
}

impl Thanos {
    /// Mimir counts its shards from 1, and Cortex its partitions from 0.
    fn shard(&self) -> Option<Shard> {
        let partition = |field: &str| self.extensions["partition_info"][field].as_u64().unwrap_or(0);
        let shard = match self.labels.as_ref().and_then(|labels| labels.get(SHARD)) {
            Some(text) => {
                let (number, count) = text.split_once("_of_")?;
                Shard { count: count.parse().ok()?, index: number.parse::<u64>().ok()?.checked_sub(1)? }
            }
            None => Shard { count: partition("partition_count").max(1), index: partition("partition_id") },
        };
        (shard.index < shard.count).then_some(shard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::mutation::mutations;

    const MIMIR: &[u8] = br#"{"minTime":10,"maxTime":20,"compaction":{"sources":["A"]},
        "thanos":{"labels":{"__compactor_shard_id__":"2_of_4","__org_id__":"a"}}}"#;

    #[test]
    fn shards_of_mimir_and_partitions_of_cortex_are_known() {
        let cortex = br#"{"minTime":10,"maxTime":20,
            "thanos":{"labels":null,"extensions":{"partition_info":{"partition_count":4,"partition_id":1}}}}"#;
        for json in [MIMIR, cortex] {
            let block = Block::parse("B", json).unwrap();
            assert_eq!((block.shard, block.labels), (Shard { count: 4, index: 1 }, Vec::new()));
        }
    }

    #[test]
    fn a_stored_label_survives_an_external_one() {
        let block = Block::parse("B", br#"{"minTime":1,"maxTime":2,"thanos":{"labels":{"c":"eu"}}}"#).unwrap();
        for (stored, labelled) in [
            (&[][..], r#"{c="eu"}"#),
            (&[("c", "eu")], r#"{c="eu"}"#),
            (&[("c", "db")], r#"{c="eu", exported_c="db"}"#),
            (&[("c", "db"), ("exported_c", "x")], r#"{c="eu", exported_c="x", exported_exported_c="db"}"#),
        ] {
            let mut series = Pairs::default();
            stored.iter().for_each(|(name, value)| series.push(name, value));
            block.label(&mut series, &mut BTreeSet::new());
            assert_eq!(series.to_string(), labelled);
        }
    }

    #[test]
    fn a_mutated_file_is_refused_or_gives_a_valid_block() {
        let blocks: Vec<_> = mutations(MIMIR).filter_map(|json| Block::parse("B", &json).ok()).collect();
        assert!(!blocks.is_empty());
        for Block { shard, times, sources, .. } in blocks {
            assert!(shard.index < shard.count && times.start_ms <= times.end_ms && !sources.is_empty());
        }
    }
}
