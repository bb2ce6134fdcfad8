//! Work on nodes that do not run: offline commands, old disks and private directories.
use std::path::Path;

use super::Cluster;
use crate::error::{Error, Result, io};
use crate::node::Node;
use crate::wait;

impl Cluster {
    /// Makes the metadata of a node that does not run the only copy.
    pub async fn recover_metadata(&self, n: usize, cluster_id: &str) -> Result<()> {
        let mut command = tokio::process::Command::new(&self.nodes[n].command.binary);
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

    /// Runs a second process under the name of node `n`, on `disk` and on another address, until it ends by itself.
    ///
    /// Returns its exit status as text. Its log lies beside the disk.
    pub async fn visit_with_disk(&self, n: usize, disk: &Path) -> Result<String> {
        let logs = self.beside_data(n, "visit");
        std::fs::create_dir_all(&logs).map_err(io(format!("create {}", logs.display())))?;
        let mut command = self.command(n, &self.nodes[n].command.binary, &self.seeds(), 0).at(self.address(self.len()));
        command.data_dir = disk.to_owned();
        let mut visitor = Node::new(command, &logs);
        visitor.spawn()?;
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
