//! Applies the steps in the deletion of a tenant (ADR 0066).
use std::sync::Arc;

use super::{Applied, ShardState};
use crate::entry::SealReason;
use crate::level::Level;
use crate::limits::{Cutoffs, TenantStep};
use crate::model::Signal;
use crate::model::tenant::Companion;
use crate::tsdb::MetricsHead;

impl ShardState {
    /// A tenant is closed for all signals or for none.
    pub(super) fn is_closed(&self, name: &str) -> bool {
        self.limits.cutoffs(Signal::Logs).is_closed(name)
    }

    /// Steps may come late or twice. The shard remembers an ended deletion, so they cannot hit a new tenant of the name.
    pub(super) fn delete_tenant(&mut self, step: &TenantStep) -> Applied {
        let is_repeated = self.limits.deletes.contains(&step.id) || (step.closes && self.is_closed(&step.tenant));
        if self.level < Level::FOURTH || is_repeated {
            return Applied::Limited;
        }
        let companions = Companion::ALL.map(|kind| kind.of(&step.tenant));
        for name in companions.iter().map(String::as_str).chain([&*step.tenant]) {
            for signal in Signal::ALL {
                let cutoffs: &mut Cutoffs = Arc::make_mut(&mut self.limits.cutoffs[signal as usize - 1]);
                if step.closes {
                    cutoffs.close(name);
                    self.note_removal(signal, Some(name));
                } else {
                    cutoffs.open(name);
                }
            }
        }
        if !step.closes {
            self.limits.remember(step.id);
            self.limit_views();
            return Applied::Limited;
        }
        self.generator.forget_closed(self.limits.cutoffs(Signal::Traces));
        // Only blocks are compacted.
        let job = self.freeze(SealReason::Requested);
        // The usual successor would keep the labels of the tenant's series.
        self.metrics = MetricsHead::new(self.config.metrics.clone()).at(self.level);
        Applied::Sealed(Box::new(job))
    }
}
