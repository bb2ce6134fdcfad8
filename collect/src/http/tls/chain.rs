//! The search for a chain from a server's certificate to a trusted one, by the rules of Go's `crypto/x509`.
//!
//! These rules differ from those of rustls. A trusted certificate may be the server's own, and the server's may be
//! that of an authority. The times and the usage of the trusted one are checked, too.
use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;

use super::certificate::{Algorithms, Certificate, shown};
use super::names::{check_host, is_permitted};
use super::refusal::HandshakeError;

/// Issuers that one search tries, as in Go. The bound also ends circles.
const TRIES_MAX: usize = 100;

/// Trusted certificates.
#[derive(Debug, Default)]
pub(super) struct Roots(Vec<Root>);

#[derive(Debug)]
struct Root {
    subject: Vec<u8>,
    der: CertificateDer<'static>,
}

impl Roots {
    /// Leaves out the certificates that cannot be read.
    pub(super) fn new(all: Vec<CertificateDer<'static>>) -> Self {
        let root = |der: CertificateDer<'static>| {
            let subject = Certificate::parse(&der)?.x509.subject().as_raw().to_vec();
            Some(Root { subject, der })
        };
        Self(all.into_iter().filter_map(root).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks that `own` is a trusted certificate for `host`. `others` are the further certificates of the server.
    pub(super) fn verify(
        &self,
        (own, others): (&Certificate<'_>, &[CertificateDer<'_>]),
        host: &str,
        now_s: i64,
        algorithms: Algorithms,
    ) -> Result<(), HandshakeError> {
        own.check(now_s)?;
        check_host(own, host)?;
        if self.0.iter().any(|root| *root.der == *own.x509.as_raw()) {
            return Ok(());
        }
        let others: Vec<_> = others.iter().filter_map(|der| Certificate::parse(der)).collect();
        Search { roots: self, others: &others, host, now_s, algorithms, tries: 0 }.extend(&[own])
    }
}

struct Search<'a> {
    roots: &'a Roots,
    others: &'a [Certificate<'a>],
    host: &'a str,
    now_s: i64,
    algorithms: Algorithms,
    tries: usize,
}

impl Search<'_> {
    /// Tries each issuer of the last certificate. `chain` begins with the server's.
    fn extend(&mut self, chain: &[&Certificate<'_>]) -> Result<(), HandshakeError> {
        let issuer = chain[chain.len() - 1].x509.issuer();
        let roots = self.roots.0.iter().filter(|root| root.subject == issuer.as_raw());
        let roots: Vec<_> = roots.filter_map(|root| Certificate::parse(&root.der)).collect();
        let others = self.others.iter().filter(|other| other.x509.subject().as_raw() == issuer.as_raw());
        let mut reason = None;
        for (parent, is_root) in roots.iter().map(|root| (root, true)).chain(others.map(|other| (other, false))) {
            if self.tries == TRIES_MAX || chain.iter().any(|used| is_same(used, parent)) {
                continue;
            }
            self.tries += 1;
            match self.try_parent(chain, parent, is_root) {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => reason = reason.or(Some(error)),
            }
        }
        Err(reason.unwrap_or_else(|| HandshakeError::UnknownAuthority { issuer: shown(issuer) }))
    }

    /// Returns false if `parent` only has the name of the issuer.
    fn try_parent(
        &mut self,
        chain: &[&Certificate<'_>],
        parent: &Certificate<'_>,
        is_root: bool,
    ) -> Result<bool, HandshakeError> {
        if !parent.has_issued(chain[chain.len() - 1], self.algorithms)? {
            return Ok(false);
        }
        parent.check(self.now_s)?;
        if !parent.may_sign(is_root, chain.len() - 1) {
            return Err(HandshakeError::NoAuthority { subject: parent.subject() });
        }
        let longer: Vec<&Certificate<'_>> = chain.iter().copied().chain([parent]).collect();
        let outcome = if is_root { self.check_constraints(&longer) } else { self.extend(&longer) };
        outcome.map(|()| true)
    }

    /// Checks all names against the authorities above them. This comes last, so only a trusted chain causes the work.
    fn check_constraints(&self, chain: &[&Certificate<'_>]) -> Result<(), HandshakeError> {
        // A name with a star may cover a host that is excluded.
        let host = self.host.parse::<IpAddr>().is_err().then_some(GeneralName::DNSName(self.host));
        for (position, authority) in chain.iter().enumerate().skip(1) {
            let Ok(Some(constraints)) = authority.x509.name_constraints() else { continue };
            let mut names = chain[..position].iter().flat_map(|below| below.names());
            let permits = |name: &GeneralName<'_>| is_permitted(constraints.value, name);
            if !names.all(permits) || !host.iter().all(permits) {
                return Err(HandshakeError::Constraint { subject: authority.subject() });
            }
        }
        Ok(())
    }
}

/// Whether two certificates are for the same party, perhaps from different issuers.
fn is_same<'a>(one: &Certificate<'a>, other: &Certificate<'a>) -> bool {
    one.x509.subject().as_raw() == other.x509.subject().as_raw()
        && one.x509.public_key().raw == other.x509.public_key().raw
        && one.names() == other.names()
}
