//! TLS for clients: certificates change under requests, and stand for tokens.
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use trine_test_kit::{Cluster, binary, output_of, until};

use super::PATIENCE;
use crate::harness::setting;

/// Certificates in a row. `TRINE_CERTIFICATES` sets another number.
const CERTIFICATES: usize = 4;
/// Time between two of them: a hundred in a minute.
const PACE: Duration = Duration::from_millis(600);

pub(crate) struct Authority {
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // OpenSSL takes a certificate with the name of its issuer for a self-signed one.
        params.distinguished_name.push(DnType::CommonName, "authority of a test");
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// A certificate and its key, as PEM.
    pub(crate) fn issue(&self, name: &str) -> [String; 2] {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        [certificate.pem(), key.serialize_pem()]
    }

    /// A client that trusts this authority, perhaps with a certificate.
    pub(crate) fn client(&self, own: Option<&[String; 2]>) -> reqwest::Client {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.pem.as_bytes()).unwrap()).unwrap();
        #[expect(deprecated, reason = "the node has the same provider")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let tls = tls.with_root_certificates(roots);
        let tls = match own {
            None => tls.with_no_client_auth(),
            Some([certificate, key]) => {
                let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
                tls.with_client_auth_cert(vec![certificate], PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap())
                    .unwrap()
            }
        };
        reqwest::Client::builder().tls_backend_preconfigured(tls).tls_info(true).build().unwrap()
    }
}

/// Replaces the files as Kubernetes does: a link leads to another directory.
pub(crate) fn publish(dir: &Path, version: usize, [certificate, key]: &[String; 2]) {
    let new = dir.join(format!("v{version}"));
    std::fs::create_dir(&new).unwrap();
    std::fs::write(new.join("tls.crt"), certificate).unwrap();
    std::fs::write(new.join("tls.key"), key).unwrap();
    std::os::unix::fs::symlink(&new, dir.join("next")).unwrap();
    std::fs::rename(dir.join("next"), dir.join("current")).unwrap();
}

/// Asks a question, and returns the certificate that the node showed.
async fn shown(client: &reqwest::Client, url: &str) -> Vec<u8> {
    let answer = client.get(format!("{url}/api/v1/query?query=1")).send().await.expect("no request fails");
    assert_eq!(answer.status().as_u16(), 200);
    let info = answer.extensions().get::<reqwest::tls::TlsInfo>().cloned().unwrap();
    info.peer_certificate().unwrap().to_vec()
}

#[tokio::test]
async fn certificates_change_under_requests_and_stand_for_tokens() {
    let (dir, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    publish(dir.path(), 0, &authority.issue("127.0.0.1"));
    let ca = dir.path().join("ca.pem");
    std::fs::write(&ca, &authority.pem).unwrap();
    let file = |name: &str| dir.path().join("current").join(name).display().to_string();
    let settings = [
        format!("tls.certificate_file={:?}", file("tls.crt")),
        format!("tls.key_file={:?}", file("tls.key")),
        format!("tls.client_authority_file={ca:?}"),
        "tls.allow_plain=true".to_owned(),
    ];
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let node = Cluster::builder(1).on_localhost().settings(&settings).start().await;
    let url = node.url.replace("http://", "https://");

    // One client keeps its connection, and others come anew.
    let old = authority.client(None);
    let first = shown(&old, &url).await;
    let certificates = setting("TRINE_CERTIFICATES").unwrap_or(CERTIFICATES);
    let is_over = AtomicBool::new(false);
    let change = async {
        for version in 1..=certificates {
            publish(dir.path(), version, &authority.issue("127.0.0.1"));
            tokio::time::sleep(PACE).await;
        }
        is_over.store(true, Ordering::Relaxed);
    };
    let ask_and_write = async {
        while !is_over.load(Ordering::Relaxed) {
            assert_eq!(shown(&old, &url).await, first, "an open connection goes on");
            let new = authority.client(None);
            shown(&new, &url).await;
            for client in [&old, &new] {
                let line = json!({"streams": [{"stream": {"app": "a"}, "values": [["0", "a line"]]}]});
                let written = client.post(format!("{url}/loki/api/v1/push")).json(&line).send().await;
                assert_eq!(written.expect("no request fails").status(), 204);
            }
        }
    };
    tokio::join!(change, ask_and_write);
    let last = std::fs::read(dir.path().join("current/tls.crt")).unwrap();
    let last = CertificateDer::from_pem_slice(&last).unwrap().to_vec();
    until("the last certificate", PATIENCE, || async {
        assert_eq!(shown(&old, &url).await, first, "an open connection goes on");
        if shown(&authority.client(None), &url).await == last { Ok(()) } else { Err("an old one".to_owned()) }
    })
    .await;
    let in_force = shown(&authority.client(None), &url).await;
    let ([certificate, _], [_, key]) = (authority.issue("127.0.0.1"), authority.issue("127.0.0.1"));
    publish(dir.path(), certificates + 1, &[certificate, key]);
    until("a warning", PATIENCE, || async {
        let log = std::fs::read_to_string(node.dir().join("node-1.log")).unwrap();
        if log.contains("the old one stays in force") { Ok(()) } else { Err("none".to_owned()) }
    })
    .await;
    assert_eq!(shown(&authority.client(None), &url).await, in_force);

    until("settings", PATIENCE, || async { node.http.try_get("/admin/v1/settings", &[]).await?.success() }).await;
    for (name, scope, tenant) in [("host.example", "read", "default"), ("ops", "admin", "*")] {
        let token = json!({"name": name, "scopes": [scope], "tenants": [tenant]}).to_string();
        assert_eq!(node.http.post("/admin/v1/tokens", &[], token.into()).await.status, 200);
    }
    let status = Command::new(binary())
        .args(["admin", "settings", "set", "access.mode=required", "--url", &url, "--ca-file"])
        .arg(&ca)
        .output()
        .unwrap();
    assert!(status.status.success(), "{status:?}");
    let ask = async |client: reqwest::Client| client.get(format!("{url}/api/v1/labels")).send().await.unwrap().status();
    until("a refusal", PATIENCE, || async {
        let status = ask(authority.client(None)).await.as_u16();
        if status == 401 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    assert_eq!(ask(authority.client(Some(&authority.issue("host.example")))).await, 200);
    assert_eq!(ask(authority.client(Some(&authority.issue("other.example")))).await, 401);
    let mut help = Command::new(binary());
    assert!(output_of(help.args(["admin", "token", "--help"])).contains("rotate"));
}
