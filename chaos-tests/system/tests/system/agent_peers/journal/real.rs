//! Journal files that `systemd-journal-remote` writes, and the entries that `journalctl` finds in them.
use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use trine_agent::journal::probe::Found;
use trine_test_kit::installed;

pub(super) const BOOT: &str = "0102030405060708090a0b0c0d0e0f10";
pub(super) const START_US: u64 = 1_700_000_000_000_000;

/// An entry in the export format.
pub(super) fn entry_at(time_us: u64, boot: &str, fields: &[(&str, &[u8])]) -> Vec<u8> {
    let monotonic_us = time_us - START_US + 1;
    let mut text =
        format!("__REALTIME_TIMESTAMP={time_us}\n__MONOTONIC_TIMESTAMP={monotonic_us}\n_BOOT_ID={boot}\n").into_bytes();
    for (name, value) in fields {
        text.extend([name.as_bytes(), b"\n", &(value.len() as u64).to_le_bytes(), value, b"\n"].concat());
    }
    text.push(b'\n');
    text
}

/// Entries whose message is their number, and whose time is that many µs behind [`START_US`].
pub(super) fn numbered(numbers: impl IntoIterator<Item = u64>) -> Vec<u8> {
    let entry =
        |number: u64| entry_at(START_US + number, BOOT, &[("MESSAGE", number.to_string().as_bytes()), ("UNIT", b"u")]);
    numbers.into_iter().flat_map(entry).collect()
}

/// An entry with so many names that the writer rotates the file before its next entry.
pub(super) fn rotating(number: u64) -> Vec<u8> {
    let message = number.to_string();
    let names: Vec<String> = (0..300).map(|index| format!("F{index}")).collect();
    let fields: Vec<(&str, &[u8])> = names.iter().map(|name| (name.as_str(), &b"x"[..])).collect();
    entry_at(START_US + number, BOOT, &[&fields[..], &[("MESSAGE", message.as_bytes())]].concat())
}

/// The writer of a file. It reads entries from its input.
pub(super) fn writer(file: &Path) -> Command {
    let mut command = Command::new("/lib/systemd/systemd-journal-remote");
    command.arg("-o").arg(file).arg("-").env("SYSTEMD_LOG_TARGET", "console").env("SYSTEMD_LOG_LEVEL", "err");
    command.stdin(Stdio::piped());
    command
}

pub(super) fn write_with(command: &mut Command, entries: &[u8]) {
    let mut child = command.spawn().expect("the package systemd-journal-remote is installed; see .ci/setup");
    child.stdin.take().unwrap().write_all(entries).unwrap();
    assert!(child.wait().unwrap().success());
}

/// Creates a file, or appends to it.
pub(super) fn write(file: &Path, entries: &[u8]) {
    write_with(&mut writer(file), entries);
}

/// The files of a folder that were rotated, oldest first.
pub(super) fn archived(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap().map(|item| item.unwrap().path());
    let archived: BTreeSet<_> =
        paths.filter(|path| path.file_name().unwrap().to_string_lossy().contains('@')).collect();
    archived.into_iter().collect()
}

/// The entries of a folder as `journalctl` prints them.
pub(super) fn journalctl(folder: &Path, arguments: &[&str]) -> Vec<Found> {
    let mut command = Command::new(installed("journalctl", "systemd"));
    let output =
        command.arg("--directory").arg(folder).args(["--all", "--output=export"]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut entries = Vec::new();
    let mut entry = Found::default();
    let mut rest = &output.stdout[..];
    while let Some(end) = memchr::memchr(b'\n', rest) {
        let line = &rest[..end];
        rest = &rest[end + 1..];
        let (name, value) = match memchr::memchr(b'=', line) {
            Some(sign) => (&line[..sign], &line[sign + 1..]),
            None if line.is_empty() => {
                entries.push(std::mem::take(&mut entry));
                continue;
            }
            None => {
                let (length, behind) = rest.split_first_chunk().unwrap();
                let (value, behind) = behind.split_at(u64::from_le_bytes(*length) as usize);
                rest = &behind[1..];
                (line, value)
            }
        };
        match str::from_utf8(name).unwrap() {
            "__CURSOR" => entry.0 = String::from_utf8(value.to_vec()).unwrap(),
            name if name.starts_with("__") => {}
            name => drop(entry.1.insert((name.to_owned(), value.to_vec()))),
        }
    }
    entries
}
