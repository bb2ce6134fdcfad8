//! Reasons why a TLS handshake fails, in words that say what to change.
use std::sync::Arc;

use rustls::{AlertDescription, CertificateError, OtherError, PeerIncompatible};

/// Keys whose signatures the client can check.
const KEYS: &str = "RSA with 2048 to 8192 bits, P-256, P-384 or Ed25519";

/// Reason why the client or the server has ended a handshake. `subject` names a certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("the server's certificate is not valid X.509")]
    Unreadable,
    #[error("the certificate {subject:?} is valid only from {from} to {to}; renew it, or correct the clock")]
    Time { subject: String, from: jiff::Timestamp, to: jiff::Timestamp },
    #[error("the server's certificate is valid for {names:?}, not for {name:?}; set `server_name` in `tls_config`")]
    Name { name: String, names: Vec<String> },
    #[error("the server's certificate names no host; issue it with a subjectAltName for {name:?}")]
    NoName { name: String },
    #[error("the server's certificate is signed by the unknown authority {issuer:?}; set `ca_file` in `tls_config`")]
    UnknownAuthority { issuer: String },
    #[error("the certificate {subject:?} may not sign this chain; check its basicConstraints and keyUsage")]
    NoAuthority { subject: String },
    #[error("the certificate {subject:?} is not for servers; add serverAuth to its extendedKeyUsage")]
    Usage { subject: String },
    #[error("the nameConstraints of the authority {subject:?} forbid a name of the server's certificate")]
    Constraint { subject: String },
    #[error("the certificate {subject:?} has the extension {oid}, which Trine cannot check; issue it without")]
    Extension { subject: String, oid: String },
    #[error("the certificate {subject:?} has a key that Trine does not support; use {KEYS}")]
    Key { subject: String },
    #[error(
        "the certificate {subject:?} has a signature that Trine does not support, such as SHA-1 or ECDSA with \
         SHA-512; sign it with SHA-256"
    )]
    Digest { subject: String },
    #[error("the server does not hold the key of its certificate")]
    Signature,
    #[error(
        "the server has refused the handshake. It needs a key of the type {KEYS} (not P-521), and a cipher with ECDHE \
         and AES-GCM or ChaCha20 (not CBC). It may also require `cert_file` and `key_file` in `tls_config`"
    )]
    NothingInCommon,
    #[error(
        "the server speaks no allowed version of TLS; enable 1.2 or 1.3 there, and check `min_version` and \
         `max_version` in `tls_config`"
    )]
    Version,
    #[error(
        "the server requires a client certificate that it trusts; check `cert_file` and `key_file` in `tls_config`"
    )]
    ClientCertificate,
    #[error("the server does not speak the offered version of HTTP; check `enable_http2`")]
    Protocol,
    #[error("the server does not answer with TLS; use the scheme http")]
    NoTls,
}

impl HandshakeError {
    /// Finds the reason among the causes of a failed request.
    pub(in crate::http) fn find(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        if let Some(error) = error.downcast_ref() {
            return Self::from_rustls(error);
        }
        // `source` of an I/O error skips the error that it wraps.
        match error.downcast_ref::<std::io::Error>() {
            Some(error) => Self::find(error.get_ref()?),
            None => Self::find(error.source()?),
        }
    }

    fn from_rustls(error: &rustls::Error) -> Option<Self> {
        use AlertDescription as Alert;
        use PeerIncompatible::{ServerDoesNotSupportTls12Or13, ServerTlsVersionIsDisabledByOurConfig};
        use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
        Some(match error {
            InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref::<Self>()?.clone(),
            InvalidCertificate(CertificateError::BadSignature) => Self::Signature,
            AlertReceived(Alert::HandshakeFailure | Alert::InsufficientSecurity) => Self::NothingInCommon,
            AlertReceived(Alert::ProtocolVersion)
            | rustls::Error::PeerIncompatible(ServerDoesNotSupportTls12Or13 | ServerTlsVersionIsDisabledByOurConfig) => {
                Self::Version
            }
            AlertReceived(
                Alert::CertificateRequired
                | Alert::BadCertificate
                | Alert::UnknownCA
                | Alert::CertificateExpired
                | Alert::CertificateUnknown,
            ) => Self::ClientCertificate,
            AlertReceived(Alert::NoApplicationProtocol) => Self::Protocol,
            InvalidMessage(rustls::InvalidMessage::InvalidContentType) => Self::NoTls,
            _ => return None,
        })
    }
}

impl From<HandshakeError> for rustls::Error {
    fn from(error: HandshakeError) -> Self {
        CertificateError::Other(OtherError(Arc::new(error))).into()
    }
}
