//! Syslog of `logger` and `rsyslogd`, and broken messages.
#![expect(clippy::unwrap_used, reason = "a test may panic")]
use std::collections::BTreeMap;
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Cluster, Program, free_tcp_ports, installed, output_of, until};

const PATIENCE: Duration = Duration::from_secs(60);

/// Waits for so many lines of a query, and returns the labels of each text.
async fn lines(cluster: &Cluster, query: &str, count: usize) -> BTreeMap<String, Value> {
    until(query, PATIENCE, || async {
        let answer =
            cluster.nodes[2].http.json("/loki/api/v1/query_range", &[("query", query), ("limit", "1000")]).await;
        let mut found = Vec::new();
        for stream in answer["data"]["result"].as_array().unwrap() {
            let text = |entry: &Value| (entry[1].as_str().unwrap().to_owned(), stream["stream"].clone());
            found.extend(stream["values"].as_array().unwrap().iter().map(text));
        }
        if found.len() == count { Ok(found.into_iter().collect()) } else { Err(format!("{found:?}")) }
    })
    .await
}

fn logger(port: u16, args: &[&str]) {
    let mut command = Command::new(installed("logger", "bsdutils"));
    output_of(command.args(["--server", "127.0.0.1", "--port", &port.to_string()]).args(args));
}

#[tokio::test]
async fn messages_of_real_senders_and_broken_ones_become_lines() {
    let cluster = Cluster::start().await;
    let (tcp, udp) = (cluster.receivers["syslog_tcp"], cluster.receivers["syslog_udp"]);
    logger(tcp, &["--tcp", "--octet-count", "-t", "shop", "-p", "local3.err", "--msgid", "M1", "two\nlines"]);
    logger(tcp, &["--tcp", "--rfc3164", "-t", "shop", "--id=7", "-p", "mail.warning", "old form"]);
    logger(udp, &["--udp", "-t", "shop", "--sd-id", "order@1", "--sd-param", "id=\"42\"", "by udp"]);
    let found = lines(&cluster, r#"{program="shop", service_name="shop", host=~".+"}"#, 3).await;
    for (text, label, value) in [
        ("two\nlines", "detected_level", "error"),
        ("two\nlines", "facility", "local3"),
        ("two\nlines", "message_id", "M1"),
        ("old form", "detected_level", "warn"),
        ("old form", "process_id", "7"),
        ("by udp", "order_1_id", "42"),
    ] {
        assert_eq!(found[text][label], value, "{found:?}");
    }

    let mut sender = std::net::TcpStream::connect(("127.0.0.1", tcp)).unwrap();
    sender.write_all(b"no priority\nno priority\n<13>1 noon h p - - - x\n3 <13>long\n\xff\n").unwrap();
    let broken = lines(&cluster, r#"{host="127.0.0.1"}"#, 5).await;
    assert_eq!(broken.keys().collect::<Vec<_>>(), ["3 <13>long", "<13>1 noon h p - - - x", "no priority", "\u{fffd}"]);
    sender.write_all(b"<13>1 1971-01-01T00:00:00Z h clock - - - wrong time\n").unwrap();
    lines(&cluster, r#"{program="clock"}"#, 1).await;

    // rsyslog forwards each message in four ways.
    let (input, dir) = (free_tcp_ports(1)[0], cluster.dir());
    let forward =
        |port: u16, rest: &str| format!("action(type=\"omfwd\" target=\"127.0.0.1\" port=\"{port}\" {rest})\n");
    let config = [
        format!("global(workDirectory=\"{}\")\nmodule(load=\"imtcp\")\n", dir.display()),
        format!("input(type=\"imtcp\" address=\"127.0.0.1\" port=\"{input}\")\n"),
        forward(tcp, r#"protocol="tcp""#),
        forward(tcp, r#"protocol="tcp" TCP_Framing="octet-counted" template="RSYSLOG_SyslogProtocol23Format""#),
        forward(udp, r#"protocol="udp""#),
        forward(udp, r#"protocol="udp" template="RSYSLOG_ForwardFormat""#),
    ];
    std::fs::write(dir.join("rsyslog.conf"), config.concat()).unwrap();
    let mut command = Command::new(installed("rsyslogd", "rsyslog"));
    command.arg("-n").arg("-f").arg(dir.join("rsyslog.conf")).arg("-i").arg(dir.join("rsyslog.pid"));
    let _rsyslog = Program::start("rsyslog", &mut command, dir);
    let listens = || std::future::ready(std::net::TcpStream::connect(("127.0.0.1", input)).map_err(|e| e.to_string()));
    drop(until("rsyslog's port", PATIENCE, listens).await);
    logger(input, &["--tcp", "-t", "relayed", "--id=7", "--msgid", "M2", "through rsyslog"]);
    assert_eq!(lines(&cluster, r#"{program="relayed"}"#, 4).await.keys().collect::<Vec<_>>(), ["through rsyslog"]);
}
