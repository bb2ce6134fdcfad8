//! Bytes of a page in an error text, and escapes in a page.
use std::borrow::Cow;

use trine_store::go_string;

/// Longest piece of a page in an error text. A line can have megabytes, and the last error of each target is kept.
pub(super) const SHOWN_BYTES_MAX: usize = 1024;

/// Quotes bytes as Go's `%q` does. Three dots follow a text that was cut.
pub(super) fn quote(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    for chunk in bytes[..bytes.len().min(SHOWN_BYTES_MAX)].utf8_chunks() {
        let valid = go_string::quote(chunk.valid());
        out.push_str(&valid[1..valid.len() - 1]);
        out.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    out.push_str(if bytes.len() > SHOWN_BYTES_MAX { "\"..." } else { "\"" });
    out
}

/// Shows the start of some bytes without quotes.
pub(super) fn show(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&bytes[..bytes.len().min(SHOWN_BYTES_MAX)])
}

/// Resolves `\\`, `\n` and `\"`. Any other backslash stays.
pub(super) fn unescape(text: &str) -> Cow<'_, str> {
    resolve(text, b"\\n\"")
}

/// Resolves `\\` and `\n`, the escapes of a help in Prometheus' text.
pub(super) fn unescape_help(text: &str) -> Cow<'_, str> {
    resolve(text, b"\\n")
}

fn resolve<'a>(text: &'a str, escapes: &[u8]) -> Cow<'a, str> {
    if memchr::memchr(b'\\', text.as_bytes()).is_none() {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        rest = after;
        match after.bytes().next().filter(|byte| escapes.contains(byte)) {
            Some(byte) => {
                out.push(if byte == b'n' { '\n' } else { char::from(byte) });
                rest = &after[1..];
            }
            None => out.push('\\'),
        }
    }
    Cow::Owned(out + rest)
}
