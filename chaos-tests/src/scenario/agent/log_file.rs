//! The log files of one container, written as the runtime does it and rotated as the kubelet does it.
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::pod::Pod;

/// Files that the kubelet keeps: `0.log`, the newest rotated one, and three compressed ones.
const FILES: usize = 5;

pub(super) struct LogFile {
    pod: Pod,
    bytes_max: u64,
    file: File,
    /// The end of a line that is half written.
    rest: Vec<u8>,
    /// Rotated files, the oldest first, each with the number of lines up to its end.
    rotated: VecDeque<(PathBuf, u64)>,
    pub(super) progress: Progress,
    /// Number of lines, from the first one on, whose files may be removed.
    pub(super) released_lines: u64,
}

/// The state of a writer at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) lines: u64,
    /// Length of all lines.
    pub(super) bytes: u64,
    pub(super) rotations: u64,
    /// Length of `0.log`.
    pub(super) file_bytes: u64,
    /// Whether `0.log` is full, and the oldest file is not released.
    pub(super) is_blocked: bool,
}

impl LogFile {
    pub(super) fn create(pod: Pod, bytes_max: u64) -> io::Result<Self> {
        std::fs::create_dir_all(pod.container_dir())?;
        let file = File::create(&pod.log_path)?;
        let progress = Progress::default();
        Ok(Self { pod, bytes_max, file, rest: Vec::new(), rotated: VecDeque::new(), progress, released_lines: 0 })
    }

    /// Writes the next line, or rotates. Some lines get their second half only at the next step.
    pub(super) fn step(&mut self) -> io::Result<()> {
        self.complete_line()?;
        if self.progress.file_bytes >= self.bytes_max {
            return self.rotate();
        }
        let mut line = self.next_line();
        if self.progress.lines.is_multiple_of(3) {
            self.rest = line.split_off(line.len() * 2 / 3);
        }
        self.file.write_all(&line)
    }

    fn next_line(&mut self) -> Vec<u8> {
        let line = self.pod.written(self.progress.lines).into_bytes();
        self.progress.lines += 1;
        self.progress.bytes += line.len() as u64;
        self.progress.file_bytes += line.len() as u64;
        line
    }

    pub(super) fn complete_line(&mut self) -> io::Result<()> {
        self.file.write_all(&std::mem::take(&mut self.rest))
    }

    /// Removes the oldest file, compresses the last rotated one, renames `0.log` and begins a new one, in this order.
    fn rotate(&mut self) -> io::Result<()> {
        if self.rotated.len() == FILES - 1 {
            let (oldest, lines) = &self.rotated[0];
            self.progress.is_blocked = *lines > self.released_lines;
            if self.progress.is_blocked {
                return Ok(());
            }
            std::fs::remove_file(oldest)?;
            self.rotated.pop_front();
        }
        if let Some((path, _)) = self.rotated.back_mut() {
            *path = compress(path)?;
        }
        // The kubelet's names count seconds, and these writers may rotate more often.
        let second = self.pod.first_ns / 1_000_000_000 + self.progress.rotations.cast_signed();
        let time = jiff::Timestamp::from_second(second).map_err(io::Error::other)?;
        let renamed = with_suffix(&self.pod.log_path, &time.strftime("%Y%m%d-%H%M%S").to_string());
        std::fs::rename(&self.pod.log_path, &renamed)?;
        // The runtime writes to the renamed file until the kubelet tells it to open a new one.
        let line = self.next_line();
        self.file.write_all(&line)?;
        self.rotated.push_back((renamed, self.progress.lines));
        self.file = File::create(&self.pod.log_path)?;
        self.progress.file_bytes = 0;
        self.progress.rotations += 1;
        Ok(())
    }
}

/// Replaces a file by a compressed one with a new inode, and returns its path.
fn compress(path: &Path) -> io::Result<PathBuf> {
    let unfinished = with_suffix(path, "tmp");
    let mut encoder = GzEncoder::new(File::create(&unfinished)?, Compression::fast());
    io::copy(&mut File::open(path)?, &mut encoder)?;
    encoder.finish()?;
    let compressed = with_suffix(path, "gz");
    std::fs::rename(unfinished, &compressed)?;
    std::fs::remove_file(path)?;
    Ok(compressed)
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    PathBuf::from(format!("{}.{suffix}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::super::pod::Format;
    use super::*;

    #[test]
    fn five_files_stay_and_none_goes_before_its_release() {
        let dir = tempfile::tempdir().unwrap();
        let pod = Pod::new(dir.path(), 0, Format::Cri, 40);
        let mut log = LogFile::create(pod.clone(), 500).unwrap();
        (0..100).for_each(|_| log.step().unwrap());
        assert_eq!((log.progress.rotations, log.progress.is_blocked), (4, true));

        log.released_lines = log.progress.lines;
        (0..100).for_each(|_| log.step().unwrap());
        assert_eq!((log.progress.rotations, log.progress.is_blocked), (8, true));
        let paths: Vec<PathBuf> = std::fs::read_dir(pod.container_dir()).unwrap().map(|f| f.unwrap().path()).collect();
        let compressed = paths.iter().filter(|path| path.extension().is_some_and(|end| end == "gz"));
        assert_eq!((paths.len(), compressed.count()), (5, 3));
    }
}
