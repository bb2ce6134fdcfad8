//! Encryption of a listener.
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use trine_collect::certificate::presented;

use super::error::Error;

/// Time for a client to finish its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection with or without encryption.
pub(crate) trait Wire: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Wire for T {}

/// Certificates and key of a listener as PEM.
#[derive(Default)]
pub(crate) struct Material {
    pub(crate) certificate: Vec<u8>,
    pub(crate) key: Vec<u8>,
    /// Authority of the certificates of clients. `None` asks for no certificate.
    pub(crate) authority: Option<Vec<u8>>,
    pub(crate) allows_anonymous: bool,
    pub(crate) needs_tls13: bool,
}

/// The content of a file, or `text` if no file is named.
pub(crate) async fn read_pem(file: &str, text: &str) -> Result<Vec<u8>, Error> {
    if file.is_empty() {
        return Ok(text.as_bytes().to_vec());
    }
    tokio::fs::read(file).await.map_err(|source| Error::File { path: file.to_owned(), source })
}

impl Material {
    pub(crate) fn acceptor(&self) -> Result<TlsAcceptor, Error> {
        #[expect(deprecated, reason = "as the node has it")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let versions = if self.needs_tls13 { &[&rustls::version::TLS13][..] } else { rustls::ALL_VERSIONS };
        let builder = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(versions)?;
        let builder = match &self.authority {
            None => builder.with_no_client_auth(),
            Some(authority) => {
                let mut roots = RootCertStore::empty();
                certificates(authority, "the authority")?.into_iter().try_for_each(|root| roots.add(root))?;
                let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
                let verifier = if self.allows_anonymous { verifier.allow_unauthenticated() } else { verifier };
                builder.with_client_cert_verifier(verifier.build()?)
            }
        };
        let key = PrivateKeyDer::from_pem_slice(&self.key).map_err(|source| Error::Pem { what: "the key", source })?;
        let own = presented(certificates(&self.certificate, "the certificate")?, key, &provider)?;
        let mut config = builder.with_cert_resolver(own);
        // A sender of syslog never reads. An unread ticket would make it reset the connection, and lose its last bytes.
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config).into())
    }
}

/// Finishes the handshake, if the listener has encryption.
pub(crate) async fn accept(stream: TcpStream, tls: Option<&TlsAcceptor>) -> io::Result<Box<dyn Wire>> {
    match tls {
        None => Ok(Box::new(stream)),
        Some(tls) => Ok(Box::new(tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await??)),
    }
}

fn certificates(text: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, Error> {
    match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(Error::Pem { what, source: pem::Error::NoItemsFound }),
        read => read.map_err(|source| Error::Pem { what, source }),
    }
}
