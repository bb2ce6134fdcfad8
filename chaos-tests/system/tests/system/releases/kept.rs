//! Kept data of a release, and nodes that run on a copy of it.
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::PATIENCE;
use crate::http::Http;
use crate::ports::free_ports_of_both;
use crate::process::{installed, output_of};
use crate::until::until;

/// The folder of a release in `compat`, with the scripts beside it.
#[derive(Debug)]
pub(crate) struct Kept {
    release: PathBuf,
    /// Holds the unpacked binary of the release.
    scratch: TempDir,
}

impl Kept {
    pub(crate) fn of_first_release() -> Option<Self> {
        let release = trine_samples::outside("compat/42cce53", "left out the data of the first release")?;
        for (program, package) in [("zstd", "zstd"), ("curl", "curl"), ("python3", "python3")] {
            installed(program, package);
        }
        Some(Self { release, scratch: TempDir::new().unwrap() })
    }

    /// Unpacks the binary that wrote the data.
    pub(crate) fn old_binary(&self) -> PathBuf {
        let binary = self.scratch.path().join("trine");
        output_of(Command::new("zstd").args(["-dqf", "-o"]).arg(&binary).arg(self.release.join("trine.zst")));
        output_of(Command::new("chmod").arg("+x").arg(&binary));
        binary
    }

    fn script(&self, name: &str) -> PathBuf {
        self.release.with_file_name(name)
    }

    /// Asks everything that is known of the data; panics with the answers that differ.
    pub(crate) fn check(&self, nodes: &Nodes) {
        let answers = self.release.join("answers.jsonl");
        let said = output_of(Command::new(self.script("check.py")).arg(nodes.urls.join(",")).arg(answers));
        assert!(said.ends_with(" requests, 0 differences\n") && !said.starts_with("0 "), "{said}");
    }
}

/// Running nodes; stopped when dropped.
#[derive(Debug)]
pub(crate) struct Nodes {
    keeper: Child,
    folder: TempDir,
    pub(crate) urls: Vec<String>,
}

impl Nodes {
    /// Runs `binary` on a copy of an archive, and returns once all nodes are ready.
    pub(crate) fn start(kept: &Kept, archive: &str, binary: &Path) -> Self {
        let count = if archive == "one-node" { 1 } else { 3 };
        let folder = TempDir::new().unwrap();
        let ports = free_ports_of_both(3 * count).into_iter().map(|port| port.to_string());
        let mut command = Command::new(kept.script("start.sh"));
        command.arg(kept.release.join(format!("{archive}.tar.zst"))).arg(folder.path()).arg(binary).args(ports);
        let mut keeper = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(keeper.stdout.take().unwrap()).lines();
        // Made first, so that the nodes are stopped if they do not become ready.
        let mut nodes = Self { keeper, folder, urls: Vec::new() };
        nodes.urls = lines.take(count).map(Result::unwrap).collect();
        assert_eq!(nodes.urls.len(), count, "the nodes did not become ready");
        nodes
    }

    pub(crate) fn http(&self) -> impl Iterator<Item = Http> {
        self.urls.iter().map(|url| Http::new(url))
    }

    fn file(&self, node: usize, name: &str) -> PathBuf {
        self.folder.path().join(format!("node-{node}/{name}"))
    }

    /// Whether a node, counted from 1, runs this binary.
    pub(crate) fn runs(&self, node: usize, binary: &Path) -> bool {
        self.file(node, "trine").canonicalize().unwrap() == binary.canonicalize().unwrap()
    }

    /// Restarts a node with another binary.
    pub(crate) async fn replace(&self, node: usize, binary: &Path) {
        output_of(Command::new("ln").arg("-sfn").arg(binary).arg(self.file(node, "trine")));
        self.restart(node).await;
    }

    /// Restarts a node with a binary that cannot run on its data, and returns once that has ended twice.
    pub(crate) async fn fail(&self, node: usize, binary: &Path) {
        let ends = || std::fs::read_to_string(self.file(node, "ends")).unwrap_or_default().lines().count();
        output_of(Command::new("ln").arg("-sfn").arg(binary).arg(self.file(node, "trine")));
        let (before, process) = (ends(), std::fs::read_to_string(self.file(node, "pid")).unwrap());
        output_of(Command::new("kill").arg(process.trim()));
        until("a binary that ends", PATIENCE, || async {
            // The first end is that of the binary before.
            if ends() >= before + 3 { Ok(()) } else { Err(format!("{} ends", ends() - before)) }
        })
        .await;
    }

    /// Ends a node, and returns once it is ready again.
    pub(crate) async fn restart(&self, node: usize) {
        let process = || std::fs::read_to_string(self.file(node, "pid")).unwrap_or_default();
        let before = process();
        // It may have ended by itself.
        drop(Command::new("kill").arg(before.trim()).status());
        let http = Http::new(&self.urls[node - 1]);
        until("a restart", PATIENCE, || async {
            let now = process();
            if now.trim().is_empty() || now == before {
                return Err("the old process still runs".to_owned());
            }
            http.try_get("/ready", &[]).await?.success().map(drop)
        })
        .await;
    }

    /// The node that leads the metadata, counted from 1.
    pub(crate) async fn metadata_leader(&self) -> Result<usize, String> {
        let cluster = Http::new(&self.urls[0]).try_get("/admin/v1/cluster", &[]).await?.success()?.json();
        let leader = cluster["metadata_leader"].as_str().and_then(|name| name.strip_prefix("node-")?.parse().ok());
        leader.ok_or_else(|| format!("no leader: {cluster}"))
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Told to stop, not killed: it stops its nodes first.
        let told = Command::new("kill").arg(self.keeper.id().to_string()).status();
        let ended = told.and_then(|_| self.keeper.wait());
        if let Err(error) = ended {
            eprintln!("stop the nodes: {error}");
        }
    }
}
