//! Clients that write samples and log lines through any node, and read each one back at once through any node.
//!
//! A key is a series or a stream, so it lies in one shard. The history has one read for each key of an answer. An
//! incomplete answer is thus judged for the shards that it has, which shows the stale reads of an isolated leader.
use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::sleep;
use trine_actors::Cluster;
use trine_chaos_tests::client::{Answer, Outcome};
use trine_chaos_tests::fact::{Batch, Signal};
use trine_chaos_tests::nemesis::history::What;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::promql::{self, InstantQuery, LOOKBACK_MS_DEFAULT, Value};
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::{self, Labels};
use trine_store::part::{MetricsPartBuilder, RowsPartBuilder};

use super::stage::{NODES, Stage};
use crate::virtual_time::{TENANT, query_context};

const SIGNALS: [Signal; 2] = [Signal::Metrics, Signal::Logs];
/// Keys of each signal.
const KEYS: u64 = 7;
/// The n-th write has the time `BASE_MS + n` and the content `n`. Its number in the history is `key * KEY_SPAN + n`.
const BASE_MS: i64 = 1_700_000_000_000;
const KEY_SPAN: u64 = 1_000_000;
const NS_PER_MS: i64 = 1_000_000;
/// Time between two new writes. They do not wait for each other.
const PACE: Duration = Duration::from_millis(100);
/// A time without new writes, in which groups fall asleep and their leases run out.
const REST: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Earlier writes that the read after a write asks for.
const WINDOW: u64 = 100;

pub(super) struct Clients {
    stage: Rc<Stage>,
    rng: RefCell<StdRng>,
    begun: Cell<u64>,
    acknowledged: Cell<u64>,
}

impl Clients {
    /// Starts clients that run until the test ends. With `rests`, they are quiet for a quarter of the time.
    pub(super) fn start(stage: Rc<Stage>, seed: u64, rests: bool) -> Rc<Self> {
        let rng = RefCell::new(StdRng::seed_from_u64(seed));
        let clients = Rc::new(Self { stage, rng, begun: Cell::new(0), acknowledged: Cell::new(0) });
        let running = clients.clone();
        spawn_local(async move {
            loop {
                spawn_local(running.clone().write_and_read());
                let is_resting = rests && running.rng.borrow_mut().random_ratio(1, 90);
                sleep(if is_resting { REST } else { PACE }).await;
            }
        });
        clients
    }

    pub(super) async fn until_each_key_is_written(&self) -> Option<()> {
        let is_written = async || if self.acknowledged.get() >= 2 * KEYS { Ok(()) } else { Err(self.summary()) };
        self.stage.until("each key is written", is_written).await
    }

    /// Waits until each node has acknowledged a write, and given complete answers about all writes.
    pub(super) async fn until_each_node_serves(&self) -> Option<()> {
        let serves = async |node| {
            self.write(node, self.next()).await?;
            try_join_all(SIGNALS.map(|signal| self.read(node, signal, 0))).await
        };
        self.stage.until("each node serves", async || try_join_all((0..NODES).map(&serves)).await.map(drop)).await
    }

    pub(super) fn summary(&self) -> String {
        format!("{} of {} writes are acknowledged", self.acknowledged.get(), self.begun.get())
    }

    fn next(&self) -> u64 {
        self.begun.replace(self.begun.get() + 1)
    }

    fn any_node(&self) -> usize {
        self.rng.borrow_mut().random_range(0..NODES)
    }

    async fn write_and_read(self: Rc<Self>) {
        let n = self.next();
        while self.write(self.any_node(), n).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        // The checker demands only the writes that were acknowledged strictly before a read.
        sleep(Duration::from_millis(1)).await;
        // A read may fail during a fault.
        drop(self.read(self.any_node(), signal_of(n), n.saturating_sub(WINDOW)).await);
    }

    async fn write(&self, node: usize, n: u64) -> Result<(), String> {
        let history = &self.stage.history;
        let begun = history.now();
        let batch = Batch { signal: signal_of(n), first: n % KEYS * KEY_SPAN + n, count: 1 };
        // The history is judged while writes are on their way, and a read may see them.
        history.note(begun, node, What::Write { batch, outcome: Outcome::Unknown { reason: "sent".into() } });
        self.stage.ask(node, |node| store(node, n)).await?;
        history.note(begun, node, What::Write { batch, outcome: Outcome::Acknowledged });
        self.acknowledged.set(self.acknowledged.get() + 1);
        Ok(())
    }

    /// Reads the writes from `first` on. Fails unless the answer is complete.
    async fn read(&self, node: usize, signal: Signal, first: u64) -> Result<(), String> {
        let begun = self.stage.history.now();
        let asked = first..self.begun.get();
        let (rows, warnings) = match signal {
            Signal::Metrics => self.stage.ask(node, |node| samples(node, asked.clone())).await?,
            _ => self.stage.ask(node, |node| lines(node, asked.clone())).await?,
        };
        let mut answers = vec![Answer::default(); KEYS as usize];
        for Row { key, time_ms, content } in rows {
            let n = (time_ms - BASE_MS) as u64;
            let answer = &mut answers[key as usize];
            answer.numbers.push(key * KEY_SPAN + n);
            answer.altered.extend((content != n.to_string()).then(|| format!("{content} in place of {n}")));
        }
        for (key, answer) in (0..).zip(answers).filter(|(_, answer)| warnings.is_empty() || !answer.numbers.is_empty())
        {
            let numbers = key * KEY_SPAN + asked.start..key * KEY_SPAN + asked.end;
            self.stage.history.note(begun, node, What::Read { signal, numbers, answer: Ok(answer) });
        }
        if warnings.is_empty() { Ok(()) } else { Err(warnings.join("; ")) }
    }
}

fn signal_of(n: u64) -> Signal {
    SIGNALS[n as usize % SIGNALS.len()]
}

fn time_ms(n: u64) -> i64 {
    BASE_MS + n as i64
}

async fn store(node: Cluster, n: u64) -> Result<(), String> {
    let is_sample = signal_of(n) == Signal::Metrics;
    let name = if is_sample { "__name__" } else { "app" };
    let labels = Labels::from_pairs([(name, "chaos"), ("key", &(n % KEYS).to_string())]).unwrap();
    let hash = key_hash(TENANT, labels.as_bytes());
    let part = if is_sample {
        let mut part = MetricsPartBuilder::new(TENANT);
        let series = part.series(hash, labels.as_bytes());
        part.floats(series, [(time_ms(n), (n as f64).to_bits())].into_iter());
        part.finish()
    } else {
        let mut part = RowsPartBuilder::new(model::Signal::Logs, TENANT);
        let stream = part.stream(hash, labels.as_bytes());
        part.row(stream, time_ms(n) * NS_PER_MS, n.to_string().as_bytes(), std::iter::empty());
        part.finish()
    };
    let parts = vec![(node.shard_of(slot_of_hash(hash)), part.into())];
    node.write(parts).await.map(drop).map_err(|error| error.to_string())
}

/// A sample or a line of an answer.
struct Row {
    key: u64,
    time_ms: i64,
    content: String,
}

impl Row {
    fn new(labels: &Labels, time_ms: i64, content: String) -> Self {
        Self { key: labels.get("key").unwrap().parse().unwrap(), time_ms, content }
    }
}

/// Returns the samples of these writes, and the warnings.
async fn samples(node: Cluster, asked: Range<u64>) -> Result<(Vec<Row>, Vec<String>), String> {
    let query = format!("chaos[{}ms]", asked.end - asked.start);
    let query = InstantQuery { query, time_ms: time_ms(asked.end - 1), lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
    let answer = promql::instant(&node.scatter(), &query_context(READ_TIMEOUT), &query).await;
    let answer = answer.map_err(|error| error.to_string())?;
    let Value::Matrix(matrix) = answer.value else { panic!("a range selector gives a matrix") };
    let rows =
        matrix.iter().flat_map(|s| s.points.iter().map(|(at, value)| Row::new(&s.labels, *at, value.to_string())));
    Ok((rows.collect(), answer.warnings))
}

/// Returns the lines of these writes, and the warnings.
async fn lines(node: Cluster, asked: Range<u64>) -> Result<(Vec<Row>, Vec<String>), String> {
    let query = LogQuery {
        query: r#"{app="chaos"}"#.to_owned(),
        start_ns: time_ms(asked.start) * NS_PER_MS,
        end_ns: time_ms(asked.end) * NS_PER_MS,
        step_ms: 1000,
        interval_ns: 0,
        limit: 5000,
        direction: Direction::Forward,
    };
    let answer = logql::query_range(&node.scatter(), &query_context(READ_TIMEOUT), &query).await;
    let answer = answer.map_err(|error| error.to_string())?;
    let LogValue::Streams(streams) = answer.value else { panic!("a selector gives streams") };
    let rows = streams
        .iter()
        .flat_map(|s| s.entries.iter().map(|e| Row::new(&s.labels, e.time_ns / NS_PER_MS, e.line.clone())));
    Ok((rows.collect(), answer.warnings))
}
