//! Credentials with which commands ask a node.
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use trine_collect::certificate::presented;
use trine_protocol::credentials::admin_token_of;

/// Heading of the flags that all clients of a node share.
pub const CONNECTION: &str = "Connection";
/// Environment variable with a token itself.
const TOKEN: &str = "TRINE_TOKEN";
const TOKEN_FILE: &str = "TRINE_TOKEN_FILE";
/// Variable of the chart's pods. It names a file that exists only if the cluster has made a key.
const GENERATED_KEY_FILE: &str = "TRINE_GENERATED_KEY_FILE";

/// The token to send. The environment variable `TRINE_TOKEN` may have the token itself.
#[derive(Clone, Debug, Default, Args)]
pub struct SignIn {
    /// File with the token to send. TRINE_TOKEN may have the token itself.
    #[arg(long, env = "TRINE_TOKEN_FILE", value_name = "FILE", global = true, help_heading = CONNECTION)]
    pub(crate) token_file: Option<PathBuf>,
    /// File with the cluster's key, which gives all rights. For operators who have lost all tokens.
    #[arg(long, env = "TRINE_CLUSTER_KEY_FILE", value_name = "FILE", global = true, help_heading = CONNECTION)]
    pub(crate) cluster_key_file: Option<PathBuf>,
    /// PEM file with the certificate authority (CA) of the node's certificate [default: those of the system].
    #[arg(long, env = "TRINE_CA_FILE", value_name = "FILE", global = true, help_heading = CONNECTION)]
    pub(crate) ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its private key.
    #[arg(long, env = "TRINE_CERTIFICATE_FILE", value_name = "FILE", global = true, help_heading = CONNECTION)]
    pub(crate) certificate_file: Option<PathBuf>,
}

fn token_of_generated_key() -> Result<Option<String>, String> {
    let file = std::env::var_os(GENERATED_KEY_FILE).map(PathBuf::from).filter(|file| file.exists());
    file.map(|file| read(&file).map(|key| admin_token_of(&key))).transpose()
}

fn read(path: &Path) -> Result<String, String> {
    let text = std::fs::read_to_string(path).map_err(|error| match path.to_str() {
        Some(name) if name.starts_with("trine_") && !name.contains('.') => {
            format!("read the token's file: {error}; the name looks like a token, which belongs into {TOKEN}")
        }
        _ => format!("read {}: {error}", path.display()),
    })?;
    // As a node reads its own files.
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(format!("{} is empty", path.display())),
        text => Ok(text.to_owned()),
    }
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let wrong = |error| format!("{}: {error}", file.display());
    let found: Vec<_> = CertificateDer::pem_file_iter(file).map_err(wrong)?.collect::<Result<_, _>>().map_err(wrong)?;
    if found.is_empty() { Err(format!("{} has no certificate in PEM", file.display())) } else { Ok(found) }
}

/// Believes what authorities have signed, and certificates that are in the file themselves, as self-signed ones are.
#[derive(Debug)]
struct Trusted {
    authorities: Arc<WebPkiServerVerifier>,
    known: Vec<CertificateDer<'static>>,
    /// Source of the authorities, as messages name it.
    origin: String,
    /// Start of the flag that names them.
    prefix: &'static str,
}

impl Trusted {
    fn explain(&self, error: rustls::Error) -> rustls::Error {
        use rustls::CertificateError as Wrong;
        match error {
            // A certificate that is an authority itself is none of a server.
            rustls::Error::InvalidCertificate(Wrong::UnknownIssuer | Wrong::BadSignature | Wrong::Other(_)) => {
                rustls::Error::General(format!(
                    "the server shows a certificate that no CA in {} has signed; name the right one with {}-ca-file",
                    self.origin, self.prefix
                ))
            }
            error => error,
        }
    }
}

impl ServerCertVerifier for Trusted {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.known.contains(certificate) {
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
            return Ok(ServerCertVerified::assertion());
        }
        let verified = self.authorities.verify_server_cert(certificate, others, name, ocsp, now);
        verified.map_err(|error| self.explain(error))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}

impl SignIn {
    /// The token to send, if there is one.
    fn token(&self) -> Result<Option<String>, String> {
        // A flag counts more than a variable.
        let is_variable = |file: &&PathBuf| std::env::var_os(TOKEN_FILE).is_some_and(|name| name == file.as_os_str());
        let token_file = self.token_file.as_ref().filter(|file| self.cluster_key_file.is_none() || !is_variable(file));
        match (token_file, &self.cluster_key_file) {
            (Some(file), _) => read(file).map(Some),
            (None, Some(file)) => read(file).map(|key| Some(admin_token_of(&key))),
            (None, None) => match std::env::var(TOKEN).ok().filter(|token| !token.is_empty()) {
                Some(token) => Ok(Some(token)),
                None => token_of_generated_key(),
            },
        }
    }

    /// Whether a flag or a variable has credentials. They win over a stored login.
    pub(crate) fn has_own_credentials(&self) -> bool {
        self.certificate_file.is_some() || self.token() != Ok(None)
    }

    pub(super) fn headers(&self, url: Option<&str>) -> Result<HeaderMap, String> {
        let stored = || url.filter(|_| self.certificate_file.is_none()).and_then(super::logins::read);
        let Some(token) = self.token()?.or_else(stored) else { return Ok(HeaderMap::new()) };
        let value = HeaderValue::try_from(format!("Bearer {token}"));
        let mut value = value.map_err(|_| "the token has characters that no token has".to_owned())?;
        value.set_sensitive(true);
        Ok(HeaderMap::from_iter([(AUTHORIZATION, value)]))
    }

    pub(super) fn tls(&self) -> Result<ClientConfig, String> {
        self.tls_of_flags("-")
    }

    /// Messages name flags such as `{prefix}-ca-file`.
    pub(super) fn tls_of_flags(&self, prefix: &'static str) -> Result<ClientConfig, String> {
        let (mut roots, mut known) = (RootCertStore::empty(), Vec::new());
        match &self.ca_file {
            // Those that cannot be read are left out, as in browsers.
            None => drop(roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs)),
            Some(file) => {
                known = certificates(file)?;
                for certificate in known.iter().cloned() {
                    roots.add(certificate).map_err(|error| format!("{}: {error}", file.display()))?;
                }
            }
        }
        #[expect(deprecated, reason = "servers of every age must agree on an exchange of keys")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let tls = tls.map_err(|error| format!("make a client: {error}"))?;
        let tls = if roots.is_empty() {
            // A system without authorities. Every https:// URL is refused, and others work.
            tls.with_root_certificates(roots)
        } else {
            let origin = self.ca_file.as_ref().map_or_else(|| "this system".to_owned(), |f| f.display().to_string());
            let authorities = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build();
            let authorities = authorities.map_err(|error| format!("make a client: {error}"))?;
            tls.dangerous().with_custom_certificate_verifier(Arc::new(Trusted { authorities, known, origin, prefix }))
        };
        let Some(file) = &self.certificate_file else { return Ok(tls.with_no_client_auth()) };
        let name = file.display();
        let key = PrivateKeyDer::from_pem_file(file).map_err(|error| match error {
            pem::Error::NoItemsFound => format!(
                "{name} has no private key in PEM; {prefix}-certificate-file needs the certificate and its key in one file"
            ),
            error => format!("{name}: {error}"),
        })?;
        let own = presented(certificates(file)?, key, &provider);
        own.map(|own| tls.with_client_cert_resolver(own)).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                format!("the certificate and the key in {name} do not belong together")
            }
            error => format!("{name}: {error}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_comes_from_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        std::fs::write(&file, "secret\n").unwrap();
        let sign_in = SignIn { token_file: Some(file.clone()), ..SignIn::default() };
        assert_eq!(sign_in.token(), Ok(Some("secret".to_owned())));
        let by_key = SignIn { cluster_key_file: Some(file.clone()), ..SignIn::default() };
        assert_eq!(by_key.token(), Ok(Some(admin_token_of("secret"))));
        std::fs::write(&file, "").unwrap();
        assert!(sign_in.token().unwrap_err().ends_with("is empty"));
    }

    #[test]
    fn a_certificate_needs_its_own_key_in_the_same_file() {
        let key = || rcgen::KeyPair::generate().unwrap();
        let (own, other) = (key(), key());
        let certificate = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&own).unwrap().pem();
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("certificate.pem");
        let with = |key: &str| {
            std::fs::write(&file, format!("{certificate}{key}")).unwrap();
            SignIn { certificate_file: Some(file.clone()), ..SignIn::default() }.tls().map(drop)
        };
        assert_eq!(with(&own.serialize_pem()), Ok(()));
        assert!(with("").unwrap_err().contains("has no private key in PEM"));
        assert!(with(&other.serialize_pem()).unwrap_err().ends_with("do not belong together"));
    }
}
