//! The life cycle of a tenant's deletion in the metadata.
use super::TenantChange::{Cancel, Finish, Release, Request, Wiped};
use super::TenantState::{Cancelled, Cancelling, Locked, Opening, Released, Removed, Removing, Wiping};
use super::*;
use crate::meta::{
    Command, Export, LineDelete, LineDeleteState, NodeRecord, SavedView, SettingsChange, SettingsTable, StoredGroup,
    TokenRecord, decode_export, encode, encode_export,
};

fn request(tenant: &str) -> TenantChange {
    Request { tenant: tenant.to_owned(), made_ms: 2, due_ms: 3 }
}

/// Changes the deletion 7, and returns its state.
fn change(meta: &mut MetaState, change: TenantChange) -> Result<TenantState, Refusal> {
    meta.change_tenant_deletion(7, change)?;
    Ok(meta.tenant_deletions.get(7).unwrap().state)
}

/// One node, and two tenants that each have a rule group, a view and a setting.
fn filled() -> MetaState {
    let mut meta = MetaState { level: Level::FOURTH, settings: Some(SettingsTable::default()), ..MetaState::default() };
    let text = || "x".to_owned();
    meta.nodes.insert(1, NodeRecord { id: 1, name: text(), rpc: text(), http: text(), zone: text(), version: text() });
    for (request, name) in [(1, "a"), (2, "b")] {
        let group = StoredGroup { tenant: name.into(), language: 1, namespace: text(), name: text(), text: text() };
        meta.apply(Command::StoreRules(group));
        meta.apply(Command::SetView { tenant: name.into(), id: text(), view: Some(SavedView::default()) });
        let change = SettingsChange::parse(Some(name), [("metrics_generator.processors", "none")]).unwrap();
        meta.apply(Command::ChangeSettings { request, change, made_ms: 1, frees_bytes: 0 });
    }
    meta
}

fn owned(meta: &MetaState, tenant: &str) -> [usize; 3] {
    let settings = meta.settings.as_ref().unwrap().rows.tenants.get(tenant).map_or(0, BTreeMap::len);
    [meta.rules.of_tenant(tenant, 1).count(), meta.views.of_tenant(tenant).count(), settings]
}

#[test]
fn a_cancelled_deletion_changes_no_table_and_is_never_carried_out() {
    assert_eq!(change(&mut MetaState::default(), request("a")), Err(Refusal::NeedsLevel { level: 4 }));
    let mut meta = filled();
    assert_eq!(change(&mut meta, request("a")), Ok(Locked));
    assert_eq!(["a", "a~kept", "b"].map(|name| meta.tenant_deletions.refuses_writes(name)), [true, false, false]);
    for late in [Cancel, Cancel, request("a"), Finish(Locked)] {
        assert_eq!(change(&mut meta, late), Ok(Cancelling));
    }
    assert_eq!(change(&mut meta, Finish(Cancelling)), Ok(Cancelled));
    assert!(!meta.tenant_deletions.refuses_writes("a"));
    assert_eq!(MetaState { tenant_deletions: Arc::default(), ..meta }, filled());
}

#[test]
fn a_name_is_free_only_after_all_wipes_and_its_release() {
    let mut meta = filled();
    let shorter = SettingsChange::parse(Some("a"), [("retention.logs", "1d")]).unwrap();
    meta.apply(Command::ChangeSettings { request: 3, change: shorter, made_ms: 1, frees_bytes: 0 });
    for (step, expected) in [
        (request("a"), Ok(Locked)),
        (Finish(Locked), Ok(Removing)),
        (Cancel, Err(Refusal::TenantRemovalBegun { tenant: "a".into() })),
        (Finish(Removing), Ok(Wiping)),
        (Finish(Wiping), Ok(Wiping)),
        (Release, Err(Refusal::TenantNotRemoved { tenant: "a".into() })),
        (Wiped { node: 1, newest_replica: 0 }, Ok(Wiping)),
        (Finish(Wiping), Ok(Opening)),
        (Finish(Opening), Ok(Removed)),
    ] {
        assert_eq!(change(&mut meta, step.clone()), expected, "{step:?}");
    }
    meta.apply(Command::EnforceSettings { change: 3 });
    assert_eq!([owned(&meta, "a"), owned(&meta, "b")], [[0; 3], [1; 3]]);
    assert!(meta.tenant_deletions.refuses_writes("a~kept"));
    assert_eq!(change(&mut meta, Release), Ok(Released));
    assert_eq!(change(&mut meta, request("a")), Ok(Released), "a late retry must not hit the next tenant");
    assert_eq!([2, 3].map(|made_ms| meta.tenant_deletions.is_of_former("a", made_ms)), [true, false]);
    assert_eq!(["a~kept", "b"].map(|name| meta.tenant_deletions.end_of_former_ms(name)), [Some(3), None]);
}

#[test]
fn earlier_requests_stay_only_for_restores_and_open_ones_hold_up_the_release() {
    for (state, directory, expected) in [
        (LineDeleteState::Processed, None, (Ok(Released), vec!["b"])),
        (LineDeleteState::Processed, Some("/b"), (Ok(Released), vec!["a", "b"])),
        (LineDeleteState::Hidden, None, (Err(Refusal::TenantHasWork { tenant: "a".into() }), vec!["a", "b"])),
    ] {
        let mut meta = MetaState { level: Level::FOURTH, ..MetaState::default() };
        meta.backups.directory = directory.map(str::to_owned);
        for (id, name) in [(1, "a"), (2, "b")] {
            let earlier = LineDelete {
                id,
                tenant: name.into(),
                query: "{}".into(),
                start_ns: 0,
                end_ns: 1,
                made_ms: 1,
                due_ms: 1,
                state: state.clone(),
            };
            Arc::make_mut(&mut meta.line_deletes).adopt(earlier);
        }
        for step in [request("a"), Finish(Locked), Finish(Removing), Finish(Wiping), Finish(Opening)] {
            change(&mut meta, step).unwrap();
        }
        let released = change(&mut meta, Release);
        let left = Vec::from_iter(meta.line_deletes.requests().iter().map(|earlier| earlier.tenant.as_str()));
        assert_eq!((released, left), expected, "{state:?} with backups in {directory:?}");
    }
}

#[test]
fn no_token_gains_a_tenant() {
    for (deleted, scopes, before, after) in [
        ("a", 1, "a", None),
        ("a", 5, "a", Some("")),
        ("a", 1, "a b", Some("b")),
        ("a", 1, "a a*", Some("a*")),
        ("*", 1, "*", Some("*")),
        ("default", 2, "default b", Some("b b")),
    ] {
        let mut meta = filled();
        let tenants = before.split(' ').map(str::to_owned).collect();
        meta.apply(Command::StoreToken(TokenRecord { name: "t".into(), scopes, tenants, ends_ms: 0, values: vec![] }));
        meta.forget_tenant(deleted);
        let left = meta.tokens.iter().next().map(|token| token.tenants.join(" "));
        assert_eq!(left.as_deref(), after, "{before} without {deleted}");
    }
}

#[test]
fn a_restore_takes_later_deletions_and_cancellations() {
    for (is_known, state, is_skipped, expected) in [
        (false, Released, false, Some(Locked)),
        (false, Removed, true, Some(Cancelling)),
        (false, Cancelled, false, None),
        (true, Cancelled, false, Some(Cancelling)),
        (true, Removed, false, Some(Locked)),
    ] {
        let (mut table, first) = (TenantDeletions::default(), TenantDeletion::new(7, "a", 2, 3));
        if is_known {
            table.request(first.clone()).unwrap();
        }
        table.adopt(&TenantDeletion { state, ..first }, is_skipped);
        assert_eq!(table.get(7).map(|deletion| deletion.state), expected, "{table:?}");
        assert_eq!(table.refuses_writes("a"), expected == Some(Locked));
    }
}

#[test]
fn commands_and_table_keep_their_bytes() {
    let changes = [request("a"), Cancel, Finish(Opening), Wiped { node: 8, newest_replica: 9 }, Release];
    assert_eq!(encode(&changes), [1, 0, 1, b'a', 2, 3, 1, 2, 3, 3, 8, 9, 4]);
    assert_eq!(encode(&Command::ChangeTenantDeletion { id: 7, change: Cancel }), [1, 53, 7, 1]);
    let mut state = filled();
    change(&mut state, request("a")).unwrap();
    assert_eq!(encode(&state.tenant_deletions), [1, 1, 1, b'a', 7, 1, b'a', 2, 3, 0, 0, 0, 1]);
    let export = Export { state, ..Export::default() };
    assert_eq!(decode_export(&encode_export(&export)).unwrap(), export);
}
