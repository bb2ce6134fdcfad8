//! The files with the chunks of a block. A reference has the number of the file from 0 in its upper half, and the offset below.
//!
//! ```text
//! file   magic (4)  version (1)  padding (3)  chunk ...
//! chunk  varint length of the data  encoding (1)  data  CRC-32C (4) of encoding and data
//! ```
use std::path::PathBuf;

use trine_protocol::chunk::Encoding;

use super::fault::Fault;
use super::paged::{Paged, SEQUENTIAL_BYTES};

pub(super) const FORMAT: (u32, u8) = (0x85bd_40dd, 1);
/// Longest chunk. Prometheus aims at a kilobyte.
const CHUNK_BYTES_MAX: u64 = 16 << 20;

pub(super) struct Chunks {
    dir: PathBuf,
    /// The file of the last chunk, with its number. Chunks lie in the order of their series.
    open: Option<(u64, Paged)>,
    bytes: Vec<u8>,
}

impl Chunks {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, open: None, bytes: Vec::new() }
    }

    /// The data of a chunk whose checksum fits.
    pub(super) fn read(&mut self, reference: u64) -> Result<(Encoding, &[u8]), Fault> {
        let (number, mut offset) = split(reference);
        let file = match &mut self.open {
            Some((open, file)) if *open == number => file,
            other => {
                &mut other
                    .insert((number, Paged::open(&self.dir.join(format!("{number:06}")), FORMAT, SEQUENTIAL_BYTES)?))
                    .1
            }
        };
        let len = file.uvarint(&mut offset)?;
        if len > CHUNK_BYTES_MAX {
            return Err(Fault::Invalid("length"));
        }
        file.verify(offset, len + 1)?;
        file.read(offset, len + 1, &mut self.bytes)?;
        let encoding = match self.bytes[0] {
            1 => Encoding::Xor,
            2 => Encoding::Histogram,
            3 => Encoding::FloatHistogram,
            other => return Err(Fault::Encoding(other)),
        };
        Ok((encoding, &self.bytes[1..]))
    }
}

/// File and offset of a chunk, for messages.
pub(super) fn place(reference: u64) -> String {
    let (number, offset) = split(reference);
    format!("chunks/{number:06}, byte {offset}")
}

/// The number in the name of the file, and the offset.
fn split(reference: u64) -> (u64, u64) {
    ((reference >> 32) + 1, reference & u64::from(u32::MAX))
}
