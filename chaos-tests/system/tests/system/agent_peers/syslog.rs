//! Messages of `logger` and of `rsyslogd`, from the port to the receiver.
use std::path::{Path, PathBuf};
use std::process::Command;

use trine_agent::syslog::{Syslog, SyslogJob};
use trine_query::go::yaml;
use trine_test_kit::{Http, Program, installed, output_of};

use super::lane::{Lane, TIMEOUT, labels, pipeline, rules};

/// Memory of a listener.
const MEMORY_BYTES: usize = 16 << 20;

fn job(settings: &str) -> SyslogJob {
    let config = yaml::read(&format!("{{listen_address: '127.0.0.1:0', labels: {{job: s}}, {settings}}}")).unwrap();
    let relabel = rules("[{action: labelmap, regex: '__syslog_(?:message|connection)_(.+)'}]");
    SyslogJob { name: "s".to_owned(), config, relabel, pipeline: pipeline("[]") }
}

fn start(job: SyslogJob, lanes: &[&Lane]) -> Syslog {
    let outboxes = lanes.iter().map(|lane| lane.outbox.clone()).collect();
    lanes[0].runtime.block_on(Syslog::start(job, MEMORY_BYTES, outboxes, &lanes[0].board)).unwrap()
}

fn logger(syslog: &Syslog, arguments: &[&str]) {
    let mut command = Command::new(installed("logger", "bsdutils"));
    command.args(["--server", "127.0.0.1", "--port", &syslog.address().port().to_string()]).args(arguments);
    output_of(&mut command);
}

#[test]
fn messages_of_logger_get_the_labels_of_promtail_in_every_outbox() {
    let lanes = [&Lane::new(), &Lane::new()];
    let tcp = start(job("label_structured_data: true"), &lanes);
    let udp = start(job("listen_protocol: udp"), &lanes);
    let data = ["--sd-id", "order@1", "--sd-param", "id=\"42\"", "--rfc5424=notq,nohost", "-t", "shop"];
    logger(&tcp, &[&data[..], &["--tcp", "--octet-count", "-p", "local3.err", "--msgid", "M1", "a\nb"]].concat());
    logger(&tcp, &["--tcp", "--rfc3164", "-t", "shop", "--id=7", "-p", "mail.info", "old"]);
    logger(&udp, &[&data[..], &["--udp", "packet"]].concat());
    for lane in lanes {
        let mut lines = lane.wait_for_lines(3);
        lines.sort_by(|a, b| a.text.cmp(&b.text));
        assert!(lines[1].labels.remove("hostname").is_some());
        let expected = [
            ("a\nb", "facility: local3, severity: error, msg_id: M1, sd_order_1_id: 42"),
            ("old", "facility: mail, severity: informational, proc_id: 7"),
            ("packet", "facility: user, severity: notice"),
        ];
        for (line, (text, own)) in lines.iter().zip(expected) {
            let all = labels(&format!("{{job: s, ip_address: 127.0.0.1, app_name: shop, {own}}}"));
            assert_eq!((&line.text[..], &line.labels), (text, &all));
        }
    }
}

/// Writes an authority, a certificate for 127.0.0.1 that serves both ends of a connection, and its key.
fn certificates(folder: &Path) -> [PathBuf; 3] {
    let mut params = rcgen::CertificateParams::new([]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let issuer = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate =
        rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
    [("ca.pem", issuer.pem()), ("cert.pem", certificate.pem()), ("key.pem", key.serialize_pem())].map(|(name, text)| {
        std::fs::write(folder.join(name), text).unwrap();
        folder.join(name)
    })
}

#[test]
fn rsyslog_sends_over_tls_and_a_sender_without_a_certificate_is_refused() {
    let lane = Lane::new();
    let folder = lane.folder.path();
    let [authority, certificate, key] = certificates(folder);
    let tls = format!("tls_config: {{cert_file: {certificate:?}, key_file: {key:?}, ca_file: {authority:?}}}");
    let syslog = start(job(&tls), &[&lane]);
    let port = syslog.address().port();
    let (input, config) = (folder.join("input.log"), folder.join("rsyslog.conf"));
    std::fs::write(&input, "sent in secret\n").unwrap();
    let text = format!(
        r#"global(workDirectory={folder:?} processInternalMessages="on" DefaultNetstreamDriverCAFile={authority:?}
            DefaultNetstreamDriverCertFile={certificate:?} DefaultNetstreamDriverKeyFile={key:?})
        module(load="imfile")
        ruleset(name="forward") {{
            action(type="omfwd" target="127.0.0.1" port="{port}" protocol="tcp" TCP_Framing="octet-counted"
                template="RSYSLOG_SyslogProtocol23Format" StreamDriver="ossl" StreamDriverMode="1"
                StreamDriverAuthMode="x509/certvalid" action.resumeRetryCount="-1" action.resumeInterval="1")
        }}
        input(type="imfile" file={input:?} tag="shop" ruleset="forward")
        action(type="omfile" file={:?})"#,
        folder.join("own.log")
    );
    std::fs::write(&config, text).unwrap();
    let mut command = Command::new(installed("rsyslogd", "rsyslog-openssl"));
    command.arg("-n").arg("-f").arg(&config).arg("-i").arg(folder.join("rsyslog.pid"));
    let _rsyslog = Program::start("rsyslogd", &mut command, folder);
    let line = &lane.wait_for_lines(1)[0];
    assert_eq!((&line.text[..], line.labels["app_name"].as_str()), ("sent in secret", "shop"));

    // The kit's client installs the cryptography that every client needs.
    drop(Http::new(""));
    let anonymous = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).tls_danger_accept_invalid_certs(true);
    let request = anonymous.build().unwrap().get(format!("https://127.0.0.1:{port}"));
    let answer = lane.runtime.block_on(async { request.send().await });
    assert!(answer.is_err());
    let error = || lane.board.status().sources[0].last_error.clone().unwrap_or_default();
    lane.wait("the refusal", || error().contains("no certificates"));
}
