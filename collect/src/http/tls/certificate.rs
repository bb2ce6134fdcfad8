//! One certificate, and the checks that need no other. x509-parser reads it, and ring checks all signatures.
use rustls::pki_types::{SignatureVerificationAlgorithm, alg_id};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::{
    OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_EXTENDED_KEY_USAGE, OID_X509_EXT_KEY_USAGE,
    OID_X509_EXT_NAME_CONSTRAINTS,
};
use x509_parser::public_key::PublicKey;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{X509Name, X509Version};

use super::refusal::HandshakeError;

pub(super) type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

/// Characters of a name in an error.
pub(super) const SHOWN_CHARS_MAX: usize = 200;

/// A certificate of any version of X.509.
pub(super) struct Certificate<'a> {
    pub(super) x509: X509Certificate<'a>,
    /// Algorithms as rustls names them: the contents of their DER sequences.
    key_algorithm: &'a [u8],
    signature_algorithm: &'a [u8],
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let (rest, x509) = X509Certificate::from_der(der).ok()?;
        let is_sound = rest.is_empty()
            && x509.signature_algorithm == x509.tbs_certificate.signature
            && x509.extensions_map().is_ok();
        let key_algorithm = element(element(x509.tbs_certificate.subject_pki.raw)?.0)?.0;
        let after_signed_part = element(element(der)?.0)?.1;
        let signature_algorithm = element(after_signed_part)?.0;
        is_sound.then_some(Self { x509, key_algorithm, signature_algorithm })
    }

    pub(super) fn subject(&self) -> String {
        shown(self.x509.subject())
    }

    pub(super) fn names(&self) -> &[GeneralName<'_>] {
        let names = self.x509.subject_alternative_name().ok().flatten();
        names.map_or(&[], |names| names.value.general_names.as_slice())
    }

    /// Checks the times and the extensions, for any place in a server's chain.
    pub(super) fn check(&self, now_s: i64) -> Result<(), HandshakeError> {
        let validity = self.x509.validity();
        if !(validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&now_s) {
            let time = |time: ASN1Time| jiff::Timestamp::from_second(time.timestamp()).unwrap_or(jiff::Timestamp::MAX);
            let (from, to) = (time(validity.not_before), time(validity.not_after));
            return Err(HandshakeError::Time { subject: self.subject(), from, to });
        }
        let restricting = [
            OID_X509_EXT_BASIC_CONSTRAINTS,
            OID_X509_EXT_KEY_USAGE,
            OID_X509_EXT_EXTENDED_KEY_USAGE,
            OID_X509_EXT_NAME_CONSTRAINTS,
        ];
        for extension in self.x509.extensions() {
            let is_understood = match extension.parsed_extension() {
                ParsedExtension::ExtendedKeyUsage(usage) if !usage.any && !usage.server_auth => {
                    return Err(HandshakeError::Usage { subject: self.subject() });
                }
                ParsedExtension::NameConstraints(constraints) => {
                    let mut all = constraints.permitted_subtrees.iter().chain(&constraints.excluded_subtrees).flatten();
                    all.clone().next().is_some() && (!extension.critical || all.all(|tree| is_known(&tree.base)))
                }
                // Policies restrict a chain only if one of its certificates requires them.
                ParsedExtension::PolicyConstraints(policy) => {
                    !extension.critical || policy.require_explicit_policy.is_none()
                }
                ParsedExtension::BasicConstraints(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::SubjectAlternativeName(_)
                | ParsedExtension::CertificatePolicies(_)
                | ParsedExtension::PolicyMappings(_)
                | ParsedExtension::InhibitAnyPolicy(_)
                | ParsedExtension::CRLDistributionPoints(_) => true,
                _ => !extension.critical && !restricting.contains(&extension.oid),
            };
            if !is_understood {
                return Err(HandshakeError::Extension { subject: self.subject(), oid: extension.oid.to_id_string() });
            }
        }
        Ok(())
    }

    /// Whether this certificate may sign a chain that has `intermediates` between it and the server's.
    pub(super) fn may_sign(&self, is_root: bool, intermediates: usize) -> bool {
        let is_authority = match self.x509.basic_constraints().ok().flatten() {
            Some(basic) => {
                basic.value.ca && basic.value.path_len_constraint.is_none_or(|max| intermediates <= max as usize)
            }
            // Versions before 3 cannot say it, so the user's trust decides.
            None => is_root && self.x509.version() != X509Version::V3,
        };
        let usage = self.x509.key_usage().ok().flatten();
        is_authority && usage.is_none_or(|usage| usage.value.flags == 0 || usage.value.key_cert_sign())
    }

    /// Fails if none of the algorithms can use this certificate's key.
    pub(super) fn check_key(&self, all: Algorithms) -> Result<(), HandshakeError> {
        let has_size = match self.x509.public_key().parsed() {
            Ok(PublicKey::RSA(key)) => {
                (256..=1024).contains(&key.modulus.iter().skip_while(|byte| **byte == 0).count())
            }
            _ => self.key_algorithm != &*alg_id::RSA_ENCRYPTION,
        };
        let is_supported = has_size && all.iter().any(|known| *known.public_key_alg_id() == *self.key_algorithm);
        if is_supported { Ok(()) } else { Err(HandshakeError::Key { subject: self.subject() }) }
    }

    /// Whether this certificate's key has signed `message` with `algorithm`.
    pub(super) fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let key = &self.x509.public_key().subject_public_key.data;
        *algorithm.public_key_alg_id() == *self.key_algorithm
            && algorithm.verify_signature(key, message, signature).is_ok()
    }

    /// Whether this certificate's key has signed `child`. Fails if no algorithm can tell.
    pub(super) fn has_issued(&self, child: &Certificate<'_>, all: Algorithms) -> Result<bool, HandshakeError> {
        self.check_key(all)?;
        let mut named = all.iter().filter(|known| *known.signature_alg_id() == *child.signature_algorithm).peekable();
        if named.peek().is_none() {
            return Err(HandshakeError::Digest { subject: child.subject() });
        }
        let (message, signature) = (child.x509.tbs_certificate.as_ref(), &child.x509.signature_value.data);
        Ok(named.any(|algorithm| self.has_signed(*algorithm, message, signature)))
    }
}

pub(super) fn shown(name: &X509Name<'_>) -> String {
    name.to_string().chars().take(SHOWN_CHARS_MAX).collect()
}

/// Whether the client checks constraints on names of this kind.
fn is_known(name: &GeneralName<'_>) -> bool {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
    matches!(name, DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_))
}

/// Splits DER into the content of its first element and the elements after it.
fn element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    Any::from_der(der).ok().map(|(rest, first)| (first.data, rest))
}
