//! `trine import`: files of an export, Prometheus' blocks, and the data of running systems, as ordinary writes.
//!
//! Each reader hands its facts to the [`intake`]. [`files`] drives the readers of each [`kind`] of file, and [`live`] those of
//! [`loki`], [`tempo`] and [`prometheus`]. [`blocks`] plans the import of a bucket or a folder of blocks.
mod array;
mod block;
mod blocks;
mod chunk;
mod deleted;
mod file;
mod files;
mod input;
mod intake;
mod kind;
mod lines;
mod live;
mod logs;
mod loki;
#[cfg(test)]
pub(crate) mod mutation;
mod openmetrics;
mod pace;
mod prometheus;
mod retention;
mod sender;
mod shadowed;
mod tally;
mod tempo;
mod traces;
mod upload;

use std::io::{IsTerminal, stdout};
use std::path::PathBuf;

use clap::{ArgGroup, Args};

use self::blocks::{Bucket, Folders, Import};
use self::input::Found;
use self::live::flags::FromFlags;
use self::loki::Loki;
use self::prometheus::Prometheus;
use self::tempo::Tempo;
use crate::client::connection::note_tenant_of_environment;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::transfer::{Range, Resume};

const IMPORT_EXAMPLES: &str = "Examples:
  trine import ./team-a --tenant team-a  # the files of an export
  trine import prometheus/snapshots/NAME --dry-run
  trine import prometheus/snapshots/NAME --since 30d
  trine import week.om.gz shop.jsonl --rate 20000
  trine import --from-loki http://loki:3100 --start -30d
  trine import --from-tempo http://tempo:3200 --start -7d
  trine import --from-prometheus http://mimir:8080/prometheus --start -30d \\
    --from-tenant team-a --tenant team-a
  trine import --from-prometheus http://vmselect:8481/select/0/prometheus \\
    --start -30d
  trine import s3://mimir/team-a --object-store endpoint=http://minio:9000

The command reads OpenMetrics text, log lines in JSON, traces in OTLP's protobuf, and Prometheus' blocks. Files may \
be compressed with gzip or zstd. An interrupted import continues when you run the command again. A second import \
adds nothing.

The exit status is 1 if the import was refused or some data is missing.";

#[derive(Debug, Args)]
#[command(after_help = IMPORT_EXAMPLES, group = ArgGroup::new("input").required(true))]
#[command(
    override_usage = "trine import [OPTIONS] <PATH>...\n       trine import [OPTIONS] --from-<SYSTEM> <URL> --start <START>"
)]
pub struct ImportFlags {
    /// Files and directories to read, or a bucket with blocks: `s3://`, `gs://` or `az://`.
    #[arg(group = "input", value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to [default: the tenant of requests that name none].
    #[arg(long, env = "TRINE_TENANT", help_heading = CONNECTION)]
    pub(crate) tenant: Option<String>,
    /// Leave out data before this time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Option<Moment>,
    /// Leave out data after this time.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// PromQL selectors, or one LogQL query or TraceQL search. Selects blocks by their external labels [default: everything].
    #[arg(long = "match", value_name = "SELECTOR")]
    pub(crate) selectors: Vec<String>,
    /// External label to leave out, such as `replica`. Repeatable.
    #[arg(long = "drop-label", value_name = "NAME", conflicts_with_all = ["from_loki", "from_tempo"])]
    pub(crate) drop_labels: Vec<String>,
    /// External label of --from-prometheus to add. Repeatable.
    #[arg(long = "keep-label", value_name = "NAME", conflicts_with_all = ["paths", "from_loki", "from_tempo"])]
    pub(crate) keep_labels: Vec<String>,
    /// Access to the bucket, with a key of `[object_store]`. Repeatable.
    #[arg(long, value_name = "KEY=VALUE", conflicts_with_all = ["from_prometheus", "from_loki", "from_tempo"])]
    pub(crate) object_store: Vec<String>,
    /// Directory for files that are fetched from a bucket [default: $TMPDIR, or else /tmp, or else the working directory].
    #[arg(long, value_name = "DIR", conflicts_with_all = ["from_prometheus", "from_loki", "from_tempo"])]
    pub(crate) temp_dir: Option<PathBuf>,
    /// Read and check all data, show the counts, and send nothing. Needs no cluster.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Max samples, lines or spans to send in a second [default: the rate that the cluster takes beside its other work].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Do not pause between requests for the cluster's other clients.
    #[arg(long, conflicts_with = "rate")]
    pub(crate) full_speed: bool,
    /// In the final counts, join days without data into one row [default: only at a terminal].
    #[arg(long)]
    fold_empty_days: bool,
    #[command(flatten)]
    pub(crate) resume: Resume,
    #[command(flatten)]
    pub(crate) from: FromFlags,
}

impl ImportFlags {
    /// Scripts expect a row for each day.
    fn folds_days(&self) -> bool {
        self.fold_empty_days || stdout().is_terminal()
    }
}

pub fn run(flags: &ImportFlags) -> Result<(), Error> {
    let now_ms = now_ms();
    let range = Range {
        start_ms: flags.start.map_or(i64::MIN, |start| start.resolve(now_ms)),
        end_ms: flags.end.map_or(i64::MAX, |end| end.resolve(now_ms)),
    };
    if range.end_ms < range.start_ms {
        return Err(Error::Usage("--end is before --start".into()));
    }
    match &flags.from {
        FromFlags { from_loki: Some(url), .. } => live::run::<Loki>(flags, ("--from-loki", url), range, now_ms),
        FromFlags { from_tempo: Some(url), .. } => live::run::<Tempo>(flags, ("--from-tempo", url), range, now_ms),
        FromFlags { from_prometheus: Some(url), .. } => {
            live::run::<Prometheus>(flags, ("--from-prometheus", url), range, now_ms)
        }
        _ => run_paths(flags, range, now_ms),
    }
}

/// Imports files and blocks. Both are checked before either is sent.
fn run_paths(flags: &ImportFlags, range: Range, now_ms: i64) -> Result<(), Error> {
    let paths: Vec<PathBuf> = flags.paths.iter().map(|path| input::local(path)).collect();
    let url = paths.iter().filter(|path| !path.exists()).filter_map(|path| path.to_str()).find(|it| it.contains("://"));
    let Found { files, blocks } = match url {
        Some(_) if paths.len() > 1 => return Err(Error::Usage("a bucket must be the only PATH of an import".into())),
        Some(_) => Found::default(),
        None if !flags.object_store.is_empty() => {
            return Err(Error::Usage("the settings of --object-store do not apply to files".into()));
        }
        None => input::find(&paths)?,
    };
    if let Some(file) = files.first().filter(|_| !flags.selectors.is_empty() || !flags.drop_labels.is_empty()) {
        return Err(Error::Usage(format!("--match and --drop-label do not apply to files, such as {}", file.name())));
    }
    if !flags.dry_run {
        note_tenant_of_environment(flags.tenant.as_deref())?;
    }
    let blocks = match url {
        Some(url) => Some(Import::new(flags, Box::new(Bucket::new(url, flags)?), range, now_ms)?),
        None if blocks.is_empty() => None,
        None => Some(Import::new(flags, Box::new(Folders::new(blocks)), range, now_ms)?),
    };
    let blocks = blocks.filter(|blocks| !blocks.is_empty());
    if files.is_empty() {
        let nothing = || Error::Import("there is nothing to import, because all blocks are skipped".into());
        return blocks.ok_or_else(nothing)?.run(flags);
    }
    let tally = files::run(flags, &files, range, now_ms)?;
    blocks.map_or(Ok(()), |blocks| blocks.run(flags))?;
    tally.complete(if flags.dry_run {
        "an import would lack the data that is listed as missing"
    } else {
        "the import lacks the data that is listed as missing; everything else is stored"
    })
}
