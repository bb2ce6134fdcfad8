//! `trine delete`: deletes series, log lines, traces or a tenant, and lists and cancels such requests.
mod tenant;
mod text;

use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use reqwest::Method;
use trine_protocol::deletions::{DeletionList, NewDeletion, Receipt};
use trine_store::limits::DeleteTraces;

use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::{Error, io};
use crate::moment::{Moment, now_ms};
use crate::out;

const DELETIONS: &str = "/trine/v1/deletions";
const INPUT_BYTES_MAX: usize = 1 << 20;
/// Parts that are removed at a time. They leave the tenant room for other requests.
const OPEN_PARTS_MAX: usize = 3;
const POLL: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "Examples:
  trine delete traces '{span.user=7}' --dry-run
  trine delete logs --file query.txt
  trine delete tenant team-a --dry-run";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DeleteFlags {
    #[command(flatten)]
    node: Connection,
    #[command(subcommand)]
    command: DeleteCommand,
}

#[derive(Debug, Subcommand)]
enum DeleteCommand {
    /// Delete series irrevocably.
    Metrics(Selection),
    /// Delete log lines.
    Logs(Selection),
    /// Delete whole traces, by TraceQL or ids.
    Traces(Selection),
    /// Delete a tenant with its data, rules, views and settings.
    Tenant(tenant::TenantFlags),
    /// List deleted tenants.
    Tenants {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// List deletions of logs and traces.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Bring hidden data back.
    Cancel {
        /// The deletion.
        id: String,
        /// Cancel although removal has begun.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
struct Selection {
    /// `-` reads standard input.
    #[arg(required_unless_present = "file", conflicts_with = "file")]
    query: Option<String>,
    /// File with the query.
    #[arg(long)]
    file: Option<PathBuf>,
    /// Earliest time [default: unlimited].
    #[arg(long, visible_alias = "since", value_name = "TIME", allow_hyphen_values = true)]
    start: Option<Moment>,
    /// Latest time.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    end: Option<Moment>,
    /// Only count the matches.
    #[arg(long)]
    dry_run: bool,
    /// Allow large amounts.
    #[arg(long)]
    force: bool,
    /// Also delete expired data, even if nothing else matches.
    #[arg(long)]
    expired: bool,
    /// Print the receipt as JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(flags: &DeleteFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    match &flags.command {
        DeleteCommand::Metrics(selection) => delete(&node, "metrics", selection),
        DeleteCommand::Logs(selection) => delete(&node, "logs", selection),
        DeleteCommand::Traces(selection) => delete(&node, "traces", selection),
        DeleteCommand::Tenant(flags) => tenant::run(&node, flags),
        DeleteCommand::Tenants { json } => tenant::list(&node, *json),
        DeleteCommand::List { json } => {
            let list: DeletionList = node.ask_new_route("delete", node.get(DELETIONS))?;
            out::document(*json, &list, || text::table(&list.deletions))
        }
        DeleteCommand::Cancel { id, force } => {
            let request = node.request(Method::DELETE, &format!("{DELETIONS}{}", segment(id)?));
            block_on(node.send(request.query(&[("force", force)])))?;
            let lost = if *force { "; data that was already removed does not come back" } else { "" };
            out::line(format_args!("cancelled deletion {id}{lost}"))
        }
    }
}

fn delete(node: &Node, signal: &str, selection: &Selection) -> Result<(), Error> {
    let now_ms = now_ms();
    let mut new = NewDeletion {
        start_ms: selection.start.map(|start| start.resolve(now_ms)),
        end_ms: selection.end.map(|end| end.resolve(now_ms)),
        dry_run: selection.dry_run,
        force: selection.force,
        in_parts: true,
        expired: selection.expired,
        ..deletion_of(signal, &selection.text()?)
    };
    if new.dry_run && signal != "metrics" && new.query.is_some() && new.start_ms.is_none() {
        out::note(format_args!("Without --since, the deletion rewrites all blocks of {signal}."))?;
    }
    let mut ids = std::mem::take(&mut new.trace_ids).into_iter();
    let (mut parts, mut same, mut has_deleted) = (Vec::new(), Vec::new(), false);
    loop {
        new.trace_ids = ids.by_ref().take(DeleteTraces::IDS_MAX).collect();
        let receipt: Receipt = {
            let _spinner = out::spinner(if new.dry_run { "counting" } else { "deleting" });
            wait_for_room(node, &parts)?;
            node.ask_new_route("delete", node.request(Method::POST, DELETIONS).json(&new))?
        };
        has_deleted |= receipt.copies.is_some();
        same.extend_from_slice(&receipt.same_requests);
        // The error below tells people of an empty receipt.
        if has_deleted || new.dry_run || selection.json || !ids.as_slice().is_empty() {
            let has_range = new.start_ms.or(new.end_ms).is_some();
            out::document(selection.json, &receipt, || text::receipt(&receipt, has_range))?;
        }
        if new.dry_run && !selection.json && receipt.is_empty() && ids.as_slice().is_empty() {
            node.empty_tenant()?.lines().skip(1).try_for_each(out::note)?;
        }
        // Deleted traces are hidden, so the same query finds the next ones.
        let has_more = receipt.has_more && !new.dry_run && !receipt.is_empty();
        if !has_more && ids.as_slice().is_empty() {
            break;
        }
        if has_more {
            // New traces must not keep the command running.
            new.end_ms = new.end_ms.or(Some(now_ms));
        }
        if receipt.cancel_until_ms.is_none() {
            parts.extend(receipt.id);
        }
    }
    if !has_deleted && !new.dry_run {
        let advice = match text::same_requests(&same) {
            Some(sentence) => format!("see `trine delete list`. {sentence}"),
            None => "check the query, the times and --tenant, or see `trine delete list`; expired data needs --expired"
                .to_owned(),
        };
        return Err(Error::Query(format!("nothing matches, so nothing was deleted; {advice}")));
    }
    Ok(())
}

/// Waits until the shards are done with most of these requests, which have no cancel window.
fn wait_for_room(node: &Node, parts: &[String]) -> Result<(), Error> {
    let mut open = parts.len();
    while open >= OPEN_PARTS_MAX {
        std::thread::sleep(POLL);
        let list: DeletionList = node.ask_new_route("delete", node.get(DELETIONS))?;
        let own = list.deletions.iter().filter(|deletion| parts.contains(&deletion.id));
        open = own.filter(|deletion| !matches!(deletion.state.as_str(), "erasing" | "removed")).count();
    }
    Ok(())
}

/// Reads a text without braces as a list of trace ids, because every TraceQL query has some.
fn deletion_of(signal: &str, text: &str) -> NewDeletion {
    let new = NewDeletion { signal: signal.to_owned(), ..NewDeletion::default() };
    if signal != "traces" || text.contains('{') {
        return NewDeletion { query: Some(text.to_owned()), ..new };
    }
    let ids = text.split(|c: char| c.is_whitespace() || ",;\"".contains(c)).filter(|id| !id.is_empty());
    NewDeletion { trace_ids: ids.map(str::to_owned).collect(), ..new }
}

impl Selection {
    fn text(&self) -> Result<String, Error> {
        match (&self.file, self.query.as_deref()) {
            (Some(path), _) => {
                let name = path.display().to_string();
                read(std::fs::File::open(path).map_err(io(format!("read {name}")))?, &name)
            }
            (None, None | Some("-")) => read(std::io::stdin(), "standard input"),
            (None, Some(query)) => Ok(query.to_owned()),
        }
    }
}

/// Reads a text as editors save it.
fn read(input: impl Read, name: &str) -> Result<String, Error> {
    let mut bytes = Vec::new();
    input.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(io(format!("read {name}")))?;
    if bytes.len() > INPUT_BYTES_MAX {
        return Err(Error::Query(format!("{name} has more than 1 MiB; it should have one query, or trace ids")));
    }
    let text = trine_query::go::yaml::decode(bytes)
        .map_err(|_| Error::Query(format!("{name} is neither UTF-8 nor UTF-16; save it as UTF-8")))?;
    Ok(text.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_read_as_editors_save_it() {
        for bytes in [&b"{\n}"[..], b"\xef\xbb\xbf{\r\n} \r\n", b"\xff\xfe{\0\r\0\n\0}\0"] {
            assert_eq!(read(bytes, "a").unwrap(), "{\n}");
        }
        assert!(read(&b"{\xe9}"[..], "a").unwrap_err().to_string().contains("save it as UTF-8"));
        assert!(read(std::io::repeat(b'1'), "a").unwrap_err().to_string().contains("more than 1 MiB"));
    }

    #[test]
    fn only_traces_have_lists_of_ids() {
        assert_eq!(deletion_of("traces", "a1, b2\n\n\"c3\";").trace_ids, ["a1", "b2", "c3"]);
        for (signal, text) in [("traces", "({ .a = 1 })"), ("metrics", "a1")] {
            let new = deletion_of(signal, text);
            assert_eq!((new.query.as_deref(), new.trace_ids.len()), (Some(text), 0));
        }
    }
}
