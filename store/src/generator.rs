//! Metrics from traces: counters that apply keeps of a shard's spans (ADR 0023). Bytes: `docs/formats/generator.md`.
//!
//! Time, settings and bounds arrive as [`Command`]s in the shard's log, so every replica counts alike. Nothing here
//! writes a sample: the shard's leader reads a [`Collection`] and stores it as any client would. From level 3 on,
//! only the shard that keeps the sums of all shards has collections (ADR 0036).
mod collection;
mod command;
mod edges;
mod histogram;
mod labels;
mod numbers;
mod plan;
mod processors;
mod seen;
mod series;
mod settings;
mod sharing;
mod span;
mod sums;
mod tenant;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

pub use collection::{Collection, Overflow, Point, is_overflow_series, row_id};
pub use command::{Clock, Command};
pub use histogram::Native;
pub use settings::{Feature, Features, ITEMS_MAX, Settings};
pub use sums::{Piece, Shipment};
pub use tenant::Counts;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::fair::Report;
use crate::level::Level;
use crate::limits::{Cutoffs, DeleteSeries};
use crate::model::slot_of_trace;
use crate::model::tenant::is_companion;
use crate::slots::SlotRange;
use numbers::{put_times, times};
use plan::Plan;
use series::SeriesTable;
use sums::Sums;
use tenant::{Around, Tenant, Usage};

/// Name of the settings that apply to tenants without settings of their own.
pub const ALL_TENANTS: &str = "";
/// Longest step of the time that spans wait by. An outage therefore does not use up their wait.
const STEP_MS_MAX: i64 = 2_000;
/// All series begin anew after the clock was set back by more than this.
const SET_BACK_MS: i64 = 10 * 60_000;

/// Settings by tenant, and under [`ALL_TENANTS`].
pub type SettingsByTenant = BTreeMap<Arc<str>, Arc<Settings>>;

/// Counters of one shard. It counts nothing until its log has settings and a time.
#[derive(Clone, Debug, Default)]
pub struct Generator {
    settings: Arc<SettingsByTenant>,
    settings_version: u64,
    clock: Clock,
    /// Time that spans wait by, in ms. It never goes back.
    running_ms: i64,
    /// Time of the latest collection, Unix ms.
    collected_ms: i64,
    /// Time of the latest collection whose samples were all stored, Unix ms.
    stored_ms: i64,
    /// Tenants that are forgotten may have counted spans that end before this Unix second.
    floor_s: i64,
    counts: Counts,
    tenants: BTreeMap<Arc<str>, Tenant>,
    /// Sum over the tenants.
    usage: Usage,
    /// Whether the shard ships its counts, and writes no series of its own.
    ships: bool,
    sums: Sums,
    last_plan: Option<Arc<Plan>>,
}

/// Summary of a [`Generator`], by which the leader decides on the next commands.
#[derive(Clone, Debug, Default)]
pub struct Status {
    pub settings: Arc<SettingsByTenant>,
    pub settings_version: u64,
    pub counts: Counts,
    /// Series that a collection writes.
    pub series_count: u64,
    /// Estimate of the memory in use.
    pub bytes: u64,
    /// Whether spans wait for their partners.
    pub is_waiting: bool,
    /// The last shipment. It has no pieces once it is known to be added.
    pub shipment: Arc<Shipment>,
    /// Times of the latest collection and shipment, if there is anything to collect or to ship.
    collected_ms: Option<i64>,
    shipped_ms: Option<i64>,
}

impl Status {
    /// Whether an interval has begun that has no collection yet. Intervals begin `delay_ms` after their multiples.
    pub fn is_due(&self, now_ms: i64, interval_ms: i64, delay_ms: i64) -> bool {
        self.collected_ms.is_some_and(|last_ms| is_next(now_ms - delay_ms, last_ms - delay_ms, interval_ms))
    }

    /// Whether an interval has begun that has no shipment yet.
    pub fn is_due_to_ship(&self, now_ms: i64, interval_ms: i64) -> bool {
        self.shipped_ms.is_some_and(|last_ms| is_next(now_ms, last_ms, interval_ms))
    }
}

/// The bound of [`Status::bytes`] over `shards` and the sums, with all reserves. The sizes are the `bytes_max` of their commands.
pub fn bytes_limit(shards: u64, shard_bytes: u64, sums_bytes: u64) -> u64 {
    let clock = Clock { bytes_max: shard_bytes, ..Clock::default() };
    shards * Usage::bytes_limit(&clock) + sharing::bytes_with_totals(sums::pool(sums_bytes))
}

fn is_next(now_ms: i64, last_ms: i64, interval_ms: i64) -> bool {
    now_ms / interval_ms > last_ms / interval_ms || now_ms < last_ms - SET_BACK_MS
}

impl Generator {
    pub fn status(&self) -> Status {
        let (sums, shipment) = (self.sums.cost(), self.sums.shipment.clone());
        let own_bytes = self.usage.bytes() + shipment.pieces.iter().map(|piece| piece.len() as u64).sum::<u64>();
        Status {
            settings: self.settings.clone(),
            settings_version: self.settings_version,
            counts: self.counts,
            series_count: if self.ships { sums.series_count } else { self.usage.series_count },
            bytes: own_bytes + sums.bytes,
            is_waiting: self.usage.edges_bytes > 0,
            collected_ms: (if self.ships { sums.bytes } else { own_bytes } > 0).then_some(self.collected_ms),
            shipped_ms: (self.ships && own_bytes > 0).then_some(self.sums.shipped_ms),
            shipment,
        }
    }

    /// The generator of a manifest of this level.
    pub(crate) fn at(mut self, level: Level) -> Self {
        self.share_by(level);
        Self { ships: level >= Level::THIRD, ..self }
    }

    /// Follows the shard to a higher level. At level 3 its own series end, and their counts are not shipped.
    pub(crate) fn raise(&mut self, level: Level) {
        self.share_by(level);
        if level >= Level::THIRD && !std::mem::replace(&mut self.ships, true) {
            self.tenants.values_mut().for_each(|tenant| tenant.series = SeriesTable::default());
            self.sum_usage();
        }
    }

    fn share_by(&mut self, level: Level) {
        let is_fair = level >= Level::FOURTH;
        self.sums.is_fair = is_fair;
        self.tenants.values_mut().for_each(|tenant| tenant.is_fair = is_fair);
        self.sum_usage();
    }

    /// Each tenant's bytes in sums of `bytes_max`. Its refusals are the counts of its overflow series.
    pub fn report(&self, bytes_max: u64) -> Report {
        self.sums.report(bytes_max)
    }

    /// The tables that collections write, with the settings of their tenants.
    fn written(&mut self) -> Vec<(&Settings, &mut SeriesTable)> {
        match self.ships {
            true => self.sums.tenants.values_mut().map(|(settings, table)| (&**settings, table)).collect(),
            false => self.tenants.values_mut().map(|tenant| (&*tenant.plan.settings, &mut tenant.series)).collect(),
        }
    }

    /// The counters as they are now, if the latest collection has this time. Copies a pointer for each set of labels.
    pub fn collections(&self, time_ms: i64) -> Option<Vec<Collection>> {
        let collection = |name: &Arc<str>, settings: &Arc<Settings>, table: &SeriesTable| {
            Collection::new(name.clone(), settings.clone(), table, time_ms, self.stored_ms)
        };
        (time_ms == self.collected_ms).then(|| match self.ships {
            true => {
                self.sums.tenants.iter().map(|(name, (settings, table))| collection(name, settings, table)).collect()
            }
            false => self.tenants.iter().map(|(name, own)| collection(name, &own.plan.settings, &own.series)).collect(),
        })
    }

    pub(crate) fn apply(&mut self, command: Command) {
        match command {
            Command::Configure { version, rows } => self.configure(version, rows),
            Command::Clock(clock) => self.advance(clock),
            Command::Collect { time_ms, interval_ms, stored_ms } => self.collect(time_ms, interval_ms, stored_ms),
            Command::Ship { .. } | Command::Add { .. } if !self.ships => {}
            Command::Ship { time_ms, added } => self.ship(time_ms, added),
            Command::Add { piece, bytes_max } => {
                self.sums.add(&piece, &self.settings, bytes_max, self.collected_ms);
                self.sums.reclaim(bytes_max, self.collected_ms, self.stored_ms);
            }
            // A later collection may have shown the counts.
            Command::Fold { time_ms, .. } if !self.sums.is_fair || time_ms != self.collected_ms => {}
            Command::Fold { time_ms, rows } => self.sums.fold_refused(rows, time_ms, self.stored_ms),
        }
        self.sums.tenants.retain(|_, (_, table)| table.cost.bytes > 0);
        let forgotten = self.tenants.values().filter(|tenant| tenant.is_empty());
        let floor_s = forgotten.map(Tenant::floor_s).fold(self.floor_s, i64::max);
        self.floor_s = floor_s.min(self.clock.now_ms / 1000);
        self.tenants.retain(|_, tenant| !tenant.is_empty());
        self.sum_usage();
    }

    /// Ends the series of a deletion that reaches the present, from level 3 on. The next collection would write them again.
    pub(crate) fn delete(&mut self, delete: &DeleteSeries) {
        if !self.ships || delete.max_ms < self.clock.now_ms {
            return;
        }
        if let Some(tenant) = self.tenants.get_mut(&*delete.tenant) {
            tenant.series.delete(&tenant.plan.settings, &delete.matchers);
        }
        if let Some((settings, table)) = self.sums.tenants.get_mut(&*delete.tenant) {
            table.delete(settings, &delete.matchers);
        }
        self.sum_usage();
    }

    /// Drops the counters, waiting spans and shipped counts of closed tenants.
    pub(crate) fn forget_closed(&mut self, cutoffs: &Cutoffs) {
        if cutoffs.has_closed() {
            self.tenants.retain(|name, _| !cutoffs.is_closed(name));
            self.sums.forget(|name| cutoffs.is_closed(name));
            self.sum_usage();
        }
    }

    /// Counts the spans of a checked part. `streams` has the keys of its definitions.
    pub(crate) fn count<'a>(
        &mut self,
        name: &Arc<str>,
        streams: impl Iterator<Item = &'a [u8]>,
        body: &'a [u8],
        spans_count: u32,
    ) -> Result<(), Error> {
        let Some(settings) = settings_for(&self.settings, name).filter(|settings| settings.is_on()) else {
            return Ok(());
        };
        let (before, is_fair) = (self.usage, self.sums.is_fair);
        if !self.tenants.contains_key(name)
            && self.usage.has_room_for_tenant(&self.clock, settings, self.tenants.len(), is_fair)
        {
            let tenant = Tenant::new(Plan::shared(&mut self.last_plan, settings), self.floor_s, is_fair);
            self.usage = self.usage.plus(tenant.usage());
            self.tenants.insert(name.clone(), tenant);
        }
        let around = self.around();
        let Some(tenant) = self.tenants.get_mut(name) else {
            self.counts.no_memory += u64::from(spans_count);
            return Ok(());
        };
        let others = self.usage.minus(tenant.usage());
        let counted = tenant.count(streams, body, &Around { others, ..around }, &mut self.counts);
        self.usage = others.plus(tenant.usage());
        self.reclaim(before);
        counted
    }

    /// Lets the largest tenants yield in the pressed pools that have grown since `before`, from level 4 on.
    fn reclaim(&mut self, before: Usage) {
        if self.sums.is_fair
            && let Some(ceilings) = self.usage.ceilings(before, &self.clock, self.tenants.values().map(Tenant::usage))
        {
            self.each_tenant(|tenant, around, counts| tenant.yield_to(ceilings, around, counts));
        }
    }

    /// Makes the generator of the shard that takes these slots. Spans that wait go with their traces. Counters and sums
    /// stay, and both halves remember the spans that were counted.
    pub(crate) fn split_off(&mut self, moved: SlotRange) -> Self {
        let split = |(name, tenant): (&Arc<str>, &mut Tenant)| {
            (name.clone(), tenant.split_off(|trace_id| moved.contains(slot_of_trace(name, trace_id))))
        };
        let tenants = self.tenants.iter_mut().map(split).collect();
        let mut child = Self { tenants, counts: Counts::default(), sums: self.sums.emptied(), ..self.clone() };
        self.sum_usage();
        child.sum_usage();
        child
    }

    fn around(&self) -> Around {
        Around {
            clock: self.clock,
            running_ms: self.running_ms,
            collected_ms: self.collected_ms,
            others: self.usage,
            tenants_count: self.tenants.len() as u64,
        }
    }

    fn sum_usage(&mut self) {
        self.usage = self.tenants.values().map(Tenant::usage).fold(Usage::default(), Usage::plus);
    }

    fn configure(&mut self, version: u64, rows: Vec<(Arc<str>, Option<Arc<Settings>>)>) {
        self.settings_version = version;
        let all = Arc::make_mut(&mut self.settings);
        for (name, settings) in rows {
            match settings {
                Some(settings) => all.insert(name, settings),
                None => all.remove(&name),
            };
        }
        self.tenants.retain(|name, tenant| {
            settings_for(all, name).map(|new| tenant.configure(new, &mut self.last_plan)).is_some()
        });
        self.sums.configure(all);
        self.sum_usage();
        self.reclaim(Usage::default());
    }

    fn advance(&mut self, clock: Clock) {
        self.running_ms += (clock.now_ms - self.clock.now_ms).clamp(0, STEP_MS_MAX);
        self.clock = clock;
        self.each_tenant(Tenant::expire);
        self.reclaim(Usage::default());
    }

    fn each_tenant(&mut self, change: impl Fn(&mut Tenant, &Around, &mut Counts)) {
        let around = self.around();
        for tenant in self.tenants.values_mut() {
            let others = self.usage.minus(tenant.usage());
            change(tenant, &Around { others, ..around }, &mut self.counts);
            tenant.trim();
            self.usage = others.plus(tenant.usage());
        }
    }

    fn collect(&mut self, time_ms: i64, interval_ms: i64, stored_ms: i64) {
        if time_ms < self.collected_ms - SET_BACK_MS {
            self.written().into_iter().for_each(|(_, table)| *table = SeriesTable::default());
            (self.collected_ms, self.stored_ms) = (0, 0);
        }
        // Times of samples rise with the log, so no counter goes down. The zero of new series lies between two of them.
        let zero_ms = (time_ms - interval_ms).max(self.collected_ms + 1);
        if zero_ms >= time_ms {
            return;
        }
        if stored_ms <= self.collected_ms {
            self.stored_ms = self.stored_ms.max(stored_ms);
        }
        self.collected_ms = time_ms;
        let stored_ms = self.stored_ms;
        self.written().into_iter().for_each(|(settings, table)| table.stamp(settings, time_ms, zero_ms, stored_ms));
    }

    fn ship(&mut self, time_ms: i64, added: u64) {
        self.sums.shipped_ms = time_ms;
        let last = &self.sums.shipment;
        if !last.pieces.is_empty() && last.id != added {
            return;
        }
        // By the time, so that ids also rise in a shard that has lost the end of its log.
        let id = last.id.saturating_add(1).max(time_ms as u64);
        let mut pieces = Vec::new();
        for (name, Tenant { plan, series, .. }) in &mut self.tenants {
            let tenant = (&**name, &*plan.settings);
            series.take_counts(tenant.1, time_ms, |series, row| Shipment::push(&mut pieces, tenant, series, row));
        }
        self.sums.shipment = Arc::new(Shipment { id, pieces: pieces.into_iter().map(Bytes::from).collect() });
    }

    /// The state for a manifest. Equal states have equal bytes.
    pub fn save(&self) -> Saved {
        if self.settings.is_empty() && self.clock == Clock::default() && self.collected_ms == 0 {
            return Saved { sums: self.sums.encode().into(), ..Saved::default() };
        }
        self.save_whole()
    }

    /// The same, with bytes also for a state that never had a command. More fields can then follow it.
    pub(crate) fn save_whole(&self) -> Saved {
        let mut out = Vec::new();
        put_uvarint(&mut out, self.settings_version);
        put_uvarint(&mut out, self.settings.len() as u64);
        for (name, settings) in self.settings.iter() {
            put_bytes(&mut out, name.as_bytes());
            settings.encode(&mut out);
        }
        self.clock.encode(&mut out);
        put_times(&mut out, [self.running_ms, self.collected_ms, self.stored_ms, self.floor_s]);
        self.counts.encode(&mut out);
        put_uvarint(&mut out, self.tenants.len() as u64);
        for (name, tenant) in &self.tenants {
            put_bytes(&mut out, name.as_bytes());
            tenant.encode(&mut out);
        }
        Saved { own: out.into_boxed_slice().into(), sums: self.sums.encode().into() }
    }

    fn decode(r: &mut Reader<'_>, sums: &[u8]) -> Result<Self, Error> {
        if r.is_empty() {
            return Ok(Self { sums: Sums::decode(sums, &SettingsByTenant::new())?, ..Self::default() });
        }
        let settings_version = r.uvarint("settings version")?;
        let mut settings = SettingsByTenant::new();
        for _ in 0..r.count(2, "settings count")? {
            settings.insert(r.str("tenant")?.into(), Arc::new(Settings::decode(r)?));
        }
        let clock = Clock::decode(r)?;
        let [running_ms, collected_ms, stored_ms, floor_s] = times(r)?;
        let counts = Counts::decode(r)?;
        let (mut tenants, mut last_plan) = (BTreeMap::new(), None);
        for _ in 0..r.count(2, "tenants count")? {
            let at = r.position();
            let name = r.str("tenant")?;
            let own = settings_for(&settings, name).ok_or(Error::Invalid { what: "tenant without settings", at })?;
            tenants.insert(name.into(), Tenant::decode(r, Plan::shared(&mut last_plan, own))?);
        }
        let mut generator = Self {
            ships: false,
            sums: Sums::decode(sums, &settings)?,
            settings: Arc::new(settings),
            settings_version,
            clock,
            running_ms,
            collected_ms,
            stored_ms,
            floor_s,
            counts,
            tenants,
            usage: Usage::default(),
            last_plan,
        };
        generator.sum_usage();
        Ok(generator)
    }
}

/// A companion has no settings, because its spans were counted for its owner.
fn settings_for<'s>(all: &'s SettingsByTenant, tenant: &str) -> Option<&'s Arc<Settings>> {
    all.get(tenant).or_else(|| all.get(ALL_TENANTS).filter(|_| !is_companion(tenant)))
}

/// An encoded [`Generator`] that is known to decode. It is empty for a shard that never had a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    own: Bytes,
    /// Shipment and sums. Only manifests of level 3 have them.
    pub(crate) sums: Bytes,
}

impl Saved {
    /// Checks the state that begins at the reader's position and the sums, and takes a copy.
    pub(crate) fn decode(r: &mut Reader<'_>, sums: &[u8]) -> Result<Self, Error> {
        let mut behind = r.clone();
        Generator::decode(&mut behind, sums)?;
        let own = Bytes::copy_from_slice(r.take(behind.position() - r.position(), "generator")?);
        Ok(Self { own, sums: Bytes::copy_from_slice(sums) })
    }

    /// The state without the sums.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.own
    }

    pub fn restore(&self) -> Generator {
        Generator::decode(&mut Reader::new(&self.own), &self.sums)
            .expect("the bytes were encoded or checked by this module")
    }
}
