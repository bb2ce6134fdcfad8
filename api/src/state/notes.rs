//! The selectors of this node's queries and rules that are not stored yet. A known query costs a hash and a lookup.
pub(crate) mod table;
#[cfg(test)]
mod tests;

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use hashbrown::HashMap;
use tokio::sync::Notify;
use trine_query::fragment::Language;
use trine_query::tenants::TENANT_LABEL;
use trine_query::usage::selectors;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::table::{Bounds, Note, Run, Sheet, Table};

pub(crate) const HOUR_MS: i64 = 3_600_000;
const TENANT: Bounds = Bounds { notes: 10_000, bytes: 8 << 20 };
const TENANTS_MAX: usize = 10_000;
/// Only tables of this size may take the last quarter of the memory.
const SMALL_BYTES: usize = 256 << 10;
/// Memory of a known query without its places. All of them may take an eighth as much as the tables.
const KNOWN_BYTES: usize = 64;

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
    bytes: usize,
    bytes_max: usize,
    known_bytes: usize,
    /// Time of the last read whose tenant found no room.
    overflow_ms: i64,
}

impl State {
    fn repeat(&mut self, tenant: &str, hash: u64, now_ms: i64) -> Option<()> {
        let Tenant { table, known, .. } = self.tenants.get_mut(tenant)?;
        known.get(&hash)?.iter().for_each(|place| table.notes[*place].add(1, now_ms));
        Some(())
    }

    /// Lets a tenant's table grow within the room that the others leave.
    fn grow(&mut self, name: &str, now_ms: i64, add: impl FnOnce(&mut Tenant, Bounds)) {
        if self.tenants.len() >= TENANTS_MAX && !self.tenants.contains_key(name) {
            self.overflow_ms = now_ms;
            return;
        }
        let tenant = self.tenants.entry(name.to_owned()).or_default();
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
            known.insert(hash, notes.into_iter().filter_map(|note| table.add(note, bounds)).collect());
        });
    }
}

#[derive(Debug)]
pub(crate) struct Notes {
    state: Mutex<State>,
    /// Time from which all nodes are known to note their queries.
    since_ms: OnceLock<i64>,
    /// Tells of a query that was not known.
    pub(crate) news: Notify,
}

impl Notes {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let state = Mutex::new(State { bytes_max, ..State::default() });
        Self { state, since_ms: OnceLock::new(), news: Notify::new() }
    }

    /// Notes a query of one tenant, or of several as `a|b`.
    pub(crate) fn note(&self, tenants: &str, who: Who<'_>, language: Language, text: &str, now_ms: i64) {
        let texts = [who.kind, who.name, text];
        let hash = texts.iter().fold(language as u64, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed));
        for tenant in tenants.split('|') {
            let is_known = self.lock().repeat(tenant, hash, now_ms).is_some();
            if !is_known {
                let notes = who.notes(tenant, language, text, now_ms);
                self.lock().learn(tenant, hash, notes, now_ms);
                self.news.notify_one();
            }
        }
    }

    /// Begins the observed time. Only the first call counts.
    pub(crate) fn begin(&self, now_ms: i64) {
        self.since_ms.get_or_init(|| now_ms);
    }

    /// Returns the tenants that have something to store, and forgets the others.
    pub(crate) fn tenants(&self) -> Vec<String> {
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

    /// Takes over a table that an earlier process could not store.
    pub(crate) fn inherit(&self, tenant: &str, sheet: Sheet, now_ms: i64) {
        self.lock().carry(tenant, sheet, now_ms);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
