//! Numbers in the generator's encodings.
use crate::codec::{Error, Reader, put_uvarint};

/// Largest number that decodes. Sums of a few such numbers cannot overflow.
const NUMBER_MAX: u64 = 1 << 60;

pub(super) fn put_numbers<const N: usize>(out: &mut Vec<u8>, numbers: [u64; N]) {
    numbers.into_iter().for_each(|number| put_uvarint(out, number.min(NUMBER_MAX)));
}

pub(super) fn numbers<const N: usize>(r: &mut Reader<'_>) -> Result<[u64; N], Error> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        let at = r.position();
        *number = r.uvarint("generator number")?;
        if *number > NUMBER_MAX {
            return Err(Error::Invalid { what: "generator number", at });
        }
    }
    Ok(numbers)
}

/// Appends times or durations, which are never negative.
pub(super) fn put_times<const N: usize>(out: &mut Vec<u8>, times: [i64; N]) {
    put_numbers(out, times.map(|time| time.max(0) as u64));
}

pub(super) fn times<const N: usize>(r: &mut Reader<'_>) -> Result<[i64; N], Error> {
    Ok(numbers(r)?.map(|number| number as i64))
}

/// Appends the bits in reverse order, which makes small whole numbers short.
pub(super) fn put_float(out: &mut Vec<u8>, value: f64) {
    put_uvarint(out, value.to_bits().reverse_bits());
}

pub(super) fn float(r: &mut Reader<'_>) -> Result<f64, Error> {
    Ok(f64::from_bits(r.uvarint("generator float")?.reverse_bits()))
}

pub(super) fn put_floats(out: &mut Vec<u8>, values: &[f64]) {
    put_uvarint(out, values.len() as u64);
    values.iter().for_each(|value| put_float(out, *value));
}

pub(super) fn floats(r: &mut Reader<'_>) -> Result<Vec<f64>, Error> {
    (0..r.count(1, "floats count")?).map(|_| float(r)).collect()
}
