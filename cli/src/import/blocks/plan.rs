//! The blocks of a bucket that an import reads, and the reasons for skipping the others.
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_query::promql::parse_selector;
use trine_store::index::Matcher;

use super::meta::Block;
use super::overlap;
use super::store::{Store, is_absent};
use crate::error::Error;
use crate::import::block::META_BYTES_MAX;
use crate::import::prometheus;
use crate::out;
use crate::transfer::bar::{Bar, Done};
use crate::transfer::{Range, time_text};

/// Blocks that are examined side by side.
const THREADS: usize = 8;
/// Max memory of the blocks' descriptions.
const BYTES_MAX: usize = 96 << 20;
/// Length of a ULID.
const ID_CHARS: usize = 26;
/// Folders that a message shows.
const SHOWN_MAX: usize = 10;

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
    /// Numbers of blocks by reason.
    skipped: BTreeMap<&'static str, usize>,
    /// Names of the external labels of all blocks.
    labels: BTreeSet<String>,
    /// The first wanted time of any downsampled block.
    downsampled_ms: Option<i64>,
    bytes: usize,
}

enum Found {
    Block(Block),
    Skipped(&'static str),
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
    pub(super) fn new(store: &Store, choice: &Choice, range: Range) -> Result<Self, Error> {
        let ids = ids(store)?;
        let bar = Bar::new("listing", Done::default());
        let mut plan = Self::default();
        for (done, some) in (0..).step_by(THREADS).zip(ids.chunks(THREADS)) {
            bar.show(Done { share: done as f64 / ids.len() as f64, facts: done }, "blocks");
            std::thread::scope(|scope| {
                let threads: Vec<_> = some.iter().map(|id| scope.spawn(|| examine(store, id))).collect();
                let mut all =
                    threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
                all.try_for_each(|found| found.map(|found| plan.add(found, choice, range)))
            })?;
            if plan.bytes > BYTES_MAX {
                return Err(Error::Import(format!(
                    "{} has too many blocks; import it in parts with --start and --end",
                    store.url()
                )));
            }
        }
        let with_sources = plan.blocks.len();
        overlap::remove_sources(&mut plan.blocks);
        plan.skipped.insert("block[s] that [is|are] compacted into others", with_sources - plan.blocks.len());
        overlap::choose_counted(&mut plan.blocks);
        Ok(plan)
    }

    fn add(&mut self, found: Found, choice: &Choice, range: Range) {
        if let Found::Block(block) = &found {
            self.labels.extend(block.labels.iter().map(|(name, _)| name.clone()));
        }
        let reason = match found {
            Found::Damaged(text) => return self.damaged.push(text),
            Found::Skipped(reason) => reason,
            Found::Block(block) if range.overlap(block.times).is_none() => "block[s] outside of the range",
            Found::Block(block) if !choice.matches(&block) => "block[s] that --match does not select",
            Found::Block(block) if block.is_downsampled => {
                let start_ms = block.times.start_ms.max(range.start_ms);
                self.downsampled_ms = Some(self.downsampled_ms.unwrap_or(start_ms).min(start_ms));
                "downsampled block[s]"
            }
            Found::Block(mut block) => {
                block.labels.retain(|(name, _)| !choice.dropped.contains(name));
                self.bytes += block.bytes();
                return self.blocks.push(block);
            }
        };
        *self.skipped.entry(reason).or_default() += 1;
    }

    pub(super) fn oldest_ms(&self) -> i64 {
        self.blocks.iter().map(|block| block.times.start_ms).min().unwrap_or(i64::MAX)
    }

    /// Fails for a misspelt label, and if there is nothing to read. Warns of results that may surprise.
    pub(super) fn check(&self, choice: &Choice) -> Result<(), Error> {
        if let Some(text) = self.damaged.first().filter(|_| self.blocks.is_empty()) {
            return Err(Error::Import(format!("no block can be read: {text}")));
        }
        let mut named = choice.dropped.iter().chain(choice.sets.iter().flatten().map(|matcher| &matcher.name));
        if let Some(name) = named.find(|name| !self.labels.contains(*name)) {
            let names = Vec::from_iter(&self.labels);
            return Err(Error::Usage(format!("{name:?} is no external label of the blocks, which have {names:?}")));
        }
        if self.blocks.is_empty() {
            return Err(Error::Import("there is nothing to import, because all blocks are skipped".into()));
        }
        if self.downsampled_ms.is_some_and(|start_ms| start_ms < self.oldest_ms()) {
            let time = time_text(self.oldest_ms());
            out::note(format_args!("warning: the data before {time} exists only downsampled, and is not imported"))?;
        }
        for name in self.labels.iter().filter(|name| name.contains("replica") && !choice.dropped.contains(name)) {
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

    pub(super) fn table(&self) -> String {
        let mut rows = vec![["BLOCK", "SAMPLES", "OLDEST", "NEWEST", "LABELS"].map(String::from).to_vec()];
        for Block { id, samples, times, labels, .. } in &self.blocks {
            let labels: Vec<_> = labels.iter().map(|(name, value)| printable(&format!("{name}={value:?}"))).collect();
            rows.push(vec![
                id.clone(),
                samples.to_string(),
                time_text(times.start_ms),
                time_text(times.end_ms),
                labels.join(","),
            ]);
        }
        listed(&rows)
    }
}

/// Lists the folders that are named like blocks. Deeper ones are left alone, because they belong to several tenants.
fn ids(store: &Store) -> Result<Vec<String>, Error> {
    let is_id =
        |name: &String| name.len() == ID_CHARS && name.chars().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase());
    let (ids, mut others): (Vec<_>, Vec<_>) = store.folders()?.into_iter().partition(is_id);
    if ids.is_empty() {
        others.truncate(SHOWN_MAX);
        let folders = if others.is_empty() { String::new() } else { format!(", but folders such as {others:?}") };
        let advice = "name the folder that has the blocks, which in Mimir and Cortex is that of a tenant";
        return Err(Error::Import(format!("{} has no blocks{folders}; {advice}", store.url())));
    }
    Ok(ids)
}

fn examine(store: &Store, id: &str) -> Result<Found, Error> {
    let damaged = |file: &str, cause: String| Found::Damaged(printable(&format!("{id}/{file}: {cause}")));
    match store.read(&format!("{id}/deletion-mark.json"), |_| Ok(()))? {
        mark if is_absent(&mark) => {}
        Ok(()) => return Ok(Found::Skipped("block[s] with a deletion mark")),
        Err(error) => return Ok(damaged("deletion-mark.json", error.to_string())),
    }
    let block = store.read(&format!("{id}/meta.json"), |object| {
        let mut json = Vec::new();
        object.take(META_BYTES_MAX).read_to_end(&mut json).map(|_| Block::parse(id, &json))
    })?;
    if is_absent(&block) {
        return Ok(Found::Skipped("block[s] without meta.json"));
    }
    let block = block.unwrap_or_else(|error| Err(error.to_string()));
    Ok(block.map_or_else(|cause| damaged("meta.json", cause), Found::Block))
}
