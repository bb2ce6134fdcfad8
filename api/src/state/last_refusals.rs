//! The latest error that each tenant's writers got from this node. The web UI shows it, because many agents do not.
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use trine_protocol::overview::LastRefusal;

/// Tenants that are remembered. The one with the oldest refusal makes room for another.
const TENANTS_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 1 << 10;

/// Refusals by tenant.
#[derive(Debug, Default)]
pub(crate) struct LastRefusals(Mutex<BTreeMap<String, LastRefusal>>);

impl LastRefusals {
    /// Replaces the refusal of a tenant.
    pub(crate) fn note(&self, tenant: &str, time_ms: i64, text: &str) {
        let text = text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        let mut tenants = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tenants.insert(tenant.to_owned(), LastRefusal { time_ms, text });
        if tenants.len() > TENANTS_MAX
            && let Some(oldest) = tenants.iter().min_by_key(|(_, last)| last.time_ms).map(|(name, _)| name.clone())
        {
            tenants.remove(&oldest);
        }
    }

    pub(crate) fn all(&self) -> BTreeMap<String, LastRefusal> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_and_texts_are_bounded() {
        let refusals = LastRefusals::default();
        for n in 0..1000 {
            refusals.note(&n.to_string(), n, &"é".repeat(TEXT_BYTES_MAX));
        }
        let all = refusals.all();
        assert_eq!((all.len(), all["999"].text.len()), (TENANTS_MAX, TEXT_BYTES_MAX));
        assert!(!all.contains_key("0"));
    }
}
