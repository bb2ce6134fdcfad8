//! Tests of TLS with certificates made for one test.
mod chains;

use bytes::Bytes;
use http::{Request, Response};
use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use super::*;
use crate::config::http::ProxyConfig;
use crate::config::{HttpClientConfig, Secret};
use crate::http::mock::Mock;
use crate::http::tests::{read_head, tunnel};
use crate::http::{HttpClient, HttpLimits};

const NAME: &str = "alerts.example";
const LIMITS: HttpLimits = HttpLimits { timeout: std::time::Duration::from_secs(20), answer_bytes_max: 1000 };

fn certificate() -> CertifiedKey<KeyPair> {
    generate_simple_self_signed([NAME.to_owned()]).unwrap()
}

/// A server with this certificate, which may ask clients for one that `client` has signed.
async fn serve(own: &CertifiedKey<KeyPair>, client: Option<&CertifiedKey<KeyPair>>) -> Mock {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    Mock::serve(listener, Some(Arc::new(server_config(own, client)).into()), async |_| Response::default())
}

fn server_config(own: &CertifiedKey<KeyPair>, client: Option<&CertifiedKey<KeyPair>>) -> ServerConfig {
    let provider = Arc::new(provider());
    let config = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
    let config = match client {
        None => config.with_no_client_auth(),
        Some(client) => {
            let mut roots = RootCertStore::empty();
            roots.add(client.cert.der().clone()).unwrap();
            let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().unwrap();
            config.with_client_cert_verifier(verifier)
        }
    };
    let key = PrivateKeyDer::from_pem_slice(own.signing_key.serialize_pem().as_bytes()).unwrap();
    let mut config = config.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config
}

fn client(tls: &TlsConfig) -> HttpClient {
    HttpClient::new(&HttpClientConfig { tls_config: Some(tls.clone()), ..HttpClientConfig::default() }).unwrap()
}

async fn is_answered(client: &HttpClient, address: &str) -> bool {
    ask(client, address).await.is_ok()
}

async fn ask(client: &HttpClient, address: &str) -> Result<Response<Bytes>, HttpError> {
    client.send(Request::get(format!("https://{address}/")).body(Bytes::new()).unwrap(), LIMITS).await
}

fn unverified() -> TlsConfig {
    TlsConfig { insecure_skip_verify: true, ..TlsConfig::default() }
}

#[tokio::test]
async fn a_certificate_must_be_known_and_have_the_right_name() {
    let own = certificate();
    let server = serve(&own, None).await;
    let known = TlsConfig { ca: own.cert.pem(), server_name: NAME.into(), ..TlsConfig::default() };
    let cases = [
        (known.clone(), true),
        (TlsConfig { min_version: Some(TlsVersion::Tls13), ..known.clone() }, true),
        (TlsConfig { max_version: Some(TlsVersion::Tls12), ..known.clone() }, true),
        (TlsConfig { server_name: String::new(), ..known.clone() }, false),
        (TlsConfig { ca: certificate().cert.pem(), ..known.clone() }, false),
        (TlsConfig { ca: String::new(), ..known }, false),
        (TlsConfig { insecure_skip_verify: true, ..TlsConfig::default() }, true),
    ];
    for (config, expected) in cases {
        assert_eq!(is_answered(&client(&config), &server.address).await, expected, "{config:?}");
    }
}

#[tokio::test]
async fn renewed_files_count_for_the_next_request() {
    let (own, user) = (certificate(), certificate());
    let server = serve(&own, Some(&user)).await;
    let dir = tempfile::tempdir().unwrap();
    let [ca_file, cert_file, key_file] = ["ca", "cert", "key"].map(|name| dir.path().join(name).display().to_string());
    let config = TlsConfig {
        ca_file: ca_file.clone(),
        cert_file: cert_file.clone(),
        key_file: key_file.clone(),
        server_name: NAME.into(),
        ..TlsConfig::default()
    };
    let client = client(&config);
    for (used, expected) in [(certificate(), false), (user, true), (certificate(), false)] {
        std::fs::write(&ca_file, own.cert.pem()).unwrap();
        std::fs::write(&cert_file, used.cert.pem()).unwrap();
        std::fs::write(&key_file, used.signing_key.serialize_pem()).unwrap();
        assert_eq!(is_answered(&client, &server.address).await, expected);
    }
    std::fs::write(&cert_file, "no certificate").unwrap();
    assert!(!is_answered(&client, &server.address).await);
}

#[tokio::test]
async fn a_proxy_only_carries_what_tls_protects() {
    let own = certificate();
    let mut server = serve(&own, None).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = HttpClientConfig {
        tls_config: Some(TlsConfig { ca: own.cert.pem(), ..TlsConfig::default() }),
        proxy: ProxyConfig {
            proxy_url: format!("http://user:word@{}", proxy.local_addr().unwrap()),
            proxy_connect_header: [("X-Site".to_owned(), vec![Secret::new("b")])].into(),
            ..ProxyConfig::default()
        },
        ..HttpClientConfig::default()
    };
    let carried = tokio::spawn(tunnel(proxy, server.address.clone()));
    let client = HttpClient::new(&config).unwrap();
    assert!(is_answered(&client, &format!("{NAME}:9093")).await);
    assert!(!server.next().await.headers().contains_key("proxy-authorization"));
    drop(client);
    let head = carried.await.unwrap().to_lowercase();
    let lines: Vec<&str> = head.lines().collect();
    assert_eq!(lines[0], "connect alerts.example:9093 http/1.1");
    assert!(lines.contains(&"x-site: b") && lines.contains(&"proxy-authorization: basic dxnlcjp3b3jk"), "{head}");
}

#[test]
fn versions_that_no_client_speaks_are_refused() {
    let config = TlsConfig { max_version: Some(TlsVersion::Tls11), ..TlsConfig::default() };
    assert!(matches!(versions(&config), Err(HttpError::TlsVersions)));
    assert_eq!(versions(&TlsConfig::default()).unwrap().len(), 2);
}

/// A certificate without the field of its version, which means version 1. No test checks its signature.
fn first_version(key: &KeyPair) -> CertificateDer<'static> {
    let mut params = rcgen::CertificateParams::default();
    // The long name makes both outer lengths two bytes wide.
    params.distinguished_name.push(rcgen::DnType::CommonName, "n".repeat(100));
    let mut der = params.self_signed(key).unwrap().der().to_vec();
    assert_eq!(der.drain(8..13).as_slice(), [0xa0, 3, 2, 1, 2]);
    for offset in [2, 6] {
        let length = u16::from_be_bytes([der[offset], der[offset + 1]]) - 5;
        der[offset..offset + 2].copy_from_slice(&length.to_be_bytes());
    }
    der.into()
}

#[test]
fn a_client_presents_version_1_but_only_with_its_own_key() {
    let key = KeyPair::generate().unwrap();
    let own = first_version(&key);
    let text = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, &own);
    let config = |key: &KeyPair| {
        let certificate = format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n").into();
        Material { certificate, key: key.serialize_pem().into(), ..Material::default() }
            .client_config(&TlsConfig::default())
    };
    assert_eq!(config(&key).unwrap().client_auth_cert_resolver.resolve(&[], &[]).unwrap().cert, [own]);
    let error = trine_store::error_chain(&config(&KeyPair::generate().unwrap()).unwrap_err());
    assert!(error.contains("this client's certificate") && !error.contains("peer"), "{error}");
}

#[tokio::test]
async fn an_unverified_server_may_have_version_1_but_must_hold_the_key() {
    let provider = Arc::new(provider());
    let own = KeyPair::generate().unwrap();
    for (key, expected) in [(&own, true), (&KeyPair::generate().unwrap(), false)] {
        let key = provider.key_provider.load_private_key(key.serialize_der().try_into().unwrap()).unwrap();
        let shown =
            rustls::sign::SingleCertAndKey::from(rustls::sign::CertifiedKey::new(vec![first_version(&own)], key));
        let tls = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
        let tls = Arc::new(tls.with_no_client_auth().with_cert_resolver(Arc::new(shown)));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Mock::serve(listener, Some(tls.into()), async |_| Response::default());
        for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
            let config = TlsConfig { insecure_skip_verify: true, max_version: Some(version), ..TlsConfig::default() };
            assert_eq!(is_answered(&client(&config), &server.address).await, expected, "{version:?}");
        }
    }
}

#[tokio::test]
async fn http2_is_spoken_unless_it_is_turned_off() {
    let mut server = serve(&certificate(), None).await;
    for (enable_http2, version) in [(true, http::Version::HTTP_2), (false, http::Version::HTTP_11)] {
        let config = HttpClientConfig { enable_http2, tls_config: Some(unverified()), ..HttpClientConfig::default() };
        ask(&HttpClient::new(&config).unwrap(), &server.address).await.unwrap();
        assert_eq!(server.next().await.version(), version);
    }
}

#[tokio::test]
async fn more_requests_run_at_once_than_one_http2_connection_allows() {
    const COUNT: usize = 150;
    let all_there = Arc::new(tokio::sync::Barrier::new(COUNT));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = Mock::serve(listener, Some(Arc::new(server_config(&certificate(), None)).into()), move |_| {
        let all_there = all_there.clone();
        async move {
            all_there.wait().await;
            Response::default()
        }
    });
    let client = client(&unverified());
    for answer in futures::future::join_all((0..COUNT).map(|_| ask(&client, &server.address))).await {
        assert_eq!(answer.unwrap().version(), http::Version::HTTP_2);
    }
}

#[tokio::test]
async fn an_answer_may_end_without_close_notify_unless_it_is_cut() {
    let mut config = server_config(&certificate(), None);
    config.alpn_protocols.clear();
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    for (head, is_whole) in [("HTTP/1.0 200 OK", true), ("HTTP/1.0 200 OK\r\nContent-Length: 9", false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, client) = (listener.local_addr().unwrap().to_string(), client(&unverified()));
        let serve = async {
            let mut stream = tls.accept(listener.accept().await.unwrap().0).await.unwrap();
            read_head(&mut stream).await;
            stream.write_all(format!("{head}\r\n\r\nup 1\n").as_bytes()).await.unwrap();
            stream.flush().await.unwrap();
        };
        let ((), answer) = tokio::join!(serve, ask(&client, &address));
        assert_eq!(answer.ok().map(Response::into_body), is_whole.then(|| "up 1\n".into()));
    }
}

#[tokio::test]
async fn a_failed_handshake_says_what_to_change() {
    let own = certificate();
    let (server, strict, plain) = (serve(&own, None).await, serve(&own, Some(&own)).await, Mock::accepting().await);
    let known = TlsConfig { ca: own.cert.pem(), ..TlsConfig::default() };
    let unknown = TlsConfig { ca: certificate().cert.pem(), server_name: NAME.into(), ..known.clone() };
    for (config, address, words) in [
        (known, &server.address, r#"valid for ["alerts.example"], not for "127.0.0.1"; set `server_name`"#),
        (unknown, &server.address, "set `ca_file`"),
        (TlsConfig { max_version: Some(TlsVersion::Tls12), ..unverified() }, &strict.address, "check `cert_file`"),
        (unverified(), &plain.address, "use the scheme http"),
    ] {
        let error = trine_store::error_chain(&ask(&client(&config), address).await.unwrap_err());
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
async fn a_server_name_may_be_one_that_no_handshake_carries_and_a_bundle_may_have_a_broken_part() {
    let own = generate_simple_self_signed(["*.example".to_owned()]).unwrap();
    let server = serve(&own, None).await;
    let ca = format!("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n{}", own.cert.pem());
    for (name, expected) in [("*.example", true), (NAME, true), ("*.other", false)] {
        let config = TlsConfig { ca: ca.clone(), server_name: name.into(), ..TlsConfig::default() };
        assert_eq!(is_answered(&client(&config), &server.address).await, expected, "{name}");
    }
}
