//! Decides which job runs next. It has no clock and no threads.
//!
//! A job needs a seat from its begin to its end, and a slot while it runs. Seats bound threads and memory. Slots share the cores.
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use trine_store::fair::{Limit, Standing, Verdict};

use super::brake::Brake;

/// Length of a turn.
pub(super) const SLICE: Duration = Duration::from_millis(50);
/// A job that reaches no check for this long loses its slot. Its disk may hang.
const OVERDUE: Duration = Duration::from_millis(250);
/// Age of a fragment behind which others get a trial. A failed trial then wastes a tenth of such a fragment's time at most.
pub(super) const LONG: Duration = Duration::from_millis(500);
const HALF_LIFE: Duration = Duration::from_secs(2);
/// Idle tenants whose recent time is kept. With names of 150 bytes, that is about 1 MiB.
const IDLE_MAX: usize = 4096;
/// Recent time of a tenant that uses a quarter of a slot.
const BUSY_SECONDS: f64 = 0.7;
/// Under the brake, a tenant's new jobs pass its long ones for so long.
const PASSED_MAX: Duration = Duration::from_secs(2);
/// A tenant counts as present for so long after its last turn. That outlasts a wait of its rules for CPU.
const PRESENT: Duration = Duration::from_secs(150);
const WAITING_PER_CORE: u64 = 64;
/// Seats of each kind for tenants below an equal share.
const SEATS_RESERVED: u64 = 32;

/// The queries or the rules of one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Owner {
    pub(super) tenant: Arc<str>,
    pub(super) is_rules: bool,
}

impl Owner {
    /// Whether it is a tenant. Trine's own work has names such as `<keep>`, which no tenant can have.
    fn is_tenant(&self) -> bool {
        !self.tenant.starts_with('<')
    }
}

/// The kinds of seats. Rules and queries each have their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seat {
    Fragment,
    /// One turn for a fragment that finds no seat. It begins anew later if it needs more.
    Trial,
    /// A small fragment on the thread of its request.
    Inline,
    Evaluation,
    /// A fragment that needs a bucket, or whose reader has stalled.
    Parked,
}

const SEATS: [Seat; 5] = [Seat::Fragment, Seat::Trial, Seat::Inline, Seat::Evaluation, Seat::Parked];

/// The condition for a job's trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trial {
    Never,
    BehindLong,
    AtOnce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Waits for a seat and a slot, without a thread.
    New,
    Running,
    /// Waits for a slot.
    Paused,
    /// Waits for a bucket or a reader.
    Away,
}

#[derive(Debug)]
pub(super) struct Entry<T> {
    pub(super) id: u64,
    pub(super) job: T,
    /// A new job only wants it.
    pub(super) seat: Seat,
    pub(super) phase: Phase,
    pub(super) waited: Duration,
    trial: Trial,
    /// Place in its owner's line.
    ticket: u64,
    /// Whether it needs more than one turn.
    is_long: bool,
    began: Duration,
    /// Begin of the phase.
    since: Duration,
}

impl<T> Entry<T> {
    /// Whether it has had a turn, and wants a core now.
    fn competes(&self) -> bool {
        self.is_long && matches!(self.phase, Phase::Running | Phase::Paused)
    }
}

/// Time in slots, which fades.
#[derive(Clone, Copy, Debug, Default)]
struct Recent {
    seconds: f64,
    since: Duration,
}

impl Recent {
    fn seconds_at(self, now: Duration) -> f64 {
        self.seconds / now.saturating_sub(self.since).div_duration_f64(HALF_LIFE).exp2()
    }
}

/// The jobs of one owner, in the order of their arrival. Never empty.
#[derive(Debug)]
struct Group<T> {
    owner: Owner,
    recent: Recent,
    entries: Vec<Entry<T>>,
}

impl<T> Group<T> {
    fn load(&self, now: Duration) -> Load {
        let mut load = Load::default();
        for entry in self.entries.iter().filter(|entry| entry.phase != Phase::New) {
            load.seats[entry.seat as usize] += 1;
            load.competing += u64::from(entry.competes());
            load.has_long_fragment |= entry.seat == Seat::Fragment && now >= entry.began + LONG;
            if entry.phase == Phase::Running && now < entry.since + OVERDUE {
                load.running += 1;
                load.running_long += u64::from(entry.is_long);
                load.running_parked += u64::from(entry.seat == Seat::Parked);
            }
        }
        load
    }

    /// Whether the brake applies.
    fn is_busy(&self, now: Duration) -> bool {
        let is_old = |entry: &Entry<T>| entry.phase != Phase::New && entry.is_long && now >= entry.began + LONG;
        !self.owner.is_rules && (self.entries.iter().any(is_old) || self.recent.seconds_at(now) > BUSY_SECONDS)
    }

    /// An evaluation does not count: a refusal would waste its fragments, and its memory bounds it.
    fn waiting(&self) -> impl DoubleEndedIterator<Item = &Entry<T>> {
        self.entries.iter().filter(|entry| entry.phase == Phase::New && entry.seat == Seat::Fragment)
    }
}

/// The seats and slots of an owner, or of all queries or rules.
#[derive(Debug, Default)]
struct Load {
    seats: [u64; SEATS.len()],
    /// Owners with a seat of each kind.
    owners: [u64; SEATS.len()],
    competing: u64,
    running: u64,
    running_long: u64,
    running_parked: u64,
    has_long_fragment: bool,
}

#[derive(Debug)]
pub(super) struct Queue<T> {
    cores: u64,
    tickets: u64,
    /// Whether the long jobs of several tenants wanted all cores at the last grant. They then get one thread for each core,
    /// because more would only hold up raft and writes. One tenant alone overlaps its waits for the disk.
    pub(super) is_crowded: bool,
    pub(super) brake: Brake,
    groups: Vec<Group<T>>,
    idle: HashMap<Owner, Recent>,
}

impl<T> Queue<T> {
    pub(super) fn new(cores: usize) -> Self {
        Self {
            cores: cores.max(1) as u64,
            tickets: 0,
            is_crowded: false,
            brake: Brake::default(),
            groups: Vec::new(),
            idle: HashMap::new(),
        }
    }

    /// Two for each core, because a job also waits for the disk. Rules have one more.
    pub(super) fn slots(&self) -> u64 {
        2 * self.cores
    }

    pub(super) fn seats_max(&self) -> u64 {
        2 * SEATS.iter().map(|seat| self.limit(*seat).capacity + SEATS_RESERVED).sum::<u64>()
    }

    fn limit(&self, seat: Seat) -> Limit {
        let capacity = match seat {
            Seat::Fragment | Seat::Inline => self.slots() - 1,
            Seat::Trial => 1,
            Seat::Evaluation => self.slots() + 16,
            Seat::Parked => self.slots() + 56,
        };
        Limit { capacity, reserve: SEATS_RESERVED }
    }

    /// Adds a new job, which `make` builds from its id.
    pub(super) fn enter(
        &mut self,
        owner: Owner,
        seat: Seat,
        trial: Trial,
        now: Duration,
        make: impl FnOnce(u64) -> T,
    ) -> &T {
        let known = self.groups.iter().position(|group| group.owner == owner);
        let index = known.unwrap_or(self.groups.len());
        if known.is_none() {
            let recent = self.idle.remove(&owner).unwrap_or_default();
            self.groups.push(Group { owner, recent, entries: Vec::new() });
        }
        self.tickets += 1;
        let (id, entries) = (self.tickets, &mut self.groups[index].entries);
        let (job, phase, waited) = (make(id), Phase::New, Duration::ZERO);
        entries.push(Entry { id, job, seat, phase, waited, trial, ticket: id, is_long: false, began: now, since: now });
        &entries[entries.len() - 1].job
    }

    /// Returns the waiting job to refuse after the arrival of `id`: that one, or the newest one of the largest tenant.
    pub(super) fn overflow(&self, id: u64) -> Option<u64> {
        let own = &self.groups[self.find(id)?.0];
        if own.waiting().next_back()?.id != id {
            return None;
        }
        let peers = self.groups.iter().filter(|group| group.owner.is_rules == own.owner.is_rules);
        let counts = peers.clone().map(|group| group.waiting().count() as u64).filter(|count| *count > 0);
        let used = own.waiting().count() as u64 - 1;
        let standing =
            Standing { total: counts.clone().sum::<u64>() - 1, tenants: counts.count() as u64, used, borrowed: 0 };
        // The largest tenant yields at once, so one place is enough of a reserve.
        let limit = Limit { capacity: self.cores * WAITING_PER_CORE, reserve: 1 };
        match limit.judge(standing, 1) {
            Verdict::Fits => None,
            Verdict::OverShare => Some(id),
            Verdict::Borrows | Verdict::NoReserve => {
                Some(peers.max_by_key(|group| group.waiting().count())?.waiting().next_back()?.id)
            }
        }
    }

    /// Gives a free slot to the job whose turn it is.
    pub(super) fn grant(&mut self, now: Duration) -> Option<&mut Entry<T>> {
        let (queries, rules) = (self.load(false, now), self.load(true, now));
        let is_braking = self.brake.is_on() && self.has_busy_tenants(now);
        let busy_may_run = !is_braking || self.has_braked_slot(now);
        self.is_crowded = is_braking || (queries.competing + rules.competing >= self.cores && self.tenants_compete());
        let has_room = queries.running + rules.running.saturating_sub(1) < self.slots();
        // Beyond their own slot and half of the others, rules get only the slots that no query wants.
        let rules_lead = rules.running <= self.cores;
        let is_passed = |entry: &Entry<T>| is_braking && entry.is_long && now < entry.since + PASSED_MAX;
        let offers = self.groups.iter().enumerate().filter_map(|(index, group)| {
            let is_rules = group.owner.is_rules;
            let has_slot = has_room || (is_rules && rules.running == 0);
            let own = (has_slot && (busy_may_run || !group.is_busy(now))).then(|| group.load(now))?;
            let (all, others) = if is_rules { (&rules, &queries) } else { (&queries, &rules) };
            let (ticket, position, seat) = self.first_ready(group, &own, all, self.long_max(others), is_passed)?;
            let seconds = group.recent.seconds_at(now) + own.running as f64 * SLICE.as_secs_f64();
            Some(((is_rules != rules_lead, (seconds * 1e6) as u64, ticket), index, position, seat))
        });
        let (_, index, position, seat) = offers.min_by_key(|offer| offer.0)?;
        let entry = &mut self.groups[index].entries[position];
        if entry.phase == Phase::New {
            entry.began = now;
        }
        entry.waited += now.saturating_sub(entry.since);
        (entry.seat, entry.phase, entry.since) = (seat, Phase::Running, now);
        Some(entry)
    }

    /// Whether several tenants are busy. One alone is never braked.
    pub(super) fn has_busy_tenants(&self, now: Duration) -> bool {
        let mut busy = self.groups.iter().filter(|group| group.owner.is_tenant() && group.is_busy(now));
        self.groups.len() > 1 && busy.nth(1).is_some()
    }

    /// Whether several tenants are present.
    pub(super) fn is_shared(&self, ignored: Option<&str>, now: Duration) -> bool {
        let idle = self.idle.iter().filter(|(_, recent)| now < recent.since + PRESENT).map(|(owner, _)| owner);
        let all = self.groups.iter().map(|group| &group.owner).chain(idle);
        let mut owners = all.filter(|owner| owner.is_tenant() && (!owner.is_rules || ignored != Some(&*owner.tenant)));
        owners.next().is_some_and(|first| owners.any(|other| other.tenant != first.tenant))
    }

    /// Whether an owner has much recent time, with or without a job now.
    pub(super) fn was_busy(&self, owner: &Owner, now: Duration) -> bool {
        let active = self.groups.iter().find(|group| group.owner == *owner).map(|group| &group.recent);
        active.or_else(|| self.idle.get(owner)).is_some_and(|recent| recent.seconds_at(now) > BUSY_SECONDS)
    }

    /// Under the brake, all busy tenants share half of the cores, and rest between turns.
    fn has_braked_slot(&self, now: Duration) -> bool {
        let running: u64 =
            self.groups.iter().filter(|group| group.is_busy(now)).map(|group| group.load(now).running).sum();
        running < self.cores.div_ceil(2) && !self.brake.is_resting(now)
    }

    fn tenants_compete(&self) -> bool {
        let mut groups = self.groups.iter().filter(|group| group.entries.iter().any(Entry::competes));
        groups.next().is_some_and(|first| groups.any(|other| other.owner.tenant != first.owner.tenant))
    }

    /// Long queries that may run beside the rules, or the reverse.
    fn long_max(&self, others: &Load) -> u64 {
        if self.is_crowded {
            self.cores - others.competing.min(self.cores / 2)
        } else {
            // One slot is kept for first turns, so a small query seldom waits at all.
            self.slots() - 1
        }
    }

    /// The ticket, position and seat of the first job of a group that could use a slot.
    fn first_ready(
        &self,
        group: &Group<T>,
        own: &Load,
        all: &Load,
        long_max: u64,
        is_passed: impl Fn(&Entry<T>) -> bool,
    ) -> Option<(u64, usize, Seat)> {
        let is_free = SEATS.map(|seat| self.has_seat(seat, own, all));
        let is_stuck = own.has_long_fragment || own.seats[Seat::Fragment as usize] == 0;
        let seat_for = |entry: &Entry<T>| match entry.phase {
            Phase::New if is_free[entry.seat as usize] => Some(entry.seat),
            Phase::New => {
                let may_try = entry.trial == Trial::AtOnce || (entry.trial == Trial::BehindLong && is_stuck);
                (may_try && is_free[Seat::Trial as usize]).then_some(Seat::Trial)
            }
            // Scans of a bucket leave half of the slots to queries of local data.
            Phase::Paused if entry.seat == Seat::Parked && own.running_parked >= self.cores => None,
            Phase::Paused => (all.running_long < long_max).then_some(entry.seat),
            Phase::Running | Phase::Away => None,
        };
        let entries = group.entries.iter().enumerate();
        entries
            .filter_map(|(position, entry)| Some((entry.ticket, position, seat_for(entry)?)))
            .min_by_key(|ready| (is_passed(&group.entries[ready.1]), ready.0))
    }

    /// A tenant above its share yields by beginning no more jobs.
    fn has_seat(&self, seat: Seat, own: &Load, all: &Load) -> bool {
        let used = own.seats[seat as usize];
        let tenants = all.owners[seat as usize] + u64::from(used == 0);
        let standing = Standing { total: all.seats[seat as usize], tenants, used, borrowed: used };
        matches!(self.limit(seat).judge(standing, 1), Verdict::Fits | Verdict::Borrows)
    }

    fn load(&self, is_rules: bool, now: Duration) -> Load {
        let mut all = Load::default();
        for own in self.groups.iter().filter(|group| group.owner.is_rules == is_rules).map(|group| group.load(now)) {
            for (kind, count) in own.seats.into_iter().enumerate() {
                all.seats[kind] += count;
                all.owners[kind] += u64::from(count > 0);
            }
            all.competing += own.competing;
            all.running += own.running;
            all.running_long += own.running_long;
        }
        all
    }

    /// Ends a job's phase. A turn counts once for each of its `threads`. A job is new again after a failed trial.
    pub(super) fn shift(&mut self, id: u64, phase: Phase, threads: u32, now: Duration) {
        debug_assert_ne!(phase, Phase::Running, "only a grant lets a job run");
        let Some((index, position)) = self.find(id) else { return };
        let is_braked = self.brake.is_on() && self.groups[index].is_busy(now);
        let Group { recent, entries, .. } = &mut self.groups[index];
        let entry = &mut entries[position];
        let lasted = now.saturating_sub(entry.since);
        match entry.phase {
            Phase::Running => {
                if is_braked {
                    self.brake.note_turn(lasted, now);
                }
                *recent =
                    Recent { seconds: recent.seconds_at(now) + (lasted * threads.max(1)).as_secs_f64(), since: now };
            }
            Phase::New | Phase::Paused => entry.waited += lasted,
            Phase::Away => {}
        }
        (entry.phase, entry.since) = (phase, now);
        if phase == Phase::New {
            (entry.seat, entry.trial) = (Seat::Fragment, Trial::Never);
        } else {
            self.tickets += 1;
            (entry.ticket, entry.is_long) = (self.tickets, true);
        }
    }

    /// Moves a job to a seat for parked ones. Returns false if its tenant gets none.
    pub(super) fn park(&mut self, id: u64, now: Duration) -> bool {
        let Some((index, position)) = self.find(id) else { return false };
        let group = &self.groups[index];
        let is_seated = group.entries[position].seat == Seat::Parked
            || self.has_seat(Seat::Parked, &group.load(now), &self.load(group.owner.is_rules, now));
        if is_seated {
            self.groups[index].entries[position].seat = Seat::Parked;
        }
        is_seated
    }

    pub(super) fn leave(&mut self, id: u64, now: Duration) -> Option<Entry<T>> {
        self.shift(id, Phase::Away, 1, now);
        let (index, position) = self.find(id)?;
        let entry = self.groups[index].entries.remove(position);
        if self.groups[index].entries.is_empty() {
            let Group { owner, recent, .. } = self.groups.swap_remove(index);
            if self.idle.len() >= IDLE_MAX {
                self.idle.clear();
            }
            self.idle.insert(owner, recent);
        }
        Some(entry)
    }

    pub(super) fn get(&mut self, id: u64) -> Option<&mut Entry<T>> {
        let (index, position) = self.find(id)?;
        Some(&mut self.groups[index].entries[position])
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry<T>> {
        self.groups.iter().flat_map(|group| &group.entries)
    }

    fn find(&self, id: u64) -> Option<(usize, usize)> {
        let mut groups = self.groups.iter().enumerate();
        groups.find_map(|(index, group)| Some((index, group.entries.binary_search_by_key(&id, |entry| entry.id).ok()?)))
    }
}
