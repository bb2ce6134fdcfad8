//! Tests of the queue, with a clock of their own.
use std::time::Duration;

use super::super::delivery::Delivery;
use super::super::message::Notification;
use super::*;

const LIMITS: QueueLimits = QueueLimits { alerts: 3, bytes: 1 << 20 };

fn alert(name: &str, time_ms: i64, now: Instant) -> Waiting {
    let labels = BTreeMap::from([("alertname".to_owned(), name.to_owned())]);
    let alert = Notification { labels, time_ms, ends_at_ms: time_ms + 1000, ..Notification::default() };
    let message = Arc::new(Message::new(&alert).unwrap());
    Waiting { expires: now + message.lifetime, message, tickets: Vec::new(), is_tried: false }
}

/// Names and times of the next alerts.
fn taken(queue: &mut Queue, now: Instant, alerts_max: usize) -> Vec<(String, i64)> {
    let name = |waiting: Waiting| {
        let json: serde_json::Value = serde_json::from_str(&waiting.message.json).unwrap();
        (json["labels"]["alertname"].as_str().unwrap().to_owned(), waiting.message.time_ms)
    };
    queue.take(now, alerts_max, usize::MAX).into_iter().map(name).collect()
}

fn text(alerts: &[(&str, i64)]) -> Vec<(String, i64)> {
    alerts.iter().map(|(name, time_ms)| (name.to_string(), *time_ms)).collect()
}

#[test]
fn only_the_newest_state_of_an_alert_stays_and_keeps_its_place() {
    let now = Instant::now();
    let mut queue = Queue::new(LIMITS);
    for (name, time_ms) in [("a", 1), ("b", 1), ("a", 3), ("a", 2), ("c", 1)] {
        queue.push(alert(name, time_ms, now));
    }
    assert_eq!(taken(&mut queue, now, 2), text(&[("a", 3), ("b", 1)]));
    assert_eq!(taken(&mut queue, now, 2), text(&[("c", 1)]));
    assert_eq!((queue.len(), queue.bytes, queue.dropped()), (0, 0, 0));
}

#[test]
fn a_full_queue_drops_the_oldest_states() {
    let now = Instant::now();
    let mut queue = Queue::new(LIMITS);
    for (name, time_ms) in [("a", 1), ("b", 2), ("c", 3), ("a", 4), ("d", 5), ("late", 0)] {
        queue.push(alert(name, time_ms, now));
    }
    assert_eq!(queue.dropped(), 2);
    assert_eq!(taken(&mut queue, now, 9), text(&[("a", 4), ("c", 3), ("d", 5)]));

    let bytes = alert("a", 1, now).bytes();
    let mut queue = Queue::new(QueueLimits { alerts: 9, bytes: 2 * bytes });
    for (name, time_ms) in [("a", 1), ("b", 2), ("c", 3)] {
        queue.push(alert(name, time_ms, now));
    }
    assert_eq!(taken(&mut queue, now, 9), text(&[("b", 2), ("c", 3)]));
}

#[test]
fn a_full_queue_drops_other_alerts_at_each_evaluation() {
    let now = Instant::now();
    let mut kept = BTreeSet::new();
    for time_ms in 0..40 {
        let mut queue = Queue::new(LIMITS);
        for name in ["a", "b", "c", "d", "e", "f"] {
            queue.push(alert(name, time_ms, now));
        }
        kept.extend(taken(&mut queue, now, 9).into_iter().map(|(name, _)| name));
    }
    assert_eq!(kept.len(), 6);
}

#[test]
fn a_failed_alert_returns_unless_it_has_expired_or_a_newer_state_waits() {
    let now = Instant::now();
    let mut queue = Queue::new(LIMITS);
    queue.push(alert("a", 1, now));
    queue.push(alert("b", 1, now));
    let late = now + Duration::from_mins(1);
    let failed = queue.take(late, 9, usize::MAX);
    assert_eq!(failed.len(), 2, "an alert is tried once even if its end has passed");
    queue.push(alert("a", 2, late));
    failed.into_iter().for_each(|waiting| queue.push(waiting));
    assert_eq!(taken(&mut queue, late, 9), text(&[("a", 2)]));
    assert_eq!(queue.dropped(), 1);
}

#[test]
fn a_request_has_a_limit_in_bytes_that_a_single_alert_may_exceed() {
    let now = Instant::now();
    let mut queue = Queue::new(LIMITS);
    for name in ["a", "b", "c"] {
        queue.push(alert(name, 1, now));
    }
    let bytes = alert("a", 1, now).message.json.len();
    assert_eq!(queue.take(now, 9, 1).len(), 1);
    assert_eq!(queue.take(now, 9, 2 * bytes).len(), 2);
}

#[tokio::test]
async fn a_newer_state_answers_for_the_older_one() {
    let now = Instant::now();
    let mut queue = Queue::new(LIMITS);
    let (first, tickets) = Delivery::new(2, 1);
    queue.push(Waiting { tickets: vec![tickets.ticket(0, 0)], ..alert("a", 1, now) });
    queue.push(Waiting { tickets: vec![tickets.ticket(1, 0)], ..alert("b", 1, now) });
    drop(tickets);
    let (second, tickets) = Delivery::new(1, 1);
    queue.push(Waiting { tickets: vec![tickets.ticket(0, 0)], ..alert("a", 2, now) });
    drop(tickets);
    for ticket in queue.take(now, 1, usize::MAX).into_iter().flat_map(|waiting| waiting.tickets) {
        ticket.accept();
    }
    drop(queue);
    assert_eq!(first.wait(Duration::MAX).await, [true, false], "b was never accepted");
    assert_eq!(second.wait(Duration::MAX).await, [true]);
}

#[test]
fn storms_of_other_tenants_neither_drop_nor_delay_an_alert() {
    let now = Instant::now();
    let mut queue = Queue::new(QueueLimits { alerts: 70, ..LIMITS });
    for (time_ms, tenant) in (0..).zip(["a", "b", "c", "quiet", "x", "y", "z"]) {
        for number in 0..if tenant == "quiet" { 3 } else { 200 } {
            let mut waiting = alert(&format!("{tenant}{number}"), time_ms, now);
            Arc::get_mut(&mut waiting.message).unwrap().tenant = tenant.into();
            queue.push(waiting);
        }
    }
    let report = queue.report();
    assert_eq!((queue.len(), report.tenants["quiet"].refusals, report.tenants["z"].used), (70, 0, 10), "{report:?}");
    assert_eq!(["quiet", "z"].map(|tenant| queue.is_crowded_by(tenant)), [false, true]);
    let first = taken(&mut queue, now, 21);
    assert_eq!(first.iter().filter(|(name, _)| name.starts_with("quiet")).count(), 3, "{first:?}");
}
