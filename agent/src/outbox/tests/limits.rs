//! Limits on streams, rates and series, and the parked streams.
use std::collections::BTreeSet;
use std::fs;

use super::receiver::{Kind, Receiver};
use super::*;
use crate::outbox::mock::Request;

impl World {
    fn acknowledged_lines(&self) -> u64 {
        self.status().clients[0].acknowledged_lines
    }

    fn parked_path(&self) -> PathBuf {
        self.dir.path().join(parking::NAME)
    }
}

/// Appends one line to each of these streams.
fn write(outbox: &Outbox, apps: &[impl AsRef<str>], text: &str) -> Receipt {
    append(outbox, |batch| {
        apps.iter().for_each(|app| batch.push(Line { labels: &[("app", app.as_ref())], ..line(text.as_bytes()) }));
    })
}

fn new_apps(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("new{number}")).collect()
}

/// Waits until the outbox has sent all but so many refused streams.
#[track_caller]
fn settled(outbox: &Outbox, refused: u64) {
    eventually(|| {
        let state = outbox.shared.lock();
        let counts = [state.parked.streams, state.parked.refused_streams];
        state.acknowledged_end() == state.appended_end && counts == [refused; 2]
    });
}

#[test]
fn refused_streams_hold_up_no_other_and_arrive_in_order_after_a_restart() {
    for kind in [Kind::Trine, Kind::Loki] {
        let world = World::new();
        let receiver = Receiver::start(&world, kind, 3);
        let outbox = world.open();
        acknowledged(&write(&outbox, &["a"], "first"));
        settled(&outbox, 0);
        // The known stream is last, where it would hide the refusal of the others in Loki's answer.
        let apps = [new_apps(42), vec!["a".to_owned()]].concat();
        let texts: Vec<String> = (0..5).map(|number| number.to_string()).collect();
        let receipts: Vec<Receipt> = texts.iter().map(|text| write(&outbox, &apps, text)).collect();
        settled(&outbox, 40);
        assert_eq!(receiver.texts("a")[1..], texts, "{kind:?}");
        assert_eq!((world.acknowledged_lines(), receiver.lines_count(), world.losses()), (16, 16, vec![]), "{kind:?}");
        assert!(!receipts[0].is_acknowledged());
        eventually(|| world.status().clients[0].last_error.as_ref().is_some_and(|error| error.contains("429")));
        let status = world.status();
        assert!(status.clients[0].waiting_bytes > 200 * 32, "{status:?}");
        assert!(status.problems[0].contains("no room for 40 of the streams"), "{status:?}");
        world.mock.runtime().block_on(outbox.stop(PATIENCE));

        let outbox = world.open();
        write(&outbox, &apps, "5");
        settled(&outbox, 40);
        assert_eq!(receiver.lines_count(), 19, "{kind:?}");
        receiver.store().streams_max = 100;
        settled(&outbox, 0);
        assert!(new_apps(42).iter().all(|app| receiver.texts(app) == ["0", "1", "2", "3", "4", "5"]), "{kind:?}");
        assert_eq!((world.acknowledged_lines(), world.losses()), (43 * 6 + 1 - 16, vec![]), "{kind:?}");
        eventually(|| world.status().clients[0].last_error.is_none());
        assert!(world.status().problems.is_empty() && !world.parked_path().exists());
    }
}

#[test]
fn a_stream_that_only_the_receiver_knows_is_found_among_the_refused_ones() {
    for kind in [Kind::Trine, Kind::Loki] {
        let world = World::new();
        let receiver = Receiver::start(&world, kind, 1);
        receiver.store().streams.insert((None, "new17".to_owned()), Vec::new());
        let outbox = world.open();
        write(&outbox, &new_apps(41), "one");
        write(&outbox, &["new17"], "two");
        settled(&outbox, 40);
        assert_eq!((receiver.texts("new17"), world.acknowledged_lines()), (vec!["one".into(), "two".into()], 2));
    }
}

#[test]
fn a_stream_that_the_receiver_has_forgotten_waits_like_a_new_one() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Trine, 2);
    let outbox = world.open();
    acknowledged(&write(&outbox, &["a", "b"], "one"));
    receiver.store().streams.remove(&(None, "a".to_owned()));
    receiver.store().streams_max = 1;
    write(&outbox, &["a", "b"], "two");
    settled(&outbox, 1);
    assert_eq!((receiver.texts("b").len(), world.acknowledged_lines()), (2, 3));
}

#[test]
fn refused_lines_beyond_the_bound_are_set_aside_and_each_line_is_counted_once() {
    for kind in [Kind::Trine, Kind::Loki] {
        let world = World::new();
        let receiver = Receiver::start(&world, kind, 1);
        let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 64 << 10, ..BOUNDS });
        acknowledged(&write(&outbox, &["a"], "first"));
        // Some streams go on for ever, and others have a single line.
        for round in 0..60 {
            write(&outbox, &["a", "b", "c", &format!("once{round}")], &noise(round, 2000));
            assert!(fs::metadata(world.parked_path()).map_or(0, |file| file.len()) < 256 << 10);
        }
        eventually(|| receiver.texts("a").len() == 61);
        eventually(|| {
            let state = outbox.shared.lock();
            state.acknowledged_end() == state.appended_end && state.parked.streams == state.parked.refused_streams
        });
        let [(reason, Some(lost))] = &world.losses()[..] else { panic!("{:?}", world.losses()) };
        assert!(reason == "stream_limit" && (100..160).contains(lost), "{reason} {lost}");
        receiver.store().streams_max = 100;
        settled(&outbox, 0);
        assert_eq!([receiver.lines_count(), world.acknowledged_lines()], [241 - lost; 2], "{kind:?}");
        assert_eq!(receiver.texts("b")[0], noise(0, 2000));
    }
}

#[test]
fn on_request_only_the_refused_streams_are_dropped() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Trine, 2);
    let outbox = world.open_with(&ClientConfig { drop_rate_limited_batches: true, ..world.mock.client() }, BOUNDS);
    write(&outbox, &new_apps(5), "one");
    settled(&outbox, 0);
    assert_eq!((world.losses(), receiver.lines_count()), (vec![("rate_limited".to_owned(), Some(3))], 2));
}

#[test]
fn the_limit_of_one_tenant_parks_nothing_of_another() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Trine, 1);
    let outbox = world.open();
    append(&outbox, |batch| {
        for (tenant, app) in [(Some("full"), "a"), (Some("full"), "b"), (None, "b")] {
            batch.push(Line { tenant, labels: &[("app", app)], ..line(b"one") });
        }
    });
    settled(&outbox, 1);
    write(&outbox, &["b"], "two");
    settled(&outbox, 1);
    assert_eq!(receiver.texts("b"), ["one", "two"]);
    assert_eq!(world.mock.requests().iter().filter(|request| request.tenant.is_none()).count(), 2);
}

#[test]
fn a_stream_over_its_rate_holds_up_no_other_and_loses_nothing_beyond_the_bound() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Loki, 10);
    receiver.store().hot = Some("hot");
    let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 512 << 10, ..BOUNDS });
    let texts: Vec<String> = (0..30).map(|number| noise(number, 2000)).collect();
    for (index, text) in texts.iter().enumerate() {
        write(&outbox, &["calm", "hot"], text);
        if index < 10 {
            eventually(|| receiver.texts("calm").len() == index + 1);
        }
    }
    eventually(|| {
        world.status().clients[0].last_error.as_ref().is_some_and(|error| error.contains("all streams wait"))
    });
    receiver.store().hot = None;
    settled(&outbox, 0);
    assert!(receiver.texts("hot") == texts && receiver.texts("calm") == texts);
    assert_eq!((world.acknowledged_lines(), world.losses()), (60, vec![]));
}

#[test]
fn a_push_over_the_burst_is_halved_and_a_line_over_it_holds_up_only_its_stream() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Loki, 10);
    receiver.store().burst_bytes = 40_000;
    let outbox = world.open();
    let texts: Vec<String> = (0..400).map(|number| noise(number, 1000)).collect();
    let refusals = || world.mock.requests().iter().filter(|request| request.status == 429).count();
    for half in texts.chunks(200) {
        acknowledged(&append(&outbox, |batch| half.iter().for_each(|text| batch.push(line(text.as_bytes())))));
        // Each of the three sizes is refused twice, and the second push is divided at once.
        assert_eq!(refusals(), 6);
    }
    assert!(receiver.texts("a") == texts);

    write(&outbox, &["long"], &noise(0, 50_000));
    write(&outbox, &["long", "a"], "behind");
    eventually(|| receiver.texts("a").len() == 401);
    assert!(receiver.texts("long").is_empty());
    receiver.store().burst_bytes = 60_000;
    settled(&outbox, 0);
    assert_eq!((receiver.texts("long").len(), world.acknowledged_lines(), world.losses()), (2, 403, vec![]));
}

#[test]
fn a_rate_of_trine_is_retried_with_the_same_bytes() {
    let world = World::new();
    let mut tries = 0..5;
    let words =
        "ingestion rate limit exceeded for user a (limit: 9 bytes/sec), `trine admin limits show` shows the limits";
    let refusal = Reply { headers: vec![("retry-after", "0".into())], ..Reply::new(429, words) };
    world.mock.answer_with(move |_| tries.next().map_or(Reply::new(204, ""), |_| refusal.clone()));
    acknowledged(&write(&world.open(), &["a", "b"], "one"));
    let requests = world.mock.requests();
    assert!(requests.len() == 6 && requests.iter().all(|request| request.body == requests[0].body));
}

#[test]
fn a_refused_resource_of_otlp_holds_up_no_other() {
    let world = World::new();
    let resource =
        |name: &str, text: &str| field(1, &[field(1, name.as_bytes()), field(2, &field(2, text.as_bytes()))].concat());
    let has = |request: &Request, text: &str| memchr::memmem::find(&request.message, text.as_bytes()).is_some();
    let words = field(2, b"Maximum active stream limit exceeded when trying to create stream {service_name=\"new\"}");
    world.mock.answer_with(
        move |request| if has(request, "new") { Reply::new(429, words.clone()) } else { Reply::new(204, "") },
    );
    let outbox = world.open();
    for text in ["one", "two"] {
        let message = [resource("known", text), resource("new", text)].concat();
        append(&outbox, |batch| batch.add_request(Protocol::OtlpLogs, None, &message, 2));
    }
    settled(&outbox, 1);
    assert_eq!(world.acknowledged_lines(), 2);
    world.mock.answer(204);
    settled(&outbox, 0);
    let stored: Vec<u8> =
        world.mock.accepted(Protocol::OtlpLogs).into_iter().flat_map(|request| request.message).collect();
    let expected = [("known", "one"), ("known", "two"), ("new", "one"), ("new", "two")];
    assert_eq!(stored, expected.map(|(name, text)| resource(name, text)).concat());
    assert_eq!((world.acknowledged_lines(), world.losses()), (4, vec![]));
}

#[test]
fn samples_of_too_many_series_are_counted_and_hold_up_no_later_ones() {
    let trine =
        "tenant a has 5 active series, limit 5 (err-mimir-max-series-per-user)\n3 of 10 samples rejected, the others";
    let mimir = "the request has been rejected because the tenant exceeded the active series limit \
                 (err-mimir-max-active-series)";
    for (status, words, count) in [(400, trine, 3), (429, mimir, 10)] {
        let world = World::new();
        world.mock.answer_with(move |_| Reply::new(status, words));
        let outbox = world.open();
        acknowledged(&append(&outbox, |batch| batch.add_request(Protocol::RemoteWrite1, None, b"\n\0", 10)));
        assert_eq!(world.losses(), [("series_limit".to_owned(), Some(count))]);
    }
}

#[test]
fn a_full_disk_parks_nothing_and_loses_nothing() {
    let world = World::new();
    world.mock.answer(503);
    let outbox = world.open();
    write(&outbox, &["a", "b"], "one");
    outbox.shared.folder.free_bytes.store(20, std::sync::atomic::Ordering::SeqCst);
    let receiver = Receiver::start(&world, Kind::Trine, 1);
    eventually(|| world.status().clients[0].last_error.as_ref().is_some_and(|error| error.contains("parked")));
    outbox.shared.folder.free_bytes.store(u64::MAX, std::sync::atomic::Ordering::SeqCst);
    settled(&outbox, 1);
    receiver.store().streams_max = 2;
    settled(&outbox, 0);
    assert_eq!((receiver.lines_count(), world.acknowledged_lines(), world.losses()), (2, 2, vec![]));
}

#[test]
fn damage_among_the_parked_requests_is_counted_once_and_the_rest_is_sent() {
    let world = World::new();
    let receiver = Receiver::start(&world, Kind::Trine, 0);
    let outbox = world.open();
    for text in ["first", "second", "third", "fourth", "fifth"] {
        write(&outbox, &["a"], text);
    }
    settled(&outbox, 1);
    drop(outbox);
    let spoil = |text: &str| {
        let offset = memchr::memmem::rfind(&fs::read(world.parked_path()).unwrap(), text.as_bytes()).unwrap();
        let file = fs::OpenOptions::new().write(true).open(world.parked_path()).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, b"?", offset as u64).unwrap();
    };
    spoil("second");
    let lost_bytes = || world.status().losses.iter().map(|loss| loss.bytes).sum::<u64>();
    let outbox = world.open();
    let once = lost_bytes();
    drop(outbox);
    let outbox = world.open();
    assert!(once > 32 && lost_bytes() == once);
    spoil("fourth");
    receiver.store().streams_max = 1;
    settled(&outbox, 0);
    assert_eq!(receiver.texts("a"), ["first", "third", "fifth"]);
    assert_eq!((lost_bytes(), world.losses()), (2 * once, vec![("outbox_damaged".to_owned(), None)]));
}

/// Later releases must read these bytes, too. The first request is done, and the last one is torn.
#[test]
fn a_parked_file_of_version_1_is_read() {
    const PARKED: &str = "\
        5452415701000000bc778ff6545241440000000001000000000000009406306b2c00000020007f17036d26bb00230000002bc038ee01\
        ffffffff01001a640a180a097b6170703d2261227d120b0a040800100112036f6e65545241520000000001000000000000009406306b\
        2c000000984d5a3e57e2155b0023000000bccc9e8501ffffffff01001a640a180a097b6170703d2261227d120b0a0408001001120374\
        776f545241520000000002000000000000009406306b2f0000003b5ad15aab88464a0026000000d710868801ffffffff0101741c6c0a\
        1a0a097b6170703d2262227d120d0a040800100112057468726565545241520000000001000000000000009406306b2d0000009cf918\
        7a918808030024000000";
    let world = World::new();
    let bytes = hex::decode(PARKED).unwrap();
    (0..bytes.len()).for_each(|length| fuzz(&bytes[..length]));
    fs::write(world.parked_path(), bytes).unwrap();
    let outbox = world.open();
    settled(&outbox, 0);
    let lines = world.mock.lines().into_iter();
    let lines: BTreeSet<_> = lines.map(|line| (line.tenant, line.labels["app"].clone(), line.text)).collect();
    assert_eq!(lines, [(None, "a".into(), b"two".into()), (Some("t".into()), "b".into(), b"three".into())].into());
    assert_eq!((world.losses(), world.status().problems.len()), (vec![], 1));
    drop(outbox);
    fs::write(world.parked_path(), segment::file_header(b"TRAW", 2)).unwrap();
    assert!(matches!(world.try_open(&world.mock.client(), BOUNDS), Err(Error::Version { version: 2, .. })));
}
