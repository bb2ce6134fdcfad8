//! A torn or zeroed positions file causes neither a crash loop nor a start from the beginning.
use std::io;
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::SliceRandom;

use super::stage::{Load, Stage};
use super::{PATIENCE, SHORT, one_node};
use crate::error::{Result, io};
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;

/// The agent keeps two generations of its positions.
const GENERATIONS: usize = 2;

/// Traces that a power cut leaves in a file.
#[derive(Clone, Copy, Debug)]
enum Damage {
    /// Only the first bytes reached the disk.
    Torn,
    /// The length reached the disk, but not the content.
    Zeroed,
    Emptied,
}

/// Kills the agent beside writers, and damages one generation of its positions or both, in each way.
///
/// A start from the beginning would store the lines without a time twice.
pub async fn agent_power_cut(settings: Settings) -> Result<Report> {
    let mut report = Report::new("agent_power_cut", settings);
    let mut stage = Stage::start(one_node(), Load { pods_count: 6, ..SHORT }, &[]).await?;
    let mut rng = settings.rng();
    let cases = [Damage::Torn, Damage::Zeroed, Damage::Emptied].map(|damage| [(damage, 1), (damage, GENERATIONS)]);

    stage.writers.start();
    for (damage, files_count) in cases.concat().repeat(settings.pick(1, settings.rounds as usize)) {
        stage.pass(rng.random_range(1..20)).await?;
        let find = || std::future::ready(find_generations(&stage.agent.state_dir()));
        let mut files = wait::until("the agent stores its positions", PATIENCE, find).await?;
        stage.agent.kill()?;
        files.shuffle(&mut rng);
        for path in &files[..files_count] {
            damage.apply(path, &mut rng).map_err(io(format!("damage {}", path.display())))?;
        }
        stage.agent.start().await?;
    }
    stage.pass(1).await?;
    stage.judge(&mut report).await?;
    stage.end()?;
    Ok(report)
}

impl Damage {
    fn apply(self, path: &Path, rng: &mut impl RngExt) -> io::Result<()> {
        let mut bytes = std::fs::read(path)?;
        // The file ends in padding, and a tear there would change nothing.
        let used_bytes = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        match self {
            Self::Torn => bytes.truncate(rng.random_range(0..=used_bytes)),
            Self::Zeroed => bytes.fill(0),
            Self::Emptied => bytes.clear(),
        }
        std::fs::write(path, bytes)
    }
}

fn find_generations(state_dir: &Path) -> std::result::Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    find_positions(state_dir, &mut found).map_err(|error| error.to_string())?;
    found.sort();
    if found.len() == GENERATIONS { Ok(found) } else { Err(format!("{found:?}")) }
}

fn find_positions(dir: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            find_positions(&entry.path(), found)?;
        } else if entry.file_name().to_string_lossy().starts_with("positions") {
            found.push(entry.path());
        }
    }
    Ok(())
}
