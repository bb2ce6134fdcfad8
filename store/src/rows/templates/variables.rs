//! The columns of variables. Bytes of one kind lie together in a *part*, because each part is compressed alone.
use crate::codec::{Error, Reader, put_uvarint};
use crate::rows::distinct::{Distinct, Span};

/// The first byte of a column's description. On disk: never reuse a number.
mod coding {
    /// Each value ends with a line feed.
    pub(super) const TEXT: u8 = 0;
    /// Values of one width: all first bytes, then all second ones. Times then have long runs.
    pub(super) const PLANES: u8 = 1;
    /// Hexadecimal values of one width, two digits in a byte.
    pub(super) const HEX: u8 = 2;
    /// Added to one of these if only the distinct values are stored.
    pub(super) const DICTIONARY: u8 = 4;
}

const TEXT_END: u8 = b'\n';
const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";
/// Fewer values gain nothing from planes.
const PLANE_VALUES_MIN: usize = 16;
const PLANE_WIDTH_MAX: usize = 64;
/// Shorter values are more often numbers than ids.
const HEX_WIDTH_MIN: usize = 8;
/// Numbers below this have two bytes.
pub(super) const NUMBERS_MAX: usize = 1 << 16;

/// Appends numbers below `count`: nothing for one number, the low bytes, and then the high bytes if there are any.
pub(super) fn put_numbers(numbers: &[u32], count: usize, out: &mut Vec<u8>) {
    for shift in [0, 8].into_iter().filter(|shift| count > 1 << shift) {
        out.extend(numbers.iter().map(|number| (number >> shift) as u8));
    }
}

/// Reads `len` numbers of [`put_numbers`].
pub(super) fn read_numbers(r: &mut Reader<'_>, len: usize, count: usize) -> Result<Vec<u32>, Error> {
    let (at, mut numbers) = (r.position(), vec![0; len]);
    for shift in [0, 8].into_iter().filter(|shift| count > 1 << shift) {
        numbers.iter_mut().zip(r.take(len, "numbers")?).for_each(|(number, byte)| *number |= u32::from(*byte) << shift);
    }
    match numbers.iter().max() {
        Some(greatest) if *greatest as usize >= count => Err(Error::Invalid { what: "numbers", at }),
        _ => Ok(numbers),
    }
}

#[derive(Default)]
struct Parts<T> {
    descriptions: T,
    texts: T,
    numbers: T,
    planes: T,
    hex: T,
}

/// Codes columns whose values lie in one buffer.
pub(super) struct VariableWriter<'a> {
    bytes: &'a [u8],
    parts: Parts<Vec<u8>>,
    distinct: Distinct,
}

impl<'a> VariableWriter<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, parts: Parts::default(), distinct: Distinct::default() }
    }

    /// Adds a column with at least one value. `each` gets the distinct values.
    pub(super) fn add_column(&mut self, all: &[Span], each: &mut impl FnMut(&[u8])) {
        self.distinct.find(self.bytes, all.iter().copied());
        self.distinct.texts.iter().for_each(|value| each(value.of(self.bytes)));
        let count = self.distinct.texts.len();
        let has_dictionary = 2 * count <= all.len() && count <= NUMBERS_MAX;
        let values = if has_dictionary { &self.distinct.texts[..] } else { all };
        let (coding, width) = coding_of(values, self.bytes);
        let (bytes, Parts { descriptions, texts, numbers, planes, hex }) = (self.bytes, &mut self.parts);
        descriptions.push(coding + if has_dictionary { coding::DICTIONARY } else { 0 });
        if has_dictionary {
            put_uvarint(descriptions, count as u64);
            put_numbers(&self.distinct.numbers, count, numbers);
        }
        if coding != coding::TEXT {
            put_uvarint(descriptions, width as u64);
        }
        match coding {
            coding::PLANES => {
                (0..width).for_each(|at| planes.extend(values.iter().map(|v| bytes[v.start as usize + at])))
            }
            coding::HEX => {
                let digit = |byte: u8| (byte & 0xf) + 9 * (byte >> 6);
                let pack = |pair: &[u8; 2]| digit(pair[0]) << 4 | digit(pair[1]);
                values.iter().for_each(|value| hex.extend(value.of(bytes).as_chunks().0.iter().map(pack)));
            }
            _ => values.iter().for_each(|value| {
                texts.extend_from_slice(value.of(bytes));
                texts.push(TEXT_END);
            }),
        }
    }

    /// The parts, of which the first begins with the lengths of all.
    pub(super) fn finish(self) -> [Vec<u8>; 5] {
        let Parts { descriptions, texts, numbers, planes, hex } = self.parts;
        let mut parts = [descriptions, texts, numbers, planes, hex];
        let mut lengths = Vec::new();
        parts.iter().for_each(|part| put_uvarint(&mut lengths, part.len() as u64));
        parts[0].splice(..0, lengths);
        parts
    }
}

/// The coding of some values, and the width of the first.
fn coding_of(values: &[Span], bytes: &[u8]) -> (u8, usize) {
    let width = values[0].len as usize;
    if values.iter().any(|value| value.len as usize != width) {
        return (coding::TEXT, width);
    }
    let each = || values.iter().map(|value| value.of(bytes));
    let is_hex = |value: &[u8]| value.iter().fold(true, |is, byte| is & matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let has_letter = |value: &[u8]| value.iter().any(u8::is_ascii_alphabetic);
    if width >= HEX_WIDTH_MIN && width.is_multiple_of(2) && each().all(is_hex) && each().any(has_letter) {
        return (coding::HEX, width);
    }
    (if values.len() >= PLANE_VALUES_MIN && width <= PLANE_WIDTH_MAX { coding::PLANES } else { coding::TEXT }, width)
}

/// Decodes columns that begin at `starts`. Appends their bytes to `buffer`, and returns the place of each value there.
pub(super) fn read_columns(raw: &[u8], starts: &[usize], buffer: &mut Vec<u8>) -> Result<Vec<Span>, Error> {
    let mut r = Reader::new(raw);
    let mut lengths = [0; 5];
    for length in &mut lengths {
        *length = r.count(1, "length of a part of variables")?;
    }
    let [descriptions, texts, numbers, planes, hex] = lengths.map(|len| r.take(len, "variables").map(Reader::new));
    let mut parts = Parts { descriptions: descriptions?, texts: texts?, numbers: numbers?, planes: planes?, hex: hex? };
    let mut texts = buffer.len()..buffer.len() + lengths[1];
    buffer.extend_from_slice(parts.texts.take(lengths[1], "variables")?);
    let mut spans = Vec::with_capacity(starts.last().copied().unwrap_or_default());
    for len in starts.windows(2).map(|ends| ends[1] - ends[0]) {
        let at = parts.descriptions.position();
        let invalid = Error::Invalid { what: "column of variables", at };
        let description = parts.descriptions.u8("coding of variables")?;
        let has_dictionary = description & coding::DICTIONARY != 0;
        let count = if has_dictionary { parts.descriptions.uvarint("distinct variables")? } else { len as u64 };
        let count = usize::try_from(count).ok().filter(|count| *count <= len).ok_or_else(|| invalid.clone())?;
        let first = spans.len();
        match description & !coding::DICTIONARY {
            coding::TEXT => {
                for _ in 0..count {
                    let len = buffer[texts.clone()].iter().position(|byte| *byte == TEXT_END);
                    spans.push(Span::new(texts.start, len.ok_or_else(|| invalid.clone())?));
                    texts.start += len.unwrap_or_default() + 1;
                }
            }
            coding @ (coding::PLANES | coding::HEX) => {
                let (start, width) = (buffer.len(), read_fixed(&mut parts, coding, count, buffer)?);
                spans.extend((0..count).map(|nth| Span::new(start + nth * width, width)));
            }
            _ => return Err(invalid),
        }
        if has_dictionary {
            let distinct = spans.split_off(first);
            spans.extend(read_numbers(&mut parts.numbers, len, count)?.iter().map(|number| distinct[*number as usize]));
        }
    }
    Ok(spans)
}

/// Appends `count` values of one width to `buffer`, and returns the width.
fn read_fixed(parts: &mut Parts<Reader<'_>>, coding: u8, count: usize, buffer: &mut Vec<u8>) -> Result<usize, Error> {
    let invalid = Error::Invalid { what: "width of variables", at: parts.descriptions.position() };
    let width = usize::try_from(parts.descriptions.uvarint("width of variables")?).unwrap_or_default();
    let is_sound = |bytes: &usize| *bytes > 0 && (coding == coding::PLANES || width.is_multiple_of(2));
    let bytes = width.checked_mul(count).filter(is_sound).ok_or(invalid)?;
    let stored = match coding {
        coding::PLANES => parts.planes.take(bytes, "planes of variables")?,
        _ => parts.hex.take(bytes / 2, "hexadecimal variables")?,
    };
    let start = buffer.len();
    buffer.resize(start + bytes, 0);
    if coding == coding::PLANES {
        for (at, plane) in stored.chunks_exact(count).enumerate() {
            buffer[start..].chunks_exact_mut(width).zip(plane).for_each(|(value, byte)| value[at] = *byte);
        }
    } else {
        let digits = |byte: u8| [byte >> 4, byte & 0xf].map(|digit| HEX_DIGITS[usize::from(digit)]);
        buffer[start..].as_chunks_mut().0.iter_mut().zip(stored).for_each(|(pair, byte)| *pair = digits(*byte));
    }
    Ok(width)
}
