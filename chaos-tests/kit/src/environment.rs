//! The surroundings of a run: its variables, its directories and the binary under test.
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use rustix::fs::statvfs;
use tempfile::TempDir;

const DEFAULT_SEED: u64 = 1;
const TMPFS: &str = "/dev/shm";
/// Room for a node's largest reserve of 2 GiB, and for the data of the tests that run at once.
const TMPFS_FREE_BYTES_MIN: u64 = 4 << 30;

/// Returns `TRINE_BIN`, or the workspace's debug build, which is brought up to date once a process.
pub fn binary() -> PathBuf {
    try_binary().unwrap_or_else(|reason| panic!("building trine failed: {reason}"))
}

/// Returns the path of [`binary`], or the reason why the build failed.
pub fn try_binary() -> Result<PathBuf, String> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    std::env::var_os("TRINE_BIN").map_or_else(|| BUILT.get_or_init(build).clone(), |given| Ok(given.into()))
}

fn build() -> Result<PathBuf, String> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // The second package gives the dependencies the features that they have in tests, so none is built twice.
    command.args(["build", "-p", "trine", "-p", "trine-features"]).current_dir(workspace());
    command.arg("--target-dir").arg(target_dir());
    // Cargo sets these for the test. Build scripts watch some of them, and would run again.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    let status = command.status().map_err(|e| format!("run {command:?}: {e}"))?;
    if status.success() { Ok(target_dir().join("debug/trine")) } else { Err(format!("{command:?}: {status}")) }
}

pub(crate) fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the kit lies two levels below the workspace")
}

/// Returns `CARGO_TARGET_DIR`, or `target` in the workspace.
pub fn target_dir() -> PathBuf {
    workspace().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Makes a temporary directory for the data of nodes: on a tmpfs if that has room, else in the usual place.
///
/// Keep programs and the agent's outbox elsewhere. A tmpfs may forbid execution, and the agent treats it differently.
pub fn memory_dir() -> TempDir {
    let mut builder = tempfile::Builder::new();
    builder.prefix("trine-test-");
    let has_room = statvfs(TMPFS).is_ok_and(|stat| stat.f_bavail * stat.f_frsize >= TMPFS_FREE_BYTES_MIN);
    let in_memory = has_room.then(|| builder.tempdir_in(TMPFS).ok()).flatten();
    in_memory.unwrap_or_else(|| builder.tempdir().expect("a temporary directory can be made"))
}

/// Reports that a test leaves `what` out, because the machine lacks root or a program. The caller then returns.
///
/// # Panics
/// If `TRINE_NO_SKIP` is set.
#[track_caller]
pub fn skip(what: &str, why: &str) {
    assert!(!is_set("TRINE_NO_SKIP"), "{what} cannot run, and TRINE_NO_SKIP forbids skipping it: {why}");
    // The test harness captures `eprintln!`, and would hide the line of a test that passes.
    let line = format!("skipped {what}: {why}\n");
    std::io::stderr().write_all(line.as_bytes()).expect("standard error can be written");
}

/// Returns `TRINE_CHAOS_SEED`, or a fixed seed, and prints it.
pub fn seed() -> u64 {
    let given = std::env::var("TRINE_CHAOS_SEED").ok().filter(|text| !text.is_empty());
    let seed = given.map_or(DEFAULT_SEED, |text| text.parse().expect("TRINE_CHAOS_SEED is a whole number"));
    println!("TRINE_CHAOS_SEED={seed}");
    seed
}

/// Whether `TRINE_JUDGE_TIME` asks for checks of pauses, gaps and latencies. Without it, tests judge data and progress.
pub fn judges_time() -> bool {
    is_set("TRINE_JUDGE_TIME")
}

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty() && value != "0")
}
