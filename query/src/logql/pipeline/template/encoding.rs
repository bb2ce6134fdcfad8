//! Base 64 and base 32. A text that cannot be decoded gives Go's error as its result, as in Sprig.
use base64::engine::general_purpose::{self, GeneralPurpose};
use base64::{Engine, alphabet};

/// Like Go's decoder, it ignores bits that are left over.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, general_purpose::PAD.with_decode_allow_trailing_bits(true));
const BASE32_DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

pub(super) fn to_base64(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

pub(super) fn from_base64(text: &str) -> String {
    let digits: Vec<u8> = text.bytes().filter(|byte| !is_line_break(*byte)).collect();
    match BASE64.decode(digits) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => format!("illegal base64 data at input byte {}", base64_fault(text)),
    }
}

fn is_line_break(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

/// The position that Go names for a text which is not base 64.
fn base64_fault(text: &str) -> usize {
    let mut bytes = text.bytes().enumerate().filter(|(_, byte)| !is_line_break(*byte));
    let mut in_group = 0;
    let padding = loop {
        match bytes.next() {
            Some((_, b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'+' | b'/')) => in_group = (in_group + 1) % 4,
            Some((_, b'=')) if in_group >= 2 => break 4 - in_group,
            Some((at, _)) => return at,
            None => return text.len() - in_group,
        }
    };
    if padding == 2
        && let Some((at, _)) = bytes.next().filter(|(_, byte)| *byte != b'=')
    {
        return at - 1;
    }
    bytes.next().map_or(text.len(), |(at, _)| at)
}

pub(super) fn to_base32(bytes: &[u8]) -> String {
    let mut out = String::new();
    for group in bytes.chunks(5) {
        let bits = (0..5).fold(0u64, |bits, at| bits << 8 | u64::from(group.get(at).copied().unwrap_or(0)));
        let digit = |at: usize| char::from(BASE32_DIGITS[(bits >> (35 - 5 * at) & 31) as usize]);
        out.extend((0..8).map(|at| if 5 * at < 8 * group.len() { digit(at) } else { '=' }));
    }
    out
}

pub(super) fn from_base32(text: &str) -> String {
    let digits: Vec<u8> = text.bytes().filter(|byte| !is_line_break(*byte)).collect();
    let mut out = Vec::new();
    for (number, group) in digits.chunks(8).enumerate() {
        let value = |digit: &u8| BASE32_DIGITS.iter().position(|own| own == digit);
        let (bits, count) =
            group.iter().map_while(value).fold((0u64, 0), |(bits, count), value| (bits << 5 | value as u64, count + 1));
        let is_padded = group[count..].iter().all(|byte| *byte == b'=') && 8 * (number + 1) >= digits.len();
        let fault = match count {
            8 => None,
            _ if count == group.len() => Some(0),
            2 | 4 | 5 | 7 if is_padded => (group.len() < 8).then_some(group.len()),
            _ => Some(count),
        };
        if let Some(at) = fault {
            return format!("illegal base32 data at input byte {}", 8 * number + at);
        }
        out.extend(&(bits << (64 - 5 * count)).to_be_bytes()[..5 * count / 8]);
    }
    String::from_utf8_lossy(&out).into_owned()
}
