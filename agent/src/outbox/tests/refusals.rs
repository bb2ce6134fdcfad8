//! Answers that object to the content or the size of a request.

use serde_json::Value;

use super::*;

impl World {
    fn refused_rows(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.dir.path().join(set_aside::NAME)).unwrap();
        text.lines().map(|row| serde_json::from_str(row).unwrap()).collect()
    }

    fn refused_lines(&self) -> Vec<String> {
        self.refused_rows().iter().map(|row| row["line"].as_str().unwrap().to_owned()).collect()
    }

    fn acknowledged_items(&self) -> f64 {
        let samples = self.status().samples.into_iter();
        samples
            .filter(|sample| sample.family == "trine_agent_acknowledged_items_total")
            .map(|sample| sample.value)
            .sum()
    }
}

fn send_lines(outbox: &Outbox, texts: &[impl AsRef<str>]) {
    acknowledged(&append(outbox, |batch| texts.iter().for_each(|text| batch.push(line(text.as_ref().as_bytes())))));
}

fn lost(reason: &str, lines: u64) -> (String, Option<u64>) {
    (reason.to_owned(), Some(lines))
}

const TOO_LONG: &str = "max entry size '5' bytes exceeded for stream '{app=\"a\"}' while adding an entry";

#[test]
fn only_the_refused_line_is_set_aside_and_nothing_is_sent_twice() {
    let world = World::new();
    world
        .mock
        .answer_with(|_| Reply::new(400, format!("{TOO_LONG}\n1 of 3 entries rejected, the others are stored\n")));
    let outbox = world.open();
    send_lines(&outbox, &["one", "too \"long\"", "three"]);
    assert_eq!((world.losses(), world.acknowledged_items()), (vec![lost("line_too_long", 1)], 2.0));
    assert_eq!(world.mock.requests().len(), 1);
    let [row] = &world.refused_rows()[..] else { panic!("one line is refused") };
    let fields = [&row["line"], &row["labels"]["app"], &row["time"], &row["reason"]];
    assert_eq!(fields, ["too \"long\"", "a", "1970-01-01T00:00:00.000000001Z", "line_too_long"]);
    assert!(row["answer"].as_str().unwrap().starts_with(TOO_LONG));
}

#[test]
fn lines_that_the_answer_does_not_name_are_found_by_sending_the_rest_in_halves() {
    let world = World::new();
    world.mock.answer_with(|request| {
        let lines = request.lines();
        let long = lines.iter().filter(|line| line.text.len() > 5).count();
        match long + lines.iter().filter(|line| line.text == b"13").count() {
            0 => Reply::new(204, ""),
            count => {
                let words = if long > 0 { TOO_LONG } else { "a limit of a later release" };
                Reply::new(400, format!("{words}\n{count} of {} entries rejected", lines.len()))
            }
        }
    });
    let outbox = world.open();
    let good = |number: &usize| *number != 13;
    send_lines(&outbox, &(0..40).map(|number| number.to_string()).chain(["too long".into()]).collect::<Vec<_>>());
    assert_eq!(world.losses(), [lost("line_too_long", 1), lost("refused", 1)]);
    assert_eq!(world.refused_lines(), ["too long", "13"]);
    assert_eq!(world.mock.texts(), (0..40).filter(good).map(|number| number.to_string()).collect::<Vec<_>>());
    assert_eq!(world.acknowledged_items(), 39.0);
}

#[test]
fn the_search_for_refused_lines_is_bounded() {
    let world = World::new();
    world.mock.answer_with(|request| Reply::new(if request.message.is_empty() { 422 } else { 400 }, "no"));
    let outbox = world.open();
    send_lines(&outbox, &(0..500).map(|number| number.to_string()).collect::<Vec<_>>());
    assert_eq!(world.losses(), [lost("refused", 500)]);
    assert!(world.mock.requests().len() < 160);
}

#[test]
fn a_400_for_any_request_is_no_refusal_of_the_content() {
    let world = World::new();
    let refusal = || Reply::new(400, "Client sent an HTTP request to an HTTPS server.");
    world.mock.answer_with(move |_| refusal());
    let outbox = world.open();
    let receipt = append_line(&outbox, "one");
    world.mock.wait_for(|requests| requests.len() >= 4);
    assert!(world.status().clients[0].last_error.as_ref().unwrap().ends_with("to an HTTPS server."));
    // The receiver recovers at a push, and not between a push and the empty request that follows its refusal.
    world.mock.answer_with(move |request| if request.message.is_empty() { refusal() } else { Reply::new(204, "") });
    acknowledged(&receipt);
    assert_eq!((world.mock.texts(), world.losses()), (vec!["one".to_owned()], vec![]));
}

#[test]
fn a_request_that_is_too_large_is_halved_down_to_the_line_that_is() {
    let world = World::new();
    let mut tries = 0;
    world.mock.answer_with(move |request| {
        tries += 1;
        let status = if request.message.len() > 100 { 413 } else { 204 };
        Reply::new(if tries % 4 == 0 { 503 } else { status }, "")
    });
    let outbox = world.open();
    let mut texts: Vec<String> = (0..20).map(|number| format!("line {number}")).collect();
    texts.insert(7, "x".repeat(200));
    send_lines(&outbox, &texts);
    assert_eq!(world.refused_lines(), [texts.remove(7)]);
    assert_eq!((world.mock.texts(), world.losses()), (texts, vec![lost("too_large", 1)]));
    assert_eq!(world.acknowledged_items(), 20.0);
}

#[test]
fn halves_keep_the_fields_that_their_parts_need() {
    let (a, b) = (field(2, b"a"), field(2, b"b"));
    let nest =
        |items: &[u8]| field(1, &[field(1, b"resource"), field(2, &[&field(1, b"scope"), items].concat())].concat());
    assert_eq!(split::halves(Protocol::OtlpTraces, &nest(&[&a[..], &b].concat())), Some([nest(&a), nest(&b)]));
    assert_eq!(split::halves(Protocol::OtlpTraces, &nest(&a)), None);
    let with_symbols = |series: &[&[u8]]| {
        [field(4, b"symbol")].into_iter().chain(series.iter().map(|one| field(5, one))).collect::<Vec<_>>().concat()
    };
    let halves = split::halves(Protocol::RemoteWrite2, &with_symbols(&[b"1", b"2", b"3"]));
    assert_eq!(halves, Some([with_symbols(&[b"1"]), with_symbols(&[b"2", b"3"])]));
}

#[test]
fn other_protocols_count_what_the_receiver_counts() {
    let written = Reply {
        headers: vec![("x-prometheus-remote-write-samples-written", "6".into())],
        ..Reply::new(400, "out of bounds")
    };
    let partial = field(1, &[&[0x08, 3][..], &field(2, b"a span is too old")].concat());
    for (protocol, reply, expected) in [
        (Protocol::OtlpTraces, Reply::new(200, partial), lost("too_old", 3)),
        (
            Protocol::OtlpLogs,
            Reply::new(400, field(2, b"odd\n2 of 10 entries rejected, the others")),
            lost("refused", 2),
        ),
        (Protocol::OtlpMetrics, Reply::new(400, field(2, b"no name")), lost("refused", 10)),
        (
            Protocol::RemoteWrite1,
            Reply::new(400, "duplicate sample\n1 of 10 samples rejected"),
            lost("conflicting_sample", 1),
        ),
        (Protocol::RemoteWrite2, written, lost("out_of_bounds", 4)),
    ] {
        let world = World::new();
        world
            .mock
            .answer_with(move |request| if request.message.is_empty() { Reply::new(204, "") } else { reply.clone() });
        let outbox = world.open();
        acknowledged(&append(&outbox, |batch| batch.add_request(protocol, None, b"\n\0", 10)));
        let count = expected.1.unwrap();
        assert_eq!((world.losses(), world.acknowledged_items()), (vec![expected], (10 - count) as f64));
        let row = &world.refused_rows()[0];
        assert_eq!((row["items"].as_u64(), row["body_base64"].is_string()), (Some(count), count == 10));
    }
}

#[test]
fn a_tenant_that_no_receiver_can_take_holds_up_nothing() {
    let world = World::new();
    world.mock.answer_with(|request| Reply::new(if request.tenant.is_some() { 400 } else { 204 }, "bad tenant"));
    let outbox = world.open();
    acknowledged(&append(&outbox, |batch| {
        [Some("a\nb"), Some("a/b"), None].into_iter().for_each(|tenant| batch.push(Line { tenant, ..line(b"x") }));
    }));
    assert_eq!((world.losses(), world.mock.lines().len()), (vec![lost("invalid_tenant", 2)], 1));
}

#[test]
fn rate_limited_lines_are_dropped_on_request_and_their_file_is_bounded() {
    let world = World::new();
    world.mock.answer(429);
    let config = ClientConfig { drop_rate_limited_batches: true, ..world.mock.client() };
    let outbox = world.open_with(&config, Bounds { disk_bytes: 1 << 20, ..BOUNDS });
    for round in 0..4 {
        send_lines(&outbox, &vec![round.to_string().repeat(2000); 40]);
    }
    assert_eq!(world.losses(), [lost("rate_limited", 160)]);
    assert_eq!(world.refused_lines().pop(), Some("3".repeat(2000)));
    for name in [set_aside::NAME, set_aside::FORMER_NAME] {
        assert!(std::fs::metadata(world.dir.path().join(name)).unwrap().len() <= 64 << 10);
    }
}

#[test]
fn samples_for_a_receiver_of_logs_never_stop_the_logs() {
    let world = World::new();
    world.mock.answer_with(|request| Reply::new(if request.protocol == Protocol::LokiPush { 204 } else { 404 }, ""));
    let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 64 << 10, ..BOUNDS });
    for number in 0..40 {
        append(&outbox, |batch| {
            batch.add_request(Protocol::RemoteWrite1, None, noise(number, 4000).as_bytes(), 1);
            batch.push(line(number.to_string().as_bytes()));
        });
        if number == 0 {
            // A wrong route may be corrected, so the samples wait while there is room.
            eventually(|| world.status().clients[0].last_error.is_some());
            assert_eq!(world.losses(), []);
        }
    }
    world.mock.wait_for_lines(40);
    assert!(matches!(&world.losses()[..], [(reason, Some(20..))] if reason == "no_such_path"), "{:?}", world.losses());
}

#[test]
fn refused_lines_stay_in_the_status_across_restarts() {
    let world = World::new();
    world.mock.answer_with(|_| Reply::new(400, format!("{TOO_LONG}\n5 of 5 entries rejected\n")));
    let mut before = Vec::new();
    for run in 1..=3 {
        let outbox = world.open();
        assert_eq!(world.status().losses, before);
        send_lines(&outbox, &["too long"; 5]);
        before = world.status().losses;
        assert_eq!((world.losses(), before[0].bytes), (vec![lost("line_too_long", 5 * run)], 40 * run));
    }
}
