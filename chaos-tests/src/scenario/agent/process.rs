//! The process of an agent, and its reports about itself.
use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde::Deserialize;

use super::PATIENCE;
use super::pod::NODE;
use crate::client::{Client, TIMEOUT};
use crate::cluster::Cluster;
use crate::error::{Error, Result, io};
use crate::node::panics_in;
use crate::{binary, wait};

/// Lines of the log that a failed scenario shows.
const LOG_TAIL_LINES: usize = 40;

/// An agent with folders of its own. It is killed when this is dropped.
pub(super) struct Agent {
    dir: PathBuf,
    at: SocketAddr,
    command: Command,
    child: Option<Child>,
    client: Client,
    has_passed: bool,
}

/// Reply of `/status`.
#[derive(Debug, Deserialize)]
pub(super) struct Status {
    pub(super) sources: Vec<Source>,
    pub(super) clients: Vec<Outbox>,
    pub(super) losses: Vec<Loss>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Source {
    pub(super) name: PathBuf,
    pub(super) position: Option<String>,
    pub(super) behind_bytes: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Outbox {
    pub(super) waiting_bytes: u64,
    pub(super) last_error: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Loss {
    pub(super) pod: Option<String>,
    pub(super) reason: String,
    pub(super) bytes: u64,
}

impl Agent {
    /// Prepares an agent that sends to all nodes. It reads nothing outside the directory of the cluster.
    pub(super) fn new(cluster: &Cluster) -> Result<Self> {
        let dir = cluster.dir().join("agent");
        let at = trine_test_kit::own_address();
        let urls: Vec<String> = (0..cluster.len()).map(|n| format!("http://{}", cluster.http(n))).collect();
        let mut command = Command::new(binary::agent()?);
        command.env_clear().arg("agent").args(["--url", &urls.join(","), "--listen", &at.to_string()]);
        command.args(["--node-name", NODE]);
        for name in ["state", "pods", "journal", "docker"] {
            std::fs::create_dir_all(dir.join(name)).map_err(io(format!("create {}", dir.display())))?;
            command.arg(format!("--{name}-dir")).arg(dir.join(name));
        }
        Ok(Self { dir, at, command, child: None, client: Client::new(), has_passed: false })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn pods_dir(&self) -> PathBuf {
        self.dir.join("pods")
    }

    pub(super) fn state_dir(&self) -> PathBuf {
        self.dir.join("state")
    }

    pub(super) fn add_arguments(&mut self, arguments: &[&str]) {
        self.command.args(arguments);
    }

    /// Writes a file, and names it in a flag.
    pub(super) fn add_file(&mut self, flag: &str, content: &str) -> Result<()> {
        let path = self.dir.join(flag.trim_start_matches('-'));
        std::fs::write(&path, content).map_err(io(format!("write {}", path.display())))?;
        self.command.arg(flag).arg(path);
        Ok(())
    }

    /// Starts the process, and does not wait for it.
    pub(super) fn spawn(&mut self) -> Result<()> {
        let log = OpenOptions::new().create(true).append(true).open(self.dir.join("log"));
        let log = log.map_err(io("open the log of the agent"))?;
        self.command.stdin(Stdio::null()).stdout(log.try_clone().map_err(io("share the log"))?).stderr(log);
        self.child = Some(self.command.spawn().map_err(io("start the agent"))?);
        Ok(())
    }

    /// Starts the process, and waits until it is ready.
    pub(super) async fn start(&mut self) -> Result<()> {
        self.spawn()?;
        let request = self.client.http().get(format!("http://{}/ready", self.at)).timeout(TIMEOUT);
        wait::until("the agent is ready", PATIENCE, || {
            let alive = self.check_alive();
            let request = request.try_clone().expect("the request has no body");
            async move {
                if alive.is_ok() {
                    request.send().await.and_then(reqwest::Response::error_for_status).map_err(|e| e.to_string())?;
                }
                Ok(alive)
            }
        })
        .await?
    }

    /// Sends SIGKILL, and returns once the process is gone. Fails if it had ended by itself.
    pub(super) fn kill(&mut self) -> Result<()> {
        let alive = self.check_alive();
        if let Some(mut child) = self.child.take() {
            child.kill().and_then(|()| child.wait()).map_err(io("kill the agent"))?;
        }
        alive
    }

    fn check_alive(&mut self) -> Result<()> {
        match self.child.as_mut().map(Child::try_wait).transpose().map_err(io("wait for the agent"))?.flatten() {
            Some(status) => Err(Error::Ended { node: "the agent".into(), status: status.to_string() }),
            None => Ok(()),
        }
    }

    pub(super) async fn status(&self) -> Result<Status> {
        let failed = |reason: String| Error::Request { url: format!("http://{}/status", self.at), reason };
        let reply = self.client.get(self.at, "/status", Vec::new()).await.map_err(|e| failed(e.to_string()))?;
        serde_json::from_value(reply).map_err(|e| failed(e.to_string()))
    }

    /// Sum of all samples of these metrics, from one page.
    pub(super) async fn sum_metrics(&self, names: &[&str]) -> Result<u64> {
        let url = format!("http://{}/metrics", self.at);
        let page = async { self.client.http().get(&url).timeout(TIMEOUT).send().await?.text().await };
        let page = page.await.map_err(|error| Error::Request { url: url.clone(), reason: error.to_string() })?;
        let is_wanted = |line: &&str| line.split(['{', ' ']).next().is_some_and(|name| names.contains(&name));
        let values = page.lines().filter(is_wanted).map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        let sum: Option<f64> = values.sum();
        sum.map(|sum| sum as u64).ok_or(Error::Request { url, reason: "a sample has no number".into() })
    }

    /// Paths of the log files that the process holds open. Those of deleted files end in ` (deleted)`.
    pub(super) fn open_logs(&self) -> Result<Vec<PathBuf>> {
        let Some(child) = &self.child else { return Ok(Vec::new()) };
        let descriptors = std::fs::read_dir(format!("/proc/{}/fd", child.id())).map_err(io("list open files"))?;
        // A descriptor may be closed while the list is read.
        let paths = descriptors.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
        let pods_dir = self.pods_dir();
        Ok(paths.filter(|path| path.starts_with(&pods_dir)).collect())
    }

    /// Ends the agent of a scenario that has passed. Fails if any of its threads has panicked.
    pub(super) fn end(mut self) -> Result<()> {
        self.kill()?;
        if let Some(evidence) = panics_in(&self.log()?).into_iter().next() {
            return Err(Error::Promise { promise: "the agent does not panic", evidence });
        }
        self.has_passed = true;
        Ok(())
    }

    fn log(&self) -> Result<String> {
        let bytes = std::fs::read(self.dir.join("log")).map_err(io("read the log of the agent"))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl Status {
    /// The sources in a folder.
    pub(super) fn sources_in<'a>(&'a self, dir: &'a Path) -> impl Iterator<Item = &'a Source> {
        self.sources.iter().filter(move |source| source.name.starts_with(dir))
    }

    /// Bytes in the outbox that the cluster has not acknowledged.
    pub(super) fn waiting_bytes(&self) -> u64 {
        self.clients.iter().map(|outbox| outbox.waiting_bytes).sum()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("{error}");
        }
        if !self.has_passed {
            let log = self.log().unwrap_or_else(|error| error.to_string());
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n");
            eprintln!("--- end of the log of the agent\n{tail}");
        }
    }
}
