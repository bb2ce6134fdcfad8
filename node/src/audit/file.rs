//! The copy of the audit trail outside the cluster: one JSON object a line.
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde_json::json;
use tracing::warn;
use trine_protocol::audit::{AUDIT_SOURCE, AuditRecord};

use crate::error::{self, Error};

/// The path that stands for the standard output.
const STDOUT: &str = "-";

/// The file `access.audit_file`. It is opened for each batch, so a rotation needs no signal.
#[derive(Clone, Debug)]
pub(crate) struct AuditFile(PathBuf);

impl AuditFile {
    /// Checks that the file can be written. An empty path names no file.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, Error> {
        if path.as_os_str().is_empty() {
            return Ok(None);
        }
        let file = Self(path.to_owned());
        file.write("").map_err(error::io(format!("write access.audit_file {}", path.display())))?;
        Ok(Some(file))
    }

    /// Appends records. If that fails, they go into the node's log.
    pub(super) async fn append(&self, node: &str, records: &[AuditRecord]) {
        let line = |record: &AuditRecord| {
            let mut line = json!(record);
            line["time"] =
                jiff::Timestamp::from_nanosecond(record.time_ns.into()).unwrap_or_default().to_string().into();
            line["source"] = AUDIT_SOURCE.into();
            line["node"] = node.into();
            format!("{line}\n")
        };
        let lines: String = records.iter().map(line).collect();
        let file = self.clone();
        let writing = tokio::task::spawn_blocking(move || {
            if let Err(error) = file.write(&lines) {
                warn!(%error, path = %file.0.display(), lines, "access.audit_file lacks these records");
            }
        });
        // The task only fails if the process ends.
        drop(writing.await);
    }

    fn write(&self, lines: &str) -> io::Result<()> {
        if self.0 == Path::new(STDOUT) {
            return io::stdout().write_all(lines.as_bytes());
        }
        let mut file = File::options().append(true).create(true).mode(0o640).open(&self.0)?;
        file.write_all(lines.as_bytes())?;
        if file.metadata()?.is_file() { file.sync_data() } else { Ok(()) }
    }
}
