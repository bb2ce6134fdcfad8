//! Tests of TLS with certificates made for one test.
use bytes::Bytes;
use http::{Request, Response};
use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use tokio::net::TcpListener;

use super::*;
use crate::collect::config::http::ProxyConfig;
use crate::collect::config::{HttpClientConfig, Secret};
use crate::collect::http::mock::Mock;
use crate::collect::http::tests::tunnel;
use crate::collect::http::{HttpClient, HttpLimits};

const NAME: &str = "alerts.example";
const LIMITS: HttpLimits = HttpLimits { timeout: std::time::Duration::from_secs(20), answer_bytes_max: 1000 };

fn certificate() -> CertifiedKey<KeyPair> {
    generate_simple_self_signed([NAME.to_owned()]).unwrap()
}

/// A server with this certificate, which may ask clients for one that `client` has signed.
async fn serve(own: &CertifiedKey<KeyPair>, client: Option<&CertifiedKey<KeyPair>>) -> Mock {
    #[expect(deprecated, reason = "a test")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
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
    let config = config.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    Mock::serve(listener, Some(Arc::new(config).into()), async |_| Response::default())
}

fn client(tls: &TlsConfig) -> HttpClient {
    HttpClient::new(&HttpClientConfig { tls_config: Some(tls.clone()), ..HttpClientConfig::default() }).unwrap()
}

async fn is_answered(client: &HttpClient, address: &str) -> bool {
    let request = Request::get(format!("https://{address}/")).body(Bytes::new()).unwrap();
    client.send(request, LIMITS).await.is_ok()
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
    let error = crate::error::chain(&config(&KeyPair::generate().unwrap()).unwrap_err());
    assert!(error.contains("this client's certificate") && !error.contains("peer"), "{error}");
}

#[tokio::test]
async fn an_unverified_server_may_have_version_1_but_must_hold_the_key() {
    #[expect(deprecated, reason = "a test")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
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
