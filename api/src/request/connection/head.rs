//! Request heads that hyper refuses and other servers take: raw characters such as `"` and `{` in the query, and queries of up
//! to 1 MiB. They are rewritten before hyper reads them. Everything else passes as it is.
use std::borrow::Cow;
use std::fmt::Write;

/// Longest request head that is rewritten.
pub(super) const HEAD_BYTES_MAX: usize = 1 << 20;
/// Longest target that hyper's URIs can hold.
pub(super) const TARGET_BYTES_MAX: usize = 60 << 10;

/// Progress of reading a request head.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Head {
    /// More bytes are needed.
    Incomplete,
    /// hyper can read the head as it is, or must refuse it.
    Fine,
    /// These bytes stand for all that was read.
    Rewritten(Vec<u8>),
}

/// Looks at the bytes from the start of a request on, which may reach into its body.
pub(super) fn read(bytes: &[u8]) -> Head {
    let Some(line_bytes) = bytes.iter().position(|b| *b == b'\n') else {
        let may_be_request = bytes.first().is_none_or(u8::is_ascii_uppercase);
        return if may_be_request && bytes.len() < HEAD_BYTES_MAX { Head::Incomplete } else { Head::Fine };
    };
    let line = bytes[..line_bytes].strip_suffix(b"\r").unwrap_or(&bytes[..line_bytes]);
    let Some(request) = Line::split(line) else { return Head::Fine };
    if request.target.len() <= TARGET_BYTES_MAX {
        let Some(target) = escape(request.target) else { return Head::Fine };
        let rest = &bytes[line.len()..];
        return Head::Rewritten([request.method, b" ", &target, b" ", request.version, rest].concat());
    }
    let Some(end) = bytes.windows(4).position(|w| w == b"\r\n\r\n") else {
        return if bytes.len() < HEAD_BYTES_MAX { Head::Incomplete } else { Head::Fine };
    };
    request.as_form(&bytes[line.len()..end], &bytes[end..]).map_or(Head::Fine, Head::Rewritten)
}

/// A request line in its three parts.
struct Line<'a> {
    method: &'a [u8],
    target: &'a [u8],
    version: &'a [u8],
}

impl<'a> Line<'a> {
    fn split(line: &'a [u8]) -> Option<Self> {
        let first = line.iter().position(|b| *b == b' ')?;
        let last = line.iter().rposition(|b| *b == b' ')?;
        let (method, target, version) = (&line[..first], line.get(first + 1..last)?, &line[last + 1..]);
        let is_request = method.iter().all(u8::is_ascii_uppercase) && target.starts_with(b"/");
        // A blank inside the target is an error in every server.
        (is_request && version.starts_with(b"HTTP/1.") && !target.contains(&b' ')).then_some(Self {
            method,
            target,
            version,
        })
    }

    /// The same question as a form, which may be longer than a URI. Only a GET without a body has one.
    fn as_form(&self, headers: &[u8], rest: &[u8]) -> Option<Vec<u8>> {
        let mark = self.target.iter().position(|b| *b == b'?')?;
        let (path, query) = (&self.target[..mark], &self.target[mark + 1..]);
        let query = escape(query).map_or(Cow::Borrowed(query), Cow::Owned);
        let has_body = headers.split(|b| *b == b'\n').any(|header| {
            let name = header.split(|b| *b == b':').next().unwrap_or_default();
            ["content-length", "content-type", "transfer-encoding"]
                .iter()
                .any(|n| name.eq_ignore_ascii_case(n.as_bytes()))
        });
        if self.method != b"GET" || has_body {
            return None;
        }
        let form = format!("\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}", query.len());
        let end = b"\r\n\r\n";
        let after = rest.strip_prefix(end).unwrap_or_default();
        Some([b"POST ", path, b" ", self.version, headers, form.as_bytes(), end, &query, after].concat())
    }
}

/// Whether hyper refuses this byte in a URI, though people and scripts write it.
fn is_raw(byte: u8) -> bool {
    matches!(byte, b'"' | b'<' | b'>' | b'{' | b'}' | b'|' | b'\\' | b'^' | b'`') || byte >= 0x80
}

/// The target with its raw characters escaped; `None` if it has none.
pub(super) fn escape(target: &[u8]) -> Option<Vec<u8>> {
    if !target.iter().any(|byte| is_raw(*byte)) {
        return None;
    }
    let mut out = String::with_capacity(target.len() + 64);
    for byte in target {
        if is_raw(*byte) {
            // Writing to a text cannot fail.
            let _written = write!(out, "%{byte:02X}");
        } else {
            out.push(char::from(*byte));
        }
    }
    Some(out.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(head: &str) -> String {
        match read(head.as_bytes()) {
            Head::Rewritten(bytes) => String::from_utf8(bytes).unwrap(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn raw_characters_are_escaped() {
        for (head, expected) in [
            ("GET /a?q={a=\"b\"} HTTP/1.1\r\nHost: x\r\n\r\n", "GET /a?q=%7Ba=%22b%22%7D HTTP/1.1\r\nHost: x\r\n\r\n"),
            ("POST /a?q=é|b HTTP/1.1\r\n\r\n{\"body\"}", "POST /a?q=%C3%A9%7Cb HTTP/1.1\r\n\r\n{\"body\"}"),
            ("GET /a?q=%7B HTTP/1.1\r\n", "Fine"),
            ("GET /a?q=a b HTTP/1.1\r\n", "Fine"),
            ("GET /a?q={", "Incomplete"),
            ("", "Incomplete"),
            ("{\"a\": 1}", "Fine"),
            ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "Fine"),
            ("GET http://x/{ HTTP/1.1\r\n", "Fine"),
        ] {
            assert_eq!(text(head), expected, "{head}");
        }
    }

    #[test]
    fn a_long_query_becomes_a_form() {
        let query = format!("query={}", "{p}".repeat(30_000));
        let escaped = query.replace('{', "%7B").replace('}', "%7D");
        let head = format!("GET /loki/api/v1/query?{query} HTTP/1.1\r\nHost: x\r\nAccept: */*\r\n\r\n");
        let expected = format!(
            "POST /loki/api/v1/query HTTP/1.1\r\nHost: x\r\nAccept: */*\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {}\r\n\r\n{escaped}",
            escaped.len()
        );
        assert!(text(&head) == expected);
        assert_eq!(text(&head[..head.len() - 2]), "Incomplete");
        assert_eq!(text(&head.replace("Accept", "Content-Length")), "Fine");
        assert_eq!(text(&head.replace("GET", "PUT")), "Fine");
        assert_eq!(text(&format!("GET /{}", "a".repeat(HEAD_BYTES_MAX))), "Fine");
    }
}
