//! Nodes whose wall clock libfaketime moves. Their monotonic clock stays right, as on a real machine.
use trine_test_kit::ClusterBuilder;

/// The caller adds `FAKETIME` or `FAKETIME_TIMESTAMP_FILE`.
pub(crate) fn with_faketime(nodes: ClusterBuilder) -> ClusterBuilder {
    let folders = std::fs::read_dir("/usr/lib").unwrap().flatten();
    let library = folders.map(|folder| folder.path().join("faketime/libfaketime.so.1")).find(|path| path.is_file());
    let nodes = nodes.env("LD_PRELOAD", library.expect("libfaketime is installed"));
    nodes.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("NO_FAKE_STAT", "1")
}
