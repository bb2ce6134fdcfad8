//! `trine admin export-metadata` and `recover-metadata`.
use std::path::{Path, PathBuf};

use clap::Args;
use reqwest::Method;

use super::super::out;
use super::{Client, Offline};
use crate::error::{Error, io};

#[derive(Debug, Args)]
#[command(
    after_help = "Stop all nodes first, and run this on one of them. It keeps the shards, and also reads a quarantine. Start \
that node first, and then the others. Metadata that only lost nodes had is gone for good.

Examples:
  trine admin recover-metadata --data-dir /var/lib/trine
  trine admin recover-metadata --data-dir /var/lib/trine --confirm-cluster ID"
)]
pub struct RecoverMetadataFlags {
    /// Data directory of the surviving node. The node must not be running.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Id of the cluster to recover. Without it, the command shows its plan and changes nothing.
    #[arg(long, value_name = "CLUSTER_ID")]
    pub confirm_cluster: Option<String>,
    /// Restore from this export file instead of the data directory.
    #[arg(long)]
    pub from: Option<PathBuf>,
    /// Use the export even if the node's own copy is newer. That copy's later changes are lost.
    #[arg(long, requires = "from")]
    pub take_older: bool,
}

#[derive(Debug, Args)]
pub(super) struct ExportMetadataFlags {
    /// File to write. An existing file is replaced.
    #[arg(long, alias = "out", value_name = "FILE")]
    output: PathBuf,
}

pub(super) async fn export(client: &Client, flags: ExportMetadataFlags, offline: &impl Offline) -> Result<(), Error> {
    let ExportMetadataFlags { output: to } = flags;
    let bytes = client.send(client.request(Method::GET, "/admin/v1/metadata/export")).await?;
    // What does not decode must not replace a backup that does.
    let plan = offline
        .describe_export(&bytes)
        .map_err(|e| Error::Admin(format!("{} did not return a valid export: {e}", client.node.url)))?;
    let mut temporary = to.as_os_str().to_owned();
    temporary.push(".new");
    let temporary = Path::new(&temporary);
    std::fs::write(temporary, &bytes).map_err(io(format!("write {}", temporary.display())))?;
    std::fs::File::open(temporary).and_then(|f| f.sync_all()).map_err(io(format!("sync {}", temporary.display())))?;
    std::fs::rename(temporary, &to).map_err(io(format!("replace {}", to.display())))?;
    out::line(format_args!("{}: {} bytes; {plan}", to.display(), bytes.len()))
}
