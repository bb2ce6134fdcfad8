//! The eight bytes with which a caller tells the listener its zone, and asks for compression (`docs/formats/peer-links.md`).
use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

use super::traffic::PeerZone;

pub(super) const PREFACE_BYTES: usize = 8;

/// The way to a peer. All but `Unknown` belong to feature level 4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerPath {
    #[default]
    Unknown,
    SameZone,
    OtherZone,
    /// To another zone, with compression.
    Compressed,
}

impl PeerPath {
    pub(super) fn preface(self) -> &'static [u8] {
        match self {
            Self::Unknown => b"",
            Self::SameZone => b"TRINES1\n",
            Self::OtherZone => b"TRINEO1\n",
            Self::Compressed => b"TRINEZ1\n",
        }
    }

    pub(super) fn zone(self) -> PeerZone {
        match self {
            Self::Unknown => PeerZone::Unknown,
            Self::SameZone => PeerZone::Same,
            Self::OtherZone | Self::Compressed => PeerZone::Other,
        }
    }

    pub(crate) fn uncompressed(self) -> Self {
        if self == Self::Compressed { Self::OtherZone } else { self }
    }

    /// Takes the preface from a stream, and leaves the start of HTTP in it. `None` for an unknown preface.
    pub(super) async fn read(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<Option<Self>> {
        match stream.fill_buf().await?.first() {
            None => Err(io::ErrorKind::UnexpectedEof.into()),
            Some(b'T') => {
                let mut preface = [0; PREFACE_BYTES];
                stream.read_exact(&mut preface).await?;
                Ok([Self::SameZone, Self::OtherZone, Self::Compressed]
                    .into_iter()
                    .find(|path| path.preface() == preface))
            }
            Some(_) => Ok(Some(Self::Unknown)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_preface_of_the_format_is_read() {
        for (bytes, path) in [
            (b"PRI * HT", Some(PeerPath::Unknown)),
            (b"TRINES1\n", Some(PeerPath::SameZone)),
            (b"TRINEO1\n", Some(PeerPath::OtherZone)),
            (b"TRINEZ1\n", Some(PeerPath::Compressed)),
            (b"TRINEZ2\n", None),
        ] {
            assert_eq!(PeerPath::read(&mut BufReader::new(&bytes[..])).await.unwrap(), path);
        }
    }
}
