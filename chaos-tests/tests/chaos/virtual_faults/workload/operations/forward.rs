//! Forwards samples to a mock. It must receive every sample that was stored in time.
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tokio::time::sleep;
use trine_actors::Cluster;
use trine_protocol::remote_write::WriteRequest;
use trine_protocol::snappy;
use trine_store::registers::PROGRESS_TAG;
use trine_test_kit::mock::{Mock, reply};

use crate::virtual_faults::stage::{NODES, Stage};
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::world::{PAUSE, World, need, text};
use crate::virtual_time::TENANT;

pub(crate) const DELAY_MS: i64 = 2000;
/// The clocks of the test and of the nodes differ by some ticks.
const MARGIN_MS: i64 = 200;

pub(super) fn is_in_time(sample_ms: i64, stored_ms: i64) -> bool {
    stored_ms + MARGIN_MS < sample_ms + DELAY_MS
}

#[derive(Default)]
struct State {
    is_down: bool,
    /// The value and the time of each accepted sample.
    samples: BTreeSet<(u32, i64)>,
}

pub(crate) struct Receiver {
    state: Arc<Mutex<State>>,
    _mock: Mock,
}

impl Receiver {
    /// Starts the mock, and names it in the nodes' files.
    pub(crate) fn start(stage: &mut Stage) -> Self {
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        let mock = Mock::start_on_runtime(move |request| {
            let message: WriteRequest = snappy::message(&request.body, 1 << 20).unwrap();
            let mut state = shared.lock().unwrap();
            if state.is_down {
                return reply(503, &[], "down");
            }
            let samples = message.timeseries.iter().flat_map(|series| &series.samples);
            state.samples.extend(samples.map(|sample| (sample.value as u32, sample.timestamp)));
            reply(200, &[], "")
        });
        let file = stage.dir.path().join("prometheus.yml");
        let queue = "{batch_send_deadline: 2s, min_backoff: 500ms, max_backoff: 1s}";
        std::fs::write(&file, format!("remote_write:\n- url: {}/write\n  queue_config: {queue}\n", mock.url)).unwrap();
        for config in &mut stage.configs {
            config.ruler.config_file = Some(file.clone());
            config.ruler.tenant = TENANT.to_owned();
        }
        Self { state, _mock: mock }
    }

    /// Returns once each shard has a position. A restart before that may skip samples.
    pub(crate) async fn enable(world: &World) -> Option<()> {
        let delay = format!("{DELAY_MS}ms");
        world.set(None, &[("remote_write.enabled", "true"), ("remote_write.delay", delay.as_str())]).await?;
        until_sent(world, 0).await
    }

    pub(crate) fn set_down(&self, is_down: bool) {
        self.state.lock().unwrap().is_down = is_down;
    }

    pub(crate) async fn check(&self, world: &World, client: &Client) -> Option<()> {
        let last_ms = client.model.borrow().items.last().unwrap().sample_ms;
        until_sent(world, last_ms).await?;
        let received = self.state.lock().unwrap().samples.clone();
        let model = client.model.borrow();
        let written: BTreeSet<(u32, i64)> = model.items.iter().map(|item| (item.number, item.sample_ms)).collect();
        world.demand(
            received.is_subset(&written),
            Wrong::Altered,
            &format!("forwarded {received:?} of {written:?}"),
        )?;
        let lost = Vec::from_iter(written.difference(&received).filter(|sample| model.due_samples.contains(&sample.0)));
        world.count("checked forwarded samples", model.due_samples.len());
        world.demand(lost.is_empty(), Wrong::NotForwarded, &format!("the receiver lacks the samples {lost:?}"))
    }
}

/// Waits until each shard claims to have sent its samples up to a time.
async fn until_sent(world: &World, time_ms: i64) -> Option<()> {
    for shard in 0..world.meta().shards.len() as u32 {
        let has_sent = async || {
            sleep(PAUSE).await;
            let mut positions = Vec::new();
            for node in 0..NODES {
                positions.push(world.stage.ask(node, |node| position_ms(node, shard)).await);
            }
            need(positions.iter().flatten().any(|sent_ms| *sent_ms >= time_ms), (shard, time_ms, &positions))
        };
        world.stage.until("forwarding catches up", has_sent).await?;
    }
    Some(())
}

/// Reads the register of `docs/formats/forwarding.md`. Only the leader answers.
async fn position_ms(node: Cluster, shard: u32) -> Result<i64, String> {
    let registers = node.registers().read(shard, &[PROGRESS_TAG, 1]).await.map_err(text)?;
    let register = registers.first().ok_or("no position")?;
    Ok(i64::from_le_bytes(register.value[1..9].try_into().unwrap()))
}
