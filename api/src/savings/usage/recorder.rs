//! Stores this node's tables hourly and at a stop. Those that a stop cannot store wait in a file for the next start.
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join;
use futures::{FutureExt, StreamExt, stream};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tracing::{debug, warn};
use xxhash_rust::xxh3::xxh3_64;

use super::{observes, stored};
use crate::state::Api;
use crate::state::notes::HOUR_MS;
use crate::state::notes::table::Sheet;

const FILE: &str = "usage.state";
/// Magic number and version of the file (`docs/formats/usage.md`).
const HEAD: &[u8] = b"TRNU\x01";
const EVERY: Duration = Duration::from_millis(HOUR_MS as u64);
const RETRY_PAUSE: Duration = Duration::from_secs(300);
/// Delay of the first table of a tenant that was idle.
const FIRST_AFTER: Duration = Duration::from_secs(300);
/// Time in which new queries gather for one batch.
const PARSE_AFTER: Duration = Duration::from_secs(1);
/// First pause between two looks at the feature level. It doubles up to [`RETRY_PAUSE`].
const LEVEL_PAUSE: Duration = Duration::from_millis(50);
/// Longest wait of a stop for the shards, which have no majority if the whole cluster stops.
const SHARDS_PATIENCE: Duration = Duration::from_millis(300);
const DISK_PATIENCE: Duration = Duration::from_secs(2);
const TENANTS_AT_A_TIME: usize = 16;

/// Tables by tenant.
type Left = BTreeMap<String, Sheet>;

/// The task that fills and stores the tables.
#[derive(Debug)]
pub struct Recorder {
    api: Api,
    file: PathBuf,
    task: JoinHandle<()>,
}

impl Recorder {
    pub fn start(api: &Api, data_dir: &Path) -> Self {
        let file = data_dir.join(FILE);
        match std::fs::read(&file).and_then(|bytes| decode(&bytes)) {
            Ok(left) => left.into_iter().for_each(|(tenant, sheet)| api.notes().inherit(&tenant, sheet, api.now_ms())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                warn!(%error, file = %file.display(), "the usage report lacks the reads before the last stop")
            }
        }
        let task = tokio::spawn(join(parse_batches(api.clone()), run(api.clone(), file.clone())).map(drop));
        Self { api: api.clone(), task, file }
    }

    /// Stores the last tables. Call it once the listeners are closed.
    pub async fn stop(self) {
        let Self { api, file, task } = self;
        task.abort();
        drop(task.await);
        if !observes(&api) {
            return;
        }
        let mut left = Left::new();
        if timeout(SHARDS_PATIENCE, store_all(&api, false)).await != Ok(true) {
            for tenant in api.notes().tenants() {
                let sheet = api.notes().sheet(&tenant, api.now_ms(), false);
                left.insert(tenant, sheet);
            }
        }
        replace(file, left).await;
    }
}

async fn parse_batches(api: Api) {
    loop {
        api.notes().queued.notified().await;
        sleep(PARSE_AFTER).await;
        let api = api.clone();
        drop(spawn_blocking(move || api.notes().parse_queue()).await);
    }
}

async fn run(api: Api, file: PathBuf) {
    let mut pause = LEVEL_PAUSE;
    while !observes(&api) {
        sleep(pause).await;
        pause = RETRY_PAUSE.min(pause * 2);
    }
    // Nodes that start together would each write the same summaries.
    pause = EVERY - RETRY_PAUSE.mul_f64(rand::random());
    loop {
        open_runs(&api, Instant::now() + pause).await;
        if !store_all(&api, true).await {
            pause = RETRY_PAUSE;
            continue;
        }
        pause = EVERY;
        replace(file.clone(), Left::new()).await;
        for tenant in api.notes().tenants() {
            if let Err(error) = stored::summarise(&api, &tenant).await {
                warn!(%error, %tenant, "tables of usage are not summarised; the next try is in an hour");
            }
        }
    }
}

/// Stores the first reads of tenants early, up to a time. A report then notices a kill.
async fn open_runs(api: &Api, until: Instant) {
    while Instant::now() < until && timeout_at(until, api.notes().news.notified()).await.is_ok() {
        sleep_until(until.min(Instant::now() + FIRST_AFTER)).await;
        for tenant in api.notes().new_tenants() {
            if !store(api, tenant, true).await {
                break;
            }
        }
    }
}

/// Returns whether all tables are stored. The others stay in memory.
pub(super) async fn store_all(api: &Api, goes_on: bool) -> bool {
    let writes: Vec<_> = api.notes().tenants().into_iter().map(|tenant| store(api, tenant, goes_on)).collect();
    !stream::iter(writes).buffer_unordered(TENANTS_AT_A_TIME).collect::<Vec<_>>().await.contains(&false)
}

async fn store(api: &Api, tenant: String, goes_on: bool) -> bool {
    let sheet = api.notes().sheet(&tenant, api.now_ms(), goes_on);
    let outcome = stored::write(api, &tenant, stored::TABLE, &sheet).await;
    match &outcome {
        Ok(_) => api.notes().forget(&tenant, &sheet, api.now_ms()),
        // No later try could store it either.
        Err(_) if api.health().is_deleted(&tenant) => api.notes().discard(&tenant),
        Err(error) => debug!(%error, %tenant, "a table of usage is not stored yet"),
    }
    outcome.is_ok()
}

fn encode(left: &Left) -> io::Result<Vec<u8>> {
    let json = serde_json::to_vec(left)?;
    Ok([HEAD, &xxh3_64(&json).to_le_bytes(), &json].concat())
}

fn decode(bytes: &[u8]) -> io::Result<Left> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    let rest = bytes.strip_prefix(HEAD).ok_or_else(|| invalid("unknown magic number or version"))?;
    let checked = rest.split_first_chunk().filter(|(sum, json)| u64::from_le_bytes(**sum) == xxh3_64(json));
    Ok(serde_json::from_slice(checked.ok_or_else(|| invalid("wrong checksum"))?.1)?)
}

/// Writes the file, or removes it if nothing is left. Half a file fails its checksum, and claims no observed time.
async fn replace(file: PathBuf, left: Left) {
    let change = move || -> io::Result<()> {
        match left.is_empty() {
            true if file.exists() => std::fs::remove_file(file),
            true => Ok(()),
            false => std::fs::write(file, encode(&left)?),
        }
    };
    if let Ok(Ok(Err(error))) = timeout(DISK_PATIENCE, spawn_blocking(change)).await {
        warn!(%error, file = FILE, "the usage report may lack the last reads of this node");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_its_format_and_all_damage_is_noticed() {
        let fixture = include_bytes!("../../../tests/fixtures/usage-v1.state");
        assert_eq!(decode(fixture).unwrap()["t"].notes[0].count, 60);
        for at in 0..fixture.len() {
            let mut flipped = *fixture;
            flipped[at] ^= 1;
            assert!(decode(&flipped).is_err() && decode(&fixture[..at]).is_err(), "{at}");
        }
    }
}
