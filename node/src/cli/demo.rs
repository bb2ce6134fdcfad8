//! Flags of `trine demo`.
use clap::Args;

use super::SignIn;

const EXAMPLES: &str = "Examples:
  trine dev --demo                             a cluster on this machine, with the shop
  trine demo --url http://trine:9090           the shop alone, for a cluster that runs
  trine demo --tenant playground --once        only the last 30 minutes

The shop has six services in eight pods. Every seven minutes, a pod of the service `payment` leaks memory, gets slow,
and fails. The first incident is under way at the start, and the alert `PaymentsFail` reports it.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DemoFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to.
    #[arg(long, default_value = "demo")]
    pub(crate) tenant: String,
    /// End after writing the history of the last 30 minutes.
    #[arg(long)]
    pub(crate) once: bool,
}
