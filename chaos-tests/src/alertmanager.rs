//! Debian's Alertmanager as a process on loopback, which notifies a [`Webhook`].
mod webhook;

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal as UnixSignal, kill_process};

use crate::error::{Error, Result, io};
use crate::wait;

pub use webhook::{Notification, Webhook};

/// Program of Debian's package of the same name.
pub const PROGRAM: &str = "prometheus-alertmanager";
/// Time limit for a start and for a stop.
const PATIENCE: Duration = Duration::from_secs(30);

/// An Alertmanager and its files. The process is killed when this is dropped.
#[derive(Debug)]
pub struct Alertmanager {
    /// Address of its API.
    pub at: SocketAddr,
    dir: PathBuf,
    http: reqwest::Client,
    child: Option<Child>,
}

impl Alertmanager {
    /// Whether this machine has the program.
    pub fn is_installed() -> bool {
        trine_test_kit::find_program(PROGRAM).is_some()
    }

    /// Starts an Alertmanager with its files in `dir`. Each alert is a group of its own, and no notification is repeated.
    pub async fn start(dir: &Path, webhook: SocketAddr) -> Result<Self> {
        let config = format!(
            "route:
  receiver: webhook
  group_by: ['...']
  group_wait: 0s
  group_interval: 1s
  repeat_interval: 24h
receivers:
- name: webhook
  webhook_configs:
  - url: http://{webhook}/
    send_resolved: true
"
        );
        let dir = dir.join("alertmanager");
        let written = std::fs::create_dir_all(&dir).and_then(|()| std::fs::write(dir.join("alertmanager.yml"), config));
        written.map_err(io(format!("write {}", dir.display())))?;
        let at = trine_test_kit::own_address();
        let mut new = Self { at, dir, http: crate::client::http(), child: None };
        new.restart().await?;
        Ok(new)
    }

    /// Starts the process on the files that are there, and waits until it is ready.
    pub async fn restart(&mut self) -> Result<()> {
        let log_path = self.log_path();
        let log = OpenOptions::new().create(true).append(true).open(&log_path);
        let log = log.map_err(io(format!("open {}", log_path.display())))?;
        let mut command = Command::new(trine_test_kit::find_program(PROGRAM).unwrap_or_else(|| PROGRAM.into()));
        command.arg(format!("--config.file={}", self.dir.join("alertmanager.yml").display()));
        command.arg(format!("--storage.path={}", self.dir.join("data").display()));
        command.arg(format!("--web.listen-address={}", self.at));
        // Without this argument, Alertmanager listens for others of its kind on all addresses.
        command.arg("--cluster.listen-address=");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let package = format!("start {PROGRAM}, which is in Debian's package of this name");
        self.child = Some(command.spawn().map_err(io(package))?);
        let url = format!("http://{}/-/ready", self.at);
        wait::until("Alertmanager ready", PATIENCE, || async {
            let reply = self.http.get(&url).timeout(PATIENCE).send().await.map_err(|error| format!("{error:?}"))?;
            if reply.status().is_success() { Ok(()) } else { Err(reply.status().to_string()) }
        })
        .await
    }

    /// SIGTERM, upon which Alertmanager writes down its notifications; returns once the process has ended.
    pub async fn stop(&mut self) -> Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        if let Some(pid) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) {
            kill_process(pid, UnixSignal::TERM).map_err(|error| io("stop Alertmanager")(error.into()))?;
        }
        let ended = wait::until("the end of Alertmanager", PATIENCE, || {
            let ended = child.try_wait();
            async move { ended.map_err(|error| error.to_string())?.ok_or_else(|| "running".to_owned()) }
        });
        let status = ended.await;
        if status.is_err() {
            // The process must not outlive the test.
            self.child = Some(child);
        }
        match status? {
            status if status.success() => Ok(()),
            status => Err(Error::Ended { node: PROGRAM.into(), status: status.to_string() }),
        }
    }

    /// File with the standard error of all starts.
    pub fn log_path(&self) -> PathBuf {
        self.dir.join("log")
    }
}

impl Drop for Alertmanager {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take()
            && let Err(error) = child.kill().and_then(|()| child.wait())
        {
            eprintln!("end Alertmanager: {error}");
        }
    }
}
