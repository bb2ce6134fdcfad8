//! The register that says how far a shard has been forwarded to a receiver.
//!
//! ```text
//! key     0x80, 1, id of the receiver (u64)               docs/formats/forwarding.md
//! value   version (u8, 1), sent_ms (i64), open_ms (i64), samples_max (u64); all little-endian
//! ```
use bytes::Bytes;
use trine_store::codec::{Error, Reader};

use crate::jobs::cursor::Progress;

const VERSION: u8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// The receiver has answered for all samples up to this Unix ms.
    pub(super) sent_ms: i64,
    /// End of the stretch that is being sent. Between two stretches it equals `sent_ms`.
    pub(super) open_ms: i64,
    /// Size of the open stretch's units. The next leader must cut the same ones, also with another configuration.
    pub(super) samples_max: u64,
}

impl Position {
    pub(super) fn closed(sent_ms: i64) -> Self {
        Self { sent_ms, open_ms: sent_ms, samples_max: 0 }
    }

    pub(super) fn is_open(self) -> bool {
        self.open_ms > self.sent_ms
    }
}

impl Progress for Position {
    const KIND: u8 = 1;

    fn to_register(self) -> Bytes {
        let numbers = [self.sent_ms as u64, self.open_ms as u64, self.samples_max].map(u64::to_le_bytes);
        [&[VERSION], numbers.as_flattened()].concat().into()
    }

    fn from_register(bytes: &[u8]) -> Result<Self, Error> {
        let mut reader = Reader::new(bytes);
        let what = "position of remote_write";
        match reader.u8(what)? {
            VERSION => Ok(Self {
                sent_ms: reader.u64(what)? as i64,
                open_ms: reader.u64(what)? as i64,
                samples_max: reader.u64(what)?,
            }),
            version => Err(Error::Unknown { what, value: version.into(), at: 0 }),
        }
    }
}
