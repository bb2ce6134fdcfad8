//! `trine delete`: deletes series, log lines or traces, and lists and cancels such requests.
mod text;

use std::io::Read;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use reqwest::{Method, RequestBuilder};
use serde::de::DeserializeOwned;
use trine_protocol::deletions::{DeletionList, NewDeletion, Receipt};

use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::url::segment;
use crate::error::{Error, io};
use crate::moment::{Moment, now_ms};
use crate::out;
use crate::rules::node::Node;

const DELETIONS: &str = "/trine/v1/deletions";
const INPUT_BYTES_MAX: usize = 1 << 20;

const EXAMPLES: &str = "Examples:
  trine delete traces '{span.user=7}' --dry-run
  trine delete logs --file query.txt";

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
        DeleteCommand::List { json } => {
            let list: DeletionList = ask(&node, node.get(DELETIONS))?;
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
    let new = NewDeletion {
        start_ms: selection.start.map(|start| start.resolve(now_ms)),
        end_ms: selection.end.map(|end| end.resolve(now_ms)),
        dry_run: selection.dry_run,
        force: selection.force,
        ..deletion_of(signal, &selection.text()?)
    };
    let receipt: Receipt = {
        let _spinner = out::spinner(if new.dry_run { "counting" } else { "deleting" });
        ask(node, node.request(Method::POST, DELETIONS).json(&new))?
    };
    out::document(selection.json, &receipt, || text::receipt(&receipt))?;
    if receipt.amount.is_empty() && !new.dry_run {
        let advice = "check the query, the times and --tenant, or see `trine delete list`";
        return Err(Error::Query(format!("nothing matches, so nothing was deleted; {advice}")));
    }
    Ok(())
}

fn ask<T: DeserializeOwned>(node: &Node, request: RequestBuilder) -> Result<T, Error> {
    let too_old = || Error::Query("`trine delete` needs a release after 0.2.0 on the node; check --url".to_owned());
    let answer = block_on(node.find(request))?.ok_or_else(too_old)?;
    serde_json::from_str(&answer).map_err(|error| node.unexpected(error))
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
