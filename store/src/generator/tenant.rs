//! One tenant's part of the generator: decides which spans count, and keeps within its share of the memory.
use std::sync::Arc;

use super::command::Clock;
use super::edges::Waiting;
use super::numbers::{numbers, put_numbers};
use super::plan::Plan;
use super::processors::Processors;
use super::seen::Seen;
use super::series::{Cost, SeriesTable};
use super::settings::{Feature, Settings};
use super::sharing;
use super::span::{self, Span};
use crate::codec::{Error, Reader};
use crate::fair::Limit;

/// Most memory for each of ids, series and edges. Their encodings together then fit into a snapshot.
const SHARE_BYTES_MAX: u64 = 16 << 20;
/// Memory of a tenant with its plan, which counts among that of series.
const TENANT_BYTES: u64 = 4 << 10;
/// The same from level 4 on, without the plan that tenants share.
const FAIR_TENANT_BYTES: u64 = 1 << 10;

/// Spans of a shard by their outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub counted: u64,
    /// Counted before, in another batch.
    pub repeated: u64,
    /// Not counted, because they ended too far from the shard's time.
    pub late: u64,
    /// Not counted, because the ids of their second were forgotten, or their tenant found no room.
    pub no_memory: u64,
    /// Counted, but their wait for the other end of an edge was cut short.
    pub evicted: u64,
}

impl Counts {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, [self.counted, self.repeated, self.late, self.no_memory, self.evicted]);
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [counted, repeated, late, no_memory, evicted] = numbers(r)?;
        Ok(Self { counted, repeated, late, no_memory, evicted })
    }
}

/// Memory and series, in use or as a bound. Bytes follow from fixed sizes, so that all replicas have the same.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    ids_bytes: u64,
    series_bytes: u64,
    pub(super) edges_bytes: u64,
    pub(super) series_count: u64,
}

impl Usage {
    /// Divides the memory of a shard.
    fn shares(clock: &Clock) -> Self {
        let [ids_bytes, series_bytes, edges_bytes] = [2, 4, 4].map(|part| SHARE_BYTES_MAX.min(clock.bytes_max / part));
        Self { ids_bytes, series_bytes, edges_bytes, series_count: 0 }
    }

    pub(super) fn bytes(self) -> u64 {
        self.ids_bytes + self.series_bytes + self.edges_bytes
    }

    /// The pools of ids, series and edges from level 4 on.
    ///
    /// Each shard has rows of every tenant, so all tenants together get more series than one. A row takes about a third of
    /// its fixed size, and less once it is shipped.
    fn pools(clock: &Clock) -> [Limit; 3] {
        let Self { ids_bytes, series_bytes, edges_bytes, .. } = Self::shares(clock);
        [ids_bytes, SHARE_BYTES_MAX.min(6 * series_bytes), edges_bytes]
            .map(|capacity| Limit { capacity, reserve: capacity / 6 })
    }

    /// The most bytes of all tenants in a shard, with a shipment of all rows.
    pub(super) fn bytes_limit(clock: &Clock) -> u64 {
        let [ids, series, edges] = Self::pools(clock);
        sharing::pressed_bytes(ids) + sharing::bytes_with_totals(series) / 4 * 5 + sharing::pressed_bytes(edges)
    }

    /// In the order of [`Self::pools`].
    fn by_pool(self) -> [u64; 3] {
        [self.ids_bytes, self.series_bytes, self.edges_bytes]
    }

    /// The sizes that the largest tenants must yield to, if a pool is pressed and has grown since `before`.
    pub(super) fn ceilings(
        self,
        before: Self,
        clock: &Clock,
        tenants: impl Iterator<Item = Self> + Clone,
    ) -> Option<Self> {
        let (pools, totals) = (Self::pools(clock), self.by_pool());
        let ceilings: [u64; 3] = std::array::from_fn(|pool| {
            if totals[pool] > before.by_pool()[pool] && sharing::is_pressed(pools[pool], totals[pool]) {
                sharing::ceiling(pools[pool], tenants.clone().map(|usage| usage.by_pool()[pool]))
            } else {
                u64::MAX
            }
        });
        let [ids_bytes, series_bytes, edges_bytes] = ceilings;
        (ceilings != [u64::MAX; 3]).then_some(Self { ids_bytes, series_bytes, edges_bytes, series_count: 0 })
    }

    pub(super) fn has_room_for_tenant(self, clock: &Clock, settings: &Settings, tenants: usize, is_fair: bool) -> bool {
        if is_fair {
            let [_, series, _] = Self::pools(clock);
            let totals_bytes = FAIR_TENANT_BYTES + SeriesTable::totals_bytes(settings);
            return sharing::has_room_for_tenant(series, self.series_bytes, tenants, totals_bytes);
        }
        self.series_bytes + TENANT_BYTES <= Self::shares(clock).series_bytes
    }

    pub(super) fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    pub(super) fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    fn combine(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            ids_bytes: combine(self.ids_bytes, other.ids_bytes),
            series_bytes: combine(self.series_bytes, other.series_bytes),
            edges_bytes: combine(self.edges_bytes, other.edges_bytes),
            series_count: combine(self.series_count, other.series_count),
        }
    }
}

/// State of the shard that a tenant goes by.
#[derive(Clone, Copy, Debug)]
pub(super) struct Around {
    pub(super) clock: Clock,
    pub(super) running_ms: i64,
    pub(super) collected_ms: i64,
    /// Use by the other tenants.
    pub(super) others: Usage,
    pub(super) tenants_count: u64,
}

impl Around {
    fn processors<'t>(&self, plan: &'t Plan, series: &'t mut SeriesTable, room: Usage) -> Processors<'t> {
        let series_count = plan.settings.series_bound() / self.clock.shards_count.max(1);
        Processors::new(plan, series, Cost { series_count, bytes: room.series_bytes }, self.collected_ms)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Tenant {
    pub(super) plan: Arc<Plan>,
    pub(super) series: SeriesTable,
    /// Whether the shard has level 4, where the largest tenant yields.
    pub(super) is_fair: bool,
    seen: Seen,
    waiting: Waiting,
}

impl Tenant {
    pub(super) fn new(plan: Arc<Plan>, floor_s: i64, is_fair: bool) -> Self {
        Self { plan, series: SeriesTable::default(), is_fair, seen: Seen::new(floor_s), waiting: Waiting::default() }
    }

    fn own_bytes(&self) -> u64 {
        if self.is_fair { FAIR_TENANT_BYTES } else { TENANT_BYTES }
    }

    /// Below level 4, a tenant may use three quarters of what the others leave. From then on the others may have to yield.
    fn room(&self, around: &Around) -> Usage {
        let beside = |others: Usage| {
            Usage::shares(&around.clock).combine(others, |share, used| share.saturating_sub(used) / 4 * 3)
        };
        if !self.is_fair {
            return beside(around.others);
        }
        let alone = beside(Usage::default());
        let [_, series, _] = Usage::pools(&around.clock);
        let room = sharing::room(series, around.tenants_count, around.others.series_bytes, self.usage().series_bytes);
        Usage { series_bytes: room.saturating_sub(self.own_bytes()).min(alone.series_bytes), ..alone }
    }

    pub(super) fn usage(&self) -> Usage {
        Usage {
            ids_bytes: self.seen.bytes(),
            series_bytes: self.own_bytes() + self.series.cost.bytes,
            edges_bytes: self.waiting.bytes,
            series_count: self.series.cost.series_count,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.usage().bytes() == self.own_bytes()
    }

    pub(super) fn split_off(&mut self, moves: impl Fn(&[u8; 16]) -> bool) -> Self {
        let waiting = self.waiting.split_off(moves);
        Self {
            plan: self.plan.clone(),
            series: SeriesTable::default(),
            is_fair: self.is_fair,
            seen: self.seen.clone(),
            waiting,
        }
    }

    pub(super) fn floor_s(&self) -> i64 {
        self.seen.floor_s
    }

    pub(super) fn configure(&mut self, new: &Arc<Settings>, last_plan: &mut Option<Arc<Plan>>) {
        let old = &self.plan.settings;
        if old == new {
            return;
        }
        self.series.configure(old, new);
        if !new.features.has_graph() {
            self.waiting = Waiting::default();
        } else if old.graph_dimensions != new.graph_dimensions {
            self.waiting.forget_dimensions();
        }
        self.plan = Plan::shared(last_plan, new);
    }

    pub(super) fn count<'a>(
        &mut self,
        streams: impl Iterator<Item = &'a [u8]>,
        body: &'a [u8],
        around: &Around,
        counts: &mut Counts,
    ) -> Result<(), Error> {
        let room = self.room(around);
        let Self { plan, series, seen, waiting, .. } = self;
        let features = plan.settings.features;
        let streams: Vec<&[u8]> = streams.collect();
        let mut processors = around.processors(plan, series, room);
        let mut last_stream = None;
        span::for_each(&plan.slots, &streams, body, |span| {
            if !admit(seen, span, around.clock.now_ms, plan.settings.slack_ms, counts) {
                return;
            }
            let is_next_stream = last_stream.replace(span.stream_position) != Some(span.stream_position);
            if features.has_span_metrics() {
                processors.span_metrics(span);
                if is_next_stream && features.has(Feature::TargetInfo) {
                    processors.target_info(span);
                }
            }
            if is_next_stream && features.has(Feature::HostInfo) {
                processors.host_info(span);
            }
            if features.has_graph()
                && let Some(half) = processors.half(span, around.running_ms)
            {
                waiting.add(half, &mut |edge| processors.edge(edge));
            }
        })?;
        self.expire(around, counts);
        Ok(())
    }

    /// Forgets ids and ends waits, by time and by memory.
    pub(super) fn expire(&mut self, around: &Around, counts: &mut Counts) {
        self.expire_within(self.room(around), around, counts);
    }

    /// Gives up ids, waiting spans and rows beyond the `ceilings`.
    pub(super) fn yield_to(&mut self, ceilings: Usage, around: &Around, counts: &mut Counts) {
        self.expire_within(self.room(around).combine(ceilings, u64::min), around, counts);
        let bytes_max = ceilings.series_bytes.saturating_sub(self.own_bytes());
        // A row with a time has given all its counts to a shipment.
        self.series.fold(&self.plan.settings, bytes_max, around.collected_ms, i64::MAX);
    }

    /// Frees the maps of waiting spans if they are empty, because no pool counts them then.
    pub(super) fn trim(&mut self) {
        if self.is_fair && self.waiting.bytes == 0 {
            self.waiting = Waiting::default();
        }
    }

    fn expire_within(&mut self, room: Usage, around: &Around, counts: &mut Counts) {
        let settings = &self.plan.settings;
        // Only a clock that was far ahead leaves such a floor, which would keep every span from counting.
        if self.seen.floor_s > (around.clock.now_ms + settings.slack_ms + super::SET_BACK_MS) / 1000 {
            self.seen = Seen::default();
        }
        self.seen.forget((around.clock.now_ms - settings.slack_ms) / 1000, room.ids_bytes);
        // New settings can make existing series larger than a snapshot allows. From level 4 on, they yield instead.
        if !self.is_fair {
            self.series.shrink(settings, SHARE_BYTES_MAX.saturating_sub(around.others.series_bytes));
        }
        let mut processors = around.processors(&self.plan, &mut self.series, room);
        let last_ms = around.running_ms - settings.wait_ms;
        counts.evicted += self.waiting.expire(last_ms, room.edges_bytes, &mut |edge| processors.edge(edge));
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.series.encode(out);
        self.seen.encode(out);
        self.waiting.encode(out);
    }

    pub(super) fn decode(r: &mut Reader<'_>, plan: Arc<Plan>) -> Result<Self, Error> {
        let series = SeriesTable::decode(r, &plan.settings)?;
        Ok(Self { plan, series, is_fair: false, seen: Seen::decode(r)?, waiting: Waiting::decode(r)? })
    }
}

/// Decides whether a span counts, and notes the outcome.
fn admit(seen: &mut Seen, span: &Span<'_, '_>, now_ms: i64, slack_ms: i64, counts: &mut Counts) -> bool {
    let end_ms = span.end_ns() / 1_000_000;
    if end_ms < 0 || (end_ms - now_ms).abs() > slack_ms {
        counts.late += 1;
    } else if end_ms / 1000 < seen.floor_s {
        counts.no_memory += 1;
    } else if !seen.insert(end_ms / 1000, span.identity()) {
        counts.repeated += 1;
    } else {
        counts.counted += 1;
        return true;
    }
    false
}
