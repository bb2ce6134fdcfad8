//! The bytes, bounds and restores of grants, selectors and logins.
use super::*;
use crate::meta::{Command, Export, LoginRecord, decode_export, encode, encode_export};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn fourth_level() -> MetaState {
    MetaState { level: Level::FOURTH, ..MetaState::default() }
}

fn restricted(name: &str, only: &str) -> AccessChange {
    let token = TokenRecord { name: name.into(), scopes: 129, tenants: vec!["t".into()], ends_ms: 0, values: vec![] };
    AccessChange::StoreToken { token, only: vec![only.into()] }
}

fn grant(name: &str, value: &str) -> AccessChange {
    let (claims, tenants) = (vec![("g".into(), value.into())], vec!["t".into()]);
    let grant = GrantRecord { issuer: "i".into(), claims, scopes: 1, tenants, only: vec!["o".into()] };
    AccessChange::SetGrant { name: name.into(), grant: Some(grant) }
}

fn login(number: u16, subject: &str, made_ms: u64) -> AccessChange {
    let mut hash = [0; 32];
    hash[..2].copy_from_slice(&number.to_le_bytes());
    let (issuer, subject, name) = ("i".into(), subject.into(), "n".into());
    let claims = vec![("g".into(), "v".into())];
    AccessChange::Logins(LoginChange::Add(LoginRecord { hash, issuer, subject, name, claims, made_ms, ends_ms: 100 }))
}

#[test]
fn commands_and_tables_keep_their_bytes_and_need_level_4() {
    let hash = |first: &str| format!("{first}{}", "00".repeat(31));
    let mut export = Export { state: fourth_level(), ..Export::default() };
    let stored_login = format!("{}01690173016e01016701760564", hash("07"));
    for (change, bytes) in [
        (restricted("k", "s"), "00016b810101740000010173".to_owned()),
        (grant("a", "v"), "01016101016901016701760101017401016f".to_owned()),
        (login(7, "s", 5), format!("0200{stored_login}")),
        (AccessChange::Logins(LoginChange::End { hash: [0; 32] }), format!("0201{}", hash("00"))),
        (AccessChange::Logins(LoginChange::EndAll { name: "x".into() }), "02020178".to_owned()),
    ] {
        let command = Command::ChangeAccess(change);
        assert_eq!(hex(&encode(&command)), format!("0136{bytes}"));
        let mut third = MetaState { level: Level::THIRD, ..MetaState::default() };
        assert_eq!(third.apply(command.clone()), Reply::Refused(Refusal::NeedsLevel { level: 4 }));
        assert!(matches!(export.state.apply(command), Reply::Changes(_)));
    }
    let bytes = encode_export(&export);
    // Selectors, grants, the two empty tables of a restore, logins with three changes.
    let tables = ["01016b010173", "010161016901016701760101017401016f", "0000", "01", &stored_login, "03"].concat();
    assert!(hex(&bytes[..bytes.len() - 32]).ends_with(&tables), "{}", hex(&bytes));
    assert_eq!(decode_export(&bytes).unwrap(), export);
}

#[test]
fn selectors_and_grants_go_with_their_token_or_tenant() {
    let mut state = fourth_level();
    for change in [restricted("a", "1"), restricted("a", "1"), restricted("b", "2"), grant("g", "v")] {
        state.change_access(change).unwrap();
    }
    state.apply(Command::RevokeToken { name: "a".into() });
    assert_eq!(Vec::from_iter(state.rights.selectors.keys()), ["b"]);
    state.forget_tenant("t");
    assert_eq!(*state.rights, Rights::default());
    let removal = AccessChange::SetGrant { name: "g".into(), grant: None };
    assert_eq!(state.change_access(removal), Err(Refusal::UnknownGrant { name: "g".into() }));
}

#[test]
fn a_restored_token_keeps_its_selectors_and_gives_them_to_no_namesake() {
    let (mut backup, mut state) = (fourth_level(), fourth_level());
    for change in [restricted("a", "old"), restricted("b", "old"), grant("g", "old"), grant("h", "old")] {
        backup.change_access(change).unwrap();
    }
    backup.change_access(login(1, "s", 5)).unwrap();
    state.change_access(restricted("a", "new")).unwrap();
    state.change_access(grant("g", "new")).unwrap();
    state.take_tables(backup, "from".into(), 1);
    assert_eq!((state.rights.grants.len(), state.logins.iter().count()), (1, 0));
    state.confirm_restore().unwrap();
    assert_eq!(Vec::from_iter(state.rights.selectors.values().flatten()), ["new", "old"]);
    assert_eq!(Vec::from_iter(state.rights.grants.values().map(|grant| &grant.claims[0].1)), ["new", "old"]);
    assert_eq!(*state.held_rights, Rights::default());
}

#[test]
fn grants_and_logins_stay_within_their_bounds() {
    let mut state = fourth_level();
    assert_eq!((0..1100).filter(|n| state.change_access(grant(&n.to_string(), "v")).is_ok()).count(), GRANTS_MAX);
    assert!(state.change_access(grant("7", "another")).is_ok(), "a full table takes a change");
    assert!(matches!(state.change_access(grant("7", &"v".repeat(1 << 20))), Err(Refusal::GrantsFull { .. })));

    let numbers = |state: &MetaState| Vec::from_iter(state.logins.iter().map(|login| login.hash[0]));
    state.change_access(login(0, "other", 1)).unwrap();
    (1..=12).for_each(|number| drop(state.change_access(login(number, "one", 1))));
    assert_eq!(numbers(&state), [0, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
    (20..30).for_each(|number| drop(state.change_access(login(number, &format!("{number}").repeat(1 << 19), 1))));
    assert_eq!(numbers(&state), [27, 28, 29]);
    state.change_access(login(40, "late", 100)).unwrap();
    assert_eq!(numbers(&state), [40], "logins that have ended make room");
}

#[test]
fn a_revocation_ends_the_logins_that_a_person_has_under_another_name() {
    let mut state = fourth_level();
    for (number, subject, name) in [(1, "s", "old"), (2, "s", "new"), (3, "other", "old2")] {
        let AccessChange::Logins(LoginChange::Add(record)) = login(number, subject, 5) else { unreachable!() };
        state
            .change_access(AccessChange::Logins(LoginChange::Add(LoginRecord { name: name.into(), ..record })))
            .unwrap();
    }
    state.change_access(AccessChange::Logins(LoginChange::EndAll { name: "new".into() })).unwrap();
    assert_eq!(Vec::from_iter(state.logins.iter().map(|login| &login.subject)), ["other"]);
}
