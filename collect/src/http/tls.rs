//! TLS settings of a client.
mod certificate;
mod chain;
mod names;
mod refusal;
mod verifier;

use std::net::Ipv4Addr;
use std::sync::{Arc, LazyLock};

use chain::Roots;
use http::Uri;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, SupportedProtocolVersion};

use super::HttpError;
use super::file::read;
use crate::certificate::presented;
use crate::config::http::{TlsConfig, TlsVersion};
pub use refusal::HandshakeError;
use verifier::Verifier;

/// Authorities that the operating system trusts. A system may have none.
static SYSTEM_ROOTS: LazyLock<Arc<Roots>> =
    LazyLock::new(|| Arc::new(Roots::new(rustls_native_certs::load_native_certs().certs)));

/// Reads the system's certificates now, which otherwise delays the first request. Blocks.
pub fn load_system_certificates() {
    LazyLock::force(&SYSTEM_ROOTS);
}

/// Certificates and key as PEM; empty where the settings have none.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Material {
    authorities: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Material {
    /// Reads the files that the settings name.
    pub(super) async fn read(config: &TlsConfig) -> Result<Self, HttpError> {
        let part = async |text: &str, file: &str| match file {
            "" => Ok(text.as_bytes().to_vec()),
            _ => read(file).await,
        };
        Ok(Self {
            authorities: part(&config.ca, &config.ca_file).await?,
            certificate: part(&config.cert, &config.cert_file).await?,
            key: part(config.key.expose(), &config.key_file).await?,
        })
    }

    pub(super) fn client_config(&self, config: &TlsConfig) -> Result<ClientConfig, HttpError> {
        let provider = Arc::new(provider());
        let tls = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions(config)?);
        let tls = tls.map_err(|source| HttpError::Tls { what: "min_version", source })?;
        let name = Some(&config.server_name).filter(|name| !name.is_empty());
        let tls = tls.dangerous().with_custom_certificate_verifier(Arc::new(Verifier {
            roots: (!config.insecure_skip_verify).then(|| self.roots()).transpose()?,
            name: name.filter(|name| ServerName::try_from(name.as_str()).is_err()).cloned(),
            algorithms: provider.signature_verification_algorithms,
        }));
        let mut tls = if self.certificate.is_empty() && self.key.is_empty() {
            tls.with_no_client_auth()
        } else {
            let key = PrivateKeyDer::from_pem_slice(&self.key);
            let key = key.map_err(|source| HttpError::Pem { what: "the key", source })?;
            let own = presented(certificates(&self.certificate, "the certificate")?, key, &provider);
            tls.with_client_cert_resolver(own.map_err(|source| match source {
                rustls::Error::InconsistentKeys(_) => {
                    HttpError::Tls { what: "the key of this client's certificate", source }
                }
                _ => HttpError::ClientKey,
            })?)
        };
        // A resumed session has no certificate, so one that has expired would go unnoticed.
        tls.resumption = Resumption::disabled();
        Ok(tls)
    }

    /// A bundle may have broken certificates, as long as one is good.
    fn roots(&self) -> Result<Arc<Roots>, HttpError> {
        if self.authorities.is_empty() {
            return Ok(SYSTEM_ROOTS.clone());
        }
        let roots = Roots::new(CertificateDer::pem_slice_iter(&self.authorities).flatten().collect());
        if roots.is_empty() {
            return Err(HttpError::Pem { what: "the certificate of the authority", source: pem::Error::NoItemsFound });
        }
        Ok(Arc::new(roots))
    }
}

#[expect(deprecated, reason = "the servers of a configuration need no keys that outlast quantum computers")]
fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

fn certificates(text: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, HttpError> {
    let read = || {
        let found = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>()?;
        if found.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(found) }
    };
    read().map_err(|source| HttpError::Pem { what, source })
}

/// Name for the handshake with the server of a URL.
pub(super) fn server_name(config: &TlsConfig, to: &Uri) -> Result<ServerName<'static>, InvalidDnsNameError> {
    let host = to.host().unwrap_or_default().trim_matches(['[', ']']);
    let host = host.split_once('%').map_or(host, |(address, _zone)| address);
    let is_given = !config.server_name.is_empty();
    match ServerName::try_from(if is_given { config.server_name.as_str() } else { host }) {
        // A handshake carries no IP address, so this one sends no name. The verifier has the name, or needs none.
        Err(_) if is_given || config.insecure_skip_verify => Ok(Ipv4Addr::UNSPECIFIED.into()),
        name => name.map(|name| name.to_owned()),
    }
}

/// Versions that the settings allow. Older ones than 1.2 are never spoken.
pub(super) fn versions(config: &TlsConfig) -> Result<Vec<&'static SupportedProtocolVersion>, HttpError> {
    let allowed = |version| {
        config.min_version.is_none_or(|min| min <= version) && config.max_version.is_none_or(|max| version <= max)
    };
    let known = [(TlsVersion::Tls12, &TLS12), (TlsVersion::Tls13, &TLS13)];
    let versions: Vec<_> = known.into_iter().filter(|(version, _)| allowed(*version)).map(|(_, known)| known).collect();
    if versions.is_empty() { Err(HttpError::TlsVersions) } else { Ok(versions) }
}

/// Verifies `bytes` as a certificate that is also its own chain, for the fuzzer.
pub(super) fn fuzz(bytes: &[u8]) {
    let Some(own) = certificate::Certificate::parse(bytes) else { return };
    let algorithms = provider().signature_verification_algorithms.all;
    let now_s = own.x509.validity().not_before.timestamp();
    let _issued = own.has_issued(&own, algorithms);
    let outcome = Roots::default().verify((&own, &[bytes.into()]), "localhost", now_s, algorithms);
    assert!(outcome.is_err(), "a certificate passes without a trusted one");
}

#[cfg(test)]
mod tests;
