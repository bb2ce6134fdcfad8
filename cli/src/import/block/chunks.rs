//! The files with the chunks of a block. A reference has the number of the file from 0 in its upper half, and the offset below.
//!
//! ```text
//! file   magic (4)  version (1)  padding (3)  chunk ...
//! chunk  varint length of the data  encoding (1)  data  CRC-32C (4) of encoding and data
//! ```
use trine_protocol::chunk::Encoding;

use super::fault::Fault;
use super::folder::Folder;
use super::paged::{Paged, SEQUENTIAL_BYTES};
use crate::error::Error;
use crate::import::chunk;

pub(super) const FORMAT: (u32, u8) = (0x85bd_40dd, 1);
/// Longest chunk. Prometheus aims at a kilobyte.
const CHUNK_BYTES_MAX: u64 = 16 << 20;

pub(super) struct Chunks<'a> {
    folder: &'a dyn Folder,
    /// The file of the last chunk, with its number. Chunks lie in the order of their series.
    open: Option<(u64, Result<Paged, Fault>)>,
    bytes: Vec<u8>,
}

/// Encoding and data of a chunk whose checksum fits.
type Checked<'a> = Result<(Encoding, &'a [u8]), Fault>;

impl<'a> Chunks<'a> {
    pub(super) fn new(folder: &'a dyn Folder) -> Self {
        Self { folder, open: None, bytes: Vec::new() }
    }

    pub(super) fn read(&mut self, reference: u64) -> Result<Checked<'_>, Error> {
        let (number, offset) = split(reference);
        // A fetched file frees its room before the next one takes any.
        self.open.take_if(|(open, _)| *open != number);
        let (_, file) = match &mut self.open {
            Some(open) => open,
            none => {
                let file = self.folder.open(&format!("chunks/{number:06}"))?.map_err(Fault::Io);
                none.insert((number, file.and_then(|file| Paged::open(file, FORMAT, SEQUENTIAL_BYTES))))
            }
        };
        Ok(match file {
            Ok(file) => read_at(file, offset, &mut self.bytes),
            Err(fault) => Err(Fault::File(fault.to_string())),
        })
    }
}

fn read_at<'a>(file: &mut Paged, mut offset: u64, bytes: &'a mut Vec<u8>) -> Checked<'a> {
    let len = file.uvarint(&mut offset)?;
    if len > CHUNK_BYTES_MAX {
        return Err(Fault::Invalid("length"));
    }
    file.verify(offset, len + 1)?;
    file.read(offset, len + 1, bytes)?;
    Ok((chunk::encoding(bytes[0].into()).ok_or(Fault::Encoding(bytes[0]))?, &bytes[1..]))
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
