//! Clusters of judges that take one probe a second.
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_protocol::admin::AdminNode;

use super::*;

const WELL: Delays = Delays { cpu_ms: 1, disk_ms: 4, network_ms: 1, queue_ms: 1 };
const SLOW_DISK: Delays = Delays { disk_ms: 500, ..WELL };

/// Returns the reports of all nodes after each second. `probe` takes the node and the second.
fn play(nodes: usize, seconds: u64, mut probe: impl FnMut(usize, u64) -> Delays) -> Vec<Vec<Report>> {
    let mut judges: Vec<Judge> = (0..nodes).map(|_| Judge::default()).collect();
    let mut reports = vec![Report::default(); nodes];
    let mut history = Vec::new();
    for second in 0..seconds {
        for (node, judge) in judges.iter_mut().enumerate() {
            let mut others = reports.clone();
            others.remove(node);
            reports[node] = judge.note(probe(node, second), &others, nodes, Duration::from_secs(second));
        }
        history.push(reports.clone());
    }
    history
}

#[test]
fn only_a_minority_that_is_far_behind_is_slow() {
    let check = |probes: &[Delays], expected: &[(usize, Cause)]| {
        let history = play(probes.len(), 60, |node, second| if second < 40 { WELL } else { probes[node] });
        let slow = history[59].iter().enumerate().filter_map(|(node, report)| Some((node, report.cause?)));
        assert_eq!(slow.collect::<Vec<_>>(), expected, "{probes:?}");
    };
    let throttled = Delays { cpu_ms: 240, disk_ms: 480, network_ms: 480, queue_ms: 240 };
    let far = |network_ms| Delays { network_ms, ..WELL };
    let busy = Delays { queue_ms: 200, ..WELL };
    check(&[WELL, WELL, throttled], &[(2, Cause::Cpu)]);
    check(&[SLOW_DISK, WELL, WELL], &[(0, Cause::Disk)]);
    check(&[far(30), far(300), far(30)], &[(1, Cause::Network)]);
    check(&[SLOW_DISK, throttled, WELL, WELL, WELL], &[(0, Cause::Disk), (1, Cause::Cpu)]);
    check(&[SLOW_DISK, far(300), WELL], &[(0, Cause::Disk)]);
    check(&[WELL, WELL, far(65)], &[]);
    check(&[WELL, WELL, busy], &[]);
    check(&[far(400), busy, busy], &[]);
    check(&[SLOW_DISK, SLOW_DISK, WELL], &[]);
    check(&[SLOW_DISK, WELL], &[]);
    check(&[throttled; 3], &[]);
    check(&[throttled], &[]);
}

#[test]
fn ten_minutes_of_even_and_noisy_overload_make_no_node_slow() {
    for seed in 0..10 {
        let mut rng = StdRng::seed_from_u64(seed);
        let history = play(3, 600, |node, second| {
            // The load comes in waves, and one node suffers twice as much as another.
            let wave: u32 = if second % 90 < 30 { 1 } else { 8 };
            let mut draw = || wave * (2 + node as u32) * 2u32.pow(rng.random_range(0..8));
            Delays { cpu_ms: draw(), disk_ms: draw(), network_ms: draw(), queue_ms: draw() }
        });
        assert!(history[599].iter().all(|report| report.episodes == 0), "seed {seed}: {:?}", history[599]);
    }
}

#[test]
fn stalls_of_ten_seconds_make_no_node_slow_but_keep_it_slow() {
    for (slow_until, expected) in [(0, (0, None)), (40, (1, Some(Cause::Disk)))] {
        let stalls = |second: u64| second < slow_until || second % 50 < 10;
        let last = play(3, 600, |node, second| if node == 0 && stalls(second) { SLOW_DISK } else { WELL })[599][0];
        assert_eq!((last.episodes, last.cause), expected);
    }
}

#[test]
fn leaders_return_in_steps_and_later_after_each_relapse() {
    let history = play(3, 1200, |node, second| if node == 0 && second % 400 < 30 { SLOW_DISK } else { WELL });
    let barred = |reports: &Vec<Report>| {
        let verdicts = Verdicts::new(BTreeMap::from([(0, reports[0])]), 3, |_| true);
        (0..10).filter(|shard| verdicts.bars(0, *shard)).count()
    };
    for (period, rest_s) in history.chunks(400).zip([60, 120, 240]) {
        let mut counts: Vec<usize> = period.iter().map(barred).collect();
        // A quarter of the window is slow up to second 44.
        assert_eq!(counts.iter().rposition(|count| *count == 10), Some(43 + rest_s));
        counts.dedup();
        assert_eq!(counts, [0, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0]);
    }
}

#[test]
fn too_many_reports_are_cut_to_a_minority() {
    let report = Report { cause: Some(Cause::Cpu), ..Report::default() };
    for (members, expected) in [(2, vec![]), (3, vec![2]), (4, vec![2]), (5, vec![2, 3]), (7, vec![1, 2, 3])] {
        let verdicts = Verdicts::new((1..=3).map(|node| (node, report)).collect(), members, |node| node != 1);
        assert_eq!((1..=3).filter(|node| verdicts.bars(*node, 0)).collect::<Vec<u64>>(), expected, "{members}");
    }
}

#[test]
fn the_report_of_level_4_keeps_its_text() {
    let text = r#"{"delays":{"cpu_ms":1,"disk_ms":500,"network_ms":1,"queue_ms":1},"cause":"disk","barred_tenths":0,"episodes":2}"#;
    let report = Report { delays: SLOW_DISK, cause: Some(Cause::Disk), barred_tenths: 0, episodes: 2 };
    assert_eq!(serde_json::to_string(&report).unwrap(), text);
    assert_eq!(serde_json::from_str::<Report>(text).unwrap(), report);
}

#[test]
fn the_document_of_a_slow_node_keeps_its_text_and_that_of_level_3_is_read() {
    let text = concat!(
        r#"{"id":0,"name":"","address":"","http_address":null,"zone":"","version":"","alive":false,"ready":false,"#,
        r#""leaders_count":0,"replicas_count":0,"memory_bytes":0,"memory_budget_bytes":0,"memory_shares":[],"#,
        r#""disk_used_bytes":0,"disk_free_bytes":0,"disk_full":false,"slow":"disk","#,
        r#""maintenance_until_unix_ms":null,"draining":false,"drained":false,"weight":0}"#,
    );
    assert_eq!(Cause::ALL.map(Cause::as_str), ["cpu", "disk", "network"]);
    let node = AdminNode { slow: Some("disk".to_owned()), ..AdminNode::default() };
    assert_eq!(serde_json::to_string(&node).unwrap(), text);
    assert_eq!(serde_json::from_str::<AdminNode>(text).unwrap(), node);
    let older = text.replace(r#""slow":"disk","#, "");
    assert_eq!(serde_json::from_str::<AdminNode>(&older).unwrap(), AdminNode::default());
}
