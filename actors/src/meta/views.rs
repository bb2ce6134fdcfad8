//! Views of the web UI that tenants have saved. Nothing here reads their addresses.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

const TENANT_VIEWS_MAX: usize = 500;
const TENANT_BYTES_MAX: usize = 1 << 20;
/// Bytes of all views. The metadata travels in one message to a new replica.
const BYTES_MAX: usize = 8 << 20;
/// Memory that a view takes besides its texts.
const OVERHEAD_BYTES: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedView {
    pub name: String,
    pub address: String,
    pub created_by: String,
    /// Unix ms.
    pub saved_ms: i64,
}

impl SavedView {
    fn bytes(&self) -> usize {
        self.name.len() + self.address.len() + self.created_by.len() + OVERHEAD_BYTES
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedViews {
    /// By tenant and id.
    views: BTreeMap<(String, String), SavedView>,
    /// Number of changes ever made.
    pub(crate) changes: u64,
}

impl SavedViews {
    /// Returns the views with their ids.
    pub fn of_tenant(&self, tenant: &str) -> impl Iterator<Item = (&String, &SavedView)> {
        let from = self.views.range((tenant.to_owned(), String::new())..);
        from.map_while(move |((owner, id), view)| (owner == tenant).then_some((id, view)))
    }

    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.views.retain(|(owner, _), _| owner != tenant);
        self.changes += 1;
    }

    fn check_room(&self, key: &(String, String), view: &SavedView) -> Result<(), Refusal> {
        let own = || self.of_tenant(&key.0).filter(|(id, _)| **id != key.1).map(|(_, view)| view.bytes());
        if own().count() >= TENANT_VIEWS_MAX || own().sum::<usize>() + view.bytes() > TENANT_BYTES_MAX {
            return Err(Refusal::TenantViewsFull { views_max: TENANT_VIEWS_MAX, bytes_max: TENANT_BYTES_MAX });
        }
        let all = self.views.iter().filter(|(known, _)| *known != key).map(|(_, view)| view.bytes());
        if all.sum::<usize>() + view.bytes() > BYTES_MAX {
            return Err(Refusal::ViewsFull { bytes_max: BYTES_MAX });
        }
        Ok(())
    }
}

impl MetaState {
    /// Answers [`Reply::Done`] if there was nothing to delete.
    pub(super) fn set_view(&mut self, key: (String, String), view: Option<SavedView>) -> Result<Reply, Refusal> {
        if self.level < Level::THIRD {
            return Err(Refusal::NeedsLevel { level: Level::THIRD.number() });
        }
        let table = Arc::make_mut(&mut self.views);
        if let Some(view) = view {
            table.check_room(&key, &view)?;
            table.views.insert(key, view);
        } else if table.views.remove(&key).is_none() {
            return Ok(Reply::Done);
        }
        table.changes += 1;
        Ok(Reply::Changes(table.changes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn save(state: &mut MetaState, tenant: usize, id: usize, bytes: usize) -> Result<Reply, Refusal> {
        let view = SavedView { address: "a".repeat(bytes), ..SavedView::default() };
        state.set_view((tenant.to_string(), id.to_string()), Some(view))
    }

    #[test]
    fn views_need_level_3_and_stay_within_their_bounds() {
        let mut state = MetaState { level: Level::SECOND, ..MetaState::default() };
        assert_eq!(save(&mut state, 0, 0, 1), Err(Refusal::NeedsLevel { level: 3 }));
        state.level = Level::THIRD;
        assert_eq!((0..600).filter(|id| save(&mut state, 0, *id, 1).is_ok()).count(), TENANT_VIEWS_MAX);
        assert!(save(&mut state, 0, 7, 2).is_ok(), "a full tenant can replace a view");
        assert!(matches!(save(&mut state, 1, 0, TENANT_BYTES_MAX), Err(Refusal::TenantViewsFull { .. })));
        assert_eq!((1..20).filter(|tenant| save(&mut state, *tenant, 0, 1_000_000).is_ok()).count(), 8);
        assert_eq!(state.set_view(("1".into(), "7".into()), None), Ok(Reply::Done), "another tenant has that id");
    }
}
