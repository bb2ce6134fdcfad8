//! The delay from the acknowledgement of a line to its arrival in a tail that is already open.
use std::time::{Duration, Instant};

use futures::StreamExt;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::super::super::tail::with_upgrade;
use super::super::load::Signal;
use super::super::logs::one_line;
use super::super::target::{Kind, Target};
use super::{QUERY_TIMEOUT, QueryTime, VISIBLE_PATIENCE, write};
use crate::client::Http;
use crate::error::{Error, chain};
use crate::moment::now_ns;

const NAME: &str = "acknowledged to tail";
const LINES: u32 = 9;
/// Line that shows that the tail works, and the time after which it is sent again.
const FIRST_LINE: &str = "first tailed line";
const FIRST_PATIENCE: Duration = Duration::from_secs(3);
/// Growth of the pause before each line. Peers look for new lines by a timer, and equal pauses would meet one phase of it.
const PAUSE_STEP: Duration = Duration::from_millis(110);

/// An open tail.
enum Tail {
    /// Loki's API.
    Socket(Box<WebSocketStream<reqwest::Upgraded>>),
    /// The endless answer of VictoriaLogs.
    Body(Box<reqwest::Response>),
}

/// Times single lines of one stream. The time has no results if a line does not arrive.
pub(super) async fn delay(client: &reqwest::Client, target: &Target) -> Result<QueryTime, Error> {
    let probe = format!("t{}", now_ns());
    let labels = format!("{{probe=\"{probe}\"}}");
    let mut tail = Tail::open(target, &probe).await?;
    // A server may still be starting the tail, and Loki then misses a line.
    let deadline = Instant::now() + VISIBLE_PATIENCE;
    while Instant::now() < deadline {
        write(client, target, Signal::Logs, one_line(&labels, now_ns(), FIRST_LINE)?).await?;
        if let Ok(arrived) = tokio::time::timeout(FIRST_PATIENCE, tail.wait_for(FIRST_LINE)).await {
            arrived?;
            break;
        }
    }
    let mut took = Vec::new();
    for nth in 1..=LINES {
        tokio::time::sleep(PAUSE_STEP * nth).await;
        let line = format!("tailed line {nth} of {LINES}");
        write(client, target, Signal::Logs, one_line(&labels, now_ns(), &line)?).await?;
        let acknowledged = Instant::now();
        match tokio::time::timeout(VISIBLE_PATIENCE, tail.wait_for(&line)).await {
            Ok(arrived) => arrived?,
            Err(_) => return Ok(QueryTime::of(NAME, vec![VISIBLE_PATIENCE], 0)),
        }
        took.push(acknowledged.elapsed());
    }
    Ok(QueryTime::of(NAME, took, 1))
}

impl Tail {
    /// Follows the stream whose label `probe` has this value, through the first node.
    async fn open(target: &Target, probe: &str) -> Result<Self, Error> {
        let base = target.bases.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
        let client = Http::signed_in(&target.sign_in).build()?;
        let get = |path: &str, query: String| {
            let url = reqwest::Url::parse_with_params(&format!("{base}{path}"), [("query", query)]);
            url.map(|url| client.get(url)).map_err(|e| Error::Bench(format!("tail {base}: {e}")))
        };
        let request = match target.kind {
            // A filter by stream would miss the new stream for some seconds, because VictoriaLogs caches its result.
            Kind::VictoriaLogs => get("/select/logsql/tail", format!("probe:={probe}"))?,
            _ => with_upgrade(get("/loki/api/v1/tail", format!("{{probe=\"{probe}\"}}"))?),
        };
        let reply = tokio::time::timeout(QUERY_TIMEOUT, request.send()).await.map_err(|e| failed(&e))?;
        let reply = reply.and_then(reqwest::Response::error_for_status).map_err(|e| failed(&e))?;
        if target.kind == Kind::VictoriaLogs {
            return Ok(Self::Body(Box::new(reply)));
        }
        let upgraded = reply.upgrade().await.map_err(|e| failed(&e))?;
        Ok(Self::Socket(Box::new(WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await)))
    }

    /// Reads until `line` has arrived.
    async fn wait_for(&mut self, line: &str) -> Result<(), Error> {
        let mut received = Vec::new();
        while !String::from_utf8_lossy(&received).contains(line) {
            let bytes = match self {
                Self::Socket(socket) => {
                    socket.next().await.transpose().map_err(|e| failed(&e))?.map(Message::into_data)
                }
                Self::Body(reply) => reply.chunk().await.map_err(|e| failed(&e))?,
            };
            received.extend_from_slice(&bytes.ok_or_else(|| Error::Bench("the server ended the tail".into()))?);
        }
        Ok(())
    }
}

fn failed(error: &dyn std::error::Error) -> Error {
    Error::Bench(format!("follow a tail: {}", chain(error)))
}
