//! The heads of a shard on their way into blocks: all together, or log lines or spans by themselves (ADR 0035).
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Applied, SEALED_REF, ShardState};
use crate::entry::SealReason;
use crate::level::Level;
use crate::model::Signal;
use crate::rows::{self, RowsHead};
use crate::shard::{OpenBlocks, SealJob};
use crate::tsdb::MetricsHead;

impl ShardState {
    /// Swaps in fresh heads and a fresh table; the old heads stay readable until [`Self::sealed`].
    pub(super) fn freeze(&mut self, reason: SealReason) -> SealJob {
        self.table = 0;
        self.refs.clear();
        (self.ahead, self.sealed_level) = (Default::default(), self.level);
        let metrics = self.metrics.view();
        self.metrics = std::mem::replace(&mut self.metrics, MetricsHead::new(Default::default())).successor();
        self.metrics_view.heads.push(metrics.clone());
        self.frozen.push(self.position.index);
        self.limit_views();
        let (logs, traces) = (self.freeze_head(Signal::Logs), self.freeze_head(Signal::Traces));
        let touched = std::mem::take(&mut self.touched);
        SealJob { metrics, logs, traces, touched, ..self.begin_job(reason, None) }
    }

    /// Swaps in a fresh head for log lines or spans alone. The references of the other signals stay.
    pub(super) fn freeze_rows(&mut self, signal: Signal) -> Applied {
        // Only a manifest of level 3 can say that a signal is ahead of its position.
        if self.sealed_level < Level::THIRD {
            return Applied::Sealed(Box::new(self.freeze(SealReason::HeadBytes)));
        }
        self.refs.iter_mut().filter(|(of, _)| *of == signal).for_each(|(_, reference)| *reference = SEALED_REF);
        if self.position.index <= self.ahead[signal as usize - 1] {
            // This seal was written before the start.
            self.replace_head(signal);
            return Applied::Limited;
        }
        let head = self.freeze_head(signal);
        let touched = self.touched.take(&signal).into_iter().collect();
        let job = SealJob { touched, ..self.begin_job(SealReason::HeadBytes, Some(signal)) };
        Applied::Sealed(Box::new(match signal {
            Signal::Logs => SealJob { logs: head, ..job },
            Signal::Traces | Signal::Metrics => SealJob { traces: head, ..job },
        }))
    }

    fn fresh_head(&self, signal: Signal) -> RowsHead {
        RowsHead::new(signal, self.config.rows.clone()).at(self.level)
    }

    fn replace_head(&mut self, signal: Signal) -> RowsHead {
        let fresh = self.fresh_head(signal);
        std::mem::replace(if signal == Signal::Logs { &mut self.logs } else { &mut self.traces }, fresh)
    }

    fn freeze_head(&mut self, signal: Signal) -> Arc<rows::HeadView> {
        let head = self.replace_head(signal).view();
        if signal == Signal::Logs {
            Arc::make_mut(&mut self.logs_view.arrivals).freeze(&head);
            self.logs_view.heads.push(head.clone());
        } else {
            self.traces_view.heads.push(head.clone());
        }
        head
    }

    /// Counts a seal, and returns its job with empty heads.
    fn begin_job(&mut self, reason: SealReason, only: Option<Signal>) -> SealJob {
        self.epoch += 1;
        self.sealing.push_back(only);
        SealJob {
            shard: self.shard,
            level: self.level,
            epoch: self.epoch,
            reason,
            only,
            position: self.position,
            membership: self.membership.clone(),
            dedup: self.dedup.clone(),
            limits: self.limits.clone(),
            pending: self.pending.clone(),
            objects: self.objects.clone(),
            ledger: self.ledger.clone(),
            registers: self.registers.clone(),
            generator: self.generator.clone(),
            time_ms: self.time_ms,
            child: None,
            opener: self.config.opener(),
            touched: BTreeSet::new(),
            metrics: MetricsHead::new(Default::default()).view(),
            logs: self.fresh_head(Signal::Logs).view(),
            traces: self.fresh_head(Signal::Traces).view(),
        }
    }

    /// The oldest seal is on disk: readers take its blocks from now on.
    pub fn sealed(&mut self, blocks: OpenBlocks) {
        let only = self.sealing.pop_front().flatten();
        if only.is_none() {
            self.metrics_view.heads.remove(0);
            self.metrics_view.blocks.extend(blocks.metrics);
            self.frozen.remove(0);
            self.limit_views();
        }
        for (view, blocks) in [(&mut self.logs_view, blocks.logs), (&mut self.traces_view, blocks.traces)] {
            if only.is_none_or(|signal| signal == view.signal) {
                view.heads.remove(0);
                view.blocks.extend(blocks);
            }
        }
    }
}
