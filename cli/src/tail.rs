//! `trine tail`: the lines of a log query as they arrive.
use clap::Args;
use futures::StreamExt;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value as Json;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;
use trine_query::logql;
use trine_query::logql::ast::Expr;
use trine_store::index::MatchOp;

use super::out;
use super::query::lines::{CATEGORIZE, Line};
use crate::client::connection::Connection;
use crate::client::runtime;
use crate::error::Error;
use crate::moment::{Moment, now_ms};

const TAIL_EXAMPLES: &str = r#"Examples:
  trine tail '{app="shop"}'
  # in order over all pods
  trine tail '{namespace="prod"} | json | status >= 500' --delay-s 2
  trine tail '{service_name="trine"}' --tenant trine  # the nodes' own logs

The node ends a tail after one hour."#;

#[derive(Debug, Args)]
#[command(after_help = TAIL_EXAMPLES)]
pub struct TailFlags {
    /// Log query.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: Connection,
    /// Time of the oldest line to show.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// Number of stored lines to show first.
    #[arg(long, default_value_t = 10)]
    pub(crate) limit: usize,
    /// Seconds for which lines wait, so that late ones come in order.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=5))]
    pub(crate) delay_s: u8,
    /// Print the frames of Loki's API, one in each line.
    #[arg(long)]
    pub(crate) json: bool,
}

pub fn run(flags: &TailFlags) -> Result<(), Error> {
    runtime()?.block_on(follow(flags))
}

async fn follow(flags: &TailFlags) -> Result<(), Error> {
    let Expr::Log(log) = logql::parse(&flags.query).map_err(|error| Error::Query(error.to_string()))? else {
        return Err(Error::Query("a tail needs a log query; use `trine query logql` for metrics".into()));
    };
    let is_selected = |name: &str| log.matchers.iter().any(|matcher| matcher.op == MatchOp::Eq && matcher.name == name);
    let mut socket = WebSocketStream::from_raw_socket(connect(flags).await?, Role::Client, None).await;
    loop {
        let text = match socket.next().await {
            Some(Ok(Message::Text(text))) => text,
            Some(Ok(Message::Close(Some(close)))) => {
                return Err(Error::Query(format!("the node ended the tail: {}", printable(&close.reason))));
            }
            Some(Ok(_)) => continue,
            None | Some(Err(_)) => return Err(Error::Query("the connection ended; the node may have stopped".into())),
        };
        let frame: Json = serde_json::from_str(&text).map_err(|e| Error::Query(format!("a frame is no JSON: {e}")))?;
        if flags.json {
            out::line(&frame)?;
            continue;
        }
        let lines = Line::all_of(&frame["streams"]);
        out::styled(lines.iter().map(|line| line.show(|name, _| !is_selected(name))).collect::<String>())?;
        if let Some(dropped) = frame["dropped_entries"].as_array() {
            out::note(format_args!(
                "warning: {} or more were dropped; narrow the query",
                counted(dropped.len(), "line[s]")
            ))?;
        }
    }
}

/// Adds the headers that ask for a WebSocket.
pub(crate) fn with_upgrade(request: RequestBuilder) -> RequestBuilder {
    request
        .header("connection", "Upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-version", "13")
        .header("sec-websocket-key", generate_key())
}

async fn connect(flags: &TailFlags) -> Result<reqwest::Upgraded, Error> {
    let client = flags.node.client()?;
    let parameters = [
        ("query", flags.query.clone()),
        ("start", format!("{}000000", flags.start.resolve(now_ms()))),
        ("limit", flags.limit.to_string()),
        ("delay_for", flags.delay_s.to_string()),
    ];
    let request =
        client.request(Method::GET, "/loki/api/v1/tail").query(&parameters).header(CATEGORIZE.0, CATEGORIZE.1);
    let unreachable = |error| Error::Query(client.unreachable(&error));
    let reply = with_upgrade(request).send().await.map_err(unreachable)?;
    match reply.status() {
        StatusCode::SWITCHING_PROTOCOLS => reply.upgrade().await.map_err(unreachable),
        status => {
            let text = reply.text().await.map_err(unreachable)?;
            Err(Error::Query(format!("{} answered {status}: {}", client.url, printable(text.trim()))))
        }
    }
}
