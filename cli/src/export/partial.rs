//! The output of a text: standard output, or a file that gets its name once it is whole.
use std::fs::{File, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use trine_protocol::text::terminal;

use super::STANDARD_OUTPUT;
use crate::error::{Error, io};
use crate::transfer::checkpoint::with_ending;

pub(super) enum Partial {
    Standard,
    File { file: File, path: PathBuf, name: PathBuf },
}

impl Partial {
    /// Opens the output at the `saved` position, and returns that. Without one, or if the file lacks its `bytes`, the output and the
    /// position are empty.
    pub(super) fn open<P: Default>(name: &Path, saved: Option<P>, bytes: fn(&P) -> u64) -> Result<(Self, P), Error> {
        if name == Path::new(STANDARD_OUTPUT) {
            return Ok((Self::Standard, P::default()));
        }
        let path = with_ending(name, ".partial");
        let size = path.metadata().map_or(0, |file| file.len());
        let position = saved.filter(|position| bytes(position) <= size).unwrap_or_default();
        let open = || {
            let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(&path)?;
            file.set_len(bytes(&position))?;
            file.seek(SeekFrom::End(0))?;
            Ok(file)
        };
        let file = open().map_err(io(format!("create {}", path.display())))?;
        Ok((Self::File { file, path, name: name.to_owned() }, position))
    }

    pub(super) fn writer(&self) -> Result<Box<dyn Write>, Error> {
        match self {
            Self::Standard => Ok(terminal::output()),
            Self::File { file, .. } => Ok(Box::new(file.try_clone().map_err(io("open the output again"))?)),
        }
    }

    /// Makes the bytes of the writer durable, and returns their number.
    pub(super) fn sync(&self) -> Result<u64, Error> {
        let Self::File { file, path, .. } = self else { return Ok(0) };
        let size = file.sync_all().and_then(|()| file.metadata()).map(|file| file.len());
        size.map_err(io(format!("write {}", path.display())))
    }

    pub(super) fn keep(self) -> Result<(), Error> {
        self.sync()?;
        let Self::File { path, name, .. } = self else { return Ok(()) };
        std::fs::rename(&path, name).map_err(io(format!("rename {}", path.display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_continues_at_its_position_unless_it_is_shorter() {
        let dir = tempfile::tempdir().unwrap();
        let name = dir.path().join("text");
        for (saved, position, text) in [(Some(2), 2, "abX"), (Some(4), 4, "abcdX"), (Some(5), 0, "X"), (None, 0, "X")] {
            std::fs::write(with_ending(&name, ".partial"), "abcd").unwrap();
            let (file, found) = Partial::open(&name, saved, |bytes: &u64| *bytes).unwrap();
            file.writer().unwrap().write_all(b"X").unwrap();
            file.keep().unwrap();
            assert_eq!((found, std::fs::read_to_string(&name).unwrap().as_str()), (position, text));
        }
    }
}
