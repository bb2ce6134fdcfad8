//! The binaries under test.
use std::path::PathBuf;

use crate::error::{Error, Result};

/// `TRINE_BIN`, or the workspace's debug build, which is brought up to date once a process.
pub fn path() -> Result<PathBuf> {
    trine_test_kit::try_binary().map_err(|reason| Error::Build { reason })
}

/// `TRINE_AGENT_BIN`, or the binary of the nodes.
pub fn agent() -> Result<PathBuf> {
    std::env::var_os("TRINE_AGENT_BIN").map_or_else(path, |given| Ok(PathBuf::from(given)))
}
