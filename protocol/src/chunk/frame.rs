//! Frames of a stream of chunks: varint length, four bytes of checksum, the message.

/// A longer frame is no frame.
const BYTES_MAX: usize = 256 << 20;
/// Size of the checksum before a frame's message.
const CHECKSUM_BYTES: usize = 4;
/// Size of a frame's length.
const VARINT_BYTES_MAX: usize = 10;

/// The result of a search for a frame.
#[derive(Debug, PartialEq, Eq)]
pub enum Split {
    /// The place of the first frame's message.
    Frame {
        from: usize,
        to: usize,
    },
    /// The begin of a frame.
    More,
    Damaged,
}

/// Appends a frame with this message.
pub fn put_frame(out: &mut Vec<u8>, message: &[u8]) {
    trine_store::codec::put_uvarint(out, message.len() as u64);
    out.extend_from_slice(&crc32c::crc32c(message).to_be_bytes());
    out.extend_from_slice(message);
}

/// Looks for a whole frame. TCP has checked the bytes; the checksum is for readers of files.
pub fn split(buffer: &[u8]) -> Split {
    let mut rest = buffer;
    let Ok(len) = prost::decode_length_delimiter(&mut rest) else {
        return if buffer.len() < VARINT_BYTES_MAX { Split::More } else { Split::Damaged };
    };
    if len > BYTES_MAX {
        return Split::Damaged;
    }
    let from = buffer.len() - rest.len() + CHECKSUM_BYTES;
    if buffer.len() >= from + len { Split::Frame { from, to: from + len } } else { Split::More }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_has_its_length_and_checksum() {
        let mut out = Vec::new();
        put_frame(&mut out, b"123456789");
        assert_eq!(out, b"\x09\xe3\x06\x92\x83123456789");
    }

    #[test]
    fn frames_are_taken_whole() {
        let mut bytes = vec![3, 0, 0, 0, 0, 7, 8, 9, 200];
        assert_eq!(split(&bytes), Split::Frame { from: 5, to: 8 });
        for cut in 0..8 {
            assert_eq!(split(&bytes[..cut]), Split::More, "{cut}");
        }
        bytes.splice(0..1, [0xff; 10]);
        assert_eq!(split(&bytes), Split::Damaged);
        assert_eq!(split(&[0xff, 0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 0]), Split::Damaged);
    }
}
