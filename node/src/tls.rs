//! Certificates of the listeners for clients, read again when their files change.
mod ends;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tracing::{info, warn};
use trine_actors::Cluster;
use trine_api::server::Tls;
use trine_collect::certificate::presented;
use x509_parser::parse_x509_certificate;

pub(crate) use ends::Ends;

use crate::config::{ClusterSection, TlsSection};
use crate::error::{Error, chain, io};

/// Interval between two looks at the files.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Content of the files that the configuration names.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Files {
    certificate: Vec<u8>,
    key: Vec<u8>,
    /// Empty: clients need no certificate.
    authority: Vec<u8>,
}

fn bad(key: &str, reason: &str) -> Error {
    Error::Config { key: format!("tls.{key}"), reason: format!(": {reason}") }
}

impl Files {
    fn read(section: &TlsSection) -> Result<Self, Error> {
        let read = |key: &str, path: &Path| {
            std::fs::read(path).map_err(io(format!("read tls.{key}: {}", crate::config::shown_file(key, path))))
        };
        Ok(Self {
            certificate: read("certificate_file", &section.certificate_file)?,
            key: read("key_file", &section.key_file)?,
            authority: match section.client_authority_file.as_os_str().is_empty() {
                true => Vec::new(),
                false => read("client_authority_file", &section.client_authority_file)?,
            },
        })
    }

    fn note_in(&self, ends: &Ends) {
        ends.note_chain("tls.certificate_file", &self.certificate);
        ends.note_authorities("tls.client_authority_file", &self.authority);
    }

    fn config(&self) -> Result<ServerConfig, Error> {
        let pem = |key, text: &[u8]| {
            let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
            match found {
                Ok(found) if !found.is_empty() => Ok(found),
                Ok(_) => Err(bad(key, "the file has no certificate in PEM")),
                Err(error) => Err(bad(key, &format!("the file is not PEM: {error}"))),
            }
        };
        let certificates = pem("certificate_file", &self.certificate)?;
        check_time(&certificates[0])?;
        if self.key.windows(9).any(|text| text == b"ENCRYPTED") {
            return Err(bad(
                "key_file",
                "the key is encrypted; `openssl pkey -in FILE -out NEW` writes it without a password",
            ));
        }
        let key = PrivateKeyDer::from_pem_slice(&self.key);
        let key = key.map_err(|error| bad("key_file", &format!("the file has no private key in PEM: {error}")))?;
        #[expect(deprecated, reason = "clients of every age must agree on an exchange of keys")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let wrong = |error: rustls::Error| bad("certificate_file", &error.to_string());
        let tls = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let tls = tls.map_err(wrong)?;
        let tls = if self.authority.is_empty() {
            tls.with_no_client_auth()
        } else {
            let mut roots = RootCertStore::empty();
            for certificate in pem("client_authority_file", &self.authority)? {
                roots.add(certificate).map_err(|error| bad("client_authority_file", &error.to_string()))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
            let verifier = verifier.allow_unauthenticated().build();
            tls.with_client_cert_verifier(verifier.map_err(|error| bad("client_authority_file", &error.to_string()))?)
        };
        let own = presented(certificates, key, &provider).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                let reason = "the first certificate does not belong to the key in tls.key_file; the server's own certificate comes first";
                bad("certificate_file", reason)
            }
            error => wrong(error),
        })?;
        let mut tls = tls.with_cert_resolver(own);
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(tls)
    }
}

fn check_time(certificate: &CertificateDer<'_>) -> Result<(), Error> {
    let (_, parsed) = parse_x509_certificate(certificate)
        .map_err(|error| bad("certificate_file", &format!("the first certificate cannot be read: {error}")))?;
    match parsed.validity().is_valid() {
        true => Ok(()),
        false => {
            let validity = parsed.validity();
            let reason = format!("the certificate is valid from {} to {}", validity.not_before, validity.not_after);
            Err(bad("certificate_file", &reason))
        }
    }
}

/// Encryption of the listeners, if the configuration names a certificate.
pub(crate) fn load(section: &TlsSection, ends: &Ends) -> Result<Option<Tls>, Error> {
    if section.certificate_file.as_os_str().is_empty() && section.key_file.as_os_str().is_empty() {
        return Ok(None);
    }
    if section.certificate_file.as_os_str().is_empty() || section.key_file.as_os_str().is_empty() {
        return Err(bad("key_file", "name both tls.certificate_file and tls.key_file"));
    }
    let files = Files::read(section)?;
    files.note_in(ends);
    Ok(Some(Tls::new(files.config()?, section.allow_plain)))
}

/// Shows the certificate of changed files to new connections. Files that do not fit together leave the old one in force. Never
/// returns.
pub(crate) async fn follow(section: TlsSection, tls: Tls, ends: Ends) {
    let (mut in_force, mut refused) = (Files::read(&section).ok(), None);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let found = Files::read(&section);
        if found.as_ref().ok() == in_force.as_ref() {
            refused = None;
            continue;
        }
        let loaded = found.and_then(|files| files.config().map(|config| (files, config)));
        match loaded {
            Ok((files, config)) => {
                tls.set(config);
                files.note_in(&ends);
                (in_force, refused) = (Some(files), None);
                info!("new connections get the changed certificate");
            }
            Err(error) => {
                let text = chain(&error);
                // Files are replaced one after the other, so the first look may see half of a change.
                if refused.as_ref().is_some_and(|(known, _)| *known == text) {
                    if let Some((_, is_told @ false)) = &mut refused {
                        *is_told = true;
                        warn!(error = text, "the changed certificate cannot be used, the old one stays in force");
                    }
                } else {
                    refused = Some((text, false));
                }
            }
        }
    }
}

/// Interval between two looks at the certificate for other nodes.
const NODES_EVERY: Duration = Duration::from_secs(60);

/// Shows the certificate of changed files to other nodes. Never returns.
pub(crate) async fn follow_between_nodes(section: ClusterSection, cluster: Cluster, ends: Ends) {
    let mut in_force = cluster.config().node_certificate.clone();
    while let Some(own) = &in_force {
        ends.note_chain("cluster.certificate_file", &own.certificate);
        ends.note_authorities("cluster.certificate_authority_file", &own.authority);
        tokio::time::sleep(NODES_EVERY).await;
        let found = section.certificate().ok().flatten().filter(|found| in_force.as_ref() != Some(found));
        let Some(found) = found else { continue };
        match cluster.show_certificate(&found) {
            Ok(()) => {
                info!("other nodes get the changed certificate");
                in_force = Some(found);
            }
            Err(error) => {
                warn!(
                    error = chain(&error),
                    "the changed certificate for other nodes cannot be used, the old one stays in force"
                );
            }
        }
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn files(name: &str) -> Files {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![name.to_owned()]).unwrap().self_signed(&key).unwrap();
        Files { certificate: certificate.pem().into(), key: key.serialize_pem().into(), authority: Vec::new() }
    }

    #[test]
    fn files_that_cannot_be_used_are_refused_by_name() {
        let (a, b) = (files("a"), files("b"));
        assert!(a.config().is_ok());
        let mut expired = CertificateParams::new(vec!["a".to_owned()]).unwrap();
        expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let key = KeyPair::generate().unwrap();
        let expired = Files {
            certificate: expired.self_signed(&key).unwrap().pem().into(),
            key: key.serialize_pem().into(),
            ..a.clone()
        };
        let encrypted = Files { key: b"-----BEGIN ENCRYPTED PRIVATE KEY-----".to_vec(), ..a.clone() };
        for (files, part) in [
            (Files { key: b.key.clone(), ..a.clone() }, "does not belong to the key"),
            (Files { certificate: [b.certificate, a.certificate.clone()].concat(), ..a.clone() }, "comes first"),
            (Files { certificate: Vec::new(), ..a.clone() }, "no certificate"),
            (Files { key: Vec::new(), ..a.clone() }, "no private key"),
            (encrypted, "is encrypted"),
            (expired, "valid from"),
        ] {
            let refusal = files.config().unwrap_err().to_string();
            assert!(refusal.contains(part) && refusal.contains("tls."), "{refusal}");
        }
    }
}
