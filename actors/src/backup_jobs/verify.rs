//! Verifications: on request, and as a part of backups. The cluster's own directory keeps their result.

use std::sync::atomic::Ordering;

use tracing::warn;

use super::blocking;
use super::progress::Shown;
use crate::backup::{BackupError, Directory, Verification};
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::meta::Outcome;

/// A schedule reads the whole directory within this time.
const ROUND_MS: u64 = 7 * 24 * 3_600_000;
/// Smallest share, so that a small directory is read whole each time.
const SHARE_BYTES_MIN: u64 = 256 << 20;

/// The files to read.
#[derive(Debug)]
pub(super) enum Files {
    /// Those of one backup, or all.
    Named(Option<String>),
    /// The next share of a schedule with this interval, and the damaged ones.
    Share { every_ms: u64 },
    /// Those that were damaged.
    Damaged,
}

pub(super) async fn on_request(
    context: &NodeContext,
    id: &str,
    from: &str,
    only: Option<String>,
) -> Result<Outcome, BackupError> {
    verify(context, id, context.directory(from)?, Files::Named(only)).await
}

/// Verifies for a backup, which goes on whatever the result is.
pub(super) async fn for_backup(context: &NodeContext, id: &str, directory: &Directory, files: Files) {
    if context.meta().level < Level::THIRD {
        return;
    }
    match verify(context, id, directory.clone(), files).await.map(|outcome| outcome.problems).as_deref() {
        Ok([]) => {}
        Ok(all @ [first, ..]) => warn!(id, count = all.len(), first, "files of the backups are damaged"),
        Err(error) => warn!(id, %error, "the backups were not verified"),
    }
}

async fn verify(context: &NodeContext, id: &str, directory: Directory, files: Files) -> Result<Outcome, BackupError> {
    let shown = Shown::new(context, id);
    let (meter, meta) = (shown.meter(), context.meta());
    let (began_ms, began) = (context.stamp_ms(), tokio::time::Instant::now());
    blocking(move || {
        let (only, share) = match files {
            Files::Named(only) => (only, None),
            Files::Share { every_ms } => match directory.upkeep_due()? {
                Some(min_ms) => (None, Some((every_ms.max(min_ms) as f64 / ROUND_MS as f64, SHARE_BYTES_MIN))),
                None => return Ok(Outcome::default()),
            },
            Files::Damaged if directory.damaged_files()?.is_empty() => return Ok(Outcome::default()),
            Files::Damaged => (None, Some((0.0, 0))),
        };
        let mut verification = Verification::of(&directory, only.as_deref())?;
        if let Some((share, bytes_min)) = share {
            verification.keep_share(share, bytes_min)?;
        }
        verification.run(&meter, u64::MAX)?;
        if meta.level >= Level::THIRD
            && !meta.writers.halted.contains(&directory.name())
            && directory.cluster().is_ok_and(|cluster| cluster == meta.cluster)
            && let Err(error) = verification.record(began_ms + began.elapsed().as_millis() as u64)
        {
            warn!(%error, "the result of a verification is not in the directory; make it writable, and verify again");
        }
        let problems = verification.damage.iter().map(ToString::to_string).collect();
        Ok(Outcome { bytes: meter.bytes.load(Ordering::Relaxed), problems, ..Outcome::default() })
    })
    .await
}
