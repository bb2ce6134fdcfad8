//! The names of the journal files below some folders.
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Most files of a job, and most folders. journald keeps 100 files unless it is told otherwise.
pub(super) const PATHS_MAX: usize = 4096;

/// The content of the folders at one moment.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) files: Vec<PathBuf>,
    /// The folders that exist, with those of machines.
    pub(super) folders: Vec<PathBuf>,
    /// Folders whose list is not complete.
    pub(super) failures: Vec<(PathBuf, io::Error)>,
}

impl Listing {
    /// Lists each root, and the folders in it that are named after a machine id.
    pub(super) fn read(roots: &[PathBuf]) -> Self {
        let mut listing = Self::default();
        let mut machines = Vec::new();
        for root in roots {
            listing.add(root, Some(&mut machines));
        }
        for machine in machines {
            listing.add(&machine, None);
        }
        listing
    }

    fn add(&mut self, folder: &Path, machines: Option<&mut Vec<PathBuf>>) {
        match self.try_add(folder, machines) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => self.failures.push((folder.to_owned(), error)),
            // A host has only one of the usual folders, and journald creates the other one when it needs it.
            Ok(()) | Err(_) => {}
        }
    }

    fn try_add(&mut self, folder: &Path, mut machines: Option<&mut Vec<PathBuf>>) -> io::Result<()> {
        let items = std::fs::read_dir(folder)?;
        self.folders.push(folder.to_owned());
        for item in items {
            let name = item?.file_name();
            let list = match machines.as_deref_mut() {
                _ if is_journal(&name) => &mut self.files,
                Some(machines) if is_machine(&name) => machines,
                _ => continue,
            };
            if list.len() >= PATHS_MAX {
                return Err(io::Error::other(format!(
                    "more than {PATHS_MAX} journal files or folders. Remove old ones"
                )));
            }
            list.push(folder.join(name));
        }
        Ok(())
    }
}

/// Tells a file that journald has put aside: it neither grows nor gets another name.
pub(super) fn is_final(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_bytes().contains(&b'@'))
}

/// A file that was not closed in order gets a `~`.
fn is_journal(name: &OsStr) -> bool {
    name.as_bytes().ends_with(b".journal") || name.as_bytes().ends_with(b".journal~")
}

fn is_machine(name: &OsStr) -> bool {
    name.len() == 32 && name.as_bytes().iter().all(u8::is_ascii_hexdigit)
}
