//! Fragments that are over before another thread would have begun with them.
//!
//! The samples of a few series are read in a fraction of the time that two changes of thread take, and so are short lists
//! of names. If the disk is needed, the thread that serves the request gives its other work away meanwhile.
use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use tokio::runtime::{Handle, RuntimeFlavor};
use trine_query::fragment::{Fragment, FragmentLimits};
use trine_query::promql::Cost;
use trine_query::slots::Slot;
use trine_query::{Error, Result, run_fragment};
use trine_store::shard::ShardView;
use trine_store::tsdb::without_waiting;

/// Highest [`Cost::work`] of a fragment that runs here. It also limits the samples, because an estimate may be wrong.
const WORK_MAX: u64 = 128 << 10;
/// Work for one of the 128 units after which tokio gives other tasks a turn. A rule group runs many fragments in a row.
const WORK_PER_UNIT: u64 = WORK_MAX / 128;

/// A fragment with its tenant, views and limits.
pub(super) type Work = (Fragment, Arc<str>, Vec<Arc<ShardView>>, FragmentLimits);
/// The outcome of a fragment, and its frames, which are charged until they are dropped.
type Ran = (Result<()>, Vec<Bytes>);

/// Whether [`run`] may be called on this thread.
pub(super) fn fits(cost: Cost) -> bool {
    cost.work <= WORK_MAX && (!cost.may_block() || Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Runs a fragment on this thread. `None` if it reads too much.
pub(super) async fn run(cost: Cost, slot: Slot, work: Arc<Work>) -> Option<Ran> {
    let ran = match at_once(cost, &work) {
        Some(ran) => {
            drop(slot);
            ran
        }
        None => {
            let waiting = move || {
                let _slot = slot;
                attempt(&work, WORK_MAX)
            };
            // This thread takes the new task next. So the query sees its deadline while a disk blocks the thread.
            tokio::spawn(async move { tokio::task::block_in_place(waiting) }).await.unwrap_or_else(|_| Some(panicked()))
        }
    };
    for _ in 0..cost.work / WORK_PER_UNIT {
        tokio::task::coop::consume_budget().await;
    }
    ran
}

/// Returns the outcome of [`attempt`], unless the fragment would hold up the thread.
fn at_once(cost: Cost, work: &Work) -> Option<Option<Ran>> {
    // Only a thread of the pool may wait for a bucket.
    let has_cold = || work.2.iter().any(|view| view.metrics.blocks.iter().any(|block| block.is_cold()));
    if cost.may_sort_long() {
        return has_cold().then_some(None);
    }
    match catch_unwind(AssertUnwindSafe(|| without_waiting(|| attempt(work, WORK_MAX)))) {
        // A runtime of one thread comes here only if the estimate saw no block. The pool takes over then.
        Ok(Some((Err(Error::Io(error)), _))) if error.kind() == ErrorKind::WouldBlock => {
            (!cost.may_block() || has_cold()).then_some(None)
        }
        Ok(ran) => Some(ran),
        Err(_) => Some(Some(panicked())),
    }
}

fn panicked() -> Ran {
    (Err(Error::Execution { message: "the query panicked".to_owned() }), Vec::new())
}

fn attempt((fragment, tenant, views, limits): &Work, samples_max: u64) -> Option<Ran> {
    let mut frames = Vec::new();
    let ran = run_fragment(fragment, tenant, views, &limits.trying(samples_max), &mut |frame| {
        frames.push(frame);
        Ok(())
    });
    (!matches!(ran, Err(Error::TooManySamples))).then_some((ran, frames))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prost::Message;
    use tokio::time::Instant;
    use trine_query::fragment::Language;
    use trine_query::memory::QueryMemory;
    use trine_query::promql::Demand;
    use trine_query::promql::fragment::{Lookup, LookupKind, MatcherMessage, Request, Select, VERSION};
    use trine_store::index::MatchOp;
    use trine_store::model::Labels;
    use trine_store::model::signal::key_hash;
    use trine_store::part::{MetricsPartBuilder, PartRef};
    use trine_store::tsdb::{Block, BlockSummary, HeadConfig, MetricsHead, MetricsView, seal_view};

    use super::*;

    /// Series `m{n="…"}`, each with as many samples as its number says.
    fn view(counts: &[i32]) -> Arc<ShardView> {
        let mut part = MetricsPartBuilder::new("t");
        for count in counts {
            let labels = Labels::from_pairs([("__name__", "m"), ("n", &count.to_string())]).unwrap();
            let series = part.series(key_hash("t", labels.as_bytes()), labels.as_bytes());
            part.floats(series, (0..*count).map(|t| (i64::from(t), 1)));
        }
        let bytes = part.finish();
        let part = PartRef::decode(&bytes).unwrap();
        let (tenant, mut head) = (Arc::from("t"), MetricsHead::new(HeadConfig::default()));
        let refs: Vec<_> = part.defs.iter().map(|d| head.resolve(&tenant, d.hash, d.key).unwrap()).collect();
        head.append(&tenant, 1, &refs, part.body).unwrap();
        let metrics = MetricsView { heads: vec![head.view()], ..MetricsView::default() };
        Arc::new(ShardView { metrics, ..ShardView::default() })
    }

    fn fragment(request: Request) -> Fragment {
        let payload = Request { version: VERSION, samples_max: 1 << 30, ..request }.encode_to_vec().into();
        Fragment { language: Language::PromQl, payload }
    }

    fn asking(matchers: &[(&str, MatchOp, &str)]) -> Fragment {
        let message =
            |m: &(&str, MatchOp, &str)| MatcherMessage { name: m.0.into(), op: m.1 as u32, value: m.2.into() };
        let matchers = matchers.iter().map(message).collect();
        fragment(Request {
            selects: vec![Select { matchers, max_ms: 1 << 40, ..Select::default() }],
            ..Request::default()
        })
    }

    #[test]
    fn few_samples_are_read_here_and_many_are_not_sent_by_halves() {
        let memory = QueryMemory::new(1 << 30, 1 << 30);
        let deadline = Instant::now().into_std() + Duration::from_secs(60);
        let limits = FragmentLimits::new(u64::MAX, deadline, memory.account());
        for (n, is_few) in [("5", true), ("900", true), ("3000", false), ("none", true)] {
            let views = vec![view(&[5, 900]), view(&[3000])];
            let ran = attempt(&(asking(&[("n", MatchOp::Eq, n)]), "t".into(), views, limits.clone()), 1024);
            assert_eq!(ran.is_some(), is_few, "{n}");
            assert!(ran.is_none_or(|(ran, frames)| ran.is_ok() && frames.is_empty() == (n == "none")), "{n}");
            assert!(limits.stop.check().is_ok(), "it can be run again");
        }
        assert_eq!(memory.held_bytes(), 0);
    }

    /// The views that are left for a fragment, and whether it runs here.
    fn narrowed(fragment: &Fragment, views: &[Arc<ShardView>]) -> (usize, bool) {
        let mut views = views.to_vec();
        let cost = Demand::from_fragment(fragment).and_then(|demand| demand.narrow("t", &mut views));
        (views.len(), cost.is_some_and(fits))
    }

    #[tokio::test]
    async fn only_shards_that_may_match_are_read_and_they_decide_on_the_thread() {
        let views = [view(&[5, 900]), view(&[200_000]), Arc::default()];
        for (op, n, expected) in [
            (MatchOp::Eq, "none", (0, true)),
            (MatchOp::Eq, "5", (1, true)),
            (MatchOp::Eq, "200000", (1, false)),
            (MatchOp::Eq, "", (2, false)),
            (MatchOp::NotEq, "none", (2, false)),
            (MatchOp::Regex, "5|6", (2, false)),
        ] {
            assert_eq!(narrowed(&asking(&[("__name__", MatchOp::Eq, "m"), ("n", op, n)]), &views), expected, "{n}");
        }
        // Names may need a scan of all recent samples, so these must be few.
        let views = [view(&[5, 900]), view(&[3000]), Arc::default()];
        for (kind, expected) in [(LookupKind::LabelNames, (2, true)), (LookupKind::Metadata, (3, false))] {
            let lookup = Some(Lookup { kind: kind as u32, ..Lookup::default() });
            assert_eq!(narrowed(&fragment(Request { lookup, ..Request::default() }), &views), expected);
        }
    }

    #[tokio::test]
    async fn a_runtime_of_one_thread_has_no_other_to_give_its_work_to() {
        let summary = BlockSummary { bytes: 1, facts: 1, series: 1, min_time: 0, max_time: 0, digest: 0 };
        let mut view = ShardView::default();
        view.metrics.blocks.push(Arc::new(Block::lost("block", summary)));
        assert_eq!(narrowed(&asking(&[]), &[Arc::new(view)]), (1, false));
    }

    #[test]
    fn a_block_is_read_at_once_when_its_index_is_in_the_cache() {
        let mut bytes = Vec::new();
        seal_view(&view(&[5]).metrics, &mut bytes).unwrap();
        let mut sealed = ShardView::default();
        sealed.metrics.blocks.push(Arc::new(Block::open(Arc::new(Bytes::from(bytes))).unwrap()));
        let mut views = vec![Arc::new(sealed)];
        let fragment = asking(&[("n", MatchOp::Eq, "5")]);
        let cost = Demand::from_fragment(&fragment).unwrap().narrow("t", &mut views).unwrap();
        let deadline = Instant::now().into_std() + Duration::from_secs(60);
        let limits = FragmentLimits::new(u64::MAX, deadline, QueryMemory::unbounded().account());
        let work: Work = (fragment, "t".into(), views, limits);
        assert!(at_once(cost, &work).is_none());
        let (_, frames) = attempt(&work, WORK_MAX).unwrap();
        assert!(!frames.is_empty());
        assert_eq!(at_once(cost, &work).unwrap().unwrap().1, frames);
    }
}
