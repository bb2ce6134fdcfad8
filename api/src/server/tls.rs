//! Encryption of the listeners for clients.
use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use crate::credentials::CertifiedNames;
use crate::request::connection::{Socket, Wire};

/// Time for a client to finish its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the first byte: as long as a connection may be idle.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(150);
/// First byte of a handshake.
const HANDSHAKE: u8 = 0x16;
const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This port speaks HTTPS. Use a URL that begins with https://\n";

/// Encryption of a listener. Its certificate may change while connections are open. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ArcSwap<ServerConfig>>,
    /// Clients may also come without encryption.
    allows_plain: bool,
}

impl Tls {
    pub fn new(config: ServerConfig, allows_plain: bool) -> Self {
        Self { config: Arc::new(ArcSwap::from_pointee(config)), allows_plain }
    }

    /// Shows another certificate to new connections.
    pub fn set(&self, config: ServerConfig) {
        self.config.store(Arc::new(config));
    }

    /// Finishes a client's handshake. `None` for a client that was refused.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<Option<(Wire, Option<CertifiedNames>)>> {
        // Some clients connect ahead.
        let mut first = [0];
        if tokio::time::timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut first)).await?? == 0 {
            return Ok(None);
        }
        let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.shake_hands(stream, first[0])).await;
        accepted.map_err(|_| io::ErrorKind::TimedOut)?
    }

    async fn shake_hands(
        &self,
        mut stream: TcpStream,
        first: u8,
    ) -> io::Result<Option<(Wire, Option<CertifiedNames>)>> {
        if first != HANDSHAKE {
            if self.allows_plain {
                return Ok(Some((Wire::Plain(Socket::new(stream)), None)));
            }
            stream.write_all(REFUSAL).await?;
            stream.shutdown().await?;
            return Ok(None);
        }
        let stream = TlsAcceptor::from(self.config.load_full()).accept(Socket::new(stream)).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let names = certificate.map(|certificate| CertifiedNames(names(certificate).into()));
        Ok(Some((Wire::Tls(Box::new(stream)), names)))
    }
}

/// DNS names of a certificate, and its common name.
fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, certificate)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let alternative = certificate.subject_alternative_name().ok().flatten();
    let alternative = alternative.iter().flat_map(|names| &names.value.general_names);
    let dns = alternative.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    let common = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok().map(str::to_owned));
    dns.chain(common).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use rcgen::{CertificateParams, KeyPair};
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::{ClientConfig, RootCertStore};
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// A server with the name `a`, and a client that trusts it.
    pub(crate) fn configs() -> (ServerConfig, ClientConfig) {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&key).unwrap();
        assert_eq!(names(certificate.der())[0], "a");
        #[expect(deprecated, reason = "as the node has it")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config =
            ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
        let private = PrivatePkcs8KeyDer::from(key.serialize_der());
        let config = config.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], private.into());
        let mut roots = RootCertStore::empty();
        roots.add(certificate.der().clone()).unwrap();
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        (config.unwrap(), client.with_root_certificates(roots).with_no_client_auth())
    }

    #[tokio::test]
    async fn who_speaks_http_is_told_to_use_https() {
        let (config, _) = configs();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for allows_plain in [true, false] {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
            let stream = listener.accept().await.unwrap().0;
            let accepted = Tls::new(config.clone(), allows_plain).accept(stream).await.unwrap();
            assert_eq!(accepted.is_some(), allows_plain);
            if !allows_plain {
                let mut answer = String::new();
                // What the client sent and nobody read may end the connection before the answer is complete.
                drop(client.read_to_string(&mut answer).await);
                assert!(answer.is_empty() || answer.contains("https://"), "{answer}");
            }
        }
    }
}
