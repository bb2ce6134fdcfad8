//! TLS settings of a client.
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    SupportedProtocolVersion,
};

use super::HttpError;
use super::file::read;
use crate::certificate::presented;
use crate::collect::config::http::{TlsConfig, TlsVersion};

/// Authorities that the operating system trusts.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    // A certificate that cannot be read is left out, and so are all of a system that has none.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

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
        #[expect(deprecated, reason = "the servers of a configuration need no keys that outlast quantum computers")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions(config)?);
        let tls = tls.map_err(|source| HttpError::Tls { what: "min_version", source })?;
        let tls = if config.insecure_skip_verify {
            tls.dangerous().with_custom_certificate_verifier(Arc::new(Unverified(provider.clone())))
        } else {
            tls.with_root_certificates(self.roots()?)
        };
        if self.certificate.is_empty() && self.key.is_empty() {
            return Ok(tls.with_no_client_auth());
        }
        let key =
            PrivateKeyDer::from_pem_slice(&self.key).map_err(|source| HttpError::Pem { what: "the key", source })?;
        let chain = certificates(&self.certificate, "the certificate")?;
        let own = presented(chain, key, &provider);
        let own = own.map_err(|source| HttpError::Tls { what: "the key of this client's certificate", source })?;
        Ok(tls.with_client_cert_resolver(own))
    }

    fn roots(&self) -> Result<Arc<RootCertStore>, HttpError> {
        if self.authorities.is_empty() {
            return Ok(SYSTEM_ROOTS.clone());
        }
        let what = "the certificate of the authority";
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.authorities, what)? {
            roots.add(certificate).map_err(|source| HttpError::Tls { what, source })?;
        }
        Ok(roots.into())
    }
}

fn certificates(pem: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, HttpError> {
    let read = || {
        let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>()?;
        if found.is_empty() { Err(rustls::pki_types::pem::Error::NoItemsFound) } else { Ok(found) }
    };
    read().map_err(|source| HttpError::Pem { what, source })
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

/// Accepts every certificate, for `insecure_skip_verify`. The server must still hold the certificate's key.
#[derive(Debug)]
struct Unverified(Arc<CryptoProvider>);

impl Unverified {
    /// Checks the signature again if `error` says that rustls cannot read the certificate, as with X.509 version 1.
    fn verify_by_key(
        &self,
        error: Error,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if !matches!(error, Error::InvalidCertificate(CertificateError::Other(_))) {
            return Err(error);
        }
        // rustls reads the key of such a certificate only for an authority.
        let mut store = RootCertStore::empty();
        store.add(certificate.clone())?;
        let parts = store.roots.first().and_then(|root| algorithm_and_key(&root.subject_public_key_info));
        let (id, key) = parts.ok_or(error)?;
        let schemes = self.0.signature_verification_algorithms.mapping.iter();
        let is_valid = schemes
            .filter(|(scheme, _)| *scheme == signed.scheme)
            .flat_map(|(_, algorithms)| *algorithms)
            .filter(|algorithm| *algorithm.public_key_alg_id() == *id)
            .any(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok());
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }
}

/// Splits the content of a `SubjectPublicKeyInfo` (RFC 5280): a short sequence, and a string of whole bytes.
fn algorithm_and_key(info: &[u8]) -> Option<(&[u8], &[u8])> {
    let [0x30, length @ ..0x80, rest @ ..] = info else { return None };
    let (algorithm, [0x03, length, rest @ ..]) = rest.split_at_checked(usize::from(*length))? else { return None };
    let length_bytes = usize::from(length.saturating_sub(0x80));
    Some((algorithm, rest.get(length_bytes..)?.strip_prefix(&[0])?))
}

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.0.signature_verification_algorithms)
            .or_else(|error| self.verify_by_key(error, message, certificate, signed))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0.signature_verification_algorithms)
            .or_else(|error| self.verify_by_key(error, message, certificate, signed))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests;
