//! The judgement whether a node is slow (ADR 0069). Pure: probes, reports and the time come in.
//!
//! Each node judges only itself, so a slow observer cannot blame another node. It compares its good probes with the bad
//! probes of the others, so noise that all nodes share makes none of them slow.
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Probes that a judgement rests on. A node takes about one a second.
const WINDOW: usize = 20;
/// Judgements in a row that make a node slow. The reports of the others are a moment older than its own probes.
const STRIKES: u32 = 5;
/// Factor by which a slow node's delay exceeds that of a majority.
const FACTOR: u32 = 5;
/// Time without a sign of slowness before leaders return. Each relapse doubles it.
const REST_MIN: Duration = Duration::from_secs(60);
const REST_MAX: Duration = Duration::from_secs(16 * 60);
/// A node that turns slow again within this time has a relapse.
const RELAPSE_WITHIN: Duration = Duration::from_secs(3600);
/// Leaders return in so many steps.
const STEPS: u32 = 10;
const STEP: Duration = Duration::from_secs(6);
/// Reports round down to this, so that an idle node has nothing new to gossip.
const RESOLUTION_MS: u32 = 5;

/// The slow part of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Cause {
    Cpu,
    Disk,
    Network,
}

impl Cause {
    const ALL: [Self; 3] = [Self::Cpu, Self::Disk, Self::Network];

    /// The name in metrics and documents.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Disk => "disk",
            Self::Network => "network",
        }
    }

    /// A shorter delay is never slow. That leaves room for a spinning disk and for a far zone.
    pub(crate) fn floor_ms(self) -> u32 {
        match self {
            Self::Cpu => 50,
            Self::Disk | Self::Network => 100,
        }
    }
}

/// The delays of one probe, or a quantile of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delays {
    /// Lateness of a timer on raft's threads, which do no work for clients.
    pub cpu_ms: u32,
    /// Time until the write-ahead log has synced a record.
    pub disk_ms: u32,
    /// Round trip to a near node.
    pub network_ms: u32,
    /// Lateness of a timer on the threads that serve requests. It shows load, and never makes a node slow.
    pub queue_ms: u32,
}

impl Delays {
    fn measured_ms(self, cause: Cause) -> u32 {
        match cause {
            Cause::Cpu => self.cpu_ms,
            Cause::Disk => self.disk_ms,
            Cause::Network => self.network_ms,
        }
    }

    /// The wait for threads that a probe of this cause includes.
    fn noise_ms(self, cause: Cause) -> u32 {
        match cause {
            Cause::Cpu => 0,
            Cause::Disk => self.cpu_ms,
            Cause::Network => self.cpu_ms.max(self.queue_ms),
        }
    }
}

/// A node's judgement of itself, as it gossips it. `docs/formats/notes.md` has the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The upper quartile of the recent probes.
    pub delays: Delays,
    pub cause: Option<Cause>,
    /// Tenths of the shards that a recovered node does not lead yet.
    pub barred_tenths: u32,
    /// Times that the node has turned slow since its start.
    pub episodes: u32,
}

/// Judges this node. All times count from the node's start.
#[derive(Debug, Default)]
pub(crate) struct Judge {
    probes: VecDeque<Delays>,
    strikes: u32,
    episodes: u32,
    last: Option<Episode>,
}

#[derive(Clone, Copy, Debug)]
struct Episode {
    cause: Cause,
    rest: Duration,
    ends: Duration,
}

impl Judge {
    /// Takes a probe. `others` are the reports of the other live members. `members` also counts this one and the dead ones.
    pub(crate) fn note(&mut self, probe: Delays, others: &[Report], members: usize, now: Duration) -> Report {
        self.probes.push_front(probe);
        self.probes.truncate(WINDOW);
        let good = self.quantile(30);
        let bad = self.quantile(75);
        let outlier = |own: Delays| {
            Cause::ALL.into_iter().find(|&cause| {
                let own_ms = own.measured_ms(cause);
                let is_faster = |other: &&Report| {
                    let noise_ms = bad.noise_ms(cause).max(other.delays.noise_ms(cause));
                    other.cause.is_none() && other.delays.measured_ms(cause).max(noise_ms) < own_ms / FACTOR
                };
                own_ms >= cause.floor_ms() && others.iter().filter(is_faster).count() > members / 2
            })
        };
        let found = if self.probes.len() == WINDOW { outlier(good) } else { None };
        self.strikes = if found.is_some() { self.strikes.saturating_add(1) } else { 0 };
        if let Some(open) = self.last.as_mut().filter(|last| now < last.ends) {
            // Most probes must be slow to begin an episode, but a quarter prolongs it. So a node at the border does not flap.
            if outlier(bad).is_some() {
                open.ends = now + open.rest;
            }
            open.cause = found.unwrap_or(open.cause);
        } else if let Some(cause) = found
            && self.strikes >= STRIKES
        {
            // A node may be slow only while it leads, and then looks well as a follower.
            let recent = self.last.filter(|last| now < last.ends + RELAPSE_WITHIN);
            let rest = recent.map_or(REST_MIN, |last| REST_MAX.min(last.rest * 2));
            self.last = Some(Episode { cause, rest, ends: now + rest });
            self.episodes += 1;
        }
        let steps_left = |last: Episode| (0..STEPS).filter(|step| now < last.ends + STEP * *step).count() as u32;
        let cause = self.last.filter(|last| now < last.ends).map(|last| last.cause);
        let barred_tenths = if cause.is_some() { 0 } else { self.last.map_or(0, steps_left) };
        Report { delays: bad, cause, barred_tenths, episodes: self.episodes }
    }

    fn quantile(&self, percent: usize) -> Delays {
        let column = |read: fn(&Delays) -> u32| {
            let mut values: Vec<u32> = self.probes.iter().map(read).collect();
            values.sort_unstable();
            values[values.len() * percent / 100] / RESOLUTION_MS * RESOLUTION_MS
        };
        Delays {
            cpu_ms: column(|probe| probe.cpu_ms),
            disk_ms: column(|probe| probe.disk_ms),
            network_ms: column(|probe| probe.network_ms),
            queue_ms: column(|probe| probe.queue_ms),
        }
    }
}

/// The reports that a node acts on. At most a minority of the members is slow in them.
#[derive(Debug, Default)]
pub(crate) struct Verdicts(BTreeMap<u64, Report>);

impl Verdicts {
    /// Nodes may turn slow in the same moment, and a cluster may shrink. Then the live ones with the lowest ids count.
    pub(crate) fn new(mut reports: BTreeMap<u64, Report>, members: usize, is_live: impl Fn(u64) -> bool) -> Self {
        let mut slow: Vec<_> = reports.iter_mut().filter(|(_, report)| report.cause.is_some()).collect();
        slow.sort_by_key(|(node, _)| !is_live(**node));
        for (_, report) in slow.into_iter().skip(members.saturating_sub(1) / 2) {
            report.cause = None;
        }
        Self(reports)
    }

    /// A node without a report is not slow.
    pub(crate) fn report(&self, node: u64) -> Report {
        self.0.get(&node).copied().unwrap_or_default()
    }

    /// Whether a node is too slow for the lead of a shard, or has recovered too recently.
    pub(crate) fn bars(&self, node: u64, shard: u32) -> bool {
        let report = self.report(node);
        report.cause.is_some() || shard % STEPS < report.barred_tenths
    }
}
