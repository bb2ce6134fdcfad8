//! `trine admin export-metadata` and `recover-metadata`.
use std::path::Path;
use std::time::Duration;

use trine_actors::reconciler::recover::{Plan, read_plan, recover_metadata};

use super::super::out;
use super::Client;
use crate::cli::RecoverMetadataFlags;
use crate::error::{Error, io};

pub(super) async fn export(client: &Client, to: &Path) -> Result<(), Error> {
    let url = format!("{}/admin/v1/metadata/export", client.url);
    let bytes = client.send(client.http.get(url).timeout(Duration::from_secs(30))).await?;
    // What does not decode must not replace a backup that does.
    let plan = Plan::of_export(&bytes)
        .map_err(|e| Error::Admin(format!("{} did not return a valid export: {e}", client.url)))?;
    let mut temporary = to.as_os_str().to_owned();
    temporary.push(".new");
    let temporary = Path::new(&temporary);
    std::fs::write(temporary, &bytes).map_err(io(format!("write {}", temporary.display())))?;
    std::fs::File::open(temporary).and_then(|f| f.sync_all()).map_err(io(format!("sync {}", temporary.display())))?;
    std::fs::rename(temporary, to).map_err(io(format!("replace {}", to.display())))?;
    out::line(format_args!("{}: {} bytes; {plan}", to.display(), bytes.len()))
}

pub(super) async fn recover(flags: &RecoverMetadataFlags) -> Result<(), Error> {
    let admin = |e: trine_actors::Error| Error::Admin(crate::error::chain(&e));
    let plan = read_plan(&flags.data_dir, flags.from.as_deref()).await.map_err(admin)?;
    out::line(&plan)?;
    let own = match &flags.from {
        Some(_) => read_plan(&flags.data_dir, None).await.ok(),
        None => None,
    };
    if let Some(warning) = own.as_ref().and_then(|own| plan.is_older_than(own)) {
        if !flags.take_older {
            return Err(Error::Admin(format!(
                "{warning}; no changes made. Omit --from to use the node's own copy, or add --take-older to use this export"
            )));
        }
        out::line(format_args!("warning: {warning}"))?;
    }
    let Some(confirmed) = &flags.confirm_cluster else {
        return out::line(format_args!(
            "no changes made. If a majority of the metadata's replicas is lost for good, and all nodes of the cluster are \
             stopped, run the command again with --confirm-cluster {}",
            plan.cluster()
        ));
    };
    recover_metadata(&flags.data_dir, plan, confirmed).await.map_err(admin)?;
    out::line(format_args!(
        "done: {} now has the only copy of the metadata. Start this node first. Start the other survivors once it is the \
         metadata leader (see `trine admin status`). Then run `trine admin recover-shard all`. The node's previous \
         metadata is in its quarantine",
        flags.data_dir.display()
    ))
}
