//! OpenTelemetry's Python SDK in a virtual environment of its own.
use std::path::{Path, PathBuf};
use std::process::Command;

use super::process::output_of;

const REQUIREMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/requirements.txt");
const OLD_REQUIREMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/requirements-old.txt");

/// The Python that has the SDK.
pub(crate) fn sdk_python() -> PathBuf {
    python_with("venv", REQUIREMENTS)
}

/// The Python that has clients of Jaeger and Zipkin. They need an older SDK.
pub(crate) fn old_python() -> PathBuf {
    python_with("venv-old", OLD_REQUIREMENTS)
}

/// A Python with packages. Its environment is in the target directory and made on first use, which needs PyPI, and again when
/// the requirements change.
fn python_with(name: &str, requirements: &str) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("the target directory is above its tmp");
    let (venv, wanted) = (target.join(name), std::fs::read(requirements).expect("the requirements can be read"));
    let (python, installed) = (venv.join("bin/python"), venv.join("requirements.txt"));
    if std::fs::read(&installed).is_ok_and(|have| have == wanted) {
        return python;
    }
    eprintln!("making {} (needs Python's venv module and PyPI)", venv.display());
    output_of(Command::new("python3").args(["-m", "venv"]).arg(&venv));
    let pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", requirements];
    output_of(Command::new(&python).args(pip));
    std::fs::write(&installed, wanted).expect("the environment can be written to");
    python
}
