//! Commands of `trine backup`.
use clap::{Args, Subcommand};

use super::SignIn;
use crate::moment::{Moment, seconds};

const EXAMPLES: &str = "Examples:
  trine backup create --to /mnt/backup --every 15m --keep 7d    back up now, and then every 15 minutes
  trine backup list                                             backups, and the times that can be restored
  trine backup verify 2026-12-01T14:00Z                         read one backup back
  trine backup restore --from /mnt/backup --at 2026-12-01T14:05Z --dry-run
  trine backup confirm                                          let a restored cluster send alerts and accept its tokens
  trine backup stop                                             end the schedule

A directory is an absolute path on the nodes, and all nodes must share it. See docs/operations/backups.md.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct BackupFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090", global = true)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    #[command(subcommand)]
    pub(crate) command: BackupCommand,
}

/// Flags of the commands that follow their operation to its end.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FollowFlags {
    /// Show the plan and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Return once the operation has begun. `trine admin operations` shows its progress.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) no_wait: bool,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up all shards while the cluster runs. Copies only the blocks that the directory lacks.
    #[command(after_help = EXAMPLES)]
    Create {
        /// Directory that all nodes share [default: that of the last backup].
        #[arg(long, value_name = "DIR")]
        to: Option<String>,
        /// Repeat the backup at this interval, such as 15m. Each one also verifies a share of the directory.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        every: Option<String>,
        /// Age at which backups expire, such as 30d, or `forever` [default: 7d for a new schedule].
        #[arg(long, value_name = "TIME", value_parser = age)]
        keep: Option<String>,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// List the backups in a directory, and draw the times that can be restored.
    List {
        /// Backup directory [default: that of the last backup].
        #[arg(long, value_name = "DIR")]
        from: Option<String>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Read backups back and check every byte. Names the damaged files, and fails if there is one.
    #[command(after_help = EXAMPLES)]
    Verify {
        /// Id of a backup, or its time in UTC down to any unit [default: all].
        backup: Option<String>,
        /// Backup directory [default: that of the last backup].
        #[arg(long, value_name = "DIR")]
        from: Option<String>,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// Fill an empty cluster of any size from a backup, and repeat later deletions. The cluster answers requests meanwhile.
    #[command(after_help = EXAMPLES)]
    Restore {
        /// Backup directory that all nodes share.
        #[arg(long, value_name = "DIR")]
        from: String,
        /// Time to restore, such as 2026-12-01T14:05Z or -2h [default: the newest archived time].
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        at: Option<Moment>,
        /// Do not repeat this deletion, which came after the restored time, or `all`. `--dry-run` lists them. Repeatable.
        #[arg(long, value_name = "ID")]
        skip_deletion: Vec<String>,
        /// Go on without the blocks that are damaged in the backup, and name them.
        #[arg(long)]
        allow_missing: bool,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// Let a restored cluster send alerts and accept the restored tokens. Stop the old cluster first.
    Confirm {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// End the schedule of backups and the archive of logs. The backups stay in their directory.
    Stop {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
}

fn age(text: &str) -> Result<String, String> {
    if text == "forever" { Ok(text.to_owned()) } else { duration(text) }
}

/// Checks a duration, which the admin API takes as text.
fn duration(text: &str) -> Result<String, String> {
    seconds(text).map(|_| text.to_owned())
}
