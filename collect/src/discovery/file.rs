//! Targets from files: read when one changes, and once in each refresh interval.
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use trine_store::error_chain;

use super::counters::FILE_ERRORS;
use super::list::{self, ListError};
use super::{Publisher, TargetGroup, interval};
use crate::config::discovery::FileSdConfig;

/// Time between two looks at whether a file has changed.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Largest file.
const BYTES_MAX: u64 = 64 << 20;
const LABEL: &str = "__meta_filepath";

#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("the pattern is not valid")]
    Pattern(#[from] glob::PatternError),
    #[error("read the folder")]
    Folder(#[from] glob::GlobError),
    #[error("read the file")]
    Read(#[from] io::Error),
    #[error(transparent)]
    List(#[from] ListError),
}

/// Marks by which a changed file is noticed: inode, size, and the times of its last changes.
type Stamp = (u64, u64, (i64, i64), (i64, i64));

/// Last good content of a file.
#[derive(Default)]
struct Known {
    stamp: Option<Stamp>,
    groups: Vec<Arc<TargetGroup>>,
    /// Reason why the present content is not used.
    error: Option<String>,
}

type Files = BTreeMap<PathBuf, Known>;

pub(super) async fn run(config: FileSdConfig, publisher: Publisher) {
    let mut files = Files::new();
    let mut refreshed: Option<Instant> = None;
    loop {
        let is_due = refreshed.is_none_or(|refreshed| refreshed.elapsed() >= interval(config.refresh_interval));
        if is_due {
            refreshed = Some(Instant::now());
        }
        let patterns = config.files.clone();
        // Files may lie on a slow disk.
        let looked = tokio::task::spawn_blocking(move || (look(&patterns, &mut files, is_due), files));
        // The task only ends early when the runtime stops.
        let Ok((result, known)) = looked.await else { return };
        files = known;
        match result {
            Ok(()) => {
                publisher.publish(files.values().flat_map(|file| file.groups.iter().cloned()).collect());
                publisher.report(files.values().find_map(|file| file.error.clone()));
            }
            Err(error) => publisher.report(Some(error_chain(&error))),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Reads the files that are new or have changed, or all of them. A file that cannot be used keeps its last good
/// content.
fn look(patterns: &[String], files: &mut Files, reads_all: bool) -> Result<(), FileError> {
    let mut found = Vec::new();
    for pattern in patterns {
        for path in glob::glob(pattern)? {
            found.push(path?);
        }
    }
    files.retain(|path, _| found.contains(path));
    for path in found {
        let known = files.entry(path.clone()).or_default();
        let stamp = stamp(&path);
        if !reads_all && stamp.is_some() && stamp == known.stamp {
            continue;
        }
        known.stamp = stamp;
        known.error = None;
        match read(&path) {
            Ok(groups) => known.groups = groups.into_iter().map(Arc::new).collect(),
            Err(error) => {
                FILE_ERRORS.fetch_add(1, Relaxed);
                known.error = Some(format!("{}: {}", path.display(), error_chain(&error)));
            }
        }
    }
    Ok(())
}

fn stamp(path: &Path) -> Option<Stamp> {
    let file = std::fs::metadata(path).ok()?;
    Some((file.ino(), file.size(), (file.mtime(), file.mtime_nsec()), (file.ctime(), file.ctime_nsec())))
}

fn read(path: &Path) -> Result<Vec<TargetGroup>, FileError> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(io::Error::from(io::ErrorKind::FileTooLarge).into());
    }
    let name = path.to_string_lossy();
    let is_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
    let read = if is_json { list::json } else { list::yaml };
    Ok(read(&bytes, &name, (LABEL, &name))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(files: &Files) -> Vec<String> {
        let groups = files.values().flat_map(|file| &file.groups);
        groups.flat_map(|group| group.targets()).map(|labels| labels[super::super::ADDRESS].clone()).collect()
    }

    #[test]
    fn files_are_read_again_and_a_bad_one_keeps_its_last_content() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        let patterns = [dir.path().join("a-*.yml"), dir.path().join("b.json")].map(|path| path.display().to_string());
        let mut files = Files::new();
        let mut found = |reads_all| {
            look(&patterns, &mut files, reads_all).unwrap();
            addresses(&files)
        };
        assert_eq!(found(false), [""; 0]);
        write("a-1.yml", "- targets: [one:1, 'two:2']\n  labels: {build: 3.20}\n");
        write("b.json", r#"[{"targets": ["three:3"], "labels": {"job": "b"}}]"#);
        write("other.yml", "- targets: [none:1]");
        assert_eq!(found(false), ["one:1", "two:2", "three:3"]);
        write("b.json", r#"[{"targets": ["four:4"], "lables": {}}]"#);
        write("a-2.yml", "- targets: [five:5]\n");
        assert_eq!(found(false), ["one:1", "two:2", "five:5", "three:3"], "the bad file keeps its targets");
        assert_eq!(found(true), ["one:1", "two:2", "five:5", "three:3"]);
        write("b.json", r#"[{"targets": ["four:4"]}]"#);
        std::fs::remove_file(dir.path().join("a-1.yml")).unwrap();
        assert_eq!(found(false), ["five:5", "four:4"]);
        write("a-2.yml", "");
        assert_eq!(found(false), ["four:4"]);
    }

    #[test]
    fn targets_carry_the_labels_of_their_group_and_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.yaml");
        std::fs::write(&path, "- targets: [one:1]\n  labels: {build: 3.20}\n- {}\n").unwrap();
        let groups = read(&path).unwrap();
        let name = path.display().to_string();
        assert_eq!(
            groups.iter().map(|group| &group.source).collect::<Vec<_>>(),
            [&format!("{name}:0"), &format!("{name}:1")]
        );
        let labels = [("__address__", "one:1"), ("__meta_filepath", &name), ("build", "3.20")];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(groups[0].targets().collect::<Vec<_>>(), [labels.into()]);
    }
}
