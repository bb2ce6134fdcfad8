//! The destination of exported traces: standard output, files, or a receiver of OTLP over HTTP.
use std::fs::File;
use std::io::{IsTerminal, Write, stdout};
use std::path::{Path, PathBuf};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;

use super::receiver::Receiver;
use crate::cli::ExportFlags;
use crate::error::{Error, io};

/// A directory has this file until its export is complete.
const MARKER: &str = "PARTIAL";

pub(super) enum Destination {
    Output,
    Files { dir: PathBuf, count: u32 },
    Receiver(Receiver),
}

impl Destination {
    pub(super) fn open(flags: &ExportFlags) -> Result<Self, Error> {
        match &flags.to {
            Some(url) => Receiver::new(url.clone(), "/v1/traces", &flags.to_header).map(Self::Receiver),
            None if flags.output != Path::new("-") => Self::files(&flags.output),
            None if stdout().is_terminal() => Err(Error::Export("OTLP is binary; use --output, --to or a pipe".into())),
            None => Ok(Self::Output),
        }
    }

    fn files(dir: &Path) -> Result<Self, Error> {
        let name = dir.display();
        std::fs::create_dir_all(dir).map_err(io(format!("create {name}")))?;
        // An export that failed before its first file has left only the marker.
        if dir.read_dir().map_err(io(format!("list {name}")))?.flatten().any(|entry| entry.file_name() != MARKER) {
            return Err(Error::Export(format!("--output {name} is not empty; name a new directory")));
        }
        File::create(dir.join(MARKER)).map_err(io(format!("write to {name}")))?;
        Ok(Self::Files { dir: dir.to_owned(), count: 0 })
    }

    /// Writes one encoded export.
    pub(super) async fn write(&mut self, batch: Vec<u8>) -> Result<(), Error> {
        match self {
            _ if batch.is_empty() => Ok(()),
            Self::Output => stdout().write_all(&batch).map_err(io("write to standard output")),
            Self::Files { dir, count } => {
                *count += 1;
                let path = dir.join(format!("traces-{count:06}.pb"));
                let write = |mut file: File| file.write_all(&batch).and_then(|()| file.sync_all());
                File::create(&path).and_then(write).map_err(io(format!("write {}", path.display())))
            }
            Self::Receiver(receiver) => {
                let answer = receiver.send("application/x-protobuf", batch.into()).await?;
                let partial = ExportTraceServiceResponse::decode(answer).ok().and_then(|answer| answer.partial_success);
                partial.filter(|partial| partial.rejected_spans > 0).map_or(Ok(()), |partial| {
                    Err(receiver
                        .failed(&format!("refused {} spans: {}", partial.rejected_spans, partial.error_message)))
                })
            }
        }
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        match self {
            Self::Output => stdout().flush().map_err(io("write to standard output")),
            Self::Files { dir, .. } => {
                std::fs::remove_file(dir.join(MARKER)).map_err(io(format!("complete {}", dir.display())))
            }
            Self::Receiver(_) => Ok(()),
        }
    }
}
