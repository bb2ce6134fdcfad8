//! Redirects: the place that one leads to (RFC 3986, section 5.2), and the headers that may go there.
use std::fmt::Write;

use http::header::{AUTHORIZATION, COOKIE, LOCATION};
use http::uri::Scheme;
use http::{HeaderMap, HeaderName, Method, Response, StatusCode, Uri};

/// This header names the tenant and is no secret. Without it, a server would store a push for another tenant.
const TENANT: &str = "x-scope-orgid";

/// Place where an answer asks for the same request again. `None` if it does not, or names no usable place.
pub(super) fn location<B>(answer: &Response<B>, method: &Method, from: &Uri) -> Option<Uri> {
    let keeps_request = match answer.status() {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => true,
        // Go turns a push into a `GET` here. Its success would count as a delivery, and the data would be lost.
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER => {
            matches!(*method, Method::GET | Method::HEAD)
        }
        _ => false,
    };
    resolve(from, answer.headers().get(LOCATION).filter(|to| keeps_request && !to.is_empty())?.as_bytes())
}

/// Resolves a reference against the URL `base`. `None` unless the result is a URL of HTTP.
pub(super) fn resolve(base: &Uri, reference: &[u8]) -> Option<Uri> {
    let reference = escaped(reference.split(|byte| *byte == b'#').next()?);
    let (front, query) = reference.split_at(reference.find('?').unwrap_or(reference.len()));
    let (scheme, rest) = match front.split_once(':').filter(|(scheme, _)| !scheme.contains('/')) {
        Some((scheme, rest)) if rest.starts_with("//") => (scheme, rest),
        Some(_) => return None,
        None => (base.scheme_str()?, front),
    };
    let own = base.authority()?.as_str();
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None if rest.is_empty() && query.is_empty() => return Some(base.clone()),
        None if rest.is_empty() => (own, base.path()),
        None => (own, rest),
    };
    let is_relative = !path.is_empty() && !path.starts_with('/');
    let folder = base.path().rsplit_once('/').filter(|_| is_relative).map(|(folder, _)| format!("{folder}/"));
    let path = without_dots(&(folder.unwrap_or_default() + path));
    let to: Uri = format!("{scheme}://{authority}{path}{query}").parse().ok()?;
    let has_host = authority == own || !to.host()?.is_empty();
    (has_host && matches!(to.scheme_str(), Some("http" | "https"))).then_some(to)
}

/// Writes the bytes that a URL cannot have with percent signs.
fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        match byte.is_ascii_graphic() && !b"\"<>`".contains(byte) {
            true => text.push(char::from(*byte)),
            false => write!(text, "%{byte:02X}").expect("writing to a String cannot fail"),
        }
    }
    text
}

/// Removes the segments `.` and `..` from an absolute path.
fn without_dots(path: &str) -> String {
    let mut kept = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(kept.pop()),
            _ => kept.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        kept.push("");
    }
    format!("/{}", kept.join("/"))
}

/// Whether the credentials for `first` may go to `to`: to the same host or one below its name, and never out of TLS.
pub(super) fn is_trusted(first: &Uri, to: &Uri) -> bool {
    let [named, host] = [first, to].map(|uri| uri.host().unwrap_or_default().to_ascii_lowercase());
    let is_name = !named.is_empty() && !named.starts_with('[') && named.parse::<std::net::Ipv4Addr>().is_err();
    let is_below = is_name && host.strip_suffix(&named).is_some_and(|front| front.ends_with('.'));
    let is_as_safe = first.scheme() != Some(&Scheme::HTTPS) || to.scheme() == Some(&Scheme::HTTPS);
    (host == named || is_below) && is_as_safe
}

/// Removes credentials and all headers of the configuration, which may be some. Returns whether there were any.
pub(super) fn remove_secrets(headers: &mut HeaderMap) -> bool {
    let secret: Vec<HeaderName> = headers
        .iter()
        .filter(|(name, value)| (value.is_sensitive() || [AUTHORIZATION, COOKIE].contains(name)) && *name != TENANT)
        .map(|(name, _)| name.clone())
        .collect();
    secret.iter().for_each(|name| drop(headers.remove(name)));
    !secret.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_resolve_as_in_go() {
        let base = Uri::from_static("http://h:1/a/b?q");
        for (reference, expected) in [
            ("./metrics", "http://h:1/a/metrics"),
            ("../x/../metrics", "http://h:1/metrics"),
            ("../../../m/.", "http://h:1/m/"),
            ("..", "http://h:1/"),
            ("/x/./y//z/../m#part", "http://h:1/x/y//m"),
            ("metrics?next=http://x/../y", "http://h:1/a/metrics?next=http://x/../y"),
            ("?a=b", "http://h:1/a/b?a=b"),
            ("#part", "http://h:1/a/b?q"),
            ("x/y:z", "http://h:1/a/x/y:z"),
            ("/mé trics", "http://h:1/m%C3%A9%20trics"),
            ("//other", "http://other/"),
            ("HTTPS://other:2?a", "https://other:2/?a"),
            ("https://[::1]/x/../m", "https://[::1]/m"),
        ] {
            assert_eq!(resolve(&base, reference.as_bytes()).unwrap().to_string(), expected);
        }
        for reference in ["ftp://h:1/m", "unix:///run/a", "mailto:a", "http:///m", "http://:2/m"] {
            assert_eq!(resolve(&base, reference.as_bytes()), None, "{reference}");
        }
    }

    #[test]
    fn credentials_go_to_the_host_and_below_it() {
        for (first, to, expected) in [
            ("http://a.b:1", "https://A.b:2", true),
            ("https://a.b", "https://x.a.b", true),
            ("https://a.b", "http://a.b", false),
            ("http://a.b", "http://xa.b", false),
            ("http://a.b", "http://b", false),
            ("http://a.b", "http://a.b@c", false),
            ("http://10.0.0.1", "http://x.10.0.0.1", false),
            ("http://:1", "http://a.", false),
        ] {
            assert_eq!(is_trusted(&Uri::from_static(first), &Uri::from_static(to)), expected, "{first} {to}");
        }
    }
}
