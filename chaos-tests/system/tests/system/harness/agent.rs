//! A `trine agent` process that reads only the files of its test.
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use trine_test_kit::{Http, Program, binary, output_of, own_address, until};

const TIMEOUT: Duration = Duration::from_secs(90);

/// The folder and the address of an agent. They outlast its processes.
#[derive(Debug)]
pub(crate) struct Agent {
    address: String,
    dir: TempDir,
}

impl Agent {
    /// An agent with an empty configuration file, which has no jobs.
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let agent = Self { address: own_address().to_string(), dir };
        agent.write("config.yml", "");
        agent
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Replaces a file in the agent's folder, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).expect("a temporary file can be written");
        path
    }

    /// The command with `config.yml`. Relative paths lead into the agent's folder.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.env_clear().current_dir(self.dir.path());
        command.args(["agent", "--config-file", "config.yml", "--state-dir", "state", "--listen", &self.address]);
        command.args(arguments);
        command
    }

    /// Starts a process, and waits until it is ready.
    pub(crate) async fn start(&self, arguments: &[&str]) -> Program {
        let mut program = Program::start("agent", &mut self.command(arguments), self.dir.path());
        let http = self.http();
        until("the agent is ready", TIMEOUT, || {
            let ended = program.ended();
            assert!(ended.is_none(), "{ended:?}");
            async { http.try_get("/ready", &[]).await?.success().map(drop) }
        })
        .await;
        program
    }

    /// Waits for a status that passes a test.
    pub(crate) async fn status(&self, what: &str, test: impl Fn(&Value) -> bool) -> Value {
        until(what, TIMEOUT, || async {
            let status = self.http().json("/status", &[]).await;
            if test(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// The output of `trine agent status`.
    pub(crate) fn tables(&self) -> String {
        output_of(Command::new(binary()).args(["agent", "status", "--address", &self.address]))
    }

    pub(crate) fn http(&self) -> Http {
        Http::new(&format!("http://{}", self.address))
    }
}
