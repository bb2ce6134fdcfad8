//! The one memory budget of the agent, and the shares of its parts.
//!
//! The shares add up to five eighths. The rest is for the program, for the allocator, and for an outbox in memory.
use std::path::Path;

use super::error::Error;
use super::options::Options;
use crate::outbox::{Bounds, disk_bytes_default};

const BYTES_MIN: u64 = 32 << 20;
/// Largest budget without `--memory`. The machine belongs to the programs whose logs are read.
const DEFAULT_BYTES_MAX: u64 = 256 << 20;
const OUTBOX_BYTES_MIN: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Memory of the whole process.
    pub bytes: u64,
    outbox_bytes: Option<u64>,
}

impl Budget {
    /// `limit_bytes` is the limit of the cgroup or of the machine.
    pub(super) fn new(options: &Options, limit_bytes: u64) -> Result<Self, Error> {
        let flags = [("--memory", options.memory, BYTES_MIN), ("--outbox-size", options.outbox_size, OUTBOX_BYTES_MIN)];
        for (flag, bytes, bytes_min) in flags {
            if let Some(bytes) = bytes.filter(|bytes| *bytes < bytes_min) {
                return Err(Error::TooSmall { flag, bytes, bytes_min });
            }
        }
        let bytes = options.memory.unwrap_or(limit_bytes.clamp(BYTES_MIN, DEFAULT_BYTES_MAX));
        Ok(Self { bytes, outbox_bytes: options.outbox_size })
    }

    /// Bounds of the outbox of each of `lanes` clients.
    pub fn outbox(self, dir: &Path, lanes: usize) -> Bounds {
        let disk_bytes = self.outbox_bytes.unwrap_or_else(|| disk_bytes_default(dir, self.bytes / lanes.max(1) as u64));
        Bounds { disk_bytes, memory_bytes: self.sixteenths(2, lanes) }
    }

    /// Memory of the files of each of `lanes` clients.
    pub fn files_bytes(self, lanes: usize) -> usize {
        self.sixteenths(2, lanes)
    }

    /// Memory of each of `listeners` for syslog, pushes, OTLP and Docker's API.
    pub fn listener_bytes(self, listeners: usize) -> usize {
        self.sixteenths(3, listeners)
    }

    pub fn scrapes_bytes(self) -> u64 {
        self.sixteenths(3, 1) as u64
    }

    fn sixteenths(self, count: u64, parts: usize) -> usize {
        usize::try_from(self.bytes / 16 * count).unwrap_or(usize::MAX) / parts.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_follows_the_cgroup_and_more_parts_take_no_more() {
        let mib = |memory, limit_mib: u64| {
            Budget::new(&Options { memory, ..Options::default() }, limit_mib << 20).map(|budget| budget.bytes >> 20)
        };
        assert_eq!([128, 16, 64_000].map(|limit| mib(None, limit).unwrap()), [128, 32, 256]);
        assert_eq!(mib(Some(1 << 30), 128).unwrap(), 1024);
        let refused = mib(Some(128), 128).unwrap_err().to_string();
        assert_eq!(refused, "--memory is 128 B, but the agent needs 32.0 MiB or more");

        let budget = Budget { bytes: 128 << 20, outbox_bytes: Some(1 << 20) };
        for count in [1, 2, 4] {
            let lane = budget.outbox(Path::new(""), count).memory_bytes + budget.files_bytes(count);
            assert_eq!((lane + budget.listener_bytes(count)) * count + budget.scrapes_bytes() as usize, 80 << 20);
        }
    }
}
