//! The contents of a file, which may be compressed, as a stream.
use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::rc::Rc;

const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Contents {
    pub(super) reader: Box<dyn BufRead>,
    read_bytes: Rc<Cell<u64>>,
    file_bytes: u64,
}

impl Contents {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let file_bytes = file.metadata()?.len();
        let read_bytes = Rc::default();
        let mut plain = BufReader::with_capacity(BUFFER_BYTES, Counted { file, bytes: Rc::clone(&read_bytes) });
        let reader: Box<dyn BufRead> = match plain.fill_buf()? {
            [0x1f, 0x8b, ..] => Box::new(BufReader::new(flate2::bufread::MultiGzDecoder::new(plain))),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(BufReader::new(zstd::Decoder::with_buffer(plain)?)),
            _ => Box::new(plain),
        };
        Ok(Self { reader, read_bytes, file_bytes })
    }

    /// Share of the file that has been read, from 0 to 1.
    pub(super) fn share(&self) -> f64 {
        self.read_bytes.get() as f64 / self.file_bytes.max(1) as f64
    }
}

/// A file that counts the bytes that are read.
struct Counted {
    file: File,
    bytes: Rc<Cell<u64>>,
}

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.bytes.set(self.bytes.get() + count as u64);
        Ok(count)
    }
}
