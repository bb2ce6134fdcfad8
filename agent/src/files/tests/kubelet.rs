//! A writer whose log is rotated in single steps, so that a reader can run or crash between any two of them.
use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use super::rig::{append, gzip};

/// Rotated files that exist at a time.
const ROTATED_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Kubelet,
    /// logrotate with `create`, `compress` and `delaycompress`.
    Numbered,
    /// The same with `copytruncate`.
    Copied,
}

#[derive(Debug)]
enum Step {
    Remove(String),
    Rename(String, String),
    /// Writes a compressed copy without its last bytes.
    Compress(String, String),
    /// Adds these bytes.
    Complete(String),
    Copy(String),
    Truncate,
    Reopen,
}

pub(super) struct Writer {
    pub(super) live: PathBuf,
    style: Style,
    file: File,
    /// The first bytes of each file.
    banner: String,
    steps: VecDeque<Step>,
    missing_end: Vec<u8>,
    pub(super) rotations: usize,
    /// Lines so far, and their number at each rotation.
    pub(super) lines: usize,
    ends: Vec<usize>,
    pub(super) bytes: u64,
    is_inside_line: bool,
}

impl Writer {
    pub(super) fn new(folder: &Path, style: Style, banner: &str) -> Self {
        let live = folder.join("0.log");
        append(&live, banner.as_bytes());
        let file = OpenOptions::new().append(true).open(&live).unwrap();
        let (steps, missing_end, ends) = Default::default();
        let (banner, bytes) = (banner.to_owned(), banner.len() as u64);
        Self {
            live,
            style,
            file,
            banner,
            steps,
            missing_end,
            rotations: 0,
            lines: 0,
            ends,
            bytes,
            is_inside_line: false,
        }
    }

    /// The text of a line. All have one length, so that no wrong offset betrays itself.
    pub(super) fn text(number: usize) -> String {
        format!("line {number:06}")
    }

    /// Writes a line in CRI's format, or one of its two parts.
    pub(super) fn write(&mut self, is_split: bool) {
        // A line between the copy and the truncation would be lost by the method itself.
        if matches!(self.steps.front(), Some(Step::Truncate)) {
            return;
        }
        let text = Self::text(self.lines);
        let (flag, text) = match (self.is_inside_line, is_split) {
            (true, _) => ('F', &text[7..]),
            (false, true) => ('P', &text[..7]),
            (false, false) => ('F', &text[..]),
        };
        let record = format!("2026-01-02T15:04:05.{:09}Z stdout {flag} {text}\n", self.lines);
        self.file.write_all(record.as_bytes()).unwrap();
        self.bytes += record.len() as u64;
        self.is_inside_line = flag == 'P';
        self.lines += usize::from(flag == 'F');
    }

    /// The number of lines that must be stored before the next rotation may remove the oldest file.
    pub(super) fn lines_at_risk(&self) -> usize {
        if self.is_rotating() {
            0
        } else {
            self.rotations.checked_sub(ROTATED_MAX).map_or(0, |oldest| self.ends[oldest] + 1)
        }
    }

    pub(super) fn is_rotating(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Takes the next step of a rotation, or begins one.
    pub(super) fn rotate(&mut self) {
        if self.steps.is_empty() {
            self.steps = if self.style == Style::Kubelet { self.kubelet_steps() } else { self.logrotate_steps() };
        }
        let path = |suffix: &str| PathBuf::from(format!("{}{suffix}", self.live.display()));
        match self.steps.pop_front().unwrap() {
            Step::Remove(name) => fs::remove_file(path(&name)).unwrap(),
            Step::Rename(from, to) => fs::rename(path(&from), path(&to)).unwrap(),
            Step::Compress(from, to) => {
                let mut bytes = gzip(&fs::read(path(&from)).unwrap());
                self.missing_end = bytes.split_off(bytes.len() / 2);
                append(&path(&to), &bytes);
            }
            Step::Complete(name) => append(&path(&name), &self.missing_end),
            Step::Copy(name) => drop(fs::copy(&self.live, path(&name)).unwrap()),
            Step::Truncate | Step::Reopen => {
                File::create(&self.live).unwrap();
                self.file = OpenOptions::new().append(true).open(&self.live).unwrap();
                self.file.write_all(self.banner.as_bytes()).unwrap();
                self.bytes += self.banner.len() as u64;
                self.ends.push(self.lines);
                self.rotations += 1;
            }
        }
    }

    pub(super) fn rotate_wholly(&mut self) {
        self.rotate();
        while self.is_rotating() {
            self.rotate();
        }
    }

    /// Ends the rotation and the line that have begun.
    pub(super) fn finish(&mut self) {
        if self.is_rotating() {
            self.rotate_wholly();
        }
        self.write(false);
    }

    fn kubelet_steps(&self) -> VecDeque<Step> {
        let name = |rotation: usize| format!(".20260102-{rotation:06}");
        let mut steps = VecDeque::new();
        steps.extend(self.rotations.checked_sub(ROTATED_MAX).map(|oldest| Step::Remove(name(oldest) + ".gz")));
        if let Some(last) = self.rotations.checked_sub(1).map(name) {
            let (temporary, packed) = (format!("{last}.tmp"), format!("{last}.gz"));
            steps.extend([Step::Compress(last.clone(), temporary.clone()), Step::Rename(temporary, packed.clone())]);
            steps.extend([Step::Remove(last), Step::Complete(packed)]);
        }
        steps.extend([Step::Rename(String::new(), name(self.rotations)), Step::Reopen]);
        steps
    }

    fn logrotate_steps(&self) -> VecDeque<Step> {
        let mut steps = VecDeque::new();
        steps.extend((self.rotations >= ROTATED_MAX).then(|| Step::Remove(format!(".{ROTATED_MAX}.gz"))));
        if self.rotations > 0 {
            let (plain, packed) = (".1".to_owned(), ".1.gz".to_owned());
            steps.extend([Step::Compress(plain.clone(), packed.clone()), Step::Complete(packed), Step::Remove(plain)]);
        }
        for number in (1..=self.rotations.min(ROTATED_MAX - 1)).rev() {
            steps.push_back(Step::Rename(format!(".{number}.gz"), format!(".{}.gz", number + 1)));
        }
        steps.extend(match self.style {
            Style::Copied => [Step::Copy(".1".to_owned()), Step::Truncate],
            _ => [Step::Rename(String::new(), ".1".to_owned()), Step::Reopen],
        });
        steps
    }
}
