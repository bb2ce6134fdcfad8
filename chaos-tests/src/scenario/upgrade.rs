//! P5 between releases: nodes move to a new release, back, and forward again, one at a time.
use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::check::{check_everything, no_misses, sound_answers};
use crate::binary;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result, io};
use crate::fact::Run;
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(30);
/// Acknowledged requests of every writer in each stage.
const REQUESTS: u64 = 10;
/// Folders of the earlier releases among the outside corpora.
const FIRST_RELEASE: &str = "compat/42cce53";
const SECOND_RELEASE: &str = "compat/cb88b90";
const THIRD_RELEASE: &str = "compat/bf3cd5f";

/// From release 0.3.0 to this one. Clients of the nodes that stay notice nothing, and every fact is there once.
pub async fn upgrade(settings: Settings) -> Result<Report> {
    // Every gate runs the short form. `upgrade_from_first` takes the same step with the product's defaults.
    let mut options = settings.pick(Options::nodes(3), Options::as_shipped(5));
    // With and without encryption, by the seed.
    options.surroundings.is_open = settings.seed.is_multiple_of(2);
    through("upgrade", settings, &[THIRD_RELEASE], options).await
}

/// The same from release 0.1.0 through each later one. Each upgrade is finalised.
pub async fn upgrade_from_first(settings: Settings) -> Result<Report> {
    let mut options = Options::as_shipped(settings.pick(3, 5));
    options.surroundings.is_open = !settings.seed.is_multiple_of(2);
    through("upgrade_from_first", settings, &[FIRST_RELEASE, SECOND_RELEASE, THIRD_RELEASE], options).await
}

/// Founds a cluster with the first of the `earlier` releases, and upgrades it through the others to this one.
async fn through(name: &'static str, settings: Settings, earlier: &[&str], mut options: Options) -> Result<Report> {
    let mut report = Report::new(name, settings);
    let dir = tempfile::tempdir().map_err(io("create a directory"))?;
    let unpacked = earlier.iter().map(|release| unpack(release, dir.path()));
    let Some(mut binaries) = unpacked.collect::<Result<Option<Vec<_>>>>()? else {
        report.note("left out", "the binaries of earlier releases are not there");
        return Ok(report);
    };
    binaries.push(binary::path()?);
    options.surroundings.binary = Some(binaries[0].clone());
    report.note("nodes have a key", !options.surroundings.is_open);
    let mut cluster = Cluster::start(options).await?;
    let (client, ledger, mut rng) = (Client::new(), Ledger::new(Run::new("upgrade")), settings.rng());
    let all: Vec<usize> = (0..cluster.len()).collect();
    for (number, (old, new)) in (1..).zip(binaries.iter().zip(&binaries[1..])) {
        let mut order = all.clone();
        order.shuffle(&mut rng);
        let killed = rng.random_range(0..order.len());
        // In the short form, one node tries the new release and goes back, before all move on.
        let back = &order[..settings.pick(1, order.len())];
        let steps = (back.iter().map(|n| (*n, new))).chain(back.iter().map(|n| (*n, old)));
        let steps: Vec<_> = steps.chain(order.iter().map(|n| (*n, new))).collect();
        let first_of_last = steps.len() - order.len();
        for (at, (node, release)) in steps.into_iter().enumerate() {
            if at > first_of_last {
                refused_too_early(&cluster, order[0]).await?;
            }
            let is_killed = at == first_of_last + killed;
            move_node(&mut cluster, &client, &ledger, node, release, is_killed).await?;
            let step = format!("upgrade {number}, step {}, {}", at + 1, cluster.name(node));
            report.note(step, if is_killed { "killed" } else { "stopped" });
        }
        check_everything(&cluster, &client, &ledger, &all).await?;
        // A node announces its release a moment after its start.
        wait::until("the end of the upgrade", PATIENCE, || async {
            cluster.admin(order[0]).finalize_upgrade().await.map_err(|error| error.to_string())
        })
        .await?;
        let writing = Writers::start(&ledger, &client, &cluster.https(&all), &[]);
        writing.progress(REQUESTS, PATIENCE).await?;
        no_misses("P5 (no write fails after an upgrade)", &writing.finish().await?)?;
        check_everything(&cluster, &client, &ledger, &all).await?;
    }
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

/// Unpacks the binary of a release into `dir`; `None` where the outside corpora are missing.
pub(super) fn unpack(release: &str, dir: &Path) -> Result<Option<PathBuf>> {
    let Some(folder) = trine_samples::outside(release, "left out upgrades from earlier releases") else {
        return Ok(None);
    };
    let binary = dir.join(release.replace('/', "-"));
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&binary)?;
        zstd::stream::copy_decode(File::open(folder.join("trine.zst"))?, &mut file)?;
        file.set_permissions(Permissions::from_mode(0o755))
    };
    write().map_err(io(format!("unpack the binary in {}", folder.display())))?;
    Ok(Some(binary))
}

/// Restarts a node with a binary beside writers and readers of the others.
async fn move_node(
    cluster: &mut Cluster,
    client: &Client,
    ledger: &std::sync::Arc<Ledger>,
    node: usize,
    release: &Path,
    is_killed: bool,
) -> Result<()> {
    let others = cluster.https(&cluster.others(node));
    let writing = Writers::start(ledger, client, &others, &[]);
    let reading = Readers::start(ledger, client, &others);
    writing.progress(REQUESTS, PATIENCE).await?;
    if is_killed {
        cluster.kill(node)?;
    } else {
        cluster.stop(node).await?;
    }
    writing.progress(REQUESTS, PATIENCE).await?;
    cluster.set_binary(node, release);
    cluster.restart(node)?;
    cluster.wait_ready(node).await?;
    writing.progress(REQUESTS, PATIENCE).await?;
    let answers = reading.finish().await?;
    no_misses("P5 (no write fails while releases are mixed)", &writing.finish().await?)?;
    sound_answers("P5 (no query fails while releases are mixed)", &answers)?;
    // The first release says that it is ready before it has caught up.
    cluster.wait_caught_up(node).await
}

/// The cluster stays at its level while a node runs the old release, and says which one.
async fn refused_too_early(cluster: &Cluster, through: usize) -> Result<()> {
    match cluster.admin(through).finalize_upgrade().await {
        Err(Error::Request { reason, .. }) if reason.starts_with("409") => Ok(()),
        other => Err(Error::Promise {
            promise: "P5 (an upgrade ends once every node runs the release)",
            evidence: format!("{other:?}"),
        }),
    }
}
