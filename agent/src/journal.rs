//! The source `journal`: journald's files, read without systemd's library.
//!
//! Start at [`Journal`]. Each job has a thread for each client. The thread puts its cursors into the record that holds
//! the lines before them, so a restart repeats nothing and skips nothing.
mod compression;
mod config;
mod cursor;
mod entry;
mod error;
mod file;
mod lines;
mod listing;
mod member;
mod merge;
mod position;
#[doc(hidden)]
pub mod probe;
mod reader;
mod resume;
mod wake;

use std::path::PathBuf;
use std::thread::JoinHandle;

use tokio::sync::watch;
use tracing::error;
use trine_collect::relabel::Rule;

pub use self::config::{JournalConfig, Matches};
pub use self::error::Error;
use self::file::{Chain, FieldCache, Header, Objects};
use self::lines::Lines;
use self::reader::Reader;
use crate::intake::report::Report;
use crate::intake::running::Stop;
use crate::outbox::Outbox;
use crate::stage::Pipeline;
use crate::status::StatusBoard;

/// The folders of a host's journal.
const HOST_DIRS: [&str; 2] = ["/var/log/journal", "/run/log/journal"];

/// A job with a section `journal`.
#[derive(Clone)]
pub struct JournalJob {
    pub name: String,
    pub config: JournalConfig,
    pub relabel: Vec<Rule>,
    pub pipeline: Pipeline,
}

/// Settings that all journal jobs share.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Folder for jobs without a `path`, in place of those of the host.
    pub dir: Option<PathBuf>,
    /// Positions files of Promtail or Alloy. A job without a checkpoint goes on behind its cursor there.
    pub former_positions: Vec<PathBuf>,
}

/// The running reader of one job for one client. It also ends when it is dropped.
#[derive(Debug)]
pub struct Journal {
    signal: watch::Sender<bool>,
    thread: JoinHandle<()>,
}

impl Journal {
    /// Starts the reader. A folder that is missing or cannot be read is no error here; the board shows it.
    pub fn start(job: JournalJob, settings: &Settings, outbox: Outbox, board: &StatusBoard) -> Result<Self, Error> {
        let JournalJob { name, config, relabel, pipeline } = job;
        let own = Some(&config.path).filter(|path| !path.as_os_str().is_empty()).or(settings.dir.as_ref());
        let roots = own.map_or_else(|| HOST_DIRS.map(PathBuf::from).to_vec(), |dir| vec![dir.clone()]);
        let shown: Vec<_> = roots.iter().map(|root| root.to_string_lossy()).collect();
        let report = Report::new("journal", &name, shown.join(","), Some(outbox.name()), board);
        let resumed = resume::find(&name, &config, &settings.former_positions, &outbox, &report);
        let lines = Lines::new(config, relabel, pipeline.resume(&Default::default(), &resumed.held));
        let reader = Reader::new(roots, resumed, lines, outbox, report);

        let failed = |source| Error::Start { job: name.clone(), source };
        let (signal, stop) = Stop::channel();
        // The waker follows the thread, because its runtime must not be dropped inside the caller's runtime.
        let (give, take) = std::sync::mpsc::channel();
        let run = move || {
            if let Ok(waker) = take.recv() {
                reader.run(waker);
            }
        };
        let thread = std::thread::Builder::new()
            .name("journal".to_owned())
            .stack_size(trine_query::depth::STACK_BYTES)
            .spawn(run)
            .map_err(failed)?;
        give.send(wake::Waker::new(stop).map_err(failed)?).expect("the thread waits for its waker");
        Ok(Self { signal, thread })
    }

    /// Hands over the lines that are read, and blocks until the thread has ended.
    pub fn stop(self) {
        self.signal.send_replace(true);
        if self.thread.join().is_err() {
            error!("the reader of the journal has panicked");
        }
    }
}

/// Reads any bytes as a checkpoint and as a journal file.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    /// Entries may share their fields, so a small file can stand for a very long text.
    const ENTRIES_MAX: u64 = 16;
    drop(position::Position::decode(bytes));
    let Ok(header) = Header::read(&bytes) else { return };
    let objects = Objects { storage: &bytes, header: &header };
    let mut chain = Chain::default();
    let mut cache = FieldCache::default();
    let mut entry = entry::Entry::default();
    let middle = objects.first_new(&mut chain, |cursor| cursor.number < header.last_number / 2);
    for index in (middle..header.entries.min(middle + ENTRIES_MAX)).chain(0..middle.min(ENTRIES_MAX)) {
        if let Ok((cursor, offset)) = objects.entry(&mut chain, index) {
            entry.reset(cursor);
            drop(objects.fields(offset, &mut cache, &mut entry));
            lines::write_json(&entry, &mut Vec::new());
        }
    }
}
