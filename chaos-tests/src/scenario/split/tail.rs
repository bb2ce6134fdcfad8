//! One live tail of the lines of a run. It never connects again, so it must outlast every split.
use std::net::SocketAddr;

use futures::StreamExt;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::PATIENCE;
use crate::client::{Answer, Client, chain};
use crate::error::{Error, Result};
use crate::fact::{Run, Signal};
use crate::oracle::Complaint;
use crate::writers::Ledger;

/// An open tail. It ends when this is dropped.
pub(super) struct Tail {
    /// Numbers of the lines so far. Dropped lines and the end of the tail count as altered.
    received: watch::Receiver<Answer>,
    _task: JoinSet<()>,
}

impl Tail {
    pub(super) async fn open(client: &Client, at: SocketAddr, run: &Run) -> Result<Self> {
        let url = format!("http://{at}/loki/api/v1/tail");
        let query = format!(r#"{{app="chaos", run="{}"}}"#, run.name);
        let request = client
            .http()
            .get(&url)
            .query(&[("query", query), ("start", format!("{}000000", run.time_ms(0) - 1))])
            .header("connection", "Upgrade")
            .header("upgrade", "websocket")
            .header("sec-websocket-version", "13")
            .header("sec-websocket-key", generate_key());
        let upgraded = async { request.send().await?.error_for_status()?.upgrade().await }.await;
        let upgraded = upgraded.map_err(|error| Error::Request { url, reason: chain(&error) })?;
        let (sender, received) = watch::channel(Answer::default());
        let mut task = JoinSet::new();
        task.spawn(follow(WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await, sender));
        Ok(Self { received, _task: task })
    }

    /// Waits for every acknowledged line, and requires that each came once. Returns their number.
    pub(super) async fn finish(mut self, ledger: &Ledger) -> Result<usize> {
        let judge = |answer: &Answer| ledger.oracle().check(Signal::Logs, 0..ledger.run.taken(Signal::Logs), answer);
        let is_final = |answer: &Answer| {
            !answer.altered.is_empty()
                || !judge(answer).iter().any(|complaint| matches!(complaint, Complaint::Lost { .. }))
        };
        // The judgement below names the lines that have not come in time.
        drop(tokio::time::timeout(PATIENCE, self.received.wait_for(is_final)).await);
        let answer = self.received.borrow();
        let mut complaints = judge(&answer);
        complaints.sort_by_key(|complaint| !matches!(complaint, Complaint::Altered { .. }));
        if complaints.is_empty() {
            Ok(answer.numbers.len())
        } else {
            Err(Error::Facts { node: "a tail".into(), complaints })
        }
    }
}

async fn follow(mut socket: WebSocketStream<reqwest::Upgraded>, received: watch::Sender<Answer>) {
    loop {
        match socket.next().await {
            Some(Ok(Message::Text(frame))) => received.send_modify(|answer| note(&frame, answer)),
            Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
            end => return received.send_modify(|answer| answer.altered.push(format!("the tail ended: {end:?}"))),
        }
    }
}

fn note(frame: &str, answer: &mut Answer) {
    let frame: Value = serde_json::from_str(frame).unwrap_or_default();
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    answer.altered.extend(items(&frame["dropped_entries"]).iter().map(|dropped| format!("dropped {dropped}")));
    for entry in items(&frame["streams"]).iter().flat_map(|stream| items(&stream["values"])) {
        let number = entry[1].as_str().and_then(|line| line.strip_prefix("fact=")?.split(' ').next()?.parse().ok());
        match number {
            Some(number) => answer.numbers.push(number),
            None => answer.altered.push(entry.to_string()),
        }
    }
}
