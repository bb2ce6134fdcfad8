//! The border between template and variables, and the questions that a template answers. Placeholder and bits are on disk.
use std::ops::Range;

use memchr::memmem;

use crate::rows::distinct::Span;

/// Stands for a variable in a template. No other digit is left there.
pub(super) const PLACEHOLDER: u8 = b'0';
const DIGIT: u64 = 1;
/// Lines are read in blocks with one bit of a mask for each byte.
const BLOCK_BYTES: usize = u64::BITS as usize;
/// Short texts are copied with this length, because a fixed length needs no call.
pub(super) const COPY_BYTES: usize = 48;

/// The bit of each byte in an alphabet. Bytes between words have none.
const BITS: [u64; 256] = {
    let (mut bits, mut byte) = ([0; 256], 0);
    while byte < bits.len() {
        bits[byte] = match byte as u8 {
            b'0'..=b'9' => DIGIT,
            b'.' => 2,
            0x80.. => 4,
            letter @ b'a'..=b'z' => 8 << (letter - b'a'),
            letter @ b'A'..=b'Z' => 8 << (26 + letter - b'A'),
            _ => 0,
        };
        byte += 1;
    }
    bits
};

/// The result of [`split`].
pub(super) struct SplitLine {
    pub(super) template_len: usize,
    pub(super) variable_count: usize,
    /// The alphabet of the variables.
    pub(super) alphabet: u64,
}

/// Writes the template of the line at a place of `bytes`, and the places of its variables.
///
/// `template` must have room for the line, and `places` for half of its bytes, rounded up. They are no vectors,
/// because each store would wait for the load of a length.
pub(super) fn split(bytes: &[u8], place: Span, template: &mut [u8], places: &mut [Span]) -> SplitLine {
    let line = place.of(bytes);
    // Reads of a fixed length may go on into the next lines.
    let onward = &bytes[place.start as usize..];
    let (mut copied, mut alphabet) = (0usize, 0u64);
    let (mut template_len, mut variable_count) = (0usize, 0usize);
    for (block, base) in line.chunks(BLOCK_BYTES).zip((0usize..).step_by(BLOCK_BYTES)) {
        let (all_digits, words) = classify(&onward[base..], block.len());
        let mut digits = all_digits & bits_from(copied.max(base) - base);
        let mut variables = 0u64;
        while digits != 0 {
            let from_digit = bits_from(digits.trailing_zeros() as usize);
            let first = BLOCK_BYTES - (!words & !from_digit).leading_zeros() as usize;
            let behind = (!words & from_digit).trailing_zeros() as usize;
            variables |= bits_from(first) & !bits_from(behind);
            digits &= bits_from(behind);
            // A word at the border of the block may go on beyond it.
            let (mut start, mut end) = (base + first, base + behind);
            if first == 0 {
                start -= word_len(line[..start].iter().rev(), &mut alphabet);
            }
            if behind == BLOCK_BYTES {
                end += word_len(line[end..].iter(), &mut alphabet);
            }
            copy_start(&onward[copied..], start - copied, &mut template[template_len..]);
            template_len += start - copied + 1;
            template[template_len - 1] = PLACEHOLDER;
            places[variable_count] = Span::new(place.start as usize + start, end - start);
            variable_count += 1;
            alphabet |= DIGIT;
            copied = end;
        }
        let mut others = variables & !all_digits;
        while others != 0 {
            alphabet |= BITS[usize::from(block[others.trailing_zeros() as usize])];
            others &= others - 1;
        }
    }
    copy_start(&onward[copied..], line.len() - copied, &mut template[template_len..]);
    SplitLine { template_len: template_len + line.len() - copied, variable_count, alphabet }
}

/// One bit for each digit among the first `len` bytes, and one for each byte of a word. The compiler makes vector
/// instructions of it.
#[inline]
fn classify(text: &[u8], len: usize) -> (u64, u64) {
    let mut classes = match text.first_chunk::<BLOCK_BYTES>() {
        Some(block) => *block,
        None => padded(text),
    };
    for byte in &mut classes {
        let is_digit = byte.wrapping_sub(b'0') < 10;
        let is_letter = (*byte | 0x20).wrapping_sub(b'a') < 26;
        *byte = u8::from(is_digit) | u8::from(is_digit | is_letter | (*byte == b'.') | (*byte >= 0x80)) << 1;
    }
    // The product has the lowest bit of each of eight bytes in its highest byte.
    let gather = |eight: u64| (eight & 0x0101_0101_0101_0101).wrapping_mul(0x0102_0408_1020_4080) >> 56;
    let eights = classes.as_chunks::<8>().0.iter().map(|eight| u64::from_le_bytes(*eight));
    let (digits, words) = eights
        .rfold((0u64, 0u64), |(digits, words), eight| (digits << 8 | gather(eight), words << 8 | gather(eight >> 1)));
    (digits & !bits_from(len), words & !bits_from(len))
}

#[cold]
#[inline(never)]
fn padded(text: &[u8]) -> [u8; BLOCK_BYTES] {
    let mut block = [0u8; BLOCK_BYTES];
    block[..text.len()].copy_from_slice(text);
    block
}

#[inline]
fn bits_from(bit: usize) -> u64 {
    u64::MAX.unbounded_shl(bit as u32)
}

/// Counts the first bytes that belong to a word, and adds them to an alphabet.
#[inline]
fn word_len<'a>(bytes: impl Iterator<Item = &'a u8>, alphabet: &mut u64) -> usize {
    bytes.map(|byte| BITS[usize::from(*byte)]).take_while(|bit| *bit != 0).inspect(|bit| *alphabet |= *bit).count()
}

/// Copies the first bytes of a text to the start of `out`. It may overwrite the bytes behind them.
#[inline(always)]
pub(super) fn copy_start(text: &[u8], len: usize, out: &mut [u8]) {
    match (text.first_chunk::<COPY_BYTES>(), out.first_chunk_mut::<COPY_BYTES>()) {
        (Some(from), Some(to)) if len <= COPY_BYTES => *to = *from,
        _ => copy_exactly(text, len, out),
    }
}

/// A function of its own, so that the compiler does not join both copies into one call.
#[inline(never)]
fn copy_exactly(text: &[u8], len: usize, out: &mut [u8]) {
    out[..len].copy_from_slice(&text[..len]);
}

/// The common part of some lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Template<'a> {
    /// Each of the lines, with `0` in the place of each variable.
    pub text: &'a [u8],
    /// One bit for each letter that the variables have, and one each for digits, dots and other bytes.
    pub alphabet: u64,
}

impl Template<'_> {
    /// Whether the text is each of the lines.
    pub fn is_whole(&self) -> bool {
        self.alphabet == 0
    }

    /// Whether the lines have a literal at the same places as the text: no variable can take part in it.
    pub fn shows(&self, literal: &[u8]) -> bool {
        self.variable_words(literal).next().is_none()
    }

    /// Whether all lines have a literal, or none. `None` if it depends on their variables.
    pub fn contains(&self, literal: &[u8]) -> Option<bool> {
        let has = |part: &[u8]| has_part(self.text, part);
        if !literal.contains(&PLACEHOLDER) && has(literal) {
            return Some(true);
        }
        let mut from = 0;
        for word in self.variable_words(literal) {
            if !has(&literal[from..word.start]) {
                return Some(false);
            }
            from = word.end;
        }
        (from == 0 || !has(&literal[from..])).then_some(false)
    }

    /// The words of a literal that may lie in a variable. Its first and last word may be parts of longer ones.
    fn variable_words(&self, literal: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let (alphabet, mut end) = (self.alphabet, 0);
        let bit = |byte: &u8| BITS[usize::from(*byte)];
        literal.split(move |byte| bit(byte) == 0).filter_map(move |word| {
            let range = end..end + word.len();
            end = range.end + 1;
            let needed = word.iter().map(bit).fold(0, |all, one| all | one);
            let is_cut = range.start == 0 || range.end == literal.len();
            (needed != 0 && needed & !alphabet == 0 && (is_cut || needed & DIGIT != 0)).then_some(range)
        })
    }
}

/// Whether a text has a part. In a short text, preparing a searcher costs more than trying each place of the first byte.
fn has_part(text: &[u8], part: &[u8]) -> bool {
    const SHORT_BYTES_MAX: usize = 512;
    match part.first() {
        Some(first) if text.len() <= SHORT_BYTES_MAX => {
            memchr::memchr_iter(*first, text).any(|at| text[at..].starts_with(part))
        }
        _ => memmem::find(text, part).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Template, variables and alphabet of a line that has so many digits of other lines on each side.
    fn split_between(line: &[u8], others: usize) -> (Vec<u8>, Vec<Vec<u8>>, u64) {
        let mut bytes = vec![b'7'; line.len() + 2 * others];
        bytes[others..others + line.len()].copy_from_slice(line);
        let mut text = vec![0u8; line.len() + others];
        let mut places = vec![Span::default(); line.len().div_ceil(2)];
        let found = split(&bytes, Span::new(others, line.len()), &mut text, &mut places);
        text.truncate(found.template_len);
        (text, places[..found.variable_count].iter().map(|place| place.of(&bytes).to_vec()).collect(), found.alphabet)
    }

    fn template_of(line: &str) -> (Vec<u8>, u64) {
        let (text, _, alphabet) = split_between(line.as_bytes(), 0);
        (text, alphabet)
    }

    #[test]
    fn a_template_answers_unless_a_variable_could() {
        let (text, alphabet) = template_of("Failed login from 10.0.0.1, took=12ms id=c0ffee");
        assert_eq!(text, b"Failed login from 0, took=0 id=0");
        for (literal, expected) in [
            ("login", Some(true)),
            ("error", Some(false)),
            (" coffee ", Some(false)),
            ("port 22", Some(false)),
            ("from 10.0.0.2,", None),
            ("ffee", None),
            ("0", None),
        ] {
            assert_eq!(Template { text: &text, alphabet }.contains(literal.as_bytes()), expected, "{literal}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5000))]
        #[test]
        fn a_template_answers_as_its_line(line in "[abé01. =]{0,24}", literal in "[abé01. =]{0,4}") {
            let (text, alphabet) = template_of(&line);
            let template = Template { text: &text, alphabet };
            prop_assert!(template.contains(literal.as_bytes()).is_none_or(|has| has == line.contains(&literal)));
            if template.shows(literal.as_bytes()) && !literal.is_empty() {
                let count = |text: &[u8]| memmem::find_iter(text, &literal).count();
                prop_assert_eq!(count(&text), count(line.as_bytes()));
            }
        }

        #[test]
        fn each_word_with_a_digit_is_a_variable(bytes: Vec<u8>, text in "([a-zA.é]{0,70}[0-9]{0,2}[b-z]{0,70}[ =]){0,4}[a1]?") {
            for line in [&bytes[..], text.as_bytes()] {
                let bit = |byte: &u8| BITS[usize::from(*byte)];
                let words = || line.chunk_by(|a, b| bit(a) != 0 && bit(b) != 0);
                let is_variable = |word: &&[u8]| word.iter().any(u8::is_ascii_digit);
                prop_assert_eq!(split_between(line, 0), split_between(line, 70));
                let (template, variables, alphabet) = split_between(line, 0);
                prop_assert_eq!(alphabet, words().filter(is_variable).flatten().fold(0, |all, byte| all | bit(byte)));
                prop_assert_eq!(variables, words().filter(is_variable).map(<[u8]>::to_vec).collect::<Vec<_>>());
                let expected = words().flat_map(|word| if is_variable(&word) { &b"0"[..] } else { word });
                prop_assert!(expected.eq(&template));
            }
        }
    }
}
