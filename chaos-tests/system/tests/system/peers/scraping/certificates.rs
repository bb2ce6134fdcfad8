//! Certificates from openssl: targets beside Debian's Prometheus, and the other users of the same client.
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use trine_test_kit::mock::{Mock, json_reply, reply};
use trine_test_kit::{Http, Program, installed, output_of, own_address, until};

use super::{config_file, ensure, page, start_prometheus, until_up, write};
use crate::harness::Agent;
use crate::peers::{TIMEOUT, data, items, prometheus, protocol_cluster, text};

/// Many handshakes on busy cores need more than a second.
const GLOBAL: &str = "global: {scrape_interval: 3s, scrape_timeout: 3s, evaluation_interval: 1s}\n";
const NAMED: &str = "-subj /CN=localhost -addext subjectAltName=DNS:localhost";
const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const SKIP: &str = "insecure_skip_verify: true";

/// A target: its certificate, the arguments of `openssl s_server`, and its `tls_config`. Then follow whether it is up
/// in Prometheus, and a part of Trine's error. That part is empty if the target is up in Trine.
type Case = (&'static str, &'static str, &'static str, bool, &'static str);

const CASES: [Case; 20] = [
    ("guide", "", "ca_file: guide.crt", true, ""),
    ("guide", "-tls1_2", "ca_file: guide.crt", true, ""),
    ("issued", "", "ca_file: issued.crt", true, ""),
    ("issued", "", "ca_file: ca.crt", true, ""),
    ("ed25519", "", "ca_file: ca.crt", true, ""),
    ("pss", "", "ca_file: ca.crt", true, ""),
    ("first", "", SKIP, true, ""),
    ("first", "-tls1_2", SKIP, true, ""),
    ("issued", "-Verify 1 -CAfile ca.crt", "ca_file: ca.crt, cert_file: first.crt, key_file: first.key", true, ""),
    ("p521", "", SKIP, true, "not P-521"),
    ("short", "-cipher DEFAULT:@SECLEVEL=0", SKIP, true, "use RSA with 2048 to 8192 bits"),
    ("guide", "-tls1_2 -cipher ECDHE-RSA-AES128-SHA", SKIP, true, "not CBC"),
    ("issued", "", "ca_file: ca.crt, cert_file: p521.crt, key_file: p521.key", true, "this client's certificate"),
    ("guide", "", "ca_file: ca.crt", false, "unknown authority"),
    ("first", "", "ca_file: ca.crt", false, "names no host"),
    ("elsewhere", "", "ca_file: elsewhere.crt", false, "set `server_name`"),
    ("client", "", "ca_file: client.crt", false, "add serverAuth"),
    ("sha1", "-cipher DEFAULT:@SECLEVEL=0", "ca_file: ca.crt", false, "sign it with SHA-256"),
    ("guide", "-tls1_2 -Verify 1", SKIP, false, "`cert_file`"),
    ("guide", "-tls1_1 -cipher DEFAULT:@SECLEVEL=0", SKIP, false, "enable 1.2 or 1.3"),
];

fn openssl(dir: &Path, arguments: &str) -> Command {
    let mut command = Command::new(installed("openssl", "openssl"));
    command.current_dir(dir).args(arguments.split_whitespace());
    command
}

fn make_certificate(dir: &Path, name: &str, arguments: &str) {
    output_of(&mut openssl(dir, &format!("req -x509 -nodes -keyout {name}.key -out {name}.crt {arguments}")));
}

/// Makes the certificate of the usual guides for the node exporter. It is marked as an authority.
fn make_guide(dir: &Path) {
    make_certificate(dir, "guide", &format!("-newkey rsa:2048 {NAMED}"));
}

fn make_all(dir: &Path) {
    make_guide(dir);
    let by_ca = "-CA ca.crt -CAkey ca.key";
    for (name, arguments) in [
        ("ca", "-newkey rsa:2048 -subj /CN=authority".to_owned()),
        ("issued", format!("{P256} {NAMED} {by_ca} -addext basicConstraints=CA:FALSE")),
        ("ed25519", format!("-newkey ed25519 {NAMED} {by_ca}")),
        ("pss", format!("{P256} {NAMED} {by_ca} -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest")),
        ("sha1", format!("{P256} {NAMED} {by_ca} -sha1")),
        ("p521", format!("-newkey ec -pkeyopt ec_paramgen_curve:P-521 {NAMED}")),
        ("short", format!("-newkey rsa:1024 {NAMED}")),
        ("elsewhere", format!("{P256} -subj /CN=localhost -addext subjectAltName=DNS:elsewhere")),
        ("client", format!("{P256} {NAMED} -addext extendedKeyUsage=clientAuth")),
    ] {
        make_certificate(dir, name, &arguments);
    }
    // OpenSSL 3.0 makes version 1 of a request without extensions.
    output_of(&mut openssl(dir, &format!("req -nodes {P256} -subj /CN=localhost -keyout first.key -out first.csr")));
    output_of(&mut openssl(dir, &format!("x509 -req -in first.csr {by_ca} -out first.crt")));
}

fn job(name: &str, address: SocketAddr, tls: &str) -> String {
    let target = format!("scheme: https, static_configs: [{{targets: ['{address}']}}]");
    format!("- {{job_name: '{name}', {target}, tls_config: {{server_name: localhost, {tls}}}}}\n")
}

/// Waits until the target of a job is up, or else is down with an error that has `words`.
async fn until_health(server: &Http, job: &str, is_up: bool, words: &str) {
    until(&format!("the health of the job {job} in {}", server.base()), TIMEOUT, || async {
        let mut found = items(&data(server, "/api/v1/targets", &[]).await?["activeTargets"]).to_vec();
        found.retain(|target| target["scrapePool"] == job);
        let health = if is_up { "up" } else { "down" };
        ensure(found.iter().any(|t| t["health"] == health && text(&t["lastError"]).contains(words)), &found)
    })
    .await;
}

#[tokio::test]
async fn targets_are_up_as_in_prometheus_or_the_error_says_what_to_change() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    make_all(dir);
    write(&dir.join("metrics"), "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nserved 1\n");
    let (mut jobs, mut servers) = (format!("{GLOBAL}scrape_configs:\n"), Vec::new());
    for (number, (name, arguments, tls, ..)) in CASES.into_iter().enumerate() {
        let address = own_address();
        let arguments = format!("s_server -HTTP -accept {address} -cert {name}.crt -key {name}.key {arguments}");
        servers.push(Program::start(&format!("server-{number}"), &mut openssl(dir, &arguments), dir));
        jobs += &job(&number.to_string(), address, tls);
    }
    // The node exporter speaks HTTP/2.
    let [exporter_at, prometheus_at] = [(); 2].map(|()| own_address());
    write(&dir.join("web.yml"), "tls_server_config: {cert_file: guide.crt, key_file: guide.key}");
    let flags = ["--collector.disable-defaults".to_owned(), format!("--web.config.file={}/web.yml", dir.display())];
    let _exporter = prometheus::start_exporter(exporter_at, dir, &flags);
    jobs += &job("node", exporter_at, "ca_file: guide.crt");

    let file = dir.join("prometheus.yml");
    write(&file, &jobs);
    let _prometheus = start_prometheus(&file, prometheus_at, dir);
    let prometheus = Http::new(&format!("http://{prometheus_at}"));
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    for (number, (.., is_up, words)) in CASES.into_iter().enumerate() {
        until_health(&cluster.http, &number.to_string(), words.is_empty(), words).await;
        // Go's errors of a handshake begin with `tls: ` or `x509: `.
        let reason = if is_up { "" } else { ["x509: ", "tls: "][usize::from(CASES[number].2 == SKIP)] };
        until_health(&prometheus, &number.to_string(), is_up, reason).await;
    }
    for server in [&prometheus, &cluster.http] {
        until_health(server, "node", true, "").await;
    }
}

/// Serves TLS with the certificate `guide` in front of a plain server, until the set is dropped.
async fn terminate_tls(dir: &Path, plain: SocketAddr) -> (SocketAddr, JoinSet<()>) {
    let chain = vec![CertificateDer::from_pem_file(dir.join("guide.crt")).expect("openssl has made a certificate")];
    let key = PrivateKeyDer::from_pem_file(dir.join("guide.key")).expect("openssl has made a key");
    #[expect(deprecated, reason = "a test")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.and_then(|config| config.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.expect("the key belongs to the certificate");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port on loopback is free");
    let (address, mut task) = (listener.local_addr().expect("a listener has an address"), JoinSet::new());
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = tls.accept(stream);
            connections.spawn(async move {
                tokio::io::copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(plain).await?).await
            });
        }
    });
    (address, task)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn discovery_alerts_and_the_agent_take_the_certificate_of_the_usual_guides() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    make_guide(dir);
    let target = Mock::start(|_| page("served 1\n"));
    let found = json!([{"targets": [target.address.to_string()]}]);
    let server = Mock::start(move |request| match request.path.as_str() {
        "/targets" => json_reply(200, &found),
        _ => reply(204, &[], ""),
    });
    let (address, _task) = terminate_tls(dir, server.address).await;
    let tls = format!("tls_config: {{server_name: localhost, ca_file: {}/guide.crt}}", dir.display());

    write(&dir.join("rules.yml"), "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]");
    let mut config = format!("{GLOBAL}rule_files: [rules.yml]\n");
    let manager = format!("scheme: https, {tls}, static_configs: [{{targets: ['{address}']}}]");
    writeln!(config, "alerting: {{alertmanagers: [{{{manager}}}]}}").unwrap();
    let source = format!("url: 'https://{address}/targets', {tls}");
    writeln!(config, "scrape_configs: [{{job_name: j, http_sd_configs: [{{{source}}}]}}]").unwrap();
    let file = dir.join("prometheus.yml");
    write(&file, &config);
    let cluster = protocol_cluster(&[&config_file(&file)]).await;

    let agent = Agent::new();
    let log = agent.write("app.log", "one line\n");
    let client = format!("url: 'https://{address}/loki/api/v1/push', {tls}");
    let files = format!("job_name: app, static_configs: [{{labels: {{job: app, __path__: {log:?}}}}}]");
    agent.write("config.yml", &format!("clients: [{{{client}}}]\nscrape_configs: [{{{files}}}]\n"));
    let _agent = agent.start(&[]).await;

    until_up(&cluster.http, 1).await;
    for path in ["/api/v2/alerts", "/loki/api/v1/push"] {
        until(path, TIMEOUT, || async {
            let has_come = server.requests().iter().any(|request| request.path == path && !request.body.is_empty());
            if has_come { Ok(()) } else { Err("no such request".to_owned()) }
        })
        .await;
    }
}
