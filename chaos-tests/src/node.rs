//! One process of a cluster.
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal as UnixSignal, kill_process};
use trine_test_kit::{NodeCommand, Program};

use crate::error::{Error, Result, io};
use crate::wait;

/// A process, its data and its log. Killed when dropped.
#[derive(Debug)]
pub(crate) struct Node {
    /// Changes apply from the next start on.
    pub(crate) command: NodeCommand,
    log_path: PathBuf,
    program: Option<Program>,
}

impl Node {
    /// Nothing runs before [`Node::spawn`].
    pub(crate) fn new(command: NodeCommand, log_dir: &Path) -> Self {
        Self { log_path: log_dir.join(&command.name).with_extension("log"), command, program: None }
    }

    pub(crate) fn name(&self) -> &str {
        &self.command.name
    }

    /// Where its standard output and error are.
    pub(crate) fn log_path(&self) -> &Path {
        &self.log_path
    }

    /// Where its data is.
    pub(crate) fn data_dir(&self) -> &Path {
        &self.command.data_dir
    }

    /// Starts the process on the data that is there.
    pub(crate) fn spawn(&mut self) -> Result<()> {
        std::fs::create_dir_all(self.data_dir()).map_err(io(format!("create {}", self.data_dir().display())))?;
        let started = Program::try_start(self.name(), &mut self.command.command(), &self.log_path);
        self.program = Some(started.map_err(io(format!("start {}", self.command.binary.display())))?);
        Ok(())
    }

    /// The process id while it runs.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.program.as_ref().map(Program::pid)
    }

    pub(crate) fn signal(&self, signal: UnixSignal) -> Result<()> {
        let pid = self.pid().and_then(|p| i32::try_from(p).ok()).and_then(Pid::from_raw);
        let Some(pid) = pid else {
            return Err(Error::Ended { node: self.name().to_owned(), status: "not running".into() });
        };
        kill_process(pid, signal).map_err(|error| match error {
            // It ended by itself, and that was noticed.
            rustix::io::Errno::SRCH => Error::Ended { node: self.name().to_owned(), status: "gone".into() },
            other => io(format!("signal {}", self.name()))(other.into()),
        })
    }

    /// SIGKILL; returns once the process is gone.
    pub(crate) fn kill(&mut self) -> Result<()> {
        let killed = self.program.take().map_or(Ok(()), |mut program| program.kill());
        killed.map_err(io(format!("kill {}", self.name())))
    }

    /// Waits for the process to end by itself after a signal.
    pub(crate) async fn ended(&mut self, timeout: Duration) -> Result<()> {
        let what = format!("the end of {}", self.name());
        wait::until(&what, timeout, || {
            let running = self.program.is_some() && self.exit_status().is_none();
            async move { if running { Err("running".to_owned()) } else { Ok(()) } }
        })
        .await?;
        self.program = None;
        Ok(())
    }

    /// How the process ended, if it did by itself.
    pub(crate) fn exit_status(&mut self) -> Option<String> {
        match self.program.as_mut()?.status() {
            Ok(status) => status.map(|s| s.to_string()),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Gives an argument of later starts another value.
    pub(crate) fn set_argument(&mut self, flag: &str, value: &str) {
        if let Some(at) = self.command.arguments.iter().position(|a| a == flag) {
            self.command.arguments[at + 1] = value.to_owned();
        }
    }

    /// Starts the process through this program from now on.
    pub(crate) fn wrap(&mut self, prefix: Vec<String>) {
        self.command.wrapper.splice(..0, prefix);
    }

    /// Forgets all data of a node that does not run.
    pub(crate) fn wipe(&self) -> Result<()> {
        std::fs::remove_dir_all(self.data_dir()).map_err(io(format!("remove {}", self.data_dir().display())))
    }

    /// Resident memory of the running process, in bytes.
    pub(crate) fn resident_bytes(&self) -> Option<u64> {
        self.status_bytes("VmRSS:")
    }

    /// The most that it was since the process started.
    pub(crate) fn peak_resident_bytes(&self) -> Option<u64> {
        self.status_bytes("VmHWM:")
    }

    fn status_bytes(&self, key: &str) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()?)).ok()?;
        let line = status.lines().find_map(|l| l.strip_prefix(key))?;
        line.trim().trim_end_matches("kB").trim().parse::<u64>().ok().map(|kib| kib * 1024)
    }

    /// Lines of the log with this text.
    pub(crate) fn log_lines(&self, text: &str) -> Result<usize> {
        let path = self.log_path();
        let log = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
        Ok(String::from_utf8_lossy(&log).lines().filter(|l| l.contains(text)).count())
    }

    /// Where threads and tasks panicked, and with which message's beginning.
    pub(crate) fn panics(&self) -> Result<Vec<String>> {
        let path = self.log_path();
        let log = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
        Ok(panics_in(&String::from_utf8_lossy(&log)))
    }

    /// The last `bytes` of the log.
    pub(crate) fn log_tail(&self, bytes: u64) -> String {
        let read = || -> std::io::Result<String> {
            let mut file = std::fs::File::open(self.log_path())?;
            let start = file.metadata()?.len().saturating_sub(bytes);
            file.seek(SeekFrom::Start(start))?;
            let mut tail = Vec::new();
            file.take(bytes).read_to_end(&mut tail)?;
            Ok(String::from_utf8_lossy(&tail).into_owned())
        };
        read().unwrap_or_else(|e| format!("no log: {e}"))
    }
}

/// The standard hook writes "thread 'x' (7) panicked at file:line:column:" and then the message.
pub(crate) fn panics_in(log: &str) -> Vec<String> {
    let mut lines = log.lines().peekable();
    let mut found = Vec::new();
    while let Some(line) = lines.next() {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            found.push(format!("{line} {}", lines.peek().unwrap_or(&"")));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_are_found_with_their_messages() {
        let log = "12:00  INFO a panicked at b\nthread 'raft' (7) panicked at src/x.rs:1:2:\nno leader\n  INFO c\n";
        assert_eq!(panics_in(log), ["thread 'raft' (7) panicked at src/x.rs:1:2: no leader"]);
        assert_eq!(panics_in("thread 'raft' panicked at src/x.rs:1:2:").len(), 1);
    }
}
