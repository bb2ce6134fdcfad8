//! Log files: finds them by pattern, follows them through every rotation, and appends each line to an outbox once.
//!
//! Start at [`Files`]. A file is known by its inode and its bytes, never by its name. Nothing here writes to a log's
//! folder. docs/agent/files.md is the manual.
//!
//! ```text
//! thread, inbox          waits for inotify, for targets and for room
//! reader                 all logs of a lane: turns, batches, bounds      walker, folders, pattern: paths that match
//! log                    one name of one job, with its session           lines, format: bytes into lines
//! chain                  the files that have had this name               claims, names, listing, former
//! generation             one of these files                              record, handle
//! idle                   logs that are read and wait on disk             idle_index, idle_file
//! ```
mod chain;
mod charsets;
mod checkpoint;
mod claims;
mod folders;
mod format;
mod generation;
mod handle;
mod idle;
mod idle_file;
mod idle_index;
mod inbox;
mod ledger;
mod lines;
mod listing;
mod log;
mod names;
mod output;
mod pattern;
pub(crate) mod promtail_positions;
mod reader;
mod record;
mod report;
#[cfg(test)]
mod tests;
mod thread;
mod trouble;
mod walker;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;
use tracing::error;

pub use self::format::{Decompression, Encoding, FormatError, Packing};
use self::inbox::Inbox;
pub use self::report::METRICS;
use self::report::Report;
use crate::outbox::Outbox;
use crate::stage::Pipeline;
use crate::status::StatusBoard;
use crate::targets::FileTarget;

/// The files of one item of `scrape_configs`.
#[derive(Clone, Debug)]
pub struct FileJob {
    /// Unique among the jobs of a lane.
    pub name: String,
    pub targets: watch::Receiver<Arc<Vec<FileTarget>>>,
    pub pipeline: Pipeline,
    pub encoding: Encoding,
    pub decompression: Decompression,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Positions files of Promtail or Alloy. One that does not exist is left out.
    pub former_positions: Vec<PathBuf>,
    /// Memory for the table of logs, for their unfinished lines, and for the index of idle logs.
    pub memory_bytes: usize,
    /// Most files that are open at a time. The default is a quarter of the process's limit, and at most 4,096.
    pub open_files: usize,
    /// The kubelet's folder. Logs in it are opened before their targets are known.
    pub pods_dir: Option<PathBuf>,
    /// Docker's data root, or the folder `containers` in it. Logs in it are opened before their targets are known.
    pub docker_dir: Option<PathBuf>,
}

impl Default for Settings {
    fn default() -> Self {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let open_files = (limit / 4).min(4096) as usize;
        Self { former_positions: Vec::new(), memory_bytes: 32 << 20, open_files, pods_dir: None, docker_dir: None }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot start the thread that reads files")]
    Thread(#[source] io::Error),
}

/// The thread that reads all files for one outbox. Dropping it stops the thread, too.
#[derive(Debug)]
pub struct Files {
    inbox: Arc<Inbox>,
    thread: Option<JoinHandle<()>>,
    /// The board lists a part only while it lives, and must still show it if the thread has died.
    _report: Arc<Report>,
}

impl Files {
    /// Resumes at the outbox's checkpoints. Files that cannot be read are no error: the board names them.
    pub fn start(jobs: Vec<FileJob>, settings: Settings, outbox: Outbox, board: &StatusBoard) -> Result<Self, Error> {
        let inbox = Arc::new(Inbox::default());
        let report = Arc::new(Report::new(outbox.name()));
        board.add(&report);
        let work = thread::Work::new(jobs, &settings, outbox, inbox.clone(), report.clone());
        let thread = std::thread::Builder::new()
            .name("files".to_owned())
            .stack_size(trine_query::depth::STACK_BYTES)
            .spawn(|| work.run());
        Ok(Self { inbox, thread: Some(thread.map_err(Error::Thread)?), _report: report })
    }

    /// Blocks until the last batch is appended. Unfinished lines and blocks go into the checkpoints.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.inbox.stop();
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            error!("the reader of files has panicked");
        }
    }
}

/// Reads any bytes as checkpoints, a positions file, a pattern, a rotated name and lines.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    use std::hint::black_box;
    use std::os::unix::ffi::OsStrExt;
    black_box(checkpoint::Name::read(bytes).is_ok());
    black_box(checkpoint::Place::read(bytes, Path::new("/a/b")).is_ok());
    black_box(checkpoint::read_job(bytes).is_ok());
    black_box(checkpoint::read_ledger(bytes).is_ok());
    black_box(checkpoint::read_extent(bytes).is_ok());
    let frame = [bytes.len() as u32, crc32fast::hash(bytes)].map(u32::to_le_bytes);
    black_box(idle_file::Entry::read(&[frame.as_flattened(), bytes].concat()).is_ok());
    black_box(promtail_positions::parse(bytes));
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(512)]);
    let (pattern, path) = text.split_once('\n').unwrap_or((&text, &text));
    for pattern in pattern::Pattern::parse(pattern, Path::new("/a")).unwrap_or_default() {
        black_box(pattern.matches(Path::new(path)));
    }
    let name = std::ffi::OsStr::from_bytes(&bytes[..bytes.len().min(255)]);
    black_box((names::bases(name).count(), names::originals(name).count(), names::shape(name)));
    black_box(lines::is_binary(bytes));
    for encoding in ["IBM037", "HZ-GB-2312"].into_iter().flat_map(Encoding::from_name) {
        black_box(encoding.decode(bytes, &mut String::new()).len());
    }
    for newline in [&b"\n"[..], b"\n\0", lines::EBCDIC_NEWLINE] {
        let mut rest = bytes;
        while let Some((_, length)) = lines::cut(rest, newline, true) {
            rest = &rest[length..];
        }
    }
}
