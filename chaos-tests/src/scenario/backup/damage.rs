//! Ten damaged bytes in any file of a backup make its verification fail, and the error names the file.
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::PATIENCE;
use crate::admin::{Admin, Backup};
use crate::error::{Error, Result, io};
use crate::healing::files;
use crate::wait;

const DAMAGED_BYTES: usize = 10;

/// Damages and repairs `rounds` files of each kind, one at a time. Returns their number.
pub(super) async fn each_kind(
    admin: &Admin,
    dir: &Path,
    backup: &Backup,
    rounds: usize,
    rng: &mut StdRng,
) -> Result<usize> {
    let own = dir.join("backups").join(&backup.id);
    let logs = wait::until("an archived log", PATIENCE, || async {
        let found = files_below(&dir.join("log")).map_err(|error| error.to_string())?;
        if found.is_empty() { Err("none".to_owned()) } else { Ok(found) }
    });
    let kinds = [
        ("block", files_below(&dir.join("blocks"))?),
        ("log", logs.await?),
        ("manifest", files(&own, "shard-")?),
        ("metadata", files(&own, "metadata")?),
        ("catalogue", files(&own, "catalogue")?),
    ];
    let verify = json!({ "kind": "verify", "from": dir });
    for (kind, paths) in kinds.iter().cycle().take(kinds.len() * rounds) {
        let missing = || Error::Promise { promise: "a backup has files of each kind", evidence: format!("no {kind}") };
        let path = paths.choose(rng).ok_or_else(missing)?;
        let bytes = path.metadata().map_err(io(format!("look at {}", path.display())))?.len();
        let offset = rng.random_range(0..=bytes.saturating_sub(DAMAGED_BYTES as u64));
        invert(path, offset)?;
        admin.fails(&verify, &[&path.strip_prefix(dir).unwrap_or(path).to_string_lossy()]).await?;
        invert(path, offset)?;
    }
    admin.run(&verify).await?;
    Ok(kinds.len() * rounds)
}

fn invert(path: &Path, offset: u64) -> Result<()> {
    let change = || {
        let file = File::options().read(true).write(true).open(path)?;
        let mut bytes = [0; DAMAGED_BYTES];
        file.read_exact_at(&mut bytes, offset)?;
        file.write_all_at(&bytes.map(|byte| !byte), offset)
    };
    change().map_err(io(format!("change {}", path.display())))
}

/// Lists whole files. The names of files that are being written begin with a dot.
fn files_below(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in files(dir, "")? {
        if path.is_dir() {
            found.extend(files_below(&path)?);
        } else if !path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.')) {
            found.push(path);
        }
    }
    Ok(found)
}
