//! Checks of requests for backups, verifications and restores. A request that is refused has changed nothing.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use futures::future::join_all;
use trine_store::model::tenant::is_companion;

use super::blocking;
use super::steps::{Step, ask};
use crate::backup::{BackupError, CheckedPoint, Directory, LaterDeletions, Point, RestoreWish, Stored};
use crate::balancer::{Known, policy_of};
use crate::context::NodeContext;
use crate::error::PeerError;
use crate::host::level::Level;
use crate::meta::{MetaState, Outcome, Task, TaskKind, Tier, encode_export};
use crate::rpc::proto;

const PROBE_PATIENCE: Duration = Duration::from_secs(5);
/// A node must have the time to find that its bucket does not answer.
const BUCKET_PROBE_TIMEOUT: Duration = Duration::from_secs(90);
/// Missing blocks that the plan of a restore names.
const MISSING_MAX: usize = 1024;

/// Request for a backup. Times are ms.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupWish {
    /// `None`: the directory of the last backup, or else the configured bucket.
    pub to: Option<String>,
    /// Interval of further backups; 0 ends them, and `None` changes nothing.
    pub every_ms: Option<u64>,
    /// Age at which backups expire; 0: never. `None` keeps the value, which is 7 days for a new schedule.
    pub keep_ms: Option<u64>,
}

/// The directory to read: the named one, or that of the last backup or restore.
pub(crate) async fn directory_of(context: &NodeContext, named: Option<&str>) -> Result<Directory, BackupError> {
    let meta = context.meta();
    let last = meta.backups.directory.as_deref().or(meta.restored.as_ref().map(|restored| &*restored.from));
    let directory = allowed_directory(context, named.or(last))?;
    let home = context.home();
    blocking(move || directory.or_only_child(home.as_ref(), None)).await
}

fn allowed_directory(context: &NodeContext, name: Option<&str>) -> Result<Directory, BackupError> {
    let name = name.ok_or(BackupError::NoDirectory)?;
    // A node of 0.2.0 would take a URL in the metadata for a relative path.
    if name.parse::<trine_bucket::Location>().is_ok() && context.meta().level < Level::THIRD {
        return Err(BackupError::BucketAboveCluster);
    }
    context.directory(name)
}

/// Checks a backup, and makes its directory this cluster's unless it is a dry run. Also returns the bytes of all shards,
/// in blocks and in memory.
pub(crate) async fn plan_backup(
    context: &NodeContext,
    wish: &BackupWish,
    known: &Known,
    is_dry_run: bool,
) -> Result<(TaskKind, u64), BackupError> {
    BackupError::check_interval(wish.every_ms)?;
    let meta = context.meta();
    let last = meta.backups.directory.as_deref().filter(|_| wish.to.is_none());
    let configured = &context.config.object_store_url;
    let mut directory = allowed_directory(context, wish.to.as_deref().or(last).or(configured.as_deref()))?;
    if last.is_none() {
        directory = directory.for_cluster(&meta.cluster, context.home().as_ref())?;
    }
    let (to, node, cluster) = (directory.name(), context.config.node_name.clone(), context.cluster_id());
    if meta.writers.halted.contains(&to) {
        return Err(BackupError::Halted { directory: to, cluster });
    }
    let leaders = || known.statuses.values().flatten().flat_map(|status| &status.replicas).filter(|held| held.leads);
    let bytes: u64 = leaders().map(|held| held.blocks_bytes).sum();
    // Data shrinks on its way from memory into a block, so its size must not refuse a backup for lack of room.
    let memory_bytes: u64 = leaders().filter(|held| held.head_facts > 0).map(|held| held.head_bytes).sum();

    let (looked_at, own, was_used) = (directory.clone(), cluster.clone(), last.is_some());
    let is_new = blocking(move || {
        // The directory of earlier backups is empty or missing while its share is not mounted.
        if was_used {
            looked_at.author(&own)?;
        }
        looked_at.check_for(&own)?;
        let is_new = looked_at.bucket().is_none() && !looked_at.root().exists();
        // Only the last folder: a missing parent is a typo, or a share that is not mounted.
        if is_new {
            fs::create_dir(looked_at.root()).map_err(BackupError::io("create", looked_at.root()))?;
        }
        Ok(is_new)
    });
    let is_new = is_new.await.map_err(|error| error.on_node(&to, &node))?;
    let shared = check_shared(context, &directory).await;
    let (name, level) = (node.clone(), meta.level);
    let claimed = blocking(move || {
        let checked = shared.and_then(|()| {
            let missing_bytes = match directory.free_bytes() {
                Some(free) => bytes.saturating_sub(Stored::list(&directory)?.bytes()).saturating_sub(free),
                None => 0,
            };
            match missing_bytes {
                0 if is_dry_run => Ok(()),
                0 => directory.claim(&cluster, level),
                missing_bytes => Err(BackupError::Full { directory: directory.name(), node: name, missing_bytes }),
            }
        });
        if is_new && (is_dry_run || checked.is_err()) {
            // Only an empty directory goes, and one that stays does no harm.
            drop(fs::remove_dir(directory.root()));
        }
        checked
    });
    claimed.await.map_err(|error| error.on_node(&to, &node))?;
    Ok((TaskKind::Backup { to, every_ms: wish.every_ms, keep_ms: wish.keep_ms }, bytes + memory_bytes))
}

/// Has all nodes try the cluster's folder in the object store, and makes it the cluster's. Returns its name.
pub(crate) async fn claim_tier(context: &NodeContext) -> Result<String, BackupError> {
    let meta = context.meta();
    if meta.level < Level::THIRD {
        return Err(BackupError::BucketAboveCluster);
    }
    let home = context.home().ok_or(BackupError::NoTierStore)?;
    let folder = home.child(&meta.cluster)?;
    let claim = async {
        let (checked, cluster, was_used) =
            (folder.clone(), meta.cluster.clone(), meta.tier.folder == Some(folder.name()));
        blocking(move || {
            // A new marker in a store that lacks its volume would make every object count as lost.
            if was_used {
                checked.author(&cluster)?;
            }
            if home.bucket().is_none() {
                fs::read_dir(home.root()).map_err(BackupError::io("list", home.root()))?;
            }
            checked.check_for(&cluster)
        })
        .await?;
        check_shared(context, &folder).await?;
        let claimed = folder.clone();
        blocking(move || claimed.claim(&meta.cluster, meta.level).map(|()| claimed.name())).await
    };
    claim.await.map_err(|error| error.on_node(&folder.name(), &context.config.node_name))
}

/// Pins the objects that a restore borrows. The new cluster gets a tier if the old one had one.
async fn borrow_objects(
    context: &NodeContext,
    directory: Directory,
    point: &Point,
    old: &Tier,
) -> Result<Tier, BackupError> {
    let is_wanted = old.is_enabled && context.home().is_some() && !context.meta().tier.is_enabled;
    let folder = if is_wanted { Some(claim_tier(context).await?) } else { None };
    let (backup, cluster) = (point.base.clone(), context.cluster_id());
    Ok(Tier { folder, pinned: blocking(move || directory.borrow(&backup, &cluster)).await?, ..Tier::default() })
}

/// Checks that each node that answers sees a new file in the directory. One that is down leads no shard, and copies nothing.
async fn check_shared(context: &NodeContext, directory: &Directory) -> Result<(), BackupError> {
    let (written, removed) = (directory.clone(), directory.clone());
    let path = blocking(move || written.write_probe()).await?;
    let answered = ask_all(context, directory, Step::Probe { file: path.display().to_string() }).await;
    blocking(move || removed.remove(&path)).await.and(answered)
}

/// Fails with the first node that answers and refuses a step.
async fn ask_all(context: &NodeContext, directory: &Directory, step: Step) -> Result<(), BackupError> {
    let (meta, live) = (context.meta(), context.live());
    let nodes: Vec<_> =
        meta.nodes.values().filter(|node| live.contains_key(&node.id) && !meta.is_drained(node.id)).collect();
    let timeout = directory.bucket().map_or(PROBE_PATIENCE, |_| BUCKET_PROBE_TIMEOUT);
    let answers = join_all(nodes.iter().map(|node| ask(context, node.id, step.clone(), Some(timeout)))).await;
    match nodes.iter().zip(answers).find(|(_, answer)| matches!(answer, Err(BackupError::Remote { .. }))) {
        Some((node, Err(error))) if directory.bucket().is_some() => {
            Err(BackupError::Remote { reason: format!("node {}: {error}", node.name) })
        }
        Some((node, _)) => Err(BackupError::NotShared { directory: directory.name(), node: node.name.clone() }),
        None => Ok(()),
    }
}

pub(crate) async fn plan_verify(
    context: &NodeContext,
    from: Option<&str>,
    backup: Option<String>,
) -> Result<TaskKind, BackupError> {
    let directory = directory_of(context, from).await?;
    blocking(move || {
        let listing = directory.list()?;
        if listing.backups.is_empty() && listing.unreadable.is_empty() {
            return Err(BackupError::Empty { directory: listing.directory });
        }
        Ok(TaskKind::Verify { backup: backup.map(|name| listing.find(&name)).transpose()?, from: listing.directory })
    })
    .await
}

/// A restore that has passed its checks.
pub(crate) struct PlannedRestore {
    pub(crate) task: Task,
    pub(crate) deletions: LaterDeletions,
    pub(crate) bytes: u64,
    pub(crate) tables: Vec<u8>,
    pub(crate) nodes: Vec<Vec<u64>>,
}

/// `books` are the ledgers of all nodes, by name; none for a request that is repeated.
pub(crate) async fn plan_restore(
    context: &NodeContext,
    wish: &RestoreWish,
    books: &[(String, Result<proto::LedgerReply, PeerError>)],
    is_dry_run: bool,
) -> Result<PlannedRestore, BackupError> {
    // The new cluster's tier may have made backups already.
    let (named, home, own) = (allowed_directory(context, Some(&wish.from))?, context.home(), context.cluster_id());
    let directory = blocking(move || named.or_only_child(home.as_ref(), Some(&own))).await?;
    let meta = context.meta();
    for (node, reply) in books {
        let reply = reply.as_ref().map_err(|_| BackupError::Silent { node: node.clone() })?;
        // The nodes write their own telemetry from the first second on, and note the usage of every query.
        let is_data = |row: &&proto::BooksRow| {
            row.applied > 0 && row.tenant != context.config.own_tenant && !is_companion(&row.tenant)
        };
        if let Some(row) = reply.replicas.iter().flat_map(|replica| &replica.rows).find(is_data) {
            return Err(BackupError::HasData { cluster: meta.cluster.clone(), tenant: row.tenant.clone() });
        }
    }
    let allows_missing = wish.allows_missing && meta.level >= Level::THIRD;
    let (read, level, wish) = (directory.clone(), meta.level, wish.clone());
    let (point, mut tables, mut problems, deletions) = blocking(move || {
        let CheckedPoint { point, mut tables, missing, warnings } = Point::choose(&read, &wish, level)?;
        let mut deletions = point.repeat_deletions(&mut tables.state, &wish.skip_deletions)?;
        deletions.warnings.extend(warnings);
        Ok((point, tables, missing, deletions))
    })
    .await?;
    let (from, backup) = (directory.name(), point.base.id.clone());
    // The tables of a lower level have no locks and no selectors: a deleted tenant would return, and a token read all.
    let has_locks = tables.state.tenant_deletions.locks().next().is_some();
    if (has_locks || !tables.state.rights.selectors.is_empty()) && level < Level::FOURTH {
        return Err(BackupError::AboveCluster { backup, level: Level::FOURTH.number(), cluster: level });
    }
    if (!problems.is_empty() || deletions.has_traces()) && level < Level::THIRD {
        return Err(BackupError::AboveCluster { backup, level: Level::THIRD.number(), cluster: level });
    }
    problems.truncate(MISSING_MAX);
    let behind = point.is_behind().then(|| (backup.clone(), point.base.time_ms));
    let outcome = Outcome { backup: behind, problems, ..Outcome::default() };
    tables.state.restore_allows_missing = allows_missing;
    tables.state.restore_route = (level >= Level::FOURTH).then(|| point.route());
    if allows_missing || level >= Level::FOURTH {
        // The export of a lower level lacks these fields.
        tables.state.level = level;
    }
    ask_all(context, &directory, Step::Look { from: from.clone(), backup: backup.clone() }).await?;
    let old = std::mem::take(&mut tables.state.tier);
    if !is_dry_run && point.base.level >= Level::THIRD.number() {
        tables.state.tier = borrow_objects(context, directory, &point, &old).await?;
        tables.state.level = level;
    }
    let shards = tables.state.slots.len();
    let nodes = place(&meta, shards, policy_of(context, &meta).replication_factor);
    let kind = TaskKind::Restore { from, backup, at_ms: point.at_ms, shards: shards as u32 };
    Ok(PlannedRestore {
        task: Task { kind, outcome },
        deletions,
        bytes: point.base.bytes,
        tables: encode_export(&tables),
        nodes,
    })
}

/// Nodes for each shard: in zones of their own as far as there are some, and else those with the fewest replicas.
fn place(meta: &MetaState, shards: usize, copies: usize) -> Vec<Vec<u64>> {
    let staying = meta.nodes.keys().filter(|node| !meta.retiring.contains(node));
    let mut held: BTreeMap<u64, usize> = staying.map(|node| (*node, 0)).collect();
    let mut place_one = |_| {
        let mut chosen: Vec<u64> = Vec::new();
        while chosen.len() < copies {
            let in_zone = |node: u64| chosen.iter().filter(|other| meta.zone_of(**other) == meta.zone_of(node)).count();
            let free = held.iter_mut().filter(|(node, _)| !chosen.contains(node));
            let Some((node, count)) = free.min_by_key(|(node, count)| (in_zone(**node), **count)) else { break };
            *count += 1;
            chosen.push(*node);
        }
        chosen
    };
    (0..shards).map(&mut place_one).collect()
}
