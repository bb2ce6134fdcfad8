//! Feature levels: what every node of a cluster reads and applies alike. See `docs/formats/README.md`.

/// Level of a cluster or of a shard. It only ever rises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(u32);

impl Level {
    /// Level of the first release.
    pub const FIRST: Self = Self(1);
    /// Log records without a time of their own repeat each other for some minutes only. A series has one sample at a time, be
    /// it a float or a histogram.
    pub const SECOND: Self = Self(2);
    /// Level of the third release. Blocks of rows have tables in pages, series outlive a seal, and log lines and spans
    /// can be sealed by themselves.
    pub const THIRD: Self = Self(3);
    /// Highest level that this release knows. A feature names the level that brought it, never this one.
    pub const NEWEST: Self = Self::THIRD;

    /// `None` for a level that this release does not know.
    pub fn new(number: u32) -> Option<Self> {
        (1..=Self::NEWEST.0).contains(&number).then_some(Self(number))
    }

    pub fn number(self) -> u32 {
        self.0
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}
