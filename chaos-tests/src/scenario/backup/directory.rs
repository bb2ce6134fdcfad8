//! The place of the backups. With root, it can fill up, and a part of it can be hidden from a node.
use std::path::PathBuf;

use serde_json::json;
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::disk::{self, LoopDisk};
use crate::error::{Result, io};
use crate::report::Report;
use crate::scenario::ballast::Ballast;
use crate::scenario::check::require;

const DISK_BYTES: u64 = 512 << 20;

/// A temporary directory, with a disk of its own where root allows one.
pub(super) struct Directory {
    disk: Option<LoopDisk>,
    /// After the disk, which is mounted in it.
    root: TempDir,
}

impl Directory {
    pub(super) fn create() -> Result<Self> {
        let root = tempfile::Builder::new().prefix("trine-backup-").tempdir().map_err(io("create a directory"))?;
        let disk = disk::allowed().then(|| LoopDisk::create(root.path(), "disk", DISK_BYTES)).transpose()?;
        let new = Self { disk, root };
        for dir in [new.backups(), new.private()] {
            std::fs::create_dir(&dir).map_err(io(format!("create {}", dir.display())))?;
        }
        Ok(new)
    }

    /// The directory that all nodes share.
    pub(super) fn backups(&self) -> PathBuf {
        self.disk.as_ref().map_or(self.root.path(), LoopDisk::mount).join("backups")
    }

    fn private(&self) -> PathBuf {
        self.root.path().join("private")
    }

    /// Requires that a backup fails on the full disk, and that the older ones stay whole.
    pub(super) async fn refuses_when_full(&self, cluster: &Cluster, report: &mut Report) -> Result<()> {
        let Some(disk) = &self.disk else {
            report.skip("a full directory", "root");
            return Ok(());
        };
        let (admin, to) = (cluster.admin(0), self.backups());
        disk.fill()?;
        Ballast { streams: 0..1, lines: 8, line_bytes: 32 << 10 }.store(cluster.http(0)).await?;
        let reasons = admin.fails(&json!({ "kind": "backup", "to": to }), &[&to.to_string_lossy()]).await?;
        require((0..cluster.len()).any(|n| reasons.contains(cluster.name(n))), "an error names its node", &reasons)?;
        admin.run(&json!({ "kind": "verify", "from": to })).await?;
        report.note("full directory", reasons);
        disk.free()
    }

    /// Gives a node its own version of a second directory, from its next start on.
    pub(super) fn keep_private(&self, cluster: &mut Cluster, n: usize) {
        if self.disk.is_some() {
            cluster.unshare(n, &self.private());
        }
    }

    /// Requires that a backup into the second directory fails. The node `n` has started with its own version of it.
    pub(super) async fn refuses_unshared(&self, cluster: &Cluster, n: usize, report: &mut Report) -> Result<()> {
        if self.disk.is_none() {
            report.skip("a directory that is not shared", "root");
            return Ok(());
        }
        let (admin, to) = (cluster.admin(cluster.others(n)[0]), self.private());
        let reasons =
            admin.fails(&json!({ "kind": "backup", "to": to }), &[&to.to_string_lossy(), cluster.name(n)]).await?;
        report.note("directory that is not shared", reasons);
        Ok(())
    }
}
