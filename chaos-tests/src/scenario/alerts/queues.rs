//! Queues with a fill level, and an agent that reports the levels to the cluster by remote write.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;

use crate::fact::now_ms;

/// Interval between two reports.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// Time limit for one node. A dead one refuses at once.
const PATIENCE: Duration = Duration::from_secs(10);

/// Fill level of each queue, from 0 to 1.
type Levels = Arc<Mutex<BTreeMap<String, f64>>>;

/// Queues whose levels are reported until this is dropped.
#[derive(Debug)]
pub(super) struct Queues {
    levels: Levels,
    task: JoinHandle<()>,
}

impl Queues {
    pub(super) fn start(nodes: Vec<SocketAddr>) -> Self {
        let levels = Levels::default();
        let task = tokio::spawn(report(nodes, levels.clone()));
        Self { levels, task }
    }

    pub(super) fn set(&self, queue: &str, level: f64) {
        self.levels.lock().unwrap_or_else(PoisonError::into_inner).insert(queue.to_owned(), level);
    }
}

impl Drop for Queues {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn report(nodes: Vec<SocketAddr>, levels: Levels) {
    let http = crate::client::http();
    let mut ticks = tokio::time::interval(REPORT_EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let levels = levels.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let time_ms = now_ms();
        let series = |(queue, level): (&String, &f64)| {
            TimeSeries::of(&[("__name__", "queue_fill_ratio"), ("queue", queue)], *level, time_ms)
        };
        let body = snappy::body(&WriteRequest::of(levels.iter().map(series).collect()));
        let mut troubles = Vec::new();
        for node in &nodes {
            let request = http.post(format!("http://{node}/api/v1/write")).timeout(PATIENCE).body(body.clone());
            let request = request.header("content-type", "application/x-protobuf").header("content-encoding", "snappy");
            match request.send().await.and_then(reqwest::Response::error_for_status) {
                Ok(_) => break,
                Err(error) => troubles.push(error),
            }
        }
        if troubles.len() == nodes.len() {
            eprintln!("no node took the levels of the queues: {troubles:?}");
        }
    }
}
