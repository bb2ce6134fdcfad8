//! Messages of fast and of broken senders, from the port to the receiver. The system tests have `logger` and `rsyslogd`.
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, UdpSocket};

use trine_query::go::yaml;

use super::*;
use crate::intake::testing::{Lane, MEMORY_BYTES, pipeline, rules};
use crate::outbox::mock::{PATIENCE, wait_until};

fn job(settings: &str) -> SyslogJob {
    let config = yaml::read(&format!("{{listen_address: '127.0.0.1:0', labels: {{job: s}}, {settings}}}")).unwrap();
    let relabel = rules("[{action: labelmap, regex: '__syslog_(?:message|connection)_(.+)'}]");
    SyslogJob { name: "s".to_owned(), config, relabel, pipeline: pipeline("[]") }
}

fn start(job: SyslogJob, memory_bytes: usize, lanes: &[&Lane]) -> Syslog {
    let outboxes = lanes.iter().map(|lane| lane.outbox.clone()).collect();
    lanes[0].mock.runtime().block_on(Syslog::start(job, memory_bytes, outboxes, &lanes[0].board)).unwrap()
}

#[test]
fn broken_long_and_equal_messages_are_all_kept() {
    let lane = Lane::new();
    let syslog =
        start(SyslogJob { relabel: Vec::new(), ..job("use_incoming_timestamp: true") }, MEMORY_BYTES, &[&lane]);
    let long = "x".repeat(100_000);
    let twice = "<13>1 2003-10-11T22:14:15Z h p - - - equal\n".repeat(2);
    let stream = format!("{twice}no priority\r\n\n<13>1 noon h p - - - x\n100018 <13>1 - - - - - - {long}unfinished");
    let stream = stream.replace("unfinished", "\nunfinished");
    TcpStream::connect(syslog.address()).unwrap().write_all(stream.as_bytes()).unwrap();
    let lines = lane.mock.wait_for_lines(6);
    assert_eq!(lane.mock.texts(), ["equal", "equal", "no priority", "<13>1 noon h p - - - x", &long, "unfinished"]);
    assert_eq!([lines[0].time_ns, lines[1].time_ns], [1_065_910_455_000_000_000, 1_065_910_455_000_000_001]);
    fuzz(stream.as_bytes());
}

#[test]
fn a_stop_ends_connections_and_hands_over_what_is_held() {
    let lane = Lane::new();
    let pipeline = pipeline("[multiline: {firstline: '^<13>first', max_wait_time: 1h}]");
    let job = SyslogJob { pipeline, ..job("use_rfc5424_message: true, max_message_length: 10") };
    let syslog = start(job, MEMORY_BYTES, &[&lane]);
    let mut sender = TcpStream::connect(syslog.address()).unwrap();
    sender.write_all(b"<13>first\n<13>second line\n").unwrap();
    wait_until("the cut", || lane.lost("cut") == 1);
    lane.mock.runtime().block_on(syslog.stop());
    sender.set_read_timeout(Some(PATIENCE)).unwrap();
    assert_eq!(sender.read(&mut [0]).unwrap(), 0);
    lane.settle();
    assert_eq!(lane.mock.texts(), ["<13>first\n<13>second"]);
}

#[test]
fn tcp_waits_while_the_outbox_is_full() {
    let lane = Lane::full();
    let syslog = start(SyslogJob { relabel: Vec::new(), ..job("") }, 0, &[&lane]);
    let mut sender = TcpStream::connect(syslog.address()).unwrap();
    let message = |number: usize| format!("{number} {}\n", "x".repeat(4000));
    sender.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    let mut count = 0;
    let mut rest = Vec::new();
    loop {
        if rest.is_empty() {
            rest = message(count).into_bytes();
            count += 1;
        }
        assert!(count < 50_000, "the sender never had to wait");
        match sender.write(&rest) {
            Ok(bytes) => drop(rest.drain(..bytes)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => panic!("{error}"),
        }
    }
    lane.mock.answer(204);
    sender.set_write_timeout(Some(PATIENCE)).unwrap();
    sender.write_all(&rest).unwrap();
    lane.mock.wait_for_lines(count);
    assert!(lane.mock.texts().into_iter().map(|text| text + "\n").eq((0..count).map(message)));
}

#[test]
fn packets_that_find_no_room_are_counted_and_the_others_are_kept_at_a_stop() {
    let lane = Lane::full();
    let syslog = start(job("listen_protocol: udp"), 0, &[&lane]);
    let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
    wait_until("a drop", || {
        sender.send_to(&[b'x'; 30_000], syslog.address()).unwrap();
        lane.lost("queue_full") > 0
    });
    lane.mock.runtime().block_on(syslog.stop());
    lane.mock.answer(204);
    lane.settle();
    assert!(lane.mock.lines().len() >= 4);
}

#[test]
fn an_old_time_gets_the_nearest_year() {
    let time_ns = |text: &str| text.parse::<jiff::Timestamp>().unwrap().as_nanosecond() as i64;
    for (header, now, expected) in [
        ("<13>Dec 31 23:59:59 h p: x", "2026-01-01T00:00:05Z", Some("2025-12-31T23:59:59Z")),
        ("<13>Jan  1 00:00:01.5 h p: x", "2025-12-31T23:59:59Z", Some("2026-01-01T00:00:01.5Z")),
        ("<13>Feb 30 00:00:01 h p: x", "2025-12-31T23:59:59Z", None),
    ] {
        assert_eq!(lines::old_time_ns(header, time_ns(now)), expected.map(time_ns), "{header}");
    }
}

#[test]
fn a_wrong_setting_is_refused_with_its_line() {
    for (text, word) in [("listen_address: 1514", "with a port"), ("listen_protocol: sctp", "sctp")] {
        let error = yaml::read::<SyslogConfig>(&format!("labels: {{}}\n{text}\n")).unwrap_err();
        assert!(error.line == 2 && error.message.contains(word), "{error}");
    }
}
