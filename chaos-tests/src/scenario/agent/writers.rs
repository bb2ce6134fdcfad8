//! Containers that write at a steady rate, on a thread of their own.
//!
//! A writer waits instead of removing a file that the scenario has not released. So a dead or slow agent is no excuse
//! for a missing line.
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use super::log_file::{LogFile, Progress};
use super::pod::Pod;
use crate::error::{Result, io};

/// Pause between two lines of a writer.
const PAUSE: Duration = Duration::from_millis(40);

pub(super) struct Writers {
    files: Arc<Mutex<Vec<LogFile>>>,
    /// The thread ends when the sender is dropped.
    running: Option<(mpsc::Sender<()>, JoinHandle<std::io::Result<()>>)>,
}

impl Writers {
    /// Makes an empty file for each pod.
    pub(super) fn create(pods: &[Pod], file_bytes: u64) -> Result<Self> {
        let files = pods.iter().map(|pod| LogFile::create(pod.clone(), file_bytes));
        let files = files.collect::<std::io::Result<Vec<_>>>().map_err(io("create the log files"))?;
        Ok(Self { files: Arc::new(Mutex::new(files)), running: None })
    }

    pub(super) fn start(&mut self) {
        let (sender, stop) = mpsc::channel();
        let files = self.files.clone();
        let thread = std::thread::spawn(move || {
            while stop.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                lock(&files).iter_mut().try_for_each(LogFile::step)?;
            }
            lock(&files).iter_mut().try_for_each(LogFile::complete_line)
        });
        self.running = Some((sender, thread));
    }

    /// Returns when every file ends with a whole line.
    pub(super) fn stop(&mut self) -> Result<()> {
        let Some((sender, thread)) = self.running.take() else { return Ok(()) };
        drop(sender);
        thread.join().expect("writers do not panic").map_err(io("write the log files"))
    }

    pub(super) fn progress(&self) -> Vec<Progress> {
        lock(&self.files).iter().map(|file| file.progress).collect()
    }

    /// Lines of each writer so far.
    pub(super) fn lines(&self) -> Vec<u64> {
        self.progress().iter().map(|progress| progress.lines).collect()
    }

    /// Lets a writer remove the files with its first `lines`.
    pub(super) fn release(&self, writer: usize, lines: u64) {
        let file = &mut lock(&self.files)[writer];
        if lines > file.released_lines {
            file.released_lines = lines;
            // The writer decides anew at its next step.
            file.progress.is_blocked = false;
        }
    }

    /// Lets the writers remove the files of all lines so far.
    pub(super) fn release_all(&self) {
        self.lines().into_iter().enumerate().for_each(|(writer, lines)| self.release(writer, lines));
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            eprintln!("{error}");
        }
    }
}

fn lock(files: &Mutex<Vec<LogFile>>) -> MutexGuard<'_, Vec<LogFile>> {
    files.lock().unwrap_or_else(PoisonError::into_inner)
}
