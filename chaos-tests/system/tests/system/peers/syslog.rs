//! Syslog of `logger` and `rsyslogd`, broken messages, and the settings of the tenant.
use std::collections::BTreeMap;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Program, installed, output_of, own_address, until};

use super::{TIMEOUT, last, protocol_cluster, set, trine};

/// Waits for so many lines of a query, and returns the labels of each text.
pub(super) async fn lines(cluster: &Cluster, query: &str, count: usize) -> BTreeMap<String, Value> {
    until(query, TIMEOUT, || async {
        let answer = last(cluster).http.json("/loki/api/v1/query_range", &[("query", query), ("limit", "1000")]).await;
        let mut found = Vec::new();
        for stream in answer["data"]["result"].as_array().unwrap() {
            let text = |entry: &Value| (entry[1].as_str().unwrap().to_owned(), stream["stream"].clone());
            found.extend(stream["values"].as_array().unwrap().iter().map(text));
        }
        if found.len() == count { Ok(found.into_iter().collect()) } else { Err(format!("{found:?}")) }
    })
    .await
}

fn logger(to: SocketAddr, args: &[&str]) {
    let mut command = Command::new(installed("logger", "bsdutils"));
    output_of(command.args(["--server", &to.ip().to_string(), "--port", &to.port().to_string()]).args(args));
}

#[tokio::test]
async fn messages_of_real_senders_and_broken_ones_become_lines() {
    let cluster = protocol_cluster(&[]).await;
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

    let mut sender = TcpStream::connect(tcp).unwrap();
    sender.write_all(b"no priority\nno priority\n<13>1 noon h p - - - x\n3 <13>long\n\xff\n").unwrap();
    let broken = lines(&cluster, r#"{host="127.0.0.1"}"#, 5).await;
    assert_eq!(broken.keys().collect::<Vec<_>>(), ["3 <13>long", "<13>1 noon h p - - - x", "no priority", "\u{fffd}"]);
    sender.write_all(b"<13>1 1971-01-01T00:00:00Z h clock - - - wrong time\n").unwrap();
    lines(&cluster, r#"{program="clock"}"#, 1).await;

    // rsyslog forwards each message in four ways.
    let (input, dir) = (own_address(), cluster.dir());
    let forward = |to: SocketAddr, rest: &str| {
        format!("action(type=\"omfwd\" target=\"{}\" port=\"{}\" {rest})\n", to.ip(), to.port())
    };
    let config = [
        format!("global(workDirectory=\"{}\")\nmodule(load=\"imtcp\")\n", dir.display()),
        format!("input(type=\"imtcp\" address=\"{}\" port=\"{}\")\n", input.ip(), input.port()),
        forward(tcp, r#"protocol="tcp""#),
        forward(tcp, r#"protocol="tcp" TCP_Framing="octet-counted" template="RSYSLOG_SyslogProtocol23Format""#),
        forward(udp, r#"protocol="udp""#),
        forward(udp, r#"protocol="udp" template="RSYSLOG_ForwardFormat""#),
    ];
    std::fs::write(dir.join("rsyslog.conf"), config.concat()).unwrap();
    let mut command = Command::new(installed("rsyslogd", "rsyslog"));
    command.arg("-n").arg("-f").arg(dir.join("rsyslog.conf")).arg("-i").arg(dir.join("rsyslog.pid"));
    let _rsyslog = Program::start("rsyslog", &mut command, dir);
    let listens = || std::future::ready(TcpStream::connect(input).map_err(|e| e.to_string()));
    drop(until("rsyslog's port", TIMEOUT, listens).await);
    logger(input, &["--tcp", "-t", "relayed", "--id=7", "--msgid", "M2", "through rsyslog"]);
    assert_eq!(lines(&cluster, r#"{program="relayed"}"#, 4).await.keys().collect::<Vec<_>>(), ["through rsyslog"]);
}

#[tokio::test]
async fn imported_settings_place_fields_cut_lines_and_block_queries() {
    let cluster = protocol_cluster(&[]).await;
    let rules = "[{action: index_label, attributes: [level]}, {attributes: [host]}, {action: drop, regex: 'order_.*|facility'}]";
    set(&cluster, "default", json!({"logs.syslog_config": rules})).await;
    let file = cluster.dir().join("overrides.yaml");
    let overrides = "overrides:\n  default:\n    max_line_size: 10\n    max_line_size_truncate: true\n    \
        reject_old_samples: false\n    reject_old_samples_max_age: 1h\n    \
        blocked_queries:\n    - {pattern: secret, regex: true}\n";
    std::fs::write(&file, overrides).unwrap();
    let limits = || trine(last(&cluster), &["admin", "limits"]);
    assert!(!output_of(limits().arg("import").arg(&file)).contains("not used"));
    let shown = output_of(limits().args(["show", "--tenant", "default"]));
    assert!(shown.contains(r#"[{"pattern":"secret","regex":true}]"#), "{shown}");
    for node in &cluster.nodes {
        let in_force = until("the settings on every node", TIMEOUT, || async {
            let text = node.http.get("/config/tenant/v1/limits", &[]).await.text();
            if text.contains("max_line_size_truncate: true") { Ok(text) } else { Err(text) }
        });
        assert!(in_force.await.contains("reject_old_samples: false"));
        let blocked = node.http.get("/loki/api/v1/query_range", &[("query", r#"{a="b"} |= "secret""#)]).await;
        assert_eq!((blocked.status, blocked.text().trim()), (400, "query blocked by policy"));
    }
    let mut sender = TcpStream::connect(cluster.receivers["syslog_tcp"]).unwrap();
    sender.write_all(b"<11>1 - web shop 7 - [order id=\"42\"] a line that is too long\n").unwrap();
    let found = lines(&cluster, r#"{level="error"}"#, 1).await;
    let labels = json!({"level": "error", "program": "shop", "service_name": "shop", "detected_level": "error",
        "host": "web", "process_id": "7"});
    assert_eq!(found["a line tha"], labels);
    lines(&cluster, r#"{host="web"}"#, 0).await;
}
