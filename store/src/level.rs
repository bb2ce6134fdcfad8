//! Feature levels: what every node of a cluster reads and applies alike. See `docs/formats/README.md`.

/// Stands between a release and its level in the version that a node announces.
const MARK: &str = "+level.";
/// Follows the release of a node that the cluster has risen without.
const ABSENT: &str = "-absent";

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
    /// Level of the fourth release. Earlier releases refuse its data directories.
    pub const FOURTH: Self = Self(4);
    /// Highest level that this release knows. A feature names the level that brought it, never this one.
    pub const NEWEST: Self = Self::FOURTH;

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

/// The version that a node of this release announces, such as `0.4.0+level.4`.
pub fn announced(release: &str) -> String {
    format!("{release}{MARK}{}", Level::NEWEST.number())
}

/// The level that an announced version has. The first release names none.
pub fn number_of(version: &str) -> u32 {
    version.rsplit_once(MARK).and_then(|(_, number)| number.parse().ok()).unwrap_or(Level::FIRST.number())
}

/// The release in an announced version, such as `0.2.0`.
pub fn release_of(version: &str) -> &str {
    version.rsplit_once(MARK).map_or(version, |(release, _)| release).trim_end_matches(ABSENT)
}

/// The version in the record of a node that the cluster rises without. It has the level that the node needs to return.
pub fn as_absent(version: &str) -> String {
    announced(&format!("{}{ABSENT}", release_of(version)))
}

/// Whether a version is that of release 0.1.0.
pub fn is_first_release(version: &str) -> bool {
    version == "0.1.0"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_has_a_level() {
        let versions = [("0.1.0", 1), ("0.2.0+level.2", 2), ("0.3.0-rc.1+level.12", 12), ("", 1), ("x+level.y", 1)];
        versions.into_iter().for_each(|(version, level)| assert_eq!(number_of(version), level, "{version}"));
        assert_eq!(number_of(&announced("0.3.0")), Level::NEWEST.number());
        let absent = as_absent("0.2.0+level.2");
        assert_eq!((release_of(&absent), number_of(&absent)), ("0.2.0", Level::NEWEST.number()));
        assert_eq!(as_absent(&absent), absent);
    }
}
