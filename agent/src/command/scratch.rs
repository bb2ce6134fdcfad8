//! A state folder for one run, so that it can run beside the host's agent.
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use tracing::warn;

use crate::config::Plan;
use crate::error::Error;

/// The folder. It is removed when this is dropped.
pub(super) struct Scratch(PathBuf);

impl Scratch {
    /// Makes the folder. The plan then uses it, and opens no port for metrics or OTLP.
    pub(super) fn isolate(plan: &mut Plan) -> Result<Self, Error> {
        let dir = std::env::temp_dir().join(format!("trine-agent-{:016x}", rand::random::<u64>()));
        DirBuilder::new().mode(0o700).create(&dir).map_err(Error::io("make a temporary folder; set TMPDIR"))?;
        plan.state_dir.clone_from(&dir);
        plan.former_positions.clear();
        plan.server.address = None;
        plan.options.otlp_grpc = None;
        plan.options.otlp_http = None;
        plan.options.scrape_config_file = None;
        Ok(Self(dir))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            warn!(%error, folder = %self.0.display(), "cannot remove the temporary folder");
        }
    }
}
