//! Text from clients that is not UTF-8: one byte of an old device must not cost the lines beside it.
use std::borrow::Cow;

/// The text with each byte that is no part of a character replaced by U+FFFD, as Loki shows it.
pub(crate) fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len() + 8);
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        chunk.invalid().iter().for_each(|_| text.push(char::REPLACEMENT_CHARACTER));
    }
    Cow::Owned(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bad_byte_is_replaced() {
        for (bytes, text) in [
            (&b"caf\xc3\xa9"[..], "caf\u{e9}"),
            (b"caf\xe9", "caf\u{fffd}"),
            (b"\xf0\x9f\x8e party", "\u{fffd}\u{fffd}\u{fffd} party"),
            (b"\xed\xa0\xbc!", "\u{fffd}\u{fffd}\u{fffd}!"),
            (b"", ""),
        ] {
            assert_eq!(lossy(bytes), text, "{bytes:?}");
        }
    }
}
