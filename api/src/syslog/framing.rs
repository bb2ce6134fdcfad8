//! Finds the messages in a stream of bytes (RFC 6587): each has its length in front, or a line feed behind.

/// Longest message without a length. A longer line is cut into several.
const MESSAGE_BYTES_MAX: usize = 256 << 10;
/// Digits of the longest length.
const DIGITS_MAX: usize = 6;

/// Returns the first message and the rest, or `None` if more bytes must come. With `is_last`, no more come.
pub fn next_message(bytes: &[u8], is_last: bool) -> Option<(&[u8], &[u8])> {
    if let Some((length, behind)) = counted(bytes) {
        match behind.split_at_checked(length) {
            Some((message, rest)) if ends_message(message, rest) => return Some((message, rest)),
            None if !is_last => return None,
            // The length is wrong, so it is a part of the line.
            _ => {}
        }
    }
    let first = &bytes[..bytes.len().min(MESSAGE_BYTES_MAX)];
    match first.iter().position(|byte| *byte == b'\n') {
        Some(end) => Some((&bytes[..end], &bytes[end + 1..])),
        None if first.len() == MESSAGE_BYTES_MAX || (is_last && !bytes.is_empty()) => Some(bytes.split_at(first.len())),
        None => None,
    }
}

/// The length of `N <…`, and the bytes from `<` on.
fn counted(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let digits = bytes.iter().take(DIGITS_MAX).take_while(|byte| byte.is_ascii_digit()).count();
    let length = str::from_utf8(&bytes[..digits]).ok()?.parse().ok()?;
    let behind = bytes[digits..].strip_prefix(b" ").filter(|behind| behind.starts_with(b"<"))?;
    (length > 0).then_some((length, behind))
}

/// Whether a message can end here: with a line feed, or before the next length.
fn ends_message(message: &[u8], rest: &[u8]) -> bool {
    let mut behind_digits = rest.iter().take(DIGITS_MAX + 1).skip_while(|byte| byte.is_ascii_digit());
    match rest.first() {
        None | Some(b'\n' | b'\r') => true,
        Some(b'1'..=b'9') => behind_digits.next().is_none_or(|byte| *byte == b' '),
        Some(_) => message.ends_with(b"\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages of a stream that comes in two reads.
    fn messages(stream: &str, cut: usize) -> Vec<String> {
        let (mut found, mut pending) = (Vec::new(), Vec::new());
        for (read, is_last) in [(&stream.as_bytes()[..cut], false), (&stream.as_bytes()[cut..], true)] {
            pending.extend_from_slice(read);
            while let Some((message, rest)) = next_message(&pending, is_last) {
                found.push(String::from_utf8_lossy(message).into_owned());
                pending = rest.to_vec();
            }
        }
        found
    }

    #[test]
    fn both_framings_are_read_wherever_a_read_ends() {
        let stream = "6 <1>a\nb5 <1>cd\n<1>e\n12 apples\n<1>f";
        for cut in 0..=stream.len() {
            assert_eq!(messages(stream, cut), ["<1>a\nb", "<1>cd", "", "<1>e", "12 apples", "<1>f"], "{cut}");
        }
    }

    #[test]
    fn a_wrong_length_stays_in_its_line() {
        assert_eq!(messages("5 <1>too long\n900 <1>short\n<1>x\n", 0), ["5 <1>too long", "900 <1>short", "<1>x"]);
        let lengths: Vec<usize> = messages(&"x".repeat(MESSAGE_BYTES_MAX + 5), 0).iter().map(String::len).collect();
        assert_eq!(lengths, [MESSAGE_BYTES_MAX, 5]);
    }
}
