//! Flags of the commands that split and recover shards.
use std::str::FromStr;

use clap::Args;

use crate::cli::FollowFlags;

pub(super) const SPLIT_EXAMPLES: &str = "Examples:
  trine admin split 3 --into 4 --dry-run
  trine admin split 3 --into 4             shard 3 keeps a quarter of its slots, and three new shards get the rest";

/// Flags of `trine admin split`.
#[derive(Debug, Args)]
pub(crate) struct SplitFlags {
    /// Number of the shard.
    pub(crate) shard: u32,
    /// Number of shards that it becomes.
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) into: u32,
    #[command(flatten)]
    pub(crate) follow: FollowFlags,
}

pub(super) const RECOVER_EXAMPLES: &str = "Examples:
  trine admin recover-shard 7                          the survivors, and the writes that may be missing
  trine admin recover-shard all                        the same for every shard without a majority
  trine admin recover-shard 7 --confirm-cluster ID     continue from the best survivor

The metadata group must have a leader. See docs/operations/recovery.md.";

/// Flags of `trine admin recover-shard`.
#[derive(Debug, Args)]
pub(crate) struct RecoverShardFlags {
    /// Number of the shard, or `all` for every shard without a majority.
    #[arg(value_name = "SHARD")]
    pub(crate) shards: Shards,
    /// Id of the cluster. Without it, the command changes nothing and shows what it would do.
    #[arg(long, value_name = "CLUSTER_ID")]
    pub(crate) confirm_cluster: Option<String>,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    pub(crate) json: bool,
}

/// One shard, or all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shards {
    One(u32),
    All,
}

impl FromStr for Shards {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "all" => Ok(Self::All),
            _ => text.parse().map(Self::One).map_err(|_| "give the number of a shard, or `all`"),
        }
    }
}
