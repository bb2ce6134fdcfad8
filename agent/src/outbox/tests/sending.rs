//! Bodies, order, retries and fairness.
use std::collections::{BTreeMap, BTreeSet};

use super::*;

#[test]
fn lines_arrive_with_their_labels_tenant_time_and_metadata() {
    let world = World::new();
    let external_labels = [("app".into(), "external".into()), ("zone".into(), "eu".into())].into();
    let outbox =
        world.open_with(&ClientConfig { external_labels, tenant_id: "own".into(), ..world.mock.client() }, BOUNDS);
    acknowledged(&append(&outbox, |batch| {
        batch.push(Line { time_ns: 1_700_000_000_000_000_007, metadata: &[("trace", "t")], ..line(b"\xff\0") });
        batch.push(Line { labels: &[("a", "\"q\"\n")], tenant: Some("other"), ..line(b"two") });
    }));
    let mut lines = world.mock.lines();
    lines.sort_by_key(|line| line.time_ns);
    let labels =
        |index: usize| lines[index].labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
    assert_eq!(labels(0), ["a=\"q\"\n", "app=external", "zone=eu"]);
    assert_eq!(labels(1), ["app=a", "zone=eu"]);
    assert_eq!([lines[0].tenant.as_deref(), lines[1].tenant.as_deref()], [Some("other"), Some("own")]);
    assert_eq!((lines[1].time_ns, &lines[1].text[..]), (1_700_000_000_000_000_007, &b"\xff\0"[..]));
    assert_eq!(lines[1].metadata, [("trace".to_owned(), "t".to_owned())]);
    assert_eq!(world.status().clients[0].acknowledged_lines, 2);
}

#[test]
fn large_batches_become_bounded_bodies_and_each_stream_keeps_its_order() {
    let world = World::new();
    let mut tries = 0;
    world.mock.answer_with(move |_| {
        tries += 1;
        Reply::new(if tries % 5 == 0 { 503 } else { 204 }, "")
    });
    let outbox = world.open_with(&ClientConfig { batchsize: 20_000, ..world.mock.client() }, BOUNDS);
    let texts = |stream: usize| (stream..3000).step_by(10).map(|number| format!("{number:200}")).collect::<Vec<_>>();
    for half in [0..1500, 1500..3000] {
        append(&outbox, |batch| {
            for number in half {
                let stream = (number % 10).to_string();
                batch.push(Line { labels: &[("stream", &stream)], ..line(format!("{number:200}").as_bytes()) });
            }
            assert!(batch.is_full() && batch.lines() == 1500);
        });
    }
    acknowledged(&append(&outbox, |_| {}));
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for line in world.mock.lines() {
        streams.entry(line.labels["stream"].parse().unwrap()).or_default().push(String::from_utf8(line.text).unwrap());
    }
    assert!(streams == (0..10).map(|stream| (stream, texts(stream))).collect());
    assert!(world.mock.requests().iter().all(|request| request.message.len() <= 20_000));
}

#[test]
fn small_appends_that_wait_together_become_one_request() {
    let world = World::new();
    let outbox = world.open();
    let mut state = outbox.shared.lock();
    for text in ["one", "two", "three"] {
        let mut batch = outbox.batch();
        batch.push(line(text.as_bytes()));
        state.append(batch.content().clone());
    }
    drop(state);
    acknowledged(&append(&outbox, |_| {}));
    assert_eq!(world.mock.texts(), ["one", "two", "three"]);
    assert_eq!(world.mock.requests().len(), 1);
}

#[test]
fn each_protocol_has_its_path_and_encoding() {
    let world = World::new();
    let outbox = world.open_with(&ClientConfig::new(world.mock.url() + "/gate/loki/api/v1/push"), BOUNDS);
    let protocols = &Protocol::ALL[1..];
    acknowledged(&append(&outbox, |batch| {
        protocols.iter().for_each(|to| batch.add_request(*to, Some("t"), b"\n\0", 3))
    }));
    let seen = protocols.iter().map(|protocol| {
        let [request] = &world.mock.accepted(*protocol)[..] else { panic!("{protocol:?} did not arrive once") };
        assert_eq!((&request.message[..], request.tenant.as_deref()), (&b"\n\0"[..], Some("t")));
        format!("{} {}", request.path, request.headers["content-encoding"].to_str().unwrap())
    });
    let write = "/gate/api/v1/write snappy";
    let expected = [write, write, "/gate/otlp/v1/logs gzip", "/gate/v1/metrics gzip", "/gate/v1/traces gzip"];
    assert_eq!(seen.collect::<Vec<_>>(), expected);
}

#[test]
fn failures_are_repeated_with_the_same_bytes_until_the_receiver_takes_them() {
    let world = World::new();
    let statuses = [401, 403, 404, 408, 415, 429, 500, 502, 503, 260, 302];
    let mut answers = statuses.into_iter();
    world.mock.answer_with(move |_| Reply::new(answers.next().unwrap_or(204), ""));
    let outbox = world.open();
    // A line without a time must get it once, and not at each try.
    acknowledged(&append(&outbox, |batch| batch.push(Line { time_ns: 0, ..line(b"one") })));
    let requests = world.mock.requests();
    assert_eq!(requests.len(), statuses.len() + 1);
    assert!(requests.iter().all(|request| request.body == requests[0].body));
    assert!(world.mock.lines()[0].time_ns > 0);
    assert_eq!((world.losses(), world.status().clients[0].last_error.clone()), (vec![], None));
}

#[test]
fn a_silent_or_failing_node_is_left_for_another_one() {
    let world = World::new();
    let nodes = [Mock::start(), Mock::start()];
    // The sender begins at any node, so each try gets the next answer wherever it goes.
    let answers = Arc::new(Mutex::new([0, 503].into_iter()));
    for node in nodes.iter().chain([&world.mock]) {
        let answers = answers.clone();
        node.answer_with(move |_| Reply::new(answers.lock().unwrap().next().unwrap_or(204), ""));
    }
    let further_urls = nodes.iter().map(Mock::url).collect();
    let config = ClientConfig { further_urls, timeout: Duration::from_millis(500), ..world.mock.client() };
    let outbox = world.open_with(&config, BOUNDS);
    acknowledged(&append_line(&outbox, "one"));
    let statuses = || nodes.iter().chain([&world.mock]).flat_map(Mock::requests).map(|request| request.status);
    eventually(|| statuses().collect::<BTreeSet<_>>() == [0, 204, 503].into());

    nodes.iter().for_each(|node| node.answer(503));
    acknowledged(&append_line(&outbox, "two"));
    world.mock.answer(503);
    nodes[1].answer(204);
    acknowledged(&append_line(&outbox, "three"));
    assert!(world.mock.texts().contains(&"two".to_owned()) && nodes[1].texts().contains(&"three".to_owned()));
}

#[test]
fn a_full_outbox_takes_only_last_batches_until_the_receiver_is_back() {
    let world = World::new();
    world.mock.answer_with(|_| Reply::new(503, "not ready\n"));
    let outbox = world.open_with(&world.mock.client(), Bounds { disk_bytes: 16 << 10, ..BOUNDS });
    let mut texts = Vec::new();
    while outbox.has_room() {
        texts.push(noise(texts.len(), 2000));
        append(&outbox, |batch| batch.push(line(texts.last().unwrap().as_bytes())));
    }
    assert_eq!(texts.len(), 8);
    let mut batch = outbox.batch();
    batch.push(line(b"last"));
    assert_eq!((outbox.try_append(&mut batch).err(), batch.lines()), (Some(Full), 1));
    let receipt = outbox.append_last(&mut batch).unwrap();
    eventually(|| world.status().clients[0].last_error.is_some());
    let client = world.status().clients.remove(0);
    assert!(client.last_error.unwrap().ends_with("/push: the answer is 503 Service Unavailable: not ready"));
    assert!(client.waiting_bytes > 16_000 && !receipt.is_acknowledged());

    world.mock.answer(204);
    assert!(outbox.wait_for_room(PATIENCE));
    acknowledged(&receipt);
    texts.push("last".to_owned());
    assert_eq!(world.mock.texts(), texts);
    eventually(|| world.segments().len() == 1);
}

#[test]
fn a_refused_tenant_takes_only_its_own_space_and_loses_nothing() {
    let world = World::new();
    world.mock.answer_with(|request| Reply::new(if request.tenant.is_some() { 403 } else { 204 }, ""));
    let bounds = Bounds { disk_bytes: 64 << 10, ..BOUNDS };
    let outbox = world.open_with(&world.mock.client(), bounds);
    // The others send several times the bound, and each segment also holds a request of the refused tenant.
    for number in 0..30 {
        append(&outbox, |batch| {
            batch.push(line(noise(number, 9000).as_bytes()));
            batch.push(Line { tenant: Some("barred"), ..line(number.to_string().as_bytes()) });
            batch.mark("file", number.to_string().as_bytes());
        });
    }
    eventually(|| outbox.shared.lock().backlog.waiting_count() == 30);
    drop(outbox);

    world.mock.answer(204);
    let before = world.mock.requests().len();
    let outbox = world.open_with(&world.mock.client(), bounds);
    acknowledged(&append(&outbox, |_| {}));
    assert_eq!(world.mock.texts()[30..], (0..30).map(|number| number.to_string()).collect::<Vec<_>>());
    assert!(world.mock.requests()[before..].iter().all(|request| request.tenant.is_some()));
    assert_eq!((checkpoint(&outbox).unwrap(), world.losses()), ("29".to_owned(), vec![]));
}

#[test]
fn a_stop_sends_what_is_appended_and_then_takes_no_more() {
    let world = World::new();
    let outbox = world.open();
    let mut batch = outbox.batch();
    batch.push(line(b"one"));
    let receipt = outbox.try_append(&mut batch).unwrap();
    world.mock.runtime().block_on(async {
        outbox.stop(PATIENCE).await;
        assert!(receipt.durable().await.is_ok() && receipt.acknowledged().await);
    });
    batch.push(line(b"two"));
    assert_eq!(outbox.append_last(&mut batch).err(), Some(Full));
    assert_eq!(world.status().clients, []);
    acknowledged(&append_line(&world.open(), "three"));
    assert_eq!((world.mock.texts(), world.mock.requests().len()), (vec!["one".to_owned(), "three".to_owned()], 2));
}

#[test]
fn the_default_bound_on_tmpfs_is_a_share_of_the_memory() {
    // Only the kind of the file system is asked for, and no file is made.
    let bytes = |dir| disk_bytes_default(Path::new(dir), 128 << 20);
    assert_eq!([bytes("/dev/shm/not/yet"), bytes("/proc/not/yet")], [32 << 20, 1 << 30]);
}
