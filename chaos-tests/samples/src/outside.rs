//! The corpora outside of the repository: finds them, and notes which suites had to do without.
use std::fs::OpenOptions;
use std::io::Write;
use std::panic::Location;
use std::path::{Path, PathBuf};

/// Names the folder with the corpora. Empty: there is none, whatever lies beside the repository.
const FOLDER: &str = "TRINE_SHARED";
/// Names the file that collects the notes; `.cargo/config.toml` sets it, and the last test prints it.
const NOTES: &str = "TRINE_LEFT_OUT";

/// Returns a file or folder of the outside corpora, or `None` where the repository stands alone.
///
/// The corpora lie in `$TRINE_SHARED`, or in `shared` beside the repository. `otherwise` says what the caller does without them,
/// such as "left out", and is noted for the end of the run.
///
/// # Panics
/// If `$TRINE_SHARED` is set and lacks the path, because a run that asks for the corpora must not pass without them.
#[track_caller]
pub fn outside(path: &str, otherwise: &str) -> Option<PathBuf> {
    let found = match std::env::var_os(FOLDER) {
        Some(folder) if folder.is_empty() => None,
        Some(folder) => {
            let found = Path::new(&folder).join(path);
            assert!(found.exists(), "{} does not exist; set {FOLDER} to the folder with the corpora", found.display());
            Some(found)
        }
        None => {
            Some(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../shared")).join(path)).filter(|f| f.exists())
        }
    };
    if found.is_none() {
        note(&format!("{path} ({}): {otherwise}\n", Location::caller().file()));
    }
    found
}

fn note(line: &str) {
    let Some(file) = std::env::var_os(NOTES).map(PathBuf::from) else {
        eprint!("{line}");
        return;
    };
    // One short write in append mode, because tests of several processes share the file.
    let append = || {
        file.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        OpenOptions::new().create(true).append(true).open(&file)?.write_all(line.as_bytes())
    };
    append().unwrap_or_else(|e| panic!("write {}: {e}", file.display()));
}
