//! Counts what a receiver refuses, and keeps it in a bounded file with one JSON object a line.
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tracing::warn;
use trine_store::error_chain;

use super::answer::summary;
use super::backlog::QueueKey;
use super::error::Error;
use super::push::{Entry, Stream};
use super::shared::{Lost, Shared};
use crate::line;

pub(super) const NAME: &str = "refused.jsonl";
/// The file before the current one.
pub(super) const FORMER_NAME: &str = "refused.jsonl.1";
/// Bounds of the size of each file, which is a sixteenth of the outbox.
const FILE_BYTES_MIN: u64 = 64 << 10;
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Time between two warnings about one reason.
const WARNING_PERIOD: Duration = Duration::from_mins(1);

/// The file of refused data. Its methods block.
#[derive(Debug, Default)]
pub(super) struct SetAside {
    /// Time of the last warning for each reason. The lock also keeps two writers of the file apart.
    warned_at: Mutex<BTreeMap<&'static str, Instant>>,
}

/// One refusal: the queue of the request, and the words of the receiver.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case<'a> {
    pub(super) shared: &'a Shared,
    pub(super) queue: &'a QueueKey,
    pub(super) answer: &'a str,
}

impl SetAside {
    /// Sets aside each line that has a reason, and returns their number.
    pub(super) fn lines(&self, case: Case<'_>, streams: &[Stream<'_>], reasons: &[Option<&'static str>]) -> u64 {
        let lines = streams.iter().flat_map(|stream| stream.entries.iter().map(move |entry| (stream, entry)));
        let refused = lines.zip(reasons).filter_map(|((stream, entry), reason)| Some((stream, entry, (*reason)?)));
        let mut losses = BTreeMap::<_, Lost>::new();
        for (_, entry, reason) in refused.clone() {
            let lost = losses.entry(reason).or_default();
            lost.items += 1;
            lost.bytes += entry.line.len() as u64;
        }
        let count = losses.values().map(|lost| lost.items).sum();
        self.keep(case, losses, refused.map(|(stream, entry, reason)| case.line_row(reason, stream, entry)));
        count
    }

    /// Sets aside `items` of a request. `body` is the request if all of it is refused.
    pub(super) fn items(&self, case: Case<'_>, reason: &'static str, items: u64, body: Option<&[u8]>) {
        let mut row = case.row(reason);
        row["items"] = json!(items);
        if let Some(body) = body.filter(|body| body.len() <= case.file_bytes() / 4) {
            row["body_base64"] = json!(BASE64_STANDARD.encode(body));
        }
        let lost = Lost { items, bytes: body.map_or(0, |body| body.len() as u64), ..Lost::default() };
        self.keep(case, [(reason, lost)].into(), [row].into_iter());
    }

    fn keep(&self, case: Case<'_>, losses: BTreeMap<&'static str, Lost>, rows: impl Iterator<Item = Value>) {
        let Case { shared, queue, answer } = case;
        let mut warned_at = self.warned_at.lock().unwrap_or_else(PoisonError::into_inner);
        // A disk that refuses this file must not hold up the good lines behind the bad ones.
        let kept = match append(case, rows) {
            Ok(()) => format!("kept in {}", shared.folder.join(NAME).display()),
            Err(error) => format!("not kept: {}", error_chain(&error)),
        };
        let detail = format!("{}: {} ({kept})", queue.protocol.as_str(), summary(answer));
        for (reason, lost) in losses {
            if warned_at.get(reason).is_none_or(|warned_at| warned_at.elapsed() >= WARNING_PERIOD) {
                warned_at.insert(reason, Instant::now());
                warn!(client = shared.name, reason, items = lost.items, detail, "the receiver has refused data");
            }
            shared.lose(Some(queue.protocol), reason, Lost { detail: detail.clone(), ..lost });
        }
    }
}

impl Case<'_> {
    fn file_bytes(&self) -> usize {
        (self.shared.bounds.disk_bytes / 16).clamp(FILE_BYTES_MIN, FILE_BYTES_MAX) as usize
    }

    fn line_row(&self, reason: &str, stream: &Stream<'_>, entry: &Entry<'_>) -> Value {
        let text = String::from_utf8_lossy;
        let mut row = self.row(reason);
        row["labels"] = stream.labels.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
        row["time"] = json!(rfc3339(entry.time_ns));
        // JSON needs up to six bytes for one, and a row must fit into the file.
        row["line"] = json!(text(&entry.line[..entry.line.len().min(self.file_bytes() / 8)]));
        row["line_bytes"] = json!(entry.line.len());
        if !entry.metadata.is_empty() {
            row["metadata"] = entry.metadata.iter().map(|(name, value)| (text(name), json!(text(value)))).collect();
        }
        row
    }

    fn row(&self, reason: &str) -> Value {
        let QueueKey { protocol, tenant } = self.queue;
        let (refused_at, answer) = (rfc3339(line::now_ns()), summary(self.answer));
        let mut row =
            json!({"refused_at": refused_at, "reason": reason, "protocol": protocol.as_str(), "answer": answer});
        if !tenant.is_empty() {
            row["tenant"] = json!(summary(tenant));
        }
        row
    }
}

/// Adds rows. A file without room for the next row becomes the former one.
fn append(case: Case<'_>, rows: impl Iterator<Item = Value>) -> Result<(), Error> {
    let folder = &case.shared.folder;
    let failed = |action| Error::file(action, folder.join(NAME));
    let mut file = folder.open(NAME)?;
    let mut size = file.metadata().map_err(failed("read"))?.len();
    let mut added_bytes = 0;
    for row in rows.map(|row| format!("{row}\n")).filter(|row| row.len() <= case.file_bytes()) {
        // Further rows would only push out those of this same refusal.
        added_bytes += row.len();
        if added_bytes > case.file_bytes() {
            break;
        }
        if size + row.len() as u64 > case.file_bytes() as u64 {
            fs::rename(folder.join(NAME), folder.join(FORMER_NAME)).map_err(failed("rename"))?;
            file = folder.open(NAME)?;
            size = 0;
        }
        if let Err(error) = file.write_all_at(row.as_bytes(), size) {
            // Half a row would spoil the next one.
            return file.set_len(size).and(Err(error)).map_err(failed("write"));
        }
        size += row.len() as u64;
    }
    Ok(())
}

fn rfc3339(time_ns: i64) -> String {
    jiff::Timestamp::from_nanosecond(time_ns.into()).map_or_else(|_| time_ns.to_string(), |time| time.to_string())
}
