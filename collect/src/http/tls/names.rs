//! Names in certificates: the host that a server's must have, and the limits that an authority sets (RFC 5280).
use std::net::IpAddr;

use http::Uri;
use x509_parser::extensions::GeneralName::{self, DNSName, IPAddress, RFC822Name, URI};
use x509_parser::extensions::{GeneralSubtree, NameConstraints};

use super::certificate::{Certificate, SHOWN_CHARS_MAX};
use super::refusal::HandshakeError;

/// Names of a certificate in an error.
const SHOWN_MAX: usize = 8;

/// Checks that the certificate is for `host`, a name or an IP address. The common name does not count.
pub(super) fn check_host(certificate: &Certificate<'_>, host: &str) -> Result<(), HandshakeError> {
    let wanted = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let is_host = |name: &GeneralName<'_>| match (name, wanted) {
        (IPAddress(bytes), Some(wanted)) => address(bytes) == Some(wanted.to_canonical()),
        (DNSName(pattern), None) => covers(pattern, host),
        _ => false,
    };
    if certificate.names().iter().any(is_host) {
        return Ok(());
    }
    let shown = |name: &GeneralName<'_>| match name {
        IPAddress(bytes) => address(bytes).map(|address| address.to_string()),
        DNSName(name) => Some(name.chars().take(SHOWN_CHARS_MAX).collect()),
        _ => None,
    };
    let names: Vec<String> = certificate.names().iter().filter_map(shown).take(SHOWN_MAX).collect();
    let name = host.to_owned();
    Err(if names.is_empty() { HandshakeError::NoName { name } } else { HandshakeError::Name { name, names } })
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let long = || <[u8; 16]>::try_from(bytes).ok().map(|bytes| IpAddr::from(bytes).to_canonical());
    <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from).or_else(long)
}

/// Whether a name of a certificate stands for `host`. A star stands for the whole first label, and for nothing else.
fn covers(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((first, rest))) if is_label(first) => domain.eq_ignore_ascii_case(rest),
        _ => !host.is_empty() && pattern.eq_ignore_ascii_case(host),
    }
}

/// Whether an authority with these constraints may vouch for a name. Only constraints of the name's kind apply.
pub(super) fn is_permitted(constraints: &NameConstraints<'_>, name: &GeneralName<'_>) -> bool {
    let verdicts = |trees: &Option<Vec<GeneralSubtree<'_>>>, if_unreadable: bool| {
        trees.iter().flatten().filter_map(|tree| is_within(name, &tree.base, if_unreadable)).reduce(|a, b| a || b)
    };
    verdicts(&constraints.permitted_subtrees, false) != Some(false)
        && verdicts(&constraints.excluded_subtrees, true) != Some(true)
}

/// `None` if the constraint is about another kind of name.
fn is_within(name: &GeneralName<'_>, constraint: &GeneralName<'_>, if_unreadable: bool) -> Option<bool> {
    Some(match (name, constraint) {
        (DNSName(name), DNSName(domain)) => is_in_domain(name, domain),
        (IPAddress(address), IPAddress(range)) => {
            let (network, mask) = range.split_at(range.len() / 2);
            range.len() == 2 * address.len()
                && address.iter().zip(network).zip(mask).all(|((ours, theirs), mask)| (ours ^ theirs) & mask == 0)
        }
        (RFC822Name(mailbox), RFC822Name(only)) if only.contains('@') => mailbox.eq_ignore_ascii_case(only),
        (RFC822Name(mailbox), RFC822Name(domain)) => {
            mailbox.rsplit_once('@').map_or(if_unreadable, |(_, host)| is_in_domain(host, domain))
        }
        (URI(uri), URI(domain)) => {
            let uri = uri.parse::<Uri>().ok();
            uri.as_ref().and_then(Uri::host).map_or(if_unreadable, |host| is_in_domain(host, domain))
        }
        _ => return None,
    })
}

/// Whether `name` is the domain or lies below it. A domain that begins with a dot has only the names below it.
fn is_in_domain(name: &str, domain: &str) -> bool {
    let (name, domain) = (name.trim_end_matches('.').to_ascii_lowercase(), domain.to_ascii_lowercase());
    let is_boundary = |front: &str| front.is_empty() || front.ends_with('.') || domain.starts_with('.');
    domain.is_empty() || name.strip_suffix(&domain).is_some_and(is_boundary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_one_whole_label() {
        for (pattern, host) in [("A.b", "a.B."), ("*.svc", "web_1.svc"), ("*.a.b", "*.a.b"), ("my host", "My Host")] {
            assert!(covers(pattern, host), "{pattern} {host}");
        }
        for (pattern, host) in [("*.b", "b"), ("*.b", ".b"), ("*.c", "a.b.c"), ("a*.b", "ab.b"), ("*", "a"), ("", "")] {
            assert!(!covers(pattern, host), "{pattern} {host}");
        }
    }

    #[test]
    fn a_constraint_applies_to_names_of_its_kind() {
        let network = IPAddress(&[10, 0, 0, 0, 255, 0, 0, 0]);
        for (name, constraint, expected) in [
            (DNSName("a.B.c"), DNSName("b.c"), Some(true)),
            (DNSName("ab.c"), DNSName("b.c"), Some(false)),
            (DNSName("b.c"), DNSName(".b.c"), Some(false)),
            (DNSName("a.b.c"), DNSName(".b.c"), Some(true)),
            (IPAddress(&[10, 1, 2, 3]), network.clone(), Some(true)),
            (IPAddress(&[11, 1, 2, 3]), network.clone(), Some(false)),
            (IPAddress(&[10; 16]), network.clone(), Some(false)),
            (DNSName("a"), network, None),
            (RFC822Name("a@b.c"), RFC822Name("b.c"), Some(true)),
            (RFC822Name("a@b.c"), RFC822Name("x@b.c"), Some(false)),
            (URI("spiffe://b.c/web"), URI("b.c"), Some(true)),
            (URI("spiffe://x/b.c"), URI("b.c"), Some(false)),
        ] {
            assert_eq!(is_within(&name, &constraint, false), expected, "{name:?} {constraint:?}");
        }
    }
}
