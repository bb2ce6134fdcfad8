//! Reasons why a part of a block cannot be read.
use trine_protocol::chunk::Damaged;

#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The fault of a whole file, which each of its chunks has.
    #[error("{0}")]
    File(String),
    #[error("the data ends too early")]
    Short,
    #[error("the checksum is wrong")]
    Checksum,
    #[error("the file does not begin with its magic number")]
    Magic,
    #[error("the file has version {found}, and only version {known} can be read")]
    Version { found: u8, known: u8 },
    #[error("the encoding {0} is none of XOR, histogram and float histogram")]
    Encoding(u8),
    #[error("invalid {0}")]
    Invalid(&'static str),
}

impl From<Damaged> for Fault {
    fn from(damage: Damaged) -> Self {
        damage.invalid.map_or(Self::Short, Self::Invalid)
    }
}

impl From<trine_store::codec::Error> for Fault {
    fn from(_: trine_store::codec::Error) -> Self {
        Self::Invalid("number")
    }
}
