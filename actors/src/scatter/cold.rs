//! Fragments over cold blocks. During an outage they answer from local data, and name the times that they lack (P4).

use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::cold::with_reader;
use trine_query::completeness::Fetched;
use trine_query::fragment::{FragmentLimits, Language, Sink};
use trine_query::slots::Turn;
use trine_query::{Result, run_fragment};
use trine_query::{logql, promql};
use trine_store::model::Signal;
use trine_store::shard::ShardView;

use super::Reply;
use super::inline::Work;
use crate::backup::time_text;
use crate::shard::cold::{Failure, QueryReader};
use crate::shard::unit_of;

/// The bucket's part in an answer.
#[derive(Debug, Default)]
pub(super) struct ColdPart {
    fetched: Fetched,
    /// The data that each shard lacks.
    missing: BTreeMap<u32, String>,
    /// An outage has ended the fragment after its first frame.
    broken: Option<String>,
}

impl ColdPart {
    /// Completes the last replies of a fragment.
    pub(super) fn add_to(mut self, mut done: Vec<Result<Reply>>) -> Vec<Result<Reply>> {
        if let Some(reason) = self.broken {
            return vec![Ok(Reply::Damage { hopeless: true, reason })];
        }
        for reply in &mut done {
            if let Ok(Reply::Done { shard, incomplete, fetched, .. }) = reply {
                *fetched = std::mem::take(&mut self.fetched);
                *incomplete =
                    incomplete.take().into_iter().chain(self.missing.remove(shard)).reduce(|a, b| a + "; " + &b);
            }
        }
        done
    }
}

/// Frames are held back up to this size, so that the fragment can begin again.
pub(super) const HELD_BYTES_MAX: usize = 1 << 20;

/// Runs a fragment on this thread. With a `known_outage`, it does not try the bucket.
pub(super) fn run(
    work: &Work,
    turn: Arc<Turn>,
    bytes_max: u64,
    known_outage: Option<String>,
    sink: &mut Sink<'_>,
) -> Result<ColdPart> {
    let (fragment, tenant, views, limits) = work;
    if let Some(reason) = known_outage {
        return run_local(work, &reason, sink);
    }
    // A failed thread cancels the others, which must not end the second try.
    let limits = &FragmentLimits { stop: limits.stop.child(), ..limits.clone() };
    let used_bytes = match fragment.language {
        Language::PromQl => promql::fragment::bucket_bytes(&fragment.payload),
        Language::LogQl => logql::fragment::bucket_bytes(&fragment.payload),
        Language::TraceQl => 0,
    };
    let reader = QueryReader::new(tenant.clone(), limits.stop.clone(), bytes_max, used_bytes, turn);
    let mut held = Vec::new();
    let mut bytes = 0;
    let ran = with_reader(Some(reader.clone()), || {
        run_fragment(fragment, tenant, views, limits, &mut |frame| {
            bytes += frame.len();
            held.push(frame);
            if bytes > HELD_BYTES_MAX { held.drain(..).try_for_each(&mut *sink) } else { Ok(()) }
        })
    });
    let part = match (ran, reader.take_failure()) {
        (Ok(()), _) => held.into_iter().try_for_each(sink).map(|()| ColdPart::default())?,
        (Err(_), Some(Failure::Outage(reason))) if bytes <= HELD_BYTES_MAX => run_local(work, &reason, sink)?,
        (Err(_), Some(Failure::Outage(reason))) => ColdPart { broken: Some(reason), ..ColdPart::default() },
        (Err(_), Some(Failure::Query(error))) | (Err(error), None) => return Err(error),
    };
    Ok(ColdPart { fetched: reader.fetched(), ..part })
}

fn run_local((fragment, tenant, views, limits): &Work, reason: &str, sink: &mut Sink<'_>) -> Result<ColdPart> {
    let local: Vec<_> = views.iter().map(|view| Arc::new(view.without_cold())).collect();
    run_fragment(fragment, tenant, &local, limits, sink)?;
    let signal = match fragment.language {
        Language::PromQl => Signal::Metrics,
        Language::LogQl => Signal::Logs,
        Language::TraceQl => Signal::Traces,
    };
    let missing = views.iter().filter_map(|view| {
        let [first, last] = cold_range(view, signal, tenant)?;
        Some((
            view.shard,
            format!(
                "its {} from {first} to {last} are in the bucket, which does not answer: {reason}",
                signal.as_str()
            ),
        ))
    });
    Ok(ColdPart { missing: missing.collect(), ..ColdPart::default() })
}

fn cold_range(view: &ShardView, signal: Signal, tenant: &str) -> Option<[String; 2]> {
    let own = view.cold_times(signal).into_values().flatten().filter(|(name, ..)| *name == tenant);
    let range = own.map(|(_, first, last)| [first, last]).reduce(|a, b| [a[0].min(b[0]), a[1].max(b[1])])?;
    Some(range.map(|time| time_text((time / unit_of(signal)).max(0) as u64)))
}
