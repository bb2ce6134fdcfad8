//! The columns of variables. Bytes of one kind lie together in a *part*, because each part is compressed alone.
use std::ops::Range;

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

/// The position of each stored byte in numbers below `count`.
fn shifts(count: usize) -> impl Iterator<Item = u32> {
    [0u32, 8].into_iter().filter(move |shift| count > 1usize << *shift)
}

/// Appends numbers below `count`: nothing for one number, the low bytes, and then the high bytes if there are any.
pub(super) fn put_numbers(numbers: &[u32], count: usize, out: &mut Vec<u8>) {
    for shift in shifts(count) {
        out.extend(numbers.iter().map(|number| (number >> shift) as u8));
    }
}

/// Reads `len` numbers of [`put_numbers`].
pub(super) fn read_numbers(r: &mut Reader<'_>, len: usize, count: usize) -> Result<Vec<u32>, Error> {
    let (at, mut numbers) = (r.position(), vec![0; len]);
    for shift in shifts(count) {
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

/// Decodes the needed ones of the columns that begin at `starts`. Appends their bytes to `buffer`, and returns the place
/// of each value there. `starts` then points into that list.
pub(super) fn read_columns(
    raw: &[u8],
    starts: &mut [usize],
    are_needed: &[bool],
    buffer: &mut Vec<u8>,
) -> Result<Vec<Span>, Error> {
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
    let mut distinct: Vec<Span> = Vec::new();
    for (column, &is_needed) in are_needed.iter().enumerate() {
        let len = starts[column + 1] - starts[column];
        let at = parts.descriptions.position();
        let invalid = Error::Invalid { what: "column of variables", at };
        let description = parts.descriptions.u8("coding of variables")?;
        let has_dictionary = description & coding::DICTIONARY != 0;
        let count = if has_dictionary { parts.descriptions.uvarint("distinct variables")? } else { len as u64 };
        let count = usize::try_from(count).ok().filter(|count| *count <= len).ok_or_else(|| invalid.clone())?;
        let first = spans.len();
        starts[column] = first;
        match description & !coding::DICTIONARY {
            coding::TEXT if !is_needed => skip_texts(buffer, &mut texts, count).ok_or(invalid)?,
            coding::TEXT => {
                for _ in 0..count {
                    let len = text_len(&buffer[texts.clone()]);
                    spans.push(Span::new(texts.start, len.ok_or_else(|| invalid.clone())?));
                    texts.start += len.unwrap_or_default() + 1;
                }
            }
            coding @ (coding::PLANES | coding::HEX) => {
                let (stored, width) = take_fixed(&mut parts, coding, count)?;
                if is_needed {
                    let start = buffer.len();
                    buffer.resize(start + count * width, 0);
                    unpack_fixed(stored, coding, width, &mut buffer[start..]);
                    spans.extend((0..count).map(|nth| Span::new(start + nth * width, width)));
                }
            }
            _ => return Err(invalid),
        }
        if has_dictionary && !is_needed {
            parts.numbers.take(len * shifts(count).count(), "numbers")?;
        } else if has_dictionary {
            distinct.clear();
            distinct.extend_from_slice(&spans[first..]);
            spans.truncate(first);
            spans.extend(read_numbers(&mut parts.numbers, len, count)?.iter().map(|number| distinct[*number as usize]));
        }
    }
    Ok(spans)
}

/// Length of the first text. It tests eight bytes at once, because a loop over the bytes would be hard to predict.
#[inline]
fn text_len(texts: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 0xff;
    let others = texts.first_chunk().map_or(0, |eight| u64::from_le_bytes(*eight)) ^ (ONES * u64::from(TEXT_END));
    match others.wrapping_sub(ONES) & !others & (ONES << 7) {
        0 => memchr::memchr(TEXT_END, texts),
        ends => Some(ends.trailing_zeros() as usize / 8),
    }
}

/// Moves the start of `texts` behind `count` of them.
fn skip_texts(buffer: &[u8], texts: &mut Range<usize>, mut count: usize) -> Option<()> {
    while count > 0 {
        // Each text has at least one byte, so no step goes too far.
        let step = buffer[texts.clone()].get(..count)?;
        texts.start += count;
        count -= memchr::memchr_iter(TEXT_END, step).count();
    }
    Some(())
}

/// The stored bytes of `count` values of one width, and the width.
fn take_fixed<'a>(parts: &mut Parts<Reader<'a>>, coding: u8, count: usize) -> Result<(&'a [u8], usize), Error> {
    let invalid = Error::Invalid { what: "width of variables", at: parts.descriptions.position() };
    let width = usize::try_from(parts.descriptions.uvarint("width of variables")?).unwrap_or_default();
    let is_sound = |bytes: &usize| *bytes > 0 && (coding == coding::PLANES || width.is_multiple_of(2));
    let bytes = width.checked_mul(count).filter(is_sound).ok_or(invalid)?;
    let stored = match coding {
        coding::PLANES => parts.planes.take(bytes, "planes of variables")?,
        _ => parts.hex.take(bytes / 2, "hexadecimal variables")?,
    };
    Ok((stored, width))
}

fn unpack_fixed(stored: &[u8], coding: u8, width: usize, out: &mut [u8]) {
    if coding == coding::PLANES {
        for (at, plane) in stored.chunks_exact(stored.len() / width).enumerate() {
            out.chunks_exact_mut(width).zip(plane).for_each(|(value, byte)| value[at] = *byte);
        }
    } else {
        let digits = |byte: u8| [byte >> 4, byte & 0xf].map(|digit| HEX_DIGITS[usize::from(digit)]);
        out.as_chunks_mut().0.iter_mut().zip(stored).for_each(|(pair, byte)| *pair = digits(*byte));
    }
}
