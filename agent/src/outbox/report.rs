//! An outbox on the board: its state, its losses and its metrics.

use super::protocol::Protocol;
use super::shared::{Shared, State};
use super::writer::now_s;
use crate::status::{ClientState, Kind, Loss, Metric, Part, Status};

const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric { name, kind: Kind::Counter, help }
}

const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric { name, kind: Kind::Gauge, help }
}

const ACKNOWLEDGED: Metric = counter(
    "trine_agent_acknowledged_items_total",
    "Lines, samples, data points and spans that the receiver has taken, by client and protocol.",
);
const REFUSED: Metric = counter(
    "trine_agent_refused_items_total",
    "Lines, samples, data points and spans that were set aside, by client, protocol and reason.",
);
const SENT: Metric = counter("trine_agent_sent_bytes_total", "Compressed bytes that the receiver has answered for.");
const RETRIES: Metric = counter("trine_agent_send_retries_total", "Requests that failed and are sent again.");
const DAMAGED: Metric = counter("trine_agent_outbox_damaged_bytes_total", "Bytes of the outbox that were unreadable.");
const USED: Metric = gauge("trine_agent_outbox_bytes", "Bytes of the outbox that count against its bound.");
const BOUND: Metric = gauge("trine_agent_outbox_max_bytes", "Bound of the outbox.");
const WAITING: Metric = gauge("trine_agent_outbox_waiting_bytes", "Bytes in the outbox without an acknowledgement.");
const BEHIND: Metric = gauge("trine_agent_outbox_behind_seconds", "Age of the oldest request in the outbox.");
const FULL: Metric = gauge("trine_agent_outbox_full", "1 while sources wait for room in the outbox.");
const IN_MEMORY: Metric = gauge("trine_agent_outbox_in_memory", "1 if a reboot empties the outbox, as on tmpfs.");
const PARKED: Metric = gauge(
    "trine_agent_outbox_parked_streams",
    "Streams that wait apart from the others, because a limit refuses them.",
);

/// Metrics of the outboxes. All have the label `client`.
pub const METRICS: &[Metric] =
    &[ACKNOWLEDGED, REFUSED, SENT, RETRIES, DAMAGED, USED, BOUND, WAITING, BEHIND, FULL, IN_MEMORY, PARKED];

impl Part for Shared {
    fn report(&self, status: &mut Status) {
        let state = self.lock();
        if state.is_closed && state.is_ending {
            return;
        }
        let items = |protocol| state.counts.items.get(&protocol).copied().unwrap_or_default();
        let age = |written_s| (self.opened.elapsed().as_secs_f64() - f64::from(written_s)).max(0.0);
        let parked_s = state.parked.oldest_s.map_or(0, |oldest_s| now_s().saturating_sub(oldest_s));
        let errors = [&state.write_error, &state.send_error, &state.parking_error];
        let client = ClientState {
            name: self.name.clone(),
            url: self.url.clone(),
            waiting_bytes: state.backlog.waiting_bytes() + state.pending_bytes as u64 + state.parked.bytes,
            outbox_bytes_max: self.bounds.disk_bytes,
            behind_seconds: state.backlog.oldest().map_or(0.0, |slot| age(slot.written_s)).max(parked_s.into()),
            acknowledged_lines: items(Protocol::LokiPush) + items(Protocol::OtlpLogs),
            last_error: errors.into_iter().find_map(Clone::clone),
        };
        self.measure(&state, &client, status);
        status.clients.push(client);
        for ((protocol, reason), lost) in &state.counts.losses {
            status.losses.push(Loss {
                source: self.name.clone(),
                pod: None,
                reason: reason.to_string(),
                bytes: lost.bytes,
                lines: protocol.map(|_| lost.items),
                detail: Some(lost.detail.clone()),
            });
        }
        let has_failed = state.is_closed.then(|| "the writer has failed; restart the agent".to_owned());
        let refused = (state.parked.refused_streams > 0).then(|| {
            let count = state.parked.refused_streams;
            let advice = "raise its max_global_streams_per_user, or drop a label";
            format!("the receiver has no room for {count} of the streams; {advice}")
        });
        let problems = state.counts.repairs.iter().chain(&state.upkeep_error).chain(&has_failed).chain(&refused);
        status.problems.extend(problems.map(|problem| format!("outbox of {}: {problem}", self.name)));
    }
}

impl Shared {
    fn measure(&self, state: &State, client: &ClientState, status: &mut Status) {
        let name = ("client", self.name.as_str());
        let counts = &state.counts;
        for (protocol, items) in &counts.items {
            status.measure(&ACKNOWLEDGED, &[name, ("protocol", protocol.as_str())], *items as f64);
        }
        let mut damaged_bytes = 0;
        for ((protocol, reason), lost) in &counts.losses {
            match protocol {
                Some(protocol) => {
                    let labels = [name, ("protocol", protocol.as_str()), ("reason", &**reason)];
                    status.measure(&REFUSED, &labels, lost.items as f64);
                }
                None => damaged_bytes += lost.bytes,
            }
        }
        for (metric, value) in [
            (SENT, counts.sent_bytes as f64),
            (RETRIES, counts.retries as f64),
            (DAMAGED, damaged_bytes as f64),
            (USED, state.used_bytes() as f64),
            (BOUND, client.outbox_bytes_max as f64),
            (WAITING, client.waiting_bytes as f64),
            (BEHIND, client.behind_seconds),
            (FULL, f64::from(!state.has_room(0))),
            (IN_MEMORY, f64::from(self.is_in_memory)),
            (PARKED, state.parked.streams as f64),
        ] {
            status.measure(&metric, &[name], value);
        }
    }
}
