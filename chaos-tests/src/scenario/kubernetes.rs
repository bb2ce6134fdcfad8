//! The chart on a real Kubernetes, under load through its Service, with clients that never retry.
//!
//! [`launch`] starts Kubernetes in namespaces of its own, and this program again inside them. There, [`play`] runs.
mod anonymous;
mod load;
mod shell;
mod upgrade;
mod verbs;

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use self::shell::{ROOT, Shell};
use super::upgrade::unpack;
use crate::binary;
use crate::error::{Error, Result, io};

/// Values of all runs. Five pods must fit on three machines with two cores, and no registry can be reached.
const TEST_VALUES: &str = "--set podAntiAffinity=soft,resources.requests.cpu=200m,image.pullPolicy=Never";

/// A run on real pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Story {
    /// Installs with tokens and TLS. Then restarts, scales, rolls back, drains a machine, and deletes a pod with its volume.
    Verbs,
    /// Installs 0.3.0 with its own chart, and upgrades.
    Upgrade,
    /// Upgrades 0.3.0 and adds two pods. Then rolls both back.
    WayBack,
    /// Scales up on the volume of a node that the cluster has forgotten.
    OldVolume,
}

impl Story {
    pub fn name(self) -> &'static str {
        match self {
            Self::Verbs => "verbs",
            Self::Upgrade => "upgrade",
            Self::WayBack => "way-back",
            Self::OldVolume => "old-volume",
        }
    }
}

/// Returns the folder of the Kubernetes that this process runs beside.
pub fn state() -> Option<PathBuf> {
    std::env::var_os("TRINE_KUBERNETES").map(PathBuf::from)
}

/// Plays a story on a new Kubernetes, and returns whether it passed. A failed run keeps its files.
pub fn launch(story: Story) -> Result<bool> {
    let state = tempfile::Builder::new().prefix("trine-kubernetes-").tempdir().map_err(io("make a folder"))?;
    let mut command = Command::new(Path::new(ROOT).join("chaos-tests/kubernetes/cluster"));
    command.arg(state.path()).arg(format!("new={}", binary::path()?.display()));
    if matches!(story, Story::Upgrade | Story::WayBack) {
        let reason = "the binary of 0.3.0 is missing; set TRINE_SHARED".to_owned();
        let old = unpack(&format!("compat/{}", upgrade::COMMIT), state.path())?.ok_or(Error::Build { reason })?;
        command.arg(format!("old={}", old.display()));
    }
    command.arg("--").arg(std::env::current_exe().map_err(io("find this program"))?).args(["kubernetes", story.name()]);
    let passed = command.status().map_err(io("start Kubernetes"))?.success();
    if !passed {
        eprintln!("the logs are in {}", state.keep().display());
    }
    Ok(passed)
}

/// Plays a story on the Kubernetes with this [`state`].
pub async fn play(story: Story, state: &Path) -> Result<()> {
    let shell = Shell::new(state);
    let played = match story {
        Story::Verbs => verbs::play(&shell).await,
        Story::Upgrade => upgrade::play(&shell).await,
        Story::WayBack => upgrade::go_back(&shell).await,
        Story::OldVolume => verbs::use_old_volume(&shell).await,
    };
    if played.is_err() {
        let look = shell.run("kubectl get pods -o wide; kubectl get events >events.log").await;
        eprintln!("{}", look.unwrap_or_else(|error| error.to_string()));
    }
    played
}
