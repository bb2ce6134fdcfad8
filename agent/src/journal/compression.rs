//! The three compressions of fields. Only the start of a long field is decompressed.
use std::io::{self, Read};

/// Flags of an object.
const XZ: u8 = 1;
const LZ4: u8 = 2;
const ZSTD: u8 = 4;
/// Largest window of zstd and of xz, as a power of two. journald needs 2 MiB.
const WINDOW_LOG_MAX: u32 = 23;
/// Longest field in LZ4, whose blocks can only be decompressed whole.
const LZ4_BYTES_MAX: usize = 4 << 20;

/// The method that the flags of an object name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Compression {
    Xz,
    Lz4,
    Zstd,
}

impl Compression {
    pub(super) fn from_flags(flags: u8) -> Option<Self> {
        [(XZ, Self::Xz), (LZ4, Self::Lz4), (ZSTD, Self::Zstd)]
            .into_iter()
            .find_map(|(flag, method)| (flags & flag != 0).then_some(method))
    }

    /// Most compressed bytes that are needed for `bytes_max` plain ones.
    pub(super) fn input_bytes_max(self, bytes_max: usize) -> usize {
        match self {
            Self::Lz4 => LZ4_BYTES_MAX,
            Self::Xz | Self::Zstd => 2 * bytes_max,
        }
    }

    /// Returns the first `bytes_max` plain bytes.
    pub(super) fn decompress(self, input: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
        match self {
            Self::Xz => {
                start(lzma_rust2::XzReader::new_mem_limit(input, false, (1 << WINDOW_LOG_MAX >> 10) + 256), bytes_max)
            }
            Self::Zstd => {
                let mut decoder = zstd::stream::read::Decoder::with_buffer(input)?;
                decoder.window_log_max(WINDOW_LOG_MAX)?;
                start(decoder, bytes_max)
            }
            Self::Lz4 => lz4(input, bytes_max),
        }
    }
}

fn start(decoder: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    decoder.take(bytes_max as u64).read_to_end(&mut plain)?;
    Ok(plain)
}

/// Reads the plain length in 8 bytes, and one block.
fn lz4(input: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let (length, block) = input.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    let length = u64::from_le_bytes(*length);
    if length > LZ4_BYTES_MAX as u64 {
        return Err(io::Error::other(format!("it has {length} bytes, and the limit for LZ4 is {LZ4_BYTES_MAX}")));
    }
    let mut plain = lz4_flex::block::decompress(block, length as usize).map_err(io::Error::other)?;
    plain.truncate(bytes_max);
    Ok(plain)
}
