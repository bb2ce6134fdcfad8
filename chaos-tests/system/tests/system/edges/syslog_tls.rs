//! `rsyslogd` sends over TLS, and checks the node's certificate.
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

use trine_test_kit::{Cluster, Program, installed, own_address, until};

use super::PATIENCE;
use super::tls::{Authority, publish};

#[tokio::test]
async fn a_message_of_rsyslog_arrives_over_tls() {
    let (dir, authority, builder) = (tempfile::tempdir().unwrap(), Authority::new(), Cluster::builder(1));
    let dir = dir.path();
    publish(dir, 0, &authority.issue(&builder.ip(0).to_string()));
    std::fs::write(dir.join("ca.pem"), &authority.pem).unwrap();
    let settings = [
        format!("tls.certificate_file={:?}", dir.join("current/tls.crt")),
        format!("tls.key_file={:?}", dir.join("current/tls.key")),
        "tls.allow_plain=true".to_owned(),
    ];
    let node = builder.settings(&settings.each_ref().map(String::as_str)).start().await;
    let (input, syslog) = (own_address(), node.receivers["syslog_tcp"]);
    let config = format!(
        r#"global(workDirectory={dir:?} DefaultNetstreamDriverCAFile={ca:?})
module(load="imtcp")
input(type="imtcp" address="{}" port="{}")
action(type="omfwd" target="{}" port="{}" protocol="tcp" TCP_Framing="octet-counted"
  StreamDriver="ossl" StreamDriverMode="1" StreamDriverAuthMode="x509/certvalid" template="RSYSLOG_SyslogProtocol23Format")
"#,
        input.ip(),
        input.port(),
        syslog.ip(),
        syslog.port(),
        ca = dir.join("ca.pem")
    );
    std::fs::write(dir.join("rsyslog.conf"), config).unwrap();
    let mut command = Command::new(installed("rsyslogd", "rsyslog-openssl"));
    command.arg("-n").arg("-f").arg(dir.join("rsyslog.conf")).arg("-i").arg(dir.join("rsyslog.pid"));
    let _rsyslog = Program::start("rsyslog", &mut command, dir);
    let listens = || std::future::ready(TcpStream::connect(input).map_err(|error| error.to_string()));
    until("rsyslog's port", PATIENCE, listens).await.write_all(b"<11>1 - web shop - - - sent in secret\n").unwrap();
    until("the line", PATIENCE, || async {
        let answer = node.http.get("/loki/api/v1/query_range", &[("query", r#"{program="shop"}"#)]).await.text();
        if answer.contains("sent in secret") { Ok(()) } else { Err(answer) }
    })
    .await;
}
