//! Finds the files of dashboards and rules in folders.
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::error::{Error, io};

const ENDINGS: [&str; 4] = ["json", "yaml", "yml", "rules"];

/// Returns `root` if it is no folder, and else all fitting files below it. Each unreadable folder gives an error.
pub(crate) fn files_below(root: &Path) -> Vec<Result<PathBuf, Error>> {
    let mut files = Vec::new();
    let mut seen = BTreeSet::new();
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        // Links may form a circle.
        if path.canonicalize().is_ok_and(|real| !seen.insert(real)) {
            continue;
        }
        if !path.is_dir() {
            files.push(Ok(path));
            continue;
        }
        match entries(&path).map_err(io(format!("read {}", path.display()))) {
            Ok(found) => pending.extend(found.into_iter().rev()),
            Err(error) => files.push(Err(error)),
        }
    }
    files
}

/// Replaces each folder among `paths` by its files. A folder without any is an error.
pub(crate) fn expanded(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let mut all = Vec::new();
    for path in paths {
        let files = files_below(path).into_iter().collect::<Result<Vec<_>, _>>()?;
        if files.is_empty() {
            let endings = ENDINGS.join(", .");
            return Err(Error::Usage(format!("the folder {} has no file that ends in .{endings}", path.display())));
        }
        all.extend(files);
    }
    Ok(all)
}

/// The folders and fitting files in a folder, without hidden ones such as `.git`.
fn entries(folder: &Path) -> std::io::Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for entry in folder.read_dir()? {
        let entry = entry?;
        let path = entry.path();
        let fits =
            path.extension().is_some_and(|ending| ENDINGS.iter().any(|known| ending.eq_ignore_ascii_case(known)));
        if (fits || path.is_dir()) && !entry.file_name().to_string_lossy().starts_with('.') {
            found.insert(path);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stands_for_its_visible_files_of_rules() {
        let dir = tempfile::tempdir().unwrap();
        let root = [dir.path().to_owned()];
        assert!(expanded(&root).unwrap_err().to_string().contains("has no file that ends in .json, .yaml"));
        std::fs::create_dir(dir.path().join("team")).unwrap();
        for name in ["a.yml", ".b.yml", "README.md", "team/c.YAML"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        assert_eq!(expanded(&root).unwrap(), ["a.yml", "team/c.YAML"].map(|name| dir.path().join(name)));
    }
}
