//! Makes the report: reads its parameters, gathers reads and sizes, and lists the largest rows.
use futures::future::try_join_all;
use trine_protocol::text::plural::counted;
use trine_protocol::text::size;
use trine_protocol::usage::{UsageReport, UsageRow};
use trine_query::Result;
use trine_query::scatter::{Completeness, QueryContext};
use trine_query::stop::{Stop, off_thread};
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use super::commands::Offers;
use super::makers::Makers;
use super::measure::{Asker, Measured};
use super::reads::Reads;
use super::rows::{self, Names, Rows};
use super::sizes::Sizes;
use super::{DAY_MS, KEPT_MS, NS_PER_MS, answering};
use crate::decode::time::bad_parameter;
use crate::error::ApiError;
use crate::request::call::Call;
use crate::request::params::Params;
use crate::state::Api;
use crate::state::notes::HOUR_MS;
use crate::state::notes::table::Note;

const ROWS: usize = 100;
const ROWS_MAX: usize = 10_000;
/// Texts of all listed rows.
const TEXT_BYTES_MAX: usize = 16 << 20;
const READERS_MAX: usize = 10;

#[derive(Clone, Copy)]
struct Wanted {
    signal: Option<Signal>,
    only_unread: bool,
    limit: usize,
}

impl Wanted {
    fn read(params: &Params) -> std::result::Result<Self, ApiError> {
        let signal = |text: &str| {
            let found = Signal::ALL.into_iter().find(|signal| signal.as_str() == text);
            found.ok_or_else(|| bad_parameter("signal", "give metrics, logs or traces"))
        };
        let only_unread = match params.get("unread") {
            None | Some("false" | "0") => false,
            Some("true" | "1") => true,
            Some(_) => return Err(bad_parameter("unread", "give true or false")),
        };
        let Ok(limit @ 1..=ROWS_MAX) = params.get("limit").map_or(Ok(ROWS), str::parse::<usize>) else {
            return Err(bad_parameter("limit", format!("give a number from 1 to {ROWS_MAX}")));
        };
        Ok(Self { signal: params.get("signal").map(signal).transpose()?, only_unread, limit })
    }
}

/// Answers the question in the parameters of a call.
pub(crate) async fn report(
    call: &Call,
    ctx: &QueryContext,
) -> std::result::Result<(UsageReport, Completeness), ApiError> {
    let wanted = Wanted::read(&call.params)?;
    call.list("usage", "usage").run(Box::pin(make(&call.api, ctx, wanted))).await
}

async fn make(api: &Api, ctx: &QueryContext, wanted: Wanted) -> Result<(UsageReport, Completeness)> {
    let (reads, sizes, kept, rules) = tokio::join!(
        Reads::gather(api, ctx, KEPT_MS),
        sizes(api, &ctx.tenant),
        kept(api, &ctx.tenant),
        api.rules().states(&ctx.tenant)
    );
    let makers = Makers::new(&api.usage().processors(&ctx.tenant), &rules.groups);
    drop(rules);
    let (reads, all_per_day) = (reads?, sizes.iter().map(|(_, sizes)| sizes.bytes_per_day).sum::<f64>());
    let asker = Asker { scatter: &answering(api, &reads.completeness), ctx };
    let asks: Vec<_> = sizes
        .into_iter()
        .filter(|(signal, _)| wanted.signal.is_none_or(|wanted| wanted == *signal))
        .map(|(signal, sizes)| asker.measure(signal, sizes))
        .collect();
    let mut signals = try_join_all(asks).await?;
    let (mut names, mut newest) = (Names::new(), None);
    if let Some(metrics) = signals.first_mut().filter(|first| first.signal == Signal::Metrics) {
        names = rows::names(asker, &reads.table.notes, metrics.sizes.whole, &mut metrics.held).await;
        metrics.weigh_by_blocks(&api.usage().metric_weights(&ctx.tenant).await);
        newest = metrics.sizes.windows.first().copied();
    }
    let (mut report, completeness) = heading(api, ctx, &reads, &signals);
    report.warnings.extend(kept);
    let (offers, stop, notes) =
        (Offers::new(api, &ctx.tenant, &reads.table.notes, makers), Stop::at(ctx.deadline), reads.table.notes);
    let _cancel = stop.on_drop();
    let listing = Listing { wanted, offers: offers.clone(), names, all_per_day, stop };
    (report.rows, report.more_rows) = off_thread(ctx, move || listing.list(signals, &notes)).await?;
    if let Some(window) = newest {
        offers.add_demotions(asker, window, &mut report.rows).await;
    }
    Ok((report, completeness))
}

async fn sizes(api: &Api, tenant: &str) -> [(Signal, Sizes); 3] {
    let (blocks, ledger) = tokio::join!(api.usage().block_shares(tenant), api.ledger_rows());
    Signal::ALL.map(|signal| {
        let row = ledger.iter().find(|row| row.tenant == tenant && row.signal == signal.as_str());
        let times_ms = (api.started_ns() / NS_PER_MS, api.now_ms());
        (signal, Sizes::new(signal, &blocks, row.map_or(0, |row| row.in_heads), times_ms))
    })
}

/// Tells the bytes of the tenant's kept copies.
async fn kept(api: &Api, tenant: &str) -> Option<String> {
    api.savings().of(tenant).filter(|savings| savings.has_kept)?;
    let [_, lines, spans] = sizes(api, &Companion::Kept.of(tenant)).await.map(|(_, sizes)| sizes.bytes as u64);
    let amounts = format!("about {} of spans and {} of lines", size::short(spans), size::short(lines));
    (lines + spans > 0)
        .then(|| format!("the rows leave out the kept copies, which have {amounts}; see `trine keep list`"))
}

/// Tells of signals that have less than a day of data.
fn extrapolation(signals: &[Measured]) -> Option<String> {
    let young: Vec<_> = signals.iter().filter(|one| one.sizes.bytes > 0.0 && one.sizes.length_ms < DAY_MS).collect();
    let length_ms = young.iter().map(|one| one.sizes.length_ms).max()?;
    let hours = counted(length_ms.unsigned_abs().div_ceil(HOUR_MS.unsigned_abs()), "hour[s]");
    let names = young.iter().map(|one| one.signal.as_str()).collect::<Vec<_>>().join(", ");
    Some(format!("bytes a day are extrapolated from {hours} of data or less, and may change a lot ({names})"))
}

/// The report without its rows.
fn heading(api: &Api, ctx: &QueryContext, reads: &Reads, signals: &[Measured]) -> (UsageReport, Completeness) {
    let mut completeness = reads.completeness.clone();
    signals.iter().for_each(|signal| completeness.add_all(signal.completeness.clone()));
    let mut warnings = [reads.doubts.clone(), completeness.warnings()].concat();
    if let losses @ 1.. = reads.table.losses_ms().count() {
        warnings.push(counted(losses, "sudden end[s] of a node may have lost up to an hour of its reads"));
    }
    warnings.extend(signals.iter().flat_map(|signal| signal.warnings.clone()));
    warnings.extend(extrapolation(signals));
    let report = UsageReport {
        tenant: ctx.tenant.to_string(),
        now_ms: api.now_ms(),
        observed_ms: reads.observed_ms,
        overflowed: reads.table.overflow_ms > 0,
        bytes: signals.iter().map(|signal| signal.sizes.bytes.round() as u64).sum(),
        bytes_per_day: signals.iter().map(|signal| signal.sizes.bytes_per_day.round() as u64).sum(),
        warnings,
        ..UsageReport::default()
    };
    (report, completeness)
}

struct Listing {
    wanted: Wanted,
    offers: Offers,
    names: Names,
    /// Bytes a day of all signals.
    all_per_day: f64,
    stop: Stop,
}

impl Listing {
    /// Returns the largest rows, and the number of the others.
    fn list(&self, mut signals: Vec<Measured>, notes: &[Note]) -> Result<(Vec<UsageRow>, u64)> {
        let mut rows = Rows::default();
        signals.iter_mut().try_for_each(|signal| rows.add(signal, notes, &self.names, &self.stop))?;
        rows.all.retain(|row| !self.wanted.only_unread || row.read_by.is_empty());
        rows.all.sort_by(|a, b| b.bytes_per_day.total_cmp(&a.bytes_per_day));
        let (mut listed, mut text_bytes) = (Vec::new(), 0);
        for row in rows.all.iter().take(self.wanted.limit) {
            self.stop.check()?;
            let tally = rows.readers(row);
            let (readers, query) = (tally.latest(READERS_MAX), row.subject.query());
            let (command, effect) = self.offers.of(&row.subject, !readers.is_empty());
            text_bytes += 2 * query.len() + command.len() + readers.iter().map(|one| one.name.len()).sum::<usize>();
            if text_bytes > TEXT_BYTES_MAX {
                break;
            }
            listed.push(UsageRow {
                signal: row.signal.as_str().to_owned(),
                what: row.subject.words(),
                query,
                bytes: row.bytes.round() as u64,
                bytes_per_day: row.bytes_per_day.round() as u64,
                share: row.bytes_per_day / self.all_per_day.max(1.0),
                last_read_ms: readers.first().map(|reader| reader.last_read_ms),
                read_by: tally.words(),
                readers,
                command,
                effect,
            });
        }
        let more = (rows.all.len() - listed.len()) as u64;
        Ok((listed, more))
    }
}
