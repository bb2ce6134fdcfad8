//! The environments with clients in Python and JavaScript, which `.ci/setup` installs.
use std::path::PathBuf;

use trine_test_kit::target_dir;

/// Returns the Python that has OpenTelemetry's SDK and the other packages of `requirements.txt`.
pub(crate) fn sdk_python() -> PathBuf {
    environment("venv").join("bin/python")
}

/// Returns the Python that has the clients of Jaeger and Zipkin in `requirements-old.txt`. They need an older SDK.
pub(crate) fn old_python() -> PathBuf {
    environment("venv-old").join("bin/python")
}

/// Returns the directory with `winston-loki`, for `NODE_PATH`.
pub(crate) fn node_modules() -> PathBuf {
    environment("node-clients").join("node_modules")
}

/// Returns Grafana's MCP server.
pub(crate) fn mcp_grafana() -> PathBuf {
    environment("venv-grafana").join("bin/mcp-grafana")
}

/// Returns `python` with the official client of MCP, or the last `mcp-grafana` that offers the tools of data sources.
pub(crate) fn mcp_program(name: &str) -> PathBuf {
    environment("venv-mcp").join("bin").join(name)
}

/// Returns the directory with `@grafana/prometheus` and esbuild, for `NODE_PATH`.
pub(crate) fn grafana_modules() -> PathBuf {
    environment("node-grafana").join("node_modules")
}

fn environment(name: &str) -> PathBuf {
    let dir = target_dir().join(name);
    assert!(dir.join(".installed").is_file(), "{} is not installed; run .ci/setup system grafana", dir.display());
    dir
}
