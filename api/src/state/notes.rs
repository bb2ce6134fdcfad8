//! The selectors of this node's queries and rules that are not stored yet.
//!
//! A known query costs a hash and a lookup. A new one is also copied into a queue, which is parsed in batches.
mod queue;
pub(crate) mod table;
#[cfg(test)]
mod tests;

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use hashbrown::HashMap;
use tokio::sync::Notify;
use trine_query::fragment::Language;
use trine_query::tenants::TENANT_LABEL;
use trine_query::usage::selectors;

use self::queue::{Queue, Read};
use self::table::{Bounds, Note, Run, Sheet, Table, hash_of};

pub(crate) const HOUR_MS: i64 = 3_600_000;
const TENANT: Bounds = Bounds { notes: 10_000, bytes: 8 << 20 };
const TENANTS_MAX: usize = 10_000;
/// Only tables of this size may take the last quarter of the memory.
const SMALL_BYTES: usize = 256 << 10;
/// Memory of a known query without its places. All of them may take an eighth as much as the tables.
const KNOWN_BYTES: usize = 64;
/// A query that finds no room in the queue is parsed at once.
const QUEUE_BYTES_MAX: usize = 512 << 10;

/// A reader, as in [`trine_protocol::usage::Reader`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Who<'a> {
    pub(crate) kind: &'static str,
    pub(crate) name: &'a str,
}

impl<'a> Who<'a> {
    pub(crate) fn rule(name: &'a str) -> Self {
        Self { kind: "rule", name }
    }

    /// Parses a query, and returns one read of each selector that counts for the tenant.
    pub(crate) fn notes(self, tenant: &str, language: Language, text: &str, now_ms: i64) -> Vec<Note> {
        let mut found = selectors(language, text);
        found.retain_mut(|selector| {
            let is_meant = selector.matchers.iter().all(|one| one.name != TENANT_LABEL || one.matches(tenant));
            selector.matchers.retain(|one| one.name != TENANT_LABEL);
            is_meant && selector.is_counted
        });
        found.into_iter().map(|selector| Note::new(selector, self, now_ms)).collect()
    }
}

#[derive(Debug, Default)]
struct Tenant {
    table: Table,
    /// Places in the table, by the hash of a reader and a query. The text may hold a secret, so it is not kept.
    known: HashMap<u64, Box<[usize]>>,
    /// Whether the table is stored even without reads, to close a run.
    is_owed: bool,
}

#[derive(Debug, Default)]
struct State {
    tenants: HashMap<String, Tenant>,
    queue: Queue,
    bytes: usize,
    bytes_max: usize,
    known_bytes: usize,
    /// Time of the last read whose tenant found no room.
    overflow_ms: i64,
}

impl State {
    /// Counts a read if its query is known.
    fn repeat(&mut self, read: Read<'_>) -> Option<()> {
        let Tenant { table, known, .. } = self.tenants.get_mut(read.tenant)?;
        known.get(&read.hash)?.iter().for_each(|place| table.notes[*place].add(1, read.at_ms));
        Some(())
    }

    /// Lets a tenant's table grow within the room that the others leave.
    fn grow(&mut self, name: &str, now_ms: i64, add: impl FnOnce(&mut Tenant, Bounds)) {
        if self.tenants.len() >= TENANTS_MAX && !self.tenants.contains_key(name) {
            self.overflow_ms = now_ms;
            return;
        }
        let tenant = self.tenants.entry_ref(name).or_default();
        let others = self.bytes - tenant.table.bytes;
        let free = self.bytes_max - others;
        add(
            tenant,
            Bounds {
                bytes: free.saturating_sub(self.bytes_max / 4).clamp(SMALL_BYTES, TENANT.bytes).min(free),
                ..TENANT
            },
        );
        self.bytes = others + tenant.table.bytes;
    }

    /// Adds a sheet to the next table.
    fn carry(&mut self, tenant: &str, sheet: Sheet, now_ms: i64) {
        self.grow(tenant, now_ms, |tenant, bounds| {
            tenant.is_owed = true;
            tenant.table.merge(sheet, 0, bounds);
        });
    }

    fn learn(&mut self, tenant: &str, hash: u64, notes: Vec<Note>, now_ms: i64) {
        if self.known_bytes > self.bytes_max / 8 {
            self.tenants.values_mut().for_each(|tenant| tenant.known = HashMap::new());
            self.known_bytes = 0;
        }
        self.known_bytes += KNOWN_BYTES + notes.len() * size_of::<usize>();
        self.grow(tenant, now_ms, |Tenant { table, known, .. }, bounds| {
            let mut places = Vec::with_capacity(notes.len());
            places.extend(notes.into_iter().filter_map(|note| table.add(note, bounds)));
            known.insert(hash, places.into());
        });
    }
}

#[derive(Debug)]
pub(crate) struct Notes {
    state: Mutex<State>,
    /// Held while a batch is neither in the queue nor in the tables.
    parsing: Mutex<()>,
    /// Time from which all nodes are known to note their queries.
    since_ms: OnceLock<i64>,
    /// Tells of the first read in the queue.
    pub(crate) queued: Notify,
    /// Tells that a table has a new query.
    pub(crate) news: Notify,
}

impl Notes {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let state = Mutex::new(State { bytes_max, ..State::default() });
        Self { state, parsing: Mutex::new(()), since_ms: OnceLock::new(), queued: Notify::new(), news: Notify::new() }
    }

    /// Notes a query of one tenant, or of several as `a|b`.
    pub(crate) fn note(&self, tenants: &str, who: Who<'_>, language: Language, text: &str, now_ms: i64) {
        let hash = hash_of(language as u64, [who.kind, who.name, text]);
        for tenant in tenants.split('|') {
            let read = Read { tenant, who, language, text, hash, at_ms: now_ms };
            let mut state = self.lock();
            if state.repeat(read).is_some() {
                continue;
            }
            let is_first = state.queue.is_empty();
            let is_queued = state.queue.push(read, QUEUE_BYTES_MAX);
            drop(state);
            if !is_queued {
                self.parse(read);
            } else if is_first {
                self.queued.notify_one();
            }
        }
    }

    /// Returns once all earlier reads are in the tables.
    pub(crate) fn parse_queue(&self) {
        let _parsing = self.parsing.lock().unwrap_or_else(PoisonError::into_inner);
        let batch = std::mem::take(&mut self.lock().queue);
        for read in batch.reads() {
            if self.lock().repeat(read).is_none() {
                self.parse(read);
            }
        }
    }

    fn parse(&self, Read { tenant, who, language, text, hash, at_ms }: Read<'_>) {
        let notes = who.notes(tenant, language, text, at_ms);
        self.lock().learn(tenant, hash, notes, at_ms);
        self.news.notify_one();
    }

    /// Begins the observed time. Only the first call counts.
    pub(crate) fn begin(&self, now_ms: i64) {
        self.since_ms.get_or_init(|| now_ms);
    }

    /// Returns the tenants that have something to store, and forgets the others.
    pub(crate) fn tenants(&self) -> Vec<String> {
        self.parse_queue();
        let mut state = self.lock();
        state.tenants.retain(|_, one| one.is_owed || one.table.bytes > 0 || one.table.overflow_ms > 0);
        state.tenants.keys().cloned().collect()
    }

    /// Returns the tenants with reads whose loss nobody would notice, because no stored run is open.
    pub(crate) fn new_tenants(&self) -> Vec<String> {
        let state = self.lock();
        state
            .tenants
            .iter()
            .filter(|(_, one)| !one.is_owed && one.table.bytes > 0)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns a copy of a tenant's table. With `goes_on`, a table with notes promises another one.
    pub(crate) fn sheet(&self, tenant: &str, now_ms: i64, goes_on: bool) -> Sheet {
        self.parse_queue();
        let state = self.lock();
        let mut sheet = state.tenants.get(tenant).map(|tenant| tenant.table.sheet()).unwrap_or_default();
        sheet.overflow_ms = sheet.overflow_ms.max(state.overflow_ms);
        let is_open = goes_on && !sheet.notes.is_empty();
        sheet.runs.extend(self.since_ms.get().map(|&from_ms| Run { from_ms, to_ms: now_ms, is_open }));
        sheet
    }

    /// Forgets the reads of the tenant's last sheet, once that is stored.
    pub(crate) fn forget(&self, tenant: &str, stored: &Sheet, now_ms: i64) {
        let mut state = self.lock();
        let Some(Tenant { table, .. }) = state.tenants.remove(tenant) else { return };
        state.bytes -= table.bytes;
        let overflow_ms = if table.overflow_ms > stored.overflow_ms { table.overflow_ms } else { 0 };
        let mut rest = Sheet { runs: Vec::new(), overflow_ms, notes: table.notes };
        rest.notes.iter_mut().zip(&stored.notes).for_each(|(note, stored)| note.count -= stored.count);
        rest.notes.retain(|note| note.count > 0);
        if rest != Sheet::default() || stored.runs.iter().any(|run| run.is_open) {
            state.carry(tenant, rest, now_ms);
        }
    }

    /// Drops all reads of a deleted tenant.
    pub(crate) fn discard(&self, tenant: &str) {
        self.parse_queue();
        let mut state = self.lock();
        let Some(Tenant { table, .. }) = state.tenants.remove(tenant) else { return };
        state.bytes -= table.bytes;
    }

    /// Takes over a table that an earlier process could not store.
    pub(crate) fn inherit(&self, tenant: &str, sheet: Sheet, now_ms: i64) {
        self.lock().carry(tenant, sheet, now_ms);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
