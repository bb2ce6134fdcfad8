//! The last use of a token's value on this node.
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwapOption;

/// Uses of one value are noted this often, in ms.
const USES_EVERY_MS: i64 = 1000;

/// Last use of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// Unix ms.
    pub at_ms: i64,
    pub from: Option<IpAddr>,
}

/// Uses of a value on this node.
#[derive(Debug, Default)]
pub struct Uses(ArcSwapOption<Use>);

impl Uses {
    /// Notes a use. Uses within a second count once.
    pub(crate) fn note(&self, at_ms: i64, from: Option<IpAddr>) {
        let is_known = self.0.load().as_ref().is_some_and(|last| at_ms < last.at_ms + USES_EVERY_MS);
        if !is_known {
            self.0.store(Some(Arc::new(Use { at_ms, from })));
        }
    }

    pub fn last(&self) -> Option<Use> {
        self.0.load().as_deref().copied()
    }
}
