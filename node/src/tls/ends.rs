//! The ends of the certificates that a node uses now. A changed file counts only once it is in force.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use trine_cli::moment::now_ms;
use trine_protocol::credentials::EXPIRY_NOTICE_MS;
use x509_parser::parse_x509_certificate;

/// Subjects of one file that are watched: those that end first.
const SUBJECTS_MAX: usize = 16;

/// The end of one certificate.
#[derive(Clone, Debug)]
pub(crate) struct End {
    /// Key of the configuration that names the file.
    pub(crate) key: &'static str,
    pub(crate) subject: String,
    pub(crate) unix_s: i64,
}

/// The ends of all certificates in force. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ends(Arc<Mutex<Vec<End>>>);

impl Ends {
    /// Notes a certificate with its chain, which needs every link.
    pub(super) fn note_chain(&self, key: &'static str, pem: &[u8]) {
        self.note(key, pem, i64::min);
    }

    /// Notes trusted authorities. A renewed one stands in for an older one with its subject.
    pub(super) fn note_authorities(&self, key: &'static str, pem: &[u8]) {
        self.note(key, pem, i64::max);
    }

    fn note(&self, key: &'static str, pem: &[u8], choose: fn(i64, i64) -> i64) {
        let mut by_subject = BTreeMap::new();
        for certificate in CertificateDer::pem_slice_iter(pem).map_while(Result::ok) {
            let Ok((_, parsed)) = parse_x509_certificate(&certificate) else { continue };
            let unix_s = parsed.validity().not_after.timestamp();
            let known = by_subject.entry(parsed.subject().to_string()).or_insert(unix_s);
            *known = choose(*known, unix_s);
        }
        let mut found: Vec<End> =
            by_subject.into_iter().map(|(subject, unix_s)| End { key, subject, unix_s }).collect();
        found.sort_by_key(|end| end.unix_s);
        let mut ends = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        ends.retain(|end| end.key != key);
        ends.extend(found.into_iter().take(SUBJECTS_MAX));
    }

    pub(crate) fn all(&self) -> Vec<End> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a text for each certificate that ends soon or has ended.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let soon_s = now_ms().saturating_add_unsigned(EXPIRY_NOTICE_MS) / 1000;
        let text = |End { key, subject, unix_s }| {
            let end = jiff::Timestamp::from_second(unix_s).unwrap_or_default();
            format!("the certificate {subject:?} in {key} is only valid until {end}; put a new one into the file")
        };
        self.all().into_iter().filter(|end| end.unix_s < soon_s).map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_ends_with_any_link_and_a_renewed_authority_does_not() {
        let pem = [2999, 2020].map(|year| {
            let mut params = rcgen::CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(year, 1, 1);
            params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
        });
        let ends = Ends::default();
        ends.note_chain("chain", pem.concat().as_bytes());
        ends.note_authorities("authorities", pem.concat().as_bytes());
        let warnings = ends.warnings();
        assert!(warnings.len() == 1 && warnings[0].contains("in chain is only valid until 2020-01-01"), "{warnings:?}");
        ends.note_chain("chain", pem[0].as_bytes());
        assert_eq!((ends.warnings().len(), ends.all().len()), (0, 2));
    }
}
