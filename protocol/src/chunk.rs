//! Prometheus' chunks, as its blocks hold them and remote read streams them. Here is the XOR chunk, of float samples;
//! [`histogram`] has those of native histograms. Layout: `tsdb/docs/format/chunks.md` of Prometheus.
mod bits;
mod column;
mod frame;
pub mod histogram;
mod write;

pub use bits::Damaged;
pub use frame::{Split, put_frame, split};

use bits::Bits;
use column::Column;
use write::BitWriter;

/// The kinds of chunks, with their numbers in blocks and in remote read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Xor = 1,
    Histogram = 2,
    FloatHistogram = 3,
}

/// Encodes samples, at least one and at most 65,535, times rising.
pub fn encode(times_ms: &[i64], values: &[f64]) -> Vec<u8> {
    debug_assert!(!times_ms.is_empty() && times_ms.len() == values.len() && times_ms.len() <= usize::from(u16::MAX));
    let mut out = BitWriter::after((times_ms.len() as u16).to_be_bytes().to_vec());
    let mut value = Column::default();
    let (mut last, mut delta) = (0i64, 0i64);
    for (at, (time_ms, v)) in times_ms.iter().zip(values).enumerate() {
        let next = time_ms.wrapping_sub(last);
        match at {
            0 => out.put_varint(*time_ms),
            1 => out.put_uvarint(next as u64),
            _ => out.put_change(next.wrapping_sub(delta)),
        }
        value.put_float(&mut out, *v);
        if at > 0 {
            delta = next;
        }
        last = *time_ms;
    }
    out.finish()
}

/// Calls `see` with the time, ms, and value of each sample. Errors: a chunk that ends early, or says what no writer says.
pub fn decode(bytes: &[u8], mut see: impl FnMut(i64, f64)) -> Result<(), Damaged> {
    let mut r = Bits::of(bytes);
    let count = r.take(16)?;
    let (mut time_ms, mut delta) = (0i64, 0i64);
    let mut value = Column::default();
    for n in 0..count {
        match n {
            0 => time_ms = r.varint_signed()?,
            1 => delta = r.varint()? as i64,
            _ => delta = delta.wrapping_add(r.change()?),
        }
        time_ms = time_ms.wrapping_add(delta);
        see(time_ms, value.float(&mut r)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn samples(bytes: &[u8]) -> Result<Vec<(i64, f64)>, Damaged> {
        let mut out = Vec::new();
        decode(bytes, |t, v| out.push((t, v)))?;
        Ok(out)
    }

    /// Three samples: times 1000, 2000, 3001 ms; values 1, 1, 2.
    fn written() -> Vec<u8> {
        let mut bits = String::new();
        let mut put = |text: &str| bits.push_str(text);
        put(&format!("{:016b}", 3));
        // zigzag(1000) = 2000 = 0xd0 0x0f as a varint.
        put("1101000000001111");
        put(&format!("{:064b}", 1f64.to_bits()));
        // 1000 = 0xe8 0x07; the same value.
        put("1110100000000111");
        put("0");
        // The difference grows by one; a new window of bits: 1 ^ 2 has bits 62 to 52.
        put(&format!("10{:014b}", 1));
        put(&format!("11{:05b}{:06b}{:011b}", 1, 11, (1f64.to_bits() ^ 2f64.to_bits()) >> 52));
        while !bits.len().is_multiple_of(8) {
            bits.push('0');
        }
        bits.as_bytes().chunks(8).map(|b| u8::from_str_radix(str::from_utf8(b).unwrap(), 2).unwrap()).collect()
    }

    #[test]
    fn samples_come_back() {
        assert_eq!(samples(&written()), Ok(vec![(1000, 1.0), (2000, 1.0), (3001, 2.0)]));
        assert_eq!(encode(&[1000, 2000, 3001], &[1.0, 1.0, 2.0]), written());
        assert_eq!(samples(&[0, 0]), Ok(vec![]));
    }

    proptest! {
        #[test]
        fn what_is_encoded_comes_back(steps in prop::collection::vec((1i64..2_000_000, any::<f64>()), 1..200)) {
            let mut t = 1_700_000_000_000;
            let (mut times, mut values) = (Vec::new(), Vec::new());
            for (step, value) in steps {
                t += step;
                times.push(t);
                values.push(value);
            }
            let mut at = 0;
            decode(&encode(&times, &values), |t, v| {
                assert_eq!((t, v.to_bits()), (times[at], values[at].to_bits()));
                at += 1;
            })
            .unwrap();
            prop_assert_eq!(at, times.len());
        }
    }

    #[test]
    fn damage_is_an_error_and_no_panic() {
        let whole = written();
        for at in 0..whole.len() - 1 {
            assert!(samples(&whole[..at]).is_err(), "{at}");
            for flip in 0..8 {
                let mut bytes = whole.clone();
                bytes[at] ^= 1 << flip;
                // Whatever it is: it ends.
                drop(samples(&bytes));
            }
        }
    }
}
