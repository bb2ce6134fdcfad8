//! Order, fairness and pauses of the sender, with the time as an argument.

use super::*;
use crate::outbox::Protocol;
use crate::outbox::record::{ALL_STREAMS, Head, Payload};

const SECOND: Duration = Duration::from_secs(1);

/// One record for each pair of a tenant and its streams.
fn backlog(requests: &[(&str, u32)]) -> Backlog {
    let mut backlog = Backlog::default();
    backlog.set_size(0, 1 << 20);
    for (record, &(tenant, streams)) in (0..).zip(requests) {
        let mut payload = Payload::default();
        payload.requests.push((Head { protocol: Protocol::LokiPush, streams, items: 1, tenant }, 0..100));
        backlog.add((record, 0), &payload, 0.0, |_| true);
    }
    backlog
}

fn schedule(nodes_count: usize) -> Schedule {
    Schedule::new(BackoffConfig { min_period: SECOND, max_period: 4 * SECOND }, nodes_count, 0, 1 << 20)
}

fn start_all(schedule: &mut Schedule, backlog: &Backlog, now: Instant) -> Vec<Ticket> {
    std::iter::from_fn(|| schedule.start(backlog, now)).map(|(ticket, _)| ticket).collect()
}

fn turns(tickets: &[Ticket]) -> Vec<u64> {
    tickets.iter().map(|ticket| ticket.turn).collect()
}

#[test]
fn a_request_never_passes_an_earlier_one_of_its_stream() {
    let mut backlog = backlog(&[("", 0b1), ("", 0b11), ("", 0b10), ("", 0b100), ("", ALL_STREAMS), ("", 0b1000)]);
    let (mut schedule, now) = (schedule(1), Instant::now());
    let mut rounds = Vec::new();
    while !backlog.queues().is_empty() {
        let tickets = start_all(&mut schedule, &backlog, now);
        rounds.push(turns(&tickets));
        for ticket in tickets {
            backlog.finish(&ticket);
            schedule.succeed(&ticket, 0, &backlog);
        }
    }
    assert_eq!(rounds, [vec![0, 3], vec![1], vec![2], vec![4], vec![5]]);
    assert_eq!((backlog.memory_bytes(), backlog.waiting_bytes()), (0, 0));
}

#[test]
fn the_bytes_on_their_way_are_bounded_but_one_request_always_goes() {
    let backlog = backlog(&[("a", 1), ("b", 1), ("c", 1)]);
    let started = |bytes_max| {
        start_all(&mut Schedule::new(BackoffConfig::default(), 1, 0, bytes_max), &backlog, Instant::now()).len()
    };
    assert_eq!([0, 150, 1000].map(started), [1, 2, 3]);
}

#[test]
fn all_nodes_are_tried_before_a_pause_and_pauses_double_up_to_their_bound() {
    let backlog = backlog(&[("", 1)]);
    let (mut schedule, mut now) = (schedule(3), Instant::now());
    for seconds in [1, 2, 4, 4] {
        for expected in 0..3 {
            let (ticket, node) = schedule.start(&backlog, now).unwrap();
            assert_eq!(node, expected);
            schedule.fail(&ticket, node, Setback::default(), now, 0.0);
        }
        assert_eq!(schedule.start(&backlog, now), None);
        assert_eq!(schedule.wake_at(now), Some(now + seconds * SECOND));
        now += seconds * SECOND;
    }
}

#[test]
fn a_rate_limit_pauses_at_once_for_the_time_that_it_asks_for() {
    let backlog = backlog(&[("", 1)]);
    for (asked, pause) in [(None, SECOND), (Some(30 * SECOND), 30 * SECOND), (Some(Duration::MAX), RETRY_AFTER_MAX)] {
        let (mut schedule, now) = (schedule(3), Instant::now());
        let (ticket, node) = schedule.start(&backlog, now).unwrap();
        schedule.fail(&ticket, node, Setback { retry_after: asked, is_rate_limit: true }, now, 0.0);
        assert_eq!(schedule.wake_at(now), Some(now + pause));
    }
}

#[test]
fn requests_that_fail_together_count_as_one_failure() {
    let backlog = backlog(&[("", 1), ("", 2), ("", 4)]);
    for (nodes_count, next) in [(1, None), (2, Some(1))] {
        let (mut schedule, now) = (schedule(nodes_count), Instant::now());
        for ticket in start_all(&mut schedule, &backlog, now) {
            schedule.fail(&ticket, 0, Setback::default(), now, 0.0);
        }
        assert_eq!(schedule.start(&backlog, now).map(|(_, node)| node), next);
        assert_eq!(schedule.wake_at(now), next.is_none().then_some(now + SECOND));
    }
}

#[test]
fn failing_queues_leave_room_for_a_queue_that_is_well() {
    let tenants = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|tenant| (tenant, 1));
    let (mut schedule, now) = (schedule(1), Instant::now());
    for ticket in start_all(&mut schedule, &backlog(&tenants), now) {
        schedule.fail(&ticket, 0, Setback::default(), now, 0.0);
    }
    assert_eq!(start_all(&mut schedule, &backlog(&tenants), now + SECOND).len(), SHARE_MAX);
    let well = start_all(&mut schedule, &backlog(&[&tenants[..], &[("well", 1)]].concat()), now + SECOND);
    assert_eq!(well.iter().map(|ticket| &*ticket.queue.tenant).collect::<Vec<_>>(), ["well"]);
}
