//! Takes the tier's folder over from another cluster with the same id, and keeps that cluster's objects.

use std::collections::BTreeSet;

use tracing::info;
use trine_store::objects::Object;

use super::steps::{Step, ask};
use super::sweep::{Report, name_of};
use crate::backup::BackupError;
use crate::backup_jobs::blocking;
use crate::context::NodeContext;
use crate::meta::Tier;

/// Pins all objects that no replica of this cluster names. Returns the highest round of both clusters.
pub(crate) async fn take_over_objects(context: &NodeContext, folder: &str) -> Result<u64, BackupError> {
    let (meta, live) = (context.meta(), context.live());
    let mut own = BTreeSet::new();
    for (&shard, record) in &meta.shards {
        for held in record.replicas.iter().filter(|held| live.contains_key(&held.node)) {
            // A silent replica only makes the pin larger.
            let step = Step::Report { shard, replica: held.replica, round: 0 };
            let report: Report = ask(context, held.node, &step).await.unwrap_or_default();
            own.extend(report.paths.iter().map(|path| name_of(path).to_owned()));
        }
    }
    let folder = context.directory(folder)?;
    blocking(move || {
        folder.check_present()?;
        let mut keys = BTreeSet::from_iter(folder.list_objects()?.into_iter().map(|(key, _)| key));
        keys.retain(|key| Object::round_of(key).is_some() && !own.contains(name_of(key)));
        if !keys.is_empty() {
            let pin = format!("copy-{:08x}", rand::random::<u32>());
            info!(pin, objects = keys.len(), "pinning the objects that the other cluster may have uploaded");
            folder.write_pin(&pin, keys)?;
        }
        let records = folder.records()?;
        let mut foreign = records.iter().filter(|record| !meta.tier.records.contains(record));
        foreign.try_for_each(|record| folder.remove_durably(&folder.record_path(record)))?;
        // The other cluster's notes say nothing about this one.
        folder.write_notes(&Default::default())?;
        Ok(records.iter().filter_map(|record| Tier::round_of(record)).max().unwrap_or(0))
    })
    .await
}
