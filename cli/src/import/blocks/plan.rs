//! The blocks that an import reads, and the reasons for skipping the others.
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_query::promql::parse_selector;
use trine_store::index::Matcher;

use super::downsampled::Coverage;
use super::meta::{Block, Labels, META_BYTES_MAX};
use super::overlap;
use super::store::{Store, is_absent};
use crate::error::Error;
use crate::import::prometheus;
use crate::out;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::{Range, time_text};

/// Blocks that are examined side by side.
const THREADS: usize = 8;
/// Max memory of the blocks' descriptions.
const BYTES_MAX: usize = 96 << 20;

/// The flags that concern external labels.
pub(super) struct Choice {
    sets: Vec<Vec<Matcher>>,
    dropped: Vec<String>,
}

#[derive(Default)]
pub(super) struct Plan {
    /// In the order of their ids, and without the dropped labels.
    pub(super) blocks: Vec<Block>,
    /// A message for each block whose description cannot be read.
    pub(super) damaged: Vec<String>,
    /// The wanted times that lack raw blocks.
    pub(super) downsampled: Vec<(Labels, Range)>,
    /// Numbers of blocks by reason.
    skipped: BTreeMap<&'static str, usize>,
    /// Names of the external labels of all blocks.
    labels: BTreeSet<String>,
}

/// Facts that are gathered while a plan is made.
#[derive(Default)]
struct Survey {
    coverage: Coverage,
    /// Paths of the blocks without `meta.json`.
    unfinished: Vec<String>,
    /// Times and paths of the uploaded blocks without external labels, which are those of Mimir and Cortex.
    of_tenants: Vec<(Range, String)>,
    has_uploads: bool,
    bytes: usize,
}

enum Found {
    Block(Block),
    Marked,
    Unfinished,
    Damaged(String),
}

impl Choice {
    pub(super) fn new(selectors: &[String], dropped: &[String]) -> Result<Self, Error> {
        let mut sets = prometheus::sets(selectors, |text| {
            // PromQL refuses a selector that matches blocks without labels, unless it names a metric.
            parse_selector(text).or_else(|error| parse_selector(&format!("blocks {text}")).or(Err(error)))
        })?;
        sets.iter_mut().for_each(|set| set.retain(|matcher| *matcher != Matcher::equal("__name__", "blocks")));
        Ok(Self { sets, dropped: dropped.to_vec() })
    }

    fn matches(&self, block: &Block) -> bool {
        let value = |wanted: &str| block.labels.iter().find(|(name, _)| name == wanted).map_or("", |(_, value)| value);
        self.sets.iter().any(|set| set.iter().all(|matcher| matcher.matches(value(&matcher.name))))
    }
}

impl Plan {
    pub(super) fn new(store: &dyn Store, choice: &Choice, range: Range) -> Result<Self, Error> {
        let ids = store.ids()?;
        let bar = Bar::new("listing", Done::default());
        let mut plan = Self::default();
        let mut survey = Survey::default();
        for (done, some) in (0..).step_by(THREADS).zip(ids.chunks(THREADS)) {
            bar.show(Done { share: done as f64 / ids.len() as f64, facts: done }, "blocks");
            for (id, found) in some.iter().zip(examine_all(store, some)?) {
                match found {
                    Found::Block(block) => plan.add(block, store.path(id), choice, range, &mut survey),
                    Found::Marked => plan.skip("block[s] with a deletion mark", 1),
                    Found::Unfinished => survey.unfinished.push(store.path(id)),
                    Found::Damaged(text) => plan.damaged.push(printable(&format!("{}/{text}", store.path(id)))),
                }
            }
            if survey.bytes > BYTES_MAX {
                return Err(Error::Import(format!(
                    "{} has too many blocks; import it in parts with --start and --end",
                    store.name()
                )));
            }
        }
        check_one_tenant(survey.of_tenants)?;
        // An upload ends with `meta.json`, and is repeated if it fails. Prometheus itself leaves no block without that file.
        if survey.has_uploads {
            plan.skip("block[s] without meta.json", survey.unfinished.len());
        } else {
            plan.damaged.extend(survey.unfinished.iter().map(|path| format!("{path}/meta.json does not exist")));
        }
        plan.downsampled = survey.coverage.gaps(range);
        let with_sources = plan.blocks.len();
        overlap::remove_sources(&mut plan.blocks);
        plan.skip("block[s] that [is|are] compacted into others", with_sources - plan.blocks.len());
        overlap::choose_counted(&mut plan.blocks);
        Ok(plan)
    }

    fn add(&mut self, mut block: Block, path: String, choice: &Choice, range: Range, survey: &mut Survey) {
        self.labels.extend(block.labels.iter().map(|(name, _)| name.clone()));
        survey.has_uploads |= block.is_uploaded;
        if range.overlap(block.times).is_none() {
            return self.skip("block[s] outside of the range", 1);
        }
        if !choice.matches(&block) {
            return self.skip("block[s] that --match does not select", 1);
        }
        survey.bytes += block.bytes();
        if block.is_uploaded && block.labels.is_empty() {
            survey.of_tenants.push((block.times, path));
        }
        // Merged replicas stand in for each other. Other sources do not, even if their label is dropped.
        block.labels.retain(|(name, _)| !(is_replica(name) && choice.dropped.contains(name)));
        survey.coverage.add(block.labels.clone(), &block);
        if block.is_downsampled {
            return self.skip("downsampled block[s]", 1);
        }
        block.labels.retain(|(name, _)| !choice.dropped.contains(name));
        self.blocks.push(block);
    }

    fn skip(&mut self, reason: &'static str, blocks: usize) {
        *self.skipped.entry(reason).or_default() += blocks;
    }

    pub(super) fn oldest_ms(&self) -> i64 {
        self.blocks.iter().map(|block| block.times.start_ms).min().unwrap_or(i64::MAX)
    }

    /// Fails for a misspelt label, and if only damaged or downsampled blocks are left. Warns of results that may surprise.
    pub(super) fn check(&self, choice: &Choice) -> Result<(), Error> {
        if let Some(text) = self.damaged.first().filter(|_| self.blocks.is_empty()) {
            return Err(Error::Import(format!("no block can be read: {text}")));
        }
        let mut named = choice.dropped.iter().chain(choice.sets.iter().flatten().map(|matcher| &matcher.name));
        if let Some(name) = named.find(|name| !self.labels.contains(*name)) {
            let names = Vec::from_iter(&self.labels);
            return Err(Error::Usage(format!("{name:?} is no external label of the blocks, which have {names:?}")));
        }
        if self.blocks.is_empty() && !self.downsampled.is_empty() {
            return Err(Error::Import("there is nothing to import, because the data exists only downsampled".into()));
        }
        for name in self.labels.iter().filter(|name| is_replica(name) && !choice.dropped.contains(name)) {
            out::note(printable(&format!(
                "warning: each replica gets series of its own; --drop-label {name} merges them"
            )))?;
        }
        Ok(())
    }

    /// The lines at the start of an import.
    pub(super) fn text(&self) -> String {
        let mut text = format!("found {} to read\n", counted(self.blocks.len(), "block[s]"));
        let skipped = self.skipped.iter().filter(|(_, count)| **count > 0);
        text.extend(skipped.map(|(reason, count)| format!("skipped: {}\n", counted(count, reason))));
        text
    }

    /// A line for each range that lacks raw blocks.
    pub(super) fn downsampled_text(&self) -> String {
        let line = |(labels, times): &(Labels, Range)| {
            let [start, end] = [times.start_ms, times.end_ms].map(time_text);
            let labels = labels_text(labels);
            format!(
                "warning: the data of {{{labels}}} from {start} to {end} exists only downsampled, and is not imported\n"
            )
        };
        self.downsampled.iter().map(line).collect()
    }

    pub(super) fn table(&self, store: &dyn Store) -> String {
        let mut rows = vec![["BLOCK", "SAMPLES", "OLDEST", "NEWEST", "LABELS"].map(String::from).to_vec()];
        for Block { id, samples, times, labels, .. } in &self.blocks {
            let [oldest, newest] = [times.start_ms, times.end_ms].map(time_text);
            rows.push(vec![store.path(id), samples.to_string(), oldest, newest, labels_text(labels)]);
        }
        listed(&rows)
    }
}

fn is_replica(label: &str) -> bool {
    label.contains("replica")
}

fn labels_text(labels: &[(String, String)]) -> String {
    Vec::from_iter(labels.iter().map(|(name, value)| printable(&format!("{name}={value:?}")))).join(",")
}

/// Fails if two folders have blocks of the same time. Only the folder tells the tenants of Mimir and Cortex apart.
fn check_one_tenant(mut blocks: Vec<(Range, String)>) -> Result<(), Error> {
    blocks.sort_unstable_by_key(|(times, _)| times.start_ms);
    let mut latest: Option<(i64, &Path)> = None;
    for (times, path) in &blocks {
        let folder = Path::new(path).parent().unwrap_or(Path::new(""));
        if let Some((_, other)) = latest.filter(|(end_ms, other)| *end_ms >= times.start_ms && *other != folder) {
            return Err(Error::Import(format!(
                "{other:?} and {folder:?} have blocks of the same time without external labels, so their series would \
                 merge; import each folder by itself, with its own --tenant"
            )));
        }
        latest = latest.max(Some((times.end_ms, folder)));
    }
    Ok(())
}

/// Threads hide the latency of a bucket.
fn examine_all(store: &dyn Store, ids: &[String]) -> Result<Vec<Found>, Error> {
    if !store.is_live() {
        return ids.iter().map(|id| examine(store, id)).collect();
    }
    std::thread::scope(|scope| {
        let threads: Vec<_> = ids.iter().map(|id| scope.spawn(move || examine(store, id))).collect();
        threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

fn examine(store: &dyn Store, id: &str) -> Result<Found, Error> {
    match store.read(id, "deletion-mark.json", 0)? {
        mark if is_absent(&mark) => {}
        Ok(_) => return Ok(Found::Marked),
        Err(error) => return Ok(Found::Damaged(format!("deletion-mark.json: {error}"))),
    }
    let json = store.read(id, "meta.json", META_BYTES_MAX)?;
    if is_absent(&json) {
        return Ok(Found::Unfinished);
    }
    let block = json.map_err(|error| error.to_string()).and_then(|json| Block::parse(id, &json));
    Ok(block.map_or_else(|cause| Found::Damaged(format!("meta.json: {cause}")), Found::Block))
}
