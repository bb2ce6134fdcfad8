//! Reads all frames of a body in LZ4's frame format. The library's reader ends after each frame.
use std::io::{self, Read};

use lz4_flex::frame::{Error, FrameDecoder};

/// Max number of frames and empty blocks. Each frame may make the decoder clear 8 MiB, however short it is.
const FRAMES_MAX: usize = 256;

/// The decompressed bytes of all frames of a body.
pub(super) struct Frames<'b> {
    decoder: FrameDecoder<&'b [u8]>,
    frames_count: usize,
}

impl<'b> Frames<'b> {
    pub(super) fn new(body: &'b [u8]) -> Self {
        Self { decoder: FrameDecoder::new(body), frames_count: 1 }
    }

    /// Goes on behind an empty block or a skippable frame. The format allows both, and the library refuses them.
    fn skip(&mut self, error: io::Error) -> io::Result<()> {
        let bytes = match error.get_ref().and_then(|source| source.downcast_ref()) {
            Some(Error::InvalidBlockInfo) => 0,
            Some(Error::SkippableFrame(bytes)) => *bytes as usize,
            _ => return Err(error),
        };
        self.decoder.get_mut().split_off(..bytes).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(())
    }
}

impl Read for Frames<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frames_count <= FRAMES_MAX {
            let is_drained = self.decoder.get_ref().is_empty();
            match self.decoder.read(buffer) {
                // Only the end mark can be missing, because the client has flushed its writer without closing it.
                Err(_) if is_drained => return Ok(0),
                Err(error) => self.skip(error)?,
                // Zeros after the last frame are padding, or a second end mark.
                Ok(0) if !buffer.is_empty() && self.decoder.get_ref().iter().any(|byte| *byte != 0) => {}
                Ok(read) => return Ok(read),
            }
            self.frames_count += 1;
        }
        Err(io::Error::other(format!(
            "it has more than {FRAMES_MAX} LZ4 frames or empty blocks; compress it as one frame"
        )))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const END_MARK: [u8; 4] = [0; 4];
    const EMPTY_BLOCK: [u8; 4] = [0, 0, 0, 0x80];
    const HEADER_BYTES: usize = 7;

    fn frame(text: &str) -> Vec<u8> {
        let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
        encoder.write_all(text.as_bytes()).unwrap();
        // After a flush, the header has no length.
        encoder.flush().unwrap();
        encoder.finish().unwrap()
    }

    fn decode(pieces: &[&[u8]]) -> io::Result<String> {
        io::read_to_string(Frames::new(&pieces.concat()))
    }

    #[test]
    fn no_frame_or_block_is_left_out() {
        let first = frame("first ");
        assert_eq!(decode(&[&first, &frame(""), &frame("second")]).unwrap(), "first second");
        let (header, blocks) = first.split_at(HEADER_BYTES);
        assert_eq!(decode(&[header, &EMPTY_BLOCK, blocks]).unwrap(), "first ");
    }

    #[test]
    fn a_skippable_frame_is_skipped() {
        let skippable = b"\x50\x2a\x4d\x18\x02\0\0\0ab";
        assert_eq!(decode(&[skippable, &frame("a"), skippable, &frame("b"), skippable]).unwrap(), "ab");
        assert!(decode(&[&frame("a"), &skippable[..skippable.len() - 1]]).is_err());
    }

    #[test]
    fn the_end_mark_may_be_missing_or_doubled() {
        let whole = frame("text");
        assert_eq!(decode(&[whole.strip_suffix(&END_MARK).unwrap()]).unwrap(), "text");
        assert_eq!(decode(&[&whole, &END_MARK]).unwrap(), "text");
    }

    #[test]
    fn a_cut_block_and_other_bytes_after_a_frame_are_errors() {
        let whole = frame("text");
        assert!(decode(&[&whole[..whole.len() - END_MARK.len() - 1]]).is_err());
        assert!(decode(&[&whole, b"more text"]).is_err());
    }

    #[test]
    fn the_number_of_frames_has_a_limit() {
        assert_eq!(decode(&[&frame("x").repeat(FRAMES_MAX)]).unwrap().len(), FRAMES_MAX);
        let error = decode(&[&frame("x").repeat(FRAMES_MAX + 1)]).unwrap_err();
        assert_eq!(error.to_string(), "it has more than 256 LZ4 frames or empty blocks; compress it as one frame");
    }
}
