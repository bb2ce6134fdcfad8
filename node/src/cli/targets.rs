//! Flags of `trine targets`.
use clap::{Args, ValueEnum};

use super::RulesNode;

const EXAMPLES: &str = "Examples:
  trine targets                                    all targets, and the numbers of dropped ones by job and reason
  trine targets --health down                      targets whose last scrape failed
  trine targets --job kubernetes-pods --dropped    the targets of one job, and each dropped one with its reason
  trine targets --json | jq '.data.activeTargets[].labels'

Any node answers for the whole cluster and for all tenants. OWNER is the node that scrapes the target. Warnings name
the jobs and monitors that do not run.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TargetsFlags {
    /// Show only the targets of this job.
    #[arg(long, value_name = "NAME")]
    pub(crate) job: Option<String>,
    /// Show only targets of this health, and no dropped ones.
    #[arg(long, value_enum)]
    pub(crate) health: Option<TargetHealth>,
    /// List each dropped target instead of their numbers.
    #[arg(long, conflicts_with = "health")]
    pub(crate) dropped: bool,
    /// Print the answer of `/api/v1/targets`, after the filters.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: RulesNode,
}

/// Outcome of a target's last scrape.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TargetHealth {
    /// The last scrape succeeded.
    Up,
    /// The last scrape failed.
    Down,
    /// The owner has not scraped the target yet, or there is no owner.
    Unknown,
}

impl TargetHealth {
    /// The health as the API spells it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Unknown => "unknown",
        }
    }
}
