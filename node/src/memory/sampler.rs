//! Samples the memory of the process for the [`Valve`]. It has its own thread, because runtimes lag under overload.
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use tracing::{info, warn};
use trine_actors::host::budget::Budget;
use trine_actors::host::valve::{Stage, Valve};
use trine_agent::memory::known_limit_bytes;
use trine_api::Api;

/// Interval at which writes get a new reserve, and the limit is read again. A container can be resized while it runs.
const RENEW_EVERY: Duration = Duration::from_secs(5);

/// Starts the thread. It ends when the result is dropped.
pub(crate) fn start(budget: Arc<Budget>, api: Api) -> std::io::Result<mpsc::Sender<()>> {
    let (running, stop) = mpsc::channel();
    std::thread::Builder::new().name("trine-memory".into()).spawn(move || sample(&budget, &api, &stop))?;
    Ok(running)
}

fn sample(budget: &Budget, api: &Api, stop: &mpsc::Receiver<()>) {
    let (Some(mut used_bytes), Some(mut limit_bytes)) = (read_used_bytes(), known_limit_bytes()) else {
        info!("the system does not tell the memory use or its limit, so only the shares of the budget bound it");
        return;
    };
    let start = Instant::now();
    let mut renewed = start;
    let mut valve = Valve::default();
    let mut before = Stage::Open;
    while stop.recv_timeout(Valve::pause(used_bytes, limit_bytes)) == Err(RecvTimeoutError::Timeout) {
        // A read fails while the process has no free descriptor. The last value then stands.
        used_bytes = read_used_bytes().unwrap_or(used_bytes);
        if renewed.elapsed() >= RENEW_EVERY {
            renewed = Instant::now();
            limit_bytes = known_limit_bytes().unwrap_or(limit_bytes);
            budget.renew_write_reserve();
        }
        let stage = valve.observe(start.elapsed(), used_bytes, limit_bytes);
        if stage == before {
            continue;
        }
        budget.set_stage(stage);
        api.set_tails_narrow(stage >= Stage::Searches);
        if stage > before {
            warn!(?stage, used_bytes, limit_bytes, "memory is nearly full, so large tenants yield; add memory");
        } else {
            info!(?stage, used_bytes, limit_bytes, "memory pressure has eased");
        }
        before = stage;
    }
}

fn read_used_bytes() -> Option<u64> {
    anonymous_bytes(&std::fs::read_to_string("/proc/self/status").ok()?)
}

/// Resident memory without the pages of files, which the kernel can take back.
fn anonymous_bytes(status: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    value.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_files_do_not_count() {
        assert_eq!(anonymous_bytes("VmRSS:\t  90 kB\nRssAnon:\t  24 kB\nRssFile:\t  66 kB\n"), Some(24 << 10));
        assert_eq!(anonymous_bytes("VmRSS:\t  90 kB\n"), None);
    }
}
