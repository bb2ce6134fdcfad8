//! Time of this node's last scrub, kept in `<data>/scrubbed`, so that restarts do not put the next scrub off for ever.
use std::io;
use std::path::Path;

const FILE: &str = "scrubbed";
const MAGIC: &str = "trine-scrubbed 1";

/// Wall clock in ms; none when there is no readable note.
pub(super) fn load(data_dir: &Path) -> Option<u64> {
    let text = std::fs::read_to_string(data_dir.join(FILE)).ok()?;
    let (magic, ms) = text.trim_end().split_once('\n')?;
    (magic == MAGIC).then(|| ms.parse().ok())?
}

pub(super) fn save(data_dir: &Path, unix_ms: u64) -> io::Result<()> {
    let temporary = data_dir.join("scrubbed.new");
    std::fs::write(&temporary, format!("{MAGIC}\n{unix_ms}\n"))?;
    std::fs::rename(&temporary, data_dir.join(FILE))
}

/// Whether the next scrub is due. A time far in the future says nothing, and that scrub replaces it.
pub(super) fn is_due(last_ms: u64, now_ms: u64, interval_ms: u64) -> bool {
    now_ms.abs_diff(last_ms) >= interval_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comes_back_and_anything_else_is_none() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load(dir.path()), None);
        save(dir.path(), 1234).unwrap();
        assert_eq!(load(dir.path()), Some(1234));
        for text in ["", "trine-scrubbed 2\n5\n", "trine-scrubbed 1\nx\n"] {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            assert_eq!(load(dir.path()), None, "{text:?}");
        }
    }

    #[test]
    fn a_time_in_the_future_delays_a_scrub_by_less_than_two_intervals() {
        let wait_ms = |last_ms| (0..100_u64).find(|&wait_ms| is_due(last_ms, 100 + wait_ms, 10));
        assert_eq!([90, 100, 109, 110, u64::MAX].map(wait_ms), [0, 10, 19, 0, 0].map(Some));
    }
}
