//! A child process with its log in a file.
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::environment::target_dir;
use crate::until::until;

/// Lines of a log that a failing test prints.
const LOG_LINES: usize = 60;
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// A running program: ended when dropped, its log printed if that happens while a test fails.
#[derive(Debug)]
pub struct Program {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Program {
    /// Starts `command` with both outputs in a new file `dir/<name>.log`.
    pub fn start(name: &str, command: &mut Command, dir: &Path) -> Self {
        let log = dir.join(format!("{name}.log"));
        let started = File::create(&log).and_then(|_| Self::try_start(name, command, &log));
        started.unwrap_or_else(|e| panic!("start {name} ({command:?}) with the log {}: {e}", log.display()))
    }

    /// Starts `command`, and appends both outputs to the file `log`.
    pub fn try_start(name: &str, command: &mut Command, log: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?;
        Ok(Self { name: name.to_owned(), child, log: log.to_owned() })
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the exit status once the program has ended.
    pub fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Sends SIGKILL, and returns once the process is gone.
    pub fn kill(&mut self) -> io::Result<()> {
        self.child.kill().and_then(|()| self.child.wait().map(drop))
    }

    /// Sends SIGTERM, and waits for the end.
    pub async fn stop(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        until(&format!("the end of {}", self.name), STOP_TIMEOUT, || {
            std::future::ready(self.status().expect("a child can be watched").ok_or_else(|| "it runs".to_owned()))
        })
        .await
    }

    /// Returns all that the program has printed so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Returns the reason if the program no longer runs.
    pub fn ended(&mut self) -> Option<String> {
        match self.child.try_wait() {
            Ok(Some(status)) => Some(format!("{} ended: {status}", self.name)),
            Ok(None) => None,
            Err(error) => Some(format!("{} cannot be watched: {error}", self.name)),
        }
    }

    /// Sends a signal to the program, which must still run.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap_or_else(|e| panic!("signal {}: {e}", self.name));
    }

    fn print_log(&self) {
        let text = self.log();
        let lines: Vec<&str> = text.lines().collect();
        eprintln!("--- the last of {}'s {} lines of log", self.name, lines.len());
        for line in &lines[lines.len().saturating_sub(LOG_LINES)..] {
            eprintln!("{line}");
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_log();
        }
        // It may have ended by itself; what is left of it goes with its temporary directory.
        if let Err(error) = self.kill() {
            eprintln!("end {}: {error}", self.name);
        }
    }
}

/// Looks for a program on the `PATH`, in `/usr/sbin`, in `/sbin` and in `target/tools/bin`.
pub fn find_program(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let others = ["/usr/sbin".into(), "/sbin".into(), target_dir().join("tools/bin")];
    std::env::split_paths(&path).chain(others).map(|dir| dir.join(program)).find(|file| file.is_file())
}

/// Returns the path of a program, or panics with the name of its Debian package.
pub fn installed(program: &str, package: &str) -> PathBuf {
    find_program(program)
        .unwrap_or_else(|| panic!("{program} is not installed; run .ci/setup, or install the Debian package {package}"))
}

/// Standard output of a command that must succeed.
pub fn output_of(command: &mut Command) -> String {
    let done = command.output().unwrap_or_else(|e| panic!("run {command:?}: {e}"));
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    let status = done.status;
    assert!(status.success(), "{command:?}: {status}\n{said}\n{}", String::from_utf8_lossy(&done.stderr));
    said
}
