//! Cuts bytes into lines, and recognises content that is no text. Nothing here touches a disk.

/// A longer line is sent in pieces of this size. It is the longest line that Trine and Loki accept by default.
pub(super) const LINE_BYTES_MAX: usize = 256 << 10;
/// Shortest run of NUL bytes at the start of a line that counts as a hole.
pub(super) const HOLE_BYTES_MIN: usize = 16;
/// The line feed of EBCDIC. Its "new line", which z/OS writes, ends a line, too.
pub(super) const EBCDIC_NEWLINE: &[u8] = b"\x25";
/// Bytes at the start of a file that decide whether it is binary.
const SAMPLE_BYTES: usize = 4096;
/// Text has a few kinds of control characters at most, such as a separator of fields.
const CONTROL_KINDS_MIN: u32 = 6;
/// A file that begins with so many bytes of text is a log, such as that of a container which prints a binary.
const PREFIX_BYTES: usize = 24;
const MAGICS: [&[u8]; 9] = [
    b"\x1f\x8b",
    b"\x28\xb5\x2f\xfd",
    b"\xfd7zXZ\0",
    b"BZh91AY&SY",
    b"PK\x03\x04",
    b"\x7fELF",
    b"\x89PNG",
    b"LPKSHHRH",
    b"SQLite format 3\0",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut<'a> {
    /// A line without its end.
    Line(&'a [u8]),
    /// The start of a line that is too long.
    Piece(&'a [u8]),
    /// NUL bytes that a power cut has left, or a writer that kept its offset when its file was truncated.
    Hole,
}

/// The first part of `bytes` with the length that it takes, or `None` while a line has no end.
///
/// `is_last` says that nothing will follow, so that the last line needs no end.
pub(super) fn cut<'a>(bytes: &'a [u8], newline: &[u8], is_last: bool) -> Option<(Cut<'a>, usize)> {
    let unit = newline.len();
    if bytes.starts_with(&[0; HOLE_BYTES_MIN]) {
        let zeros = bytes.iter().position(|&byte| byte != 0).unwrap_or(bytes.len());
        // A hole that may go on keeps enough bytes to be recognised again.
        let kept = if zeros == bytes.len() && !is_last { HOLE_BYTES_MIN } else { 0 };
        let length = (zeros - kept) / unit * unit;
        return (length > 0).then_some((Cut::Hole, length));
    }
    let window = &bytes[..bytes.len().min(LINE_BYTES_MAX + unit)];
    let end = match newline {
        EBCDIC_NEWLINE => memchr::memchr2(0x25, 0x15, window),
        [byte] => memchr::memchr(*byte, window),
        _ => window.chunks_exact(unit).position(|pair| pair == newline).map(|index| index * unit),
    };
    match end {
        Some(end) => Some((Cut::Line(&bytes[..end]), end + unit)),
        // A hole ends a line, or each record of a sparse file would be filled up with NUL bytes.
        None if window.len() == LINE_BYTES_MAX + unit && window.ends_with(&[0; HOLE_BYTES_MIN]) => {
            let end = window.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1).next_multiple_of(unit);
            Some((Cut::Line(&bytes[..end]), end))
        }
        None if window.len() == LINE_BYTES_MAX + unit => {
            let is_border = |index: &usize| unit > 1 || bytes[*index] & 0xc0 != 0x80;
            let end = (LINE_BYTES_MAX - 3..=LINE_BYTES_MAX).rev().find(is_border).unwrap_or(LINE_BYTES_MAX);
            Some((Cut::Piece(&bytes[..end]), end))
        }
        None => (is_last && !bytes.is_empty()).then_some((Cut::Line(bytes), bytes.len())),
    }
}

/// Whether a file that begins with these bytes is no text.
pub(super) fn is_binary(start: &[u8]) -> bool {
    let sample = &start[..start.len().min(SAMPLE_BYTES)];
    let controls = || sample.iter().filter(|byte| matches!(byte, 1..=6 | 14..=26 | 28..=31));
    let kinds = controls().fold(0_u32, |kinds, byte| kinds | 1 << byte).count_ones();
    let filled = sample.iter().filter(|&&byte| byte != 0).count();
    let begins_as_text = sample.iter().take(PREFIX_BYTES).all(|byte| matches!(byte, b' '..=b'~' | b'\n'));
    MAGICS.iter().any(|magic| sample.starts_with(magic))
        || !begins_as_text && kinds >= CONTROL_KINDS_MIN && controls().count() * 25 > filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_waits_for_its_end() {
        assert_eq!(cut(b"a\r\nb", b"\n", false), Some((Cut::Line(b"a\r"), 3)));
        assert_eq!(cut(b"b", b"\n", false), None);
        assert_eq!(cut(b"b", b"\n", true), Some((Cut::Line(b"b"), 1)));
        assert_eq!(cut(b"", b"\n", true), None);
        // U+0A01 and U+0100 hold the bytes of a newline between them.
        assert_eq!(cut(b"\x01\n\0\x01\n\0", b"\n\0", false), Some((Cut::Line(b"\x01\n\0\x01"), 6)));
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        let exact = [vec![b'x'; LINE_BYTES_MAX], b"\n".to_vec()].concat();
        assert_eq!(cut(&exact, b"\n", false), Some((Cut::Line(&exact[..LINE_BYTES_MAX]), exact.len())));
        let long = "€".repeat(LINE_BYTES_MAX);
        let Some((Cut::Piece(piece), length)) = cut(long.as_bytes(), b"\n", false) else { panic!("no piece") };
        assert_eq!((length, str::from_utf8(piece).is_ok()), (LINE_BYTES_MAX / 3 * 3, true));
    }

    #[test]
    fn a_hole_is_skipped_wherever_a_read_ends() {
        assert_eq!(cut(&[0; 20], b"\n", false), Some((Cut::Hole, 4)));
        assert_eq!(cut(&[0; 16], b"\n", false), None);
        assert_eq!(cut(&[&[0; 16][..], b"a\n"].concat(), b"\n", false), Some((Cut::Hole, 16)));
        assert_eq!(cut(b"\0a\n", b"\n", false), Some((Cut::Line(b"\0a"), 3)));
    }

    #[test]
    fn only_binaries_are_binary() {
        assert!(is_binary(b"\x7fELF\x02"));
        assert!(is_binary(&(0..=255).collect::<Vec<u8>>()));
        assert!(!is_binary(&b"2026-01-02T15:04:05Z stdout F ".iter().copied().chain(0..=255).collect::<Vec<u8>>()));
        assert!(!is_binary(&b"8=FIX.4.2\x019=65\x01\x1b[0m\xff\n".repeat(100)));
        assert!(!is_binary(&[&b"a\n"[..], &[0; 4000]].concat()));
    }
}
