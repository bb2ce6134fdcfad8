//! The destination of exported traces: standard output, files, or a receiver of OTLP over HTTP.
use std::fs::File;
use std::io::{IsTerminal, Write, stdout};
use std::path::{Path, PathBuf};

use super::STANDARD_OUTPUT;
use super::receiver::Receiver;
use crate::error::{Error, io};
use crate::export::ExportFlags;
use crate::transfer::body::{Body, Format};

pub(super) enum Destination {
    Output,
    Files { dir: PathBuf, count: u32 },
    Receiver(Box<Receiver>),
}

impl Destination {
    /// A directory keeps its first `count` files.
    pub(super) fn open(flags: &ExportFlags, output: &Path, count: u32) -> Result<Self, Error> {
        match &flags.to {
            Some(url) => Ok(Self::Receiver(Box::new(Receiver::new(flags, url, Format::Spans)?))),
            None if output != Path::new(STANDARD_OUTPUT) => Self::files(output, count),
            None if stdout().is_terminal() => Err(Error::Export("OTLP is binary; use --output, --to or a pipe".into())),
            None => Ok(Self::Output),
        }
    }

    fn files(dir: &Path, count: u32) -> Result<Self, Error> {
        std::fs::create_dir_all(dir).map_err(io(format!("create {}", dir.display())))?;
        // An interrupted run of this export may have written more files than its position says.
        for path in (count + 1..).map(|number| file(dir, number)).take_while(|path| path.exists()) {
            std::fs::remove_file(&path).map_err(io(format!("remove {}", path.display())))?;
        }
        Ok(Self::Files { dir: dir.to_owned(), count })
    }

    /// Writes one encoded export with so many spans.
    pub(super) async fn write(&mut self, batch: Vec<u8>, spans: u64) -> Result<(), Error> {
        match self {
            _ if batch.is_empty() => Ok(()),
            Self::Output => stdout().write_all(&batch).map_err(io("write to standard output")),
            Self::Files { dir, count } => {
                *count += 1;
                let path = file(dir, *count);
                let write = |mut file: File| file.write_all(&batch).and_then(|()| file.sync_all());
                File::create(&path).and_then(write).map_err(io(format!("write {}", path.display())))
            }
            Self::Receiver(receiver) => receiver.send(Body::new(Format::Spans, batch, spans)).await.map(drop),
        }
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        match self {
            Self::Output => stdout().flush().map_err(io("write to standard output")),
            Self::Files { .. } | Self::Receiver(_) => Ok(()),
        }
    }
}

fn file(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("traces-{number:06}.pb"))
}
