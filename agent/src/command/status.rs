//! `trine agent status`: the state of a running agent, as tables.
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use trine_collect::config::HttpClientConfig;
use trine_collect::http::{HttpClient, HttpLimits};
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::size::short;

use super::flags::StatusFlags;
use super::print;
use crate::error::Error;
use crate::status::{ClientState, Loss, SourceState, Status};

const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(30), answer_bytes_max: 256 << 20 };

/// Characters of a position that a table shows. A cursor of the journal is longer.
const POSITION_CHARS_MAX: usize = 24;

pub(super) async fn run(flags: &StatusFlags) -> Result<(), Error> {
    let status = fetch(&flags.address).await?;
    print(&if flags.json { format!("{:#}\n", serde_json::json!(status)) } else { tables(status) })
}

async fn fetch(address: &str) -> Result<Status, Error> {
    let scheme = if address.contains("://") { "" } else { "http://" };
    let url = format!("{scheme}{}/status", address.trim_end_matches('/'));
    let no_agent = || Error::NoAgent { address: address.to_owned() };
    let unreachable = |source| Error::Unreachable { address: address.to_owned(), source: Box::new(source) };
    let request = Request::get(url).body(Bytes::new()).map_err(|_| no_agent())?;
    let client = HttpClient::new(&HttpClientConfig::default()).map_err(unreachable)?;
    let answer = client.send(request, LIMITS).await.map_err(unreachable)?;
    // Every field has a default, so any other JSON would pass for an agent without sources.
    let json = serde_json::from_slice::<serde_json::Value>(answer.body()).ok();
    let json = json.filter(|json| answer.status().is_success() && json.get("sources").is_some());
    json.and_then(|json| serde_json::from_value(json).ok()).ok_or_else(no_agent)
}

/// Clients, sources, losses and problems, in this order: the end of a long list stays on the screen.
fn tables(mut status: Status) -> String {
    status.sources.sort_by_cached_key(|s| (s.kind.clone(), s.job.clone(), s.name.clone(), s.client.clone()));
    let problems = status.problems.iter().map(|problem| format!("problem: {}\n", printable(problem)));
    let parts = [clients(&status.clients), sources(&status), losses(&status.losses), problems.collect()];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

fn table(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    listed(&[head.iter().map(|&name| name.to_owned()).collect()].into_iter().chain(rows).collect::<Vec<_>>())
}

fn clients(clients: &[ClientState]) -> String {
    let row = |client: &ClientState| {
        vec![
            client.name.clone(),
            client.url.clone(),
            format!("{} of {}", short(client.waiting_bytes), short(client.outbox_bytes_max)),
            seconds(client.behind_seconds),
            client.acknowledged_lines.to_string(),
            client.last_error.clone().unwrap_or_default(),
        ]
    };
    table(&["CLIENT", "URL", "OUTBOX", "DELAY", "ACKNOWLEDGED", "LAST ERROR"], clients.iter().map(row))
}

fn sources(status: &Status) -> String {
    if status.sources.is_empty() {
        return "no sources: no job has found anything to read\n".to_owned();
    }
    let has_lanes = status.clients.len() > 1;
    let row = |source: &SourceState| {
        let mut row = vec![source.kind.clone(), source.job.clone(), source.name.clone()];
        row.extend(has_lanes.then(|| source.client.clone().unwrap_or_default()));
        row.extend([
            source.position.as_deref().map(position).unwrap_or_default(),
            source.behind_bytes.map(short).unwrap_or_default(),
            source.behind_seconds.map(seconds).unwrap_or_default(),
            source.last_error.clone().unwrap_or_default(),
        ]);
        row
    };
    let mut head = vec!["KIND", "JOB", "SOURCE", "CLIENT", "POSITION", "BEHIND", "DELAY", "LAST ERROR"];
    head.retain(|name| has_lanes || *name != "CLIENT");
    table(&head, status.sources.iter().map(row))
}

fn losses(losses: &[Loss]) -> String {
    if losses.is_empty() {
        return "no losses\n".to_owned();
    }
    let row = |loss: &Loss| {
        vec![
            loss.source.clone(),
            loss.pod.clone().unwrap_or_default(),
            loss.reason.clone(),
            loss.bytes.to_string(),
            loss.lines.map(|lines| lines.to_string()).unwrap_or_default(),
            loss.detail.clone().unwrap_or_default(),
        ]
    };
    table(&["LOST FROM", "POD", "REASON", "BYTES", "LINES", "DETAIL"], losses.iter().map(row))
}

fn position(text: &str) -> String {
    match text.char_indices().nth(POSITION_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn seconds(seconds: f64) -> String {
    if seconds < 10.0 { format!("{seconds:.1} s") } else { format!("{seconds:.0} s") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_show_delays_errors_and_losses_and_escape_the_texts_of_users() {
        let status = serde_json::json!({
            "clients": [{"name": "a", "url": "http://n1", "waiting_bytes": 1536, "outbox_bytes_max": 1 << 30,
                         "behind_seconds": 75.2, "acknowledged_lines": 12, "last_error": "503"}],
            "sources": [
                {"kind": "journal", "job": "j", "name": "/j", "position": "s=0123456789012345678901234;i=1"},
                {"kind": "file", "job": "j", "name": "/a\n\u{1b}[2J", "client": "a", "position": "7",
                 "behind_bytes": 5, "behind_seconds": 0.5, "last_error": "denied"},
            ],
            "losses": [{"source": "/b", "pod": "shop/web", "reason": "vanished_unread", "bytes": 2048}],
            "problems": ["one\rtwo"],
        });
        let expected = r"CLIENT  URL        OUTBOX              DELAY  ACKNOWLEDGED  LAST ERROR
a       http://n1  1.5 KiB of 1.0 GiB  75 s             12         503

KIND     JOB  SOURCE         POSITION                   BEHIND  DELAY  LAST ERROR
file     j    /a\n\u{1b}[2J  7                          5 B     0.5 s  denied
journal  j    /j             s=0123456789012345678901…

LOST FROM  POD       REASON           BYTES  LINES  DETAIL
/b         shop/web  vanished_unread   2048

problem: one\rtwo
";
        assert_eq!(tables(serde_json::from_value(status).unwrap()), expected);
        assert!(tables(Status::default()).ends_with("anything to read\n\nno losses\n"));
    }
}
