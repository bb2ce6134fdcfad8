//! Data leaves a cluster by `trine export` and enters another one by `trine import`, and so do the blocks of Debian's Prometheus.
//!
//! `TRINE_MOVING_SCALE=20` multiplies the data. `TRINE_LOKI` and `TRINE_TEMPO` name programs that receive an export, too.
pub(crate) mod answers;
pub(crate) mod blocks;
pub(crate) mod data;
pub(crate) mod gate;
mod peers;
mod proxies;
pub(crate) mod refusals;
mod round_trip;

use std::path::Path;
use std::time::Duration;

use tokio::process::Command;
use trine_test_kit::binary;

use crate::harness::setting;

const PATIENCE: Duration = Duration::from_secs(90);

fn scale() -> i64 {
    setting("TRINE_MOVING_SCALE").unwrap_or(1)
}

/// The program with the words of `line`. It runs in `dir`, and keeps its positions below `dir/state`.
pub(crate) fn trine(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).current_dir(dir).env("XDG_STATE_HOME", dir.join("state")).kill_on_drop(true);
    command
}

/// Runs a command that must end with `status`. Returns its standard output, followed by its standard error.
pub(crate) async fn run(mut command: Command, status: i32) -> String {
    let done = command.output().await.unwrap();
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert_eq!(done.status.code(), Some(status), "{:?}: {text}", command.as_std());
    text
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
