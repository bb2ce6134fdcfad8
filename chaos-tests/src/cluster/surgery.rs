//! Work on nodes that do not run: offline commands, old disks and private directories.
use std::path::Path;

use super::Cluster;
use crate::error::{Error, Result, io};
use crate::node::{Host, Node};
use crate::wait;

impl Cluster {
    /// Makes the metadata of a node that does not run the only copy.
    pub async fn recover_metadata(&self, n: usize, cluster_id: &str) -> Result<()> {
        let mut command = tokio::process::Command::new(&self.binaries[n]);
        command
            .args(["admin", "recover-metadata", "--confirm-cluster", cluster_id, "--data-dir"])
            .arg(self.data_dir(n));
        let output = command.output().await.map_err(io("run recover-metadata"))?;
        if output.status.success() {
            return Ok(());
        }
        let evidence = String::from_utf8_lossy(&output.stderr).into_owned();
        Err(Error::Promise { promise: "one copy recovers the metadata", evidence })
    }

    /// Runs a second process under the name of node `n`, on `disk` and on other ports, until it ends by itself.
    ///
    /// Returns its exit status as text. Its log lies beside the disk.
    pub async fn visit_with_disk(&self, n: usize, disk: &Path) -> Result<String> {
        let seeds: Vec<String> = self.nodes.iter().map(|node| node.at.gossip.to_string()).collect();
        let mut arguments = vec!["--join".into(), seeds.join(","), "--bootstrap-expect".into(), "0".into()];
        arguments.extend(self.options.arguments.iter().cloned());
        let logs = self.beside_data(n, "visit");
        std::fs::create_dir_all(&logs).map_err(io(format!("create {}", logs.display())))?;
        let host = Host { data_dir: Some(disk.to_owned()), ..self.host(n) };
        let mut visitor = Node::new(&logs, self.name(n).to_owned(), self.address(self.len())?, arguments, host);
        visitor.spawn(&self.binaries[n])?;
        wait::until("the end of the node on the old disk", super::REPLICATE_PATIENCE, || {
            std::future::ready(visitor.exit_status().ok_or_else(|| visitor.log_tail(super::LOG_TAIL_BYTES)))
        })
        .await
    }

    /// Gives a node an empty file system of its own at `dir`, from its next start on. This needs root.
    pub fn unshare(&mut self, n: usize, dir: &Path) {
        let script = r#"mount -t tmpfs private "$0" && exec "$@""#;
        let prefix = ["unshare", "--mount", "sh", "-c", script, &dir.to_string_lossy()].map(str::to_owned);
        self.nodes[n].wrap(prefix.into());
    }
}
