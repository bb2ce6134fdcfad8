//! The file that keeps the position of an unfinished export or import.
//!
//! The file names its job by a hash, so it holds no credentials. A file of another job, or a damaged one, counts as absent.
//! The work then starts anew, which is always safe.
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trine_protocol::text::columns::printable;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Error, io};
use crate::out;
use crate::transfer::Resume;

/// Ending of the next version of the file while it is written.
pub(crate) const NEW: &str = ".new";
/// Size above which a file is no checkpoint.
const BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    /// `None` if the position is not kept.
    path: Option<PathBuf>,
    job: String,
}

#[derive(Serialize, Deserialize)]
struct Saved<T> {
    job: String,
    state: T,
}

impl Checkpoint {
    /// A checkpoint that keeps nothing.
    pub(crate) fn none() -> Self {
        Self { path: None, job: String::new() }
    }

    /// The checkpoint of the job that `description` identifies. Its file is the one of `--progress-file`, or else `beside`, or else
    /// one in the user's directory for state.
    pub(crate) fn new(resume: &Resume, beside: Option<PathBuf>, description: &str) -> Result<Self, Error> {
        // Another release may mean other things by the same position.
        let job = format!("{:032x}", xxh3_128(format!("{} {description}", env!("CARGO_PKG_VERSION")).as_bytes()));
        if let Some(path) = resume.progress_file.as_ref().filter(|path| is_other_file(path)) {
            let name = printable(&path.display().to_string());
            return Err(Error::Export(format!("--progress-file {name} has other contents; name a new file")));
        }
        let path = resume.progress_file.clone().or(beside).or_else(|| Some(state_dir()?.join(format!("{job}.json"))));
        Ok(Self { path, job })
    }

    /// The state that an earlier run of the same job has saved.
    pub(crate) fn load<T: DeserializeOwned>(&self) -> Option<T> {
        read::<T>(self.path.as_ref()?).filter(|saved| saved.job == self.job).map(|saved| saved.state)
    }

    /// Replaces the state in one step. A failure is reported once, and the work goes on without checkpoints.
    pub(crate) fn save<T: Serialize>(&mut self, state: &T) -> Result<(), Error> {
        let Some(path) = &self.path else { return Ok(()) };
        let Err(error) = write(path, &Saved { job: self.job.clone(), state }) else { return Ok(()) };
        let name = printable(&path.display().to_string());
        self.path = None;
        out::note(format!(
            "warning: write {name}: {error}; name another --progress-file, or an interruption loses work"
        ))
    }

    /// Forgets the state.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        let files = self.path.iter().flat_map(|path| [with_ending(path, NEW), path.clone()]);
        for file in files.filter(|file| file.is_file()) {
            std::fs::remove_file(&file).map_err(io(format!("remove {}", file.display())))?;
        }
        Ok(())
    }
}

/// The path with more text at the end of its name.
pub(crate) fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<Saved<T>> {
    path.metadata().ok().filter(|file| file.is_file() && file.len() <= BYTES_MAX)?;
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Whether a checkpoint at this path would replace something else.
fn is_other_file(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| !file.is_file() || file.len() > 0) && read::<serde::de::IgnoredAny>(path).is_none()
}

fn write(path: &Path, saved: &impl Serialize) -> std::io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let new = with_ending(path, NEW);
    std::fs::write(&new, serde_json::to_vec(saved)?)?;
    std::fs::rename(new, path)
}

fn state_dir() -> Option<PathBuf> {
    let absolute = |name| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    Some(absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?.join("trine"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_job_finds_its_state() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("new/progress");
        let resume = Resume { restart: false, progress_file: Some(file.clone()) };
        let open = |job| Checkpoint::new(&resume, None, job);
        assert_eq!(open("a").unwrap().load::<u32>(), None);
        open("a").unwrap().save(&7).unwrap();
        assert_eq!((open("a").unwrap().load::<u32>(), open("b").unwrap().load::<u32>()), (Some(7), None));
        open("a").unwrap().remove().unwrap();
        assert_eq!(file.parent().unwrap().read_dir().unwrap().count(), 0);
        std::fs::write(&file, "a user's notes").unwrap();
        assert!(open("a").unwrap_err().to_string().contains("has other contents"));
    }
}
