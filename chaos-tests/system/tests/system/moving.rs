//! Data leaves a cluster by `trine export` and enters another one by `trine import`, and so do the blocks of Debian's Prometheus.
//!
//! `TRINE_MOVING_SCALE=20` multiplies the data. `TRINE_LOKI` and `TRINE_TEMPO` name programs that receive an export, too.
#![expect(clippy::unwrap_used, reason = "a test may panic")]
mod answers;
mod blocks;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/cluster.rs"]
mod cluster;
mod data;
mod gate;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/http.rs"]
mod http;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../releases/kept.rs"]
mod kept;
#[path = "../differential_logs/peer.rs"]
mod loki;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../edges/node.rs"]
mod node;
mod peers;
#[path = "../common/ports.rs"]
mod ports;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../common/process.rs"]
mod process;
mod refusals;
#[allow(dead_code, reason = "shared with other tests, which use all of it")]
#[path = "../../../api/tests/common/remote.rs"]
mod remote;
mod round_trip;
#[path = "../differential_traces/tempo.rs"]
mod tempo;
#[path = "../common/until.rs"]
mod until;

/// The names under which the shared files know their helpers.
mod harness {
    pub(crate) use crate::http::Http;
    pub(crate) use crate::ports::{free_tcp_ports, free_udp_ports};
    pub(crate) use crate::process::{Program, installed};
    pub(crate) use crate::until::until;
}

use std::path::Path;
use std::time::Duration;

use tokio::process::Command;

const PATIENCE: Duration = Duration::from_secs(90);

fn scale() -> i64 {
    std::env::var("TRINE_MOVING_SCALE").map_or(1, |scale| scale.parse().expect("TRINE_MOVING_SCALE is a number"))
}

/// The program with the words of `line`. It runs in `dir`, and keeps its positions below `dir/state`.
fn trine(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trine"));
    command.args(line.split(' ')).current_dir(dir).env("XDG_STATE_HOME", dir.join("state")).kill_on_drop(true);
    command
}

/// Runs a command that must end with `status`. Returns its standard output, followed by its standard error.
async fn run(mut command: Command, status: i32) -> String {
    let done = command.output().await.unwrap();
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert_eq!(done.status.code(), Some(status), "{:?}: {text}", command.as_std());
    text
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
