//! The features of a run. The seed draws them, and a list of names overrides that.
use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    Faults,
    Clocks,
    Moves,
    Splits,
    DeleteSeries,
    DeleteLines,
    DeleteTraces,
    Cancel,
    Resend,
    Keep,
    Expiry,
    Forward,
    Backup,
    Tier,
    SplitInRemoval,
    SplitInOutage,
    LateCopy,
    HiddenCopy,
    RestoredRequest,
}

/// Each feature with its name, and the percentage of the seeds that have it. Those that take long are rare.
const TABLE: [(Feature, &str, u32); 19] = [
    (Feature::Faults, "faults", 100),
    (Feature::Clocks, "clocks", 50),
    (Feature::Moves, "moves", 40),
    (Feature::Splits, "splits", 50),
    (Feature::DeleteSeries, "delete-series", 50),
    (Feature::DeleteLines, "delete-lines", 85),
    (Feature::DeleteTraces, "delete-traces", 40),
    (Feature::Cancel, "cancel", 80),
    (Feature::Resend, "resend", 50),
    (Feature::Keep, "keep", 50),
    (Feature::Expiry, "expiry", 30),
    (Feature::Forward, "forward", 30),
    (Feature::Backup, "backup", 30),
    (Feature::Tier, "tier", 15),
    (Feature::SplitInRemoval, "split-in-removal", 5),
    (Feature::SplitInOutage, "split-in-outage", 5),
    (Feature::LateCopy, "late-copy", 5),
    (Feature::HiddenCopy, "hidden-copy", 10),
    (Feature::RestoredRequest, "restored-request", 5),
];

#[derive(Clone)]
pub(super) struct Features(BTreeSet<Feature>);

impl Features {
    pub(super) fn draw(seed: u64) -> Self {
        // The run draws its other choices from the plain seed.
        let mut rng = StdRng::seed_from_u64(!seed);
        Self(TABLE.iter().filter(|row| rng.random_ratio(row.2, 100)).map(|row| row.0).collect())
    }

    /// Applies a list such as `all,-tier` or `none,keep` from left to right.
    pub(super) fn with(mut self, list: &str) -> Self {
        for word in list.split(',').filter(|word| !word.is_empty()) {
            match (word, word.strip_prefix('-')) {
                ("all", _) => self.0.extend(TABLE.map(|row| row.0)),
                ("none", _) => self.0.clear(),
                (_, Some(name)) => self.0.retain(|feature| *feature != named(name)),
                (name, None) => self.0.extend([named(name)]),
            }
        }
        self
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.0.contains(&feature)
    }

    /// The list that gives any seed these features.
    pub(super) fn list(&self) -> String {
        let names = TABLE.iter().filter(|row| self.has(row.0)).map(|row| row.1);
        Vec::from_iter(std::iter::once("none").chain(names)).join(",")
    }
}

fn named(name: &str) -> Feature {
    let row = TABLE.iter().find(|row| row.1 == name);
    row.unwrap_or_else(|| panic!("there is no feature {name}; use all, none or {:?}", TABLE.map(|row| row.1))).0
}
