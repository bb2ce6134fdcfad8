//! Version and encoding of commands, replies and the metadata's state.
use serde::{Deserialize, Serialize};

/// Version byte before the bincode of a command, a reply or a state.
const ENVELOPE_VERSION: u8 = 1;
/// Longest accepted encoding, so that hostile lengths cannot make a decoder allocate.
const COMMAND_BYTES_MAX: usize = 1 << 20;

/// Bytes that are no command of this version.
#[derive(Clone, Debug, thiserror::Error)]
#[error("metadata {what}: {reason}")]
pub struct CommandError {
    pub what: &'static str,
    pub reason: String,
}

/// Version byte, then bincode.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut out = vec![ENVELOPE_VERSION];
    append(value, &mut out);
    out
}

/// Appends a value without a version byte.
pub(super) fn append<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    bincode::serde::encode_into_std_write(value, out, bincode::config::standard())
        .expect("plain data in memory always encodes");
}

/// Inverse of [`encode`]; refuses another version and trailing bytes.
pub fn decode<T: for<'a> Deserialize<'a>>(what: &'static str, bytes: &[u8]) -> Result<T, CommandError> {
    let error = |reason: String| CommandError { what, reason };
    let (version, mut body) = bytes.split_first().ok_or_else(|| error("empty".into()))?;
    if *version != ENVELOPE_VERSION {
        return Err(error(format!("unknown version {version}")));
    }
    let value = take_within::<T, { 64 * COMMAND_BYTES_MAX }>(what, &mut body)?;
    if body.is_empty() { Ok(value) } else { Err(error(format!("{} bytes too many", body.len()))) }
}

/// Inverse of [`append`]: takes one value from the front of `bytes`.
pub(super) fn take<T: for<'a> Deserialize<'a>>(what: &'static str, bytes: &mut &[u8]) -> Result<T, CommandError> {
    // Tokens and past settings can outgrow the usual limit, and a node must read each export that it has written.
    match bytes.len() > 4 * COMMAND_BYTES_MAX {
        true => take_within::<T, { 4095 * COMMAND_BYTES_MAX }>(what, bytes),
        false => take_within::<T, { 64 * COMMAND_BYTES_MAX }>(what, bytes),
    }
}

fn take_within<T: for<'a> Deserialize<'a>, const LIMIT: usize>(
    what: &'static str,
    bytes: &mut &[u8],
) -> Result<T, CommandError> {
    let config = bincode::config::standard().with_limit::<LIMIT>();
    let decoded = bincode::serde::decode_from_slice(bytes, config);
    let (value, used) = decoded.map_err(|error| CommandError { what, reason: error.to_string() })?;
    *bytes = &bytes[used..];
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::Command;

    #[test]
    fn a_table_may_be_larger_than_any_command() {
        let bytes = encode(&"x".repeat(65 * COMMAND_BYTES_MAX));
        assert!(decode::<String>("command", &bytes).is_err());
        assert_eq!(take::<String>("export", &mut &bytes[1..]).unwrap().len(), 65 * COMMAND_BYTES_MAX);
    }

    #[test]
    fn the_envelope_refuses_what_it_does_not_know() {
        let command = Command::RetireNode { node: 7 };
        let bytes = encode(&command);
        assert_eq!(decode::<Command>("command", &bytes).unwrap(), command);
        let mut other = bytes.clone();
        other[0] = 2;
        assert!(decode::<Command>("command", &other).is_err());
        let mut longer = bytes;
        longer.push(0);
        assert!(decode::<Command>("command", &longer).is_err());
        assert!(decode::<Command>("command", &[]).is_err());
    }
}
