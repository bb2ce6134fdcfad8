//! `rsyslogd` sends over TLS, and checks the node's certificate.
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

use crate::PATIENCE;
use crate::harness::{Program, free_tcp_ports, installed, until};
use crate::node::Node;
use crate::tls::{Authority, publish};

#[tokio::test]
async fn a_message_of_rsyslog_arrives_over_tls() {
    let (dir, authority, ports) = (tempfile::tempdir().unwrap(), Authority::new(), free_tcp_ports(2));
    let (dir, input, syslog) = (dir.path(), ports[0], ports[1]);
    publish(dir, 0, &authority.issue("127.0.0.1"));
    std::fs::write(dir.join("ca.pem"), &authority.pem).unwrap();
    let settings = [
        format!("tls.certificate_file={:?}", dir.join("current/tls.crt")),
        format!("tls.key_file={:?}", dir.join("current/tls.key")),
        format!("listen.syslog_tcp=\"127.0.0.1:{syslog}\""),
        "tls.allow_plain=true".to_owned(),
    ];
    let node = Node::start(&[], &settings.each_ref().map(String::as_str)).await;
    let config = format!(
        r#"global(workDirectory={dir:?} DefaultNetstreamDriverCAFile={ca:?})
module(load="imtcp")
input(type="imtcp" address="127.0.0.1" port="{input}")
action(type="omfwd" target="127.0.0.1" port="{syslog}" protocol="tcp" TCP_Framing="octet-counted"
  StreamDriver="ossl" StreamDriverMode="1" StreamDriverAuthMode="x509/certvalid" template="RSYSLOG_SyslogProtocol23Format")
"#,
        ca = dir.join("ca.pem")
    );
    std::fs::write(dir.join("rsyslog.conf"), config).unwrap();
    let mut command = Command::new(installed("rsyslogd", "rsyslog-openssl"));
    command.arg("-n").arg("-f").arg(dir.join("rsyslog.conf")).arg("-i").arg(dir.join("rsyslog.pid"));
    let _rsyslog = Program::start("rsyslog", &mut command, dir);
    let listens = || std::future::ready(TcpStream::connect(("127.0.0.1", input)).map_err(|error| error.to_string()));
    until("rsyslog's port", PATIENCE, listens).await.write_all(b"<11>1 - web shop - - - sent in secret\n").unwrap();
    until("the line", PATIENCE, || async {
        let answer = node.http.get("/loki/api/v1/query_range", &[("query", r#"{program="shop"}"#)]).await.text();
        if answer.contains("sent in secret") { Ok(()) } else { Err(answer) }
    })
    .await;
}
