//! The logins that `trine login` keeps: a file for each URL, which only its owner can read.
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;

use super::url::{segment, server_url};

/// The file for a URL, in the user's folder of settings.
pub(crate) fn file_of(url: &str) -> Option<PathBuf> {
    let folder = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let settings = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")))?;
    let url = server_url(url).ok()?;
    let name = segment(&(url.origin().ascii_serialization() + url.path().trim_end_matches('/'))).ok()?;
    Some(settings.join(format!("trine/logins{name}")))
}

pub(crate) fn read(url: &str) -> Option<String> {
    fs::read_to_string(file_of(url)?).ok().map(|text| text.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Replaces the login of a URL, and returns its file.
pub(crate) fn write(url: &str, value: &str) -> io::Result<PathBuf> {
    let file = file_of(url).ok_or_else(|| io::Error::other("neither XDG_CONFIG_HOME nor HOME is set"))?;
    DirBuilder::new().recursive(true).mode(0o700).create(file.parent().unwrap_or(&file))?;
    // A file that exists would keep its mode.
    remove(url)?;
    writeln!(OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file)?, "{value}")?;
    Ok(file)
}

pub(crate) fn remove(url: &str) -> io::Result<()> {
    match file_of(url).map(fs::remove_file) {
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
