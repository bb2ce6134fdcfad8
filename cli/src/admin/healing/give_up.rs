//! `trine admin healing give-up`.
use clap::Args;
use trine_protocol::admin::{AdminLostBlock, AdminLostBlocks};
use trine_protocol::text::columns::listed;
use trine_protocol::text::plural::counted;

use crate::admin::Client;
use crate::error::Error;
use crate::out;
use crate::transfer::time_text;

#[derive(Debug, Args)]
pub(super) struct GiveUpFlags {
    /// Only the blocks of this shard.
    #[arg(long)]
    shard: Option<u32>,
    /// Give the blocks up for good. Answers then lack their data without a warning.
    #[arg(long)]
    confirm: bool,
}

pub(super) async fn run(client: &Client, GiveUpFlags { shard, confirm }: GiveUpFlags, json: bool) -> Result<(), Error> {
    let request = client.post("/admin/v1/healing/give-up").query(&[("confirm", confirm)]).query(&[("shard", shard)]);
    let lost: AdminLostBlocks = client.call(request).await?;
    out::document(json, &lost, || table(&lost.blocks, confirm))?;
    match lost.blocks.iter().filter(|block| confirm && !block.given_up).count() {
        0 => Ok(()),
        left => Err(Error::Admin(format!(
            "kept {}, because the search for copies has not ended; start all nodes, see `trine admin healing`, and try again",
            counted(left, "block[s]")
        ))),
    }
}

fn table(blocks: &[AdminLostBlock], is_confirmed: bool) -> String {
    if blocks.is_empty() {
        return "no block is known to be lost\n".to_owned();
    }
    let mut rows = vec![["SHARD", "BLOCK", "ITEMS", "OLDEST", "NEWEST", "STATE", "TENANTS"].map(String::from).to_vec()];
    for block in blocks {
        let state = match (block.given_up, block.may_heal) {
            (true, _) => "given up",
            (false, true) => "may heal",
            (false, false) => "lost",
        };
        rows.push(vec![
            block.shard.to_string(),
            block.file.clone(),
            block.items.to_string(),
            time_text(block.start_ms),
            time_text(block.end_ms),
            state.to_owned(),
            block.tenants.join(", "),
        ]);
    }
    listed(&rows) + if is_confirmed { "" } else { "nothing was changed; --confirm gives up the lost blocks for good\n" }
}
