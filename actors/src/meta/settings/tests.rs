//! Changes of the settings, one by one.
use super::*;
use crate::meta::{Command, MetaState, Reply, decode, encode};

const DAY_MS: u64 = 86_400_000;
const HOUR_MS: u64 = 3_600_000;

/// A cluster that keeps everything for 30 days, but the facts of `long` for ever.
fn state() -> MetaState {
    let ages = RetentionPeriods { all_ms: [30 * DAY_MS; 3], tenants_ms: [("long".to_owned(), [0; 3])].into() };
    let mut state = MetaState::default();
    state.apply(Command::StartSettings { rows: SettingsRows::new(&ages, 3) });
    state
}

fn table(state: &MetaState) -> &SettingsTable {
    state.settings.as_ref().unwrap()
}

/// Each change is its own request, made at hour `hour`.
fn change(state: &mut MetaState, tenant: Option<&str>, texts: &[(&str, &str)], hour: u64) -> Reply {
    let change = SettingsChange::parse(tenant, texts.iter().copied()).unwrap();
    let request = table(state).made + 1000;
    let command = Command::ChangeSettings { request, change, made_ms: hour * HOUR_MS, frees_bytes: 7 };
    let command = decode::<Command>("command", &encode(&command)).unwrap();
    let reply = state.apply(command.clone());
    if let Reply::Change(_) = &reply {
        assert_eq!(state.apply(command), reply, "repeating it changes nothing");
    }
    reply
}

fn logs_days(state: &MetaState, tenant: &str) -> u64 {
    table(state).rows.ages().of(tenant)[1] / DAY_MS
}

#[test]
fn the_first_settings_stay_until_they_are_changed() {
    let mut state = state();
    let other = SettingsRows::new(&RetentionPeriods { all_ms: [1; 3], ..RetentionPeriods::default() }, 1);
    assert_eq!(state.apply(Command::StartSettings { rows: other }), Reply::Done);
    assert_eq!((logs_days(&state, "a"), logs_days(&state, "long")), (30, 0));
    assert_eq!(table(&state).rows.replication_factor(), 3);
    assert_eq!(MetaState::default().apply(Command::UndoSettings { change: 1 }), Reply::Refused(Refusal::NoSettings));
}

#[test]
fn a_change_that_deletes_nothing_is_in_force_at_once() {
    let mut state = state();
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "60d")], 1), Reply::Change(1));
    assert_eq!((logs_days(&state, "a"), logs_days(&state, "b")), (60, 30));
    assert_eq!(change(&mut state, None, &[("replication_factor", "5")], 1), Reply::Change(2));
    assert_eq!(table(&state).rows.replication_factor(), 5);
    assert_eq!(change(&mut state, None, &[("replication_factor", "3")], 1), Reply::Change(3));
    assert_eq!(table(&state).rows.replication_factor(), 5, "copies are data, too");
    assert_eq!(table(&state).changes[0].before, [(Setting::RetentionLogs, None)].into());
    let refused = Reply::Refused(Refusal::ChangeInForce { change: 1 });
    assert_eq!(state.apply(Command::UndoSettings { change: 1 }), refused);
}

#[test]
fn a_change_that_deletes_data_waits_and_can_be_undone() {
    let mut state = state();
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "14d")], 1), Reply::Change(1));
    assert_eq!(logs_days(&state, "a"), 30);
    let record = table(&state).changes[0].clone();
    assert_eq!((record.state, record.due_ms, record.frees_bytes), (ChangeState::Waiting, 2 * HOUR_MS, 7));
    let waits = Refusal::SettingWaits { setting: "retention.logs".to_owned(), change: 1 };
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "90d")], 1), Reply::Refused(waits));
    for _ in 0..2 {
        assert_eq!(state.apply(Command::UndoSettings { change: 1 }), Reply::Done);
    }
    state.apply(Command::EnforceSettings { change: 1 });
    assert_eq!(logs_days(&state, "a"), 30, "it was undone before");
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "14d")], 1), Reply::Change(2));
    state.apply(Command::EnforceSettings { change: 2 });
    assert_eq!((logs_days(&state, "a"), logs_days(&state, "b")), (14, 30));
    let unknown = Reply::Refused(Refusal::UnknownChange { change: 3 });
    assert_eq!(state.apply(Command::UndoSettings { change: 3 }), unknown);
}

#[test]
fn a_tenant_that_loses_its_own_value_to_a_waiting_one_waits_too() {
    let mut state = state();
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "30d")], 1), Reply::Change(1));
    assert_eq!(change(&mut state, None, &[("retention.logs", "7d"), ("retention.delay", "2h")], 1), Reply::Change(2));
    assert_eq!(change(&mut state, Some("a"), &[("retention.logs", "default")], 2), Reply::Change(3));
    let due: Vec<u64> = table(&state).waiting().map(|record| record.due_ms / HOUR_MS).collect();
    assert_eq!(due, [2, 3], "the delay of the time counts");
    [2, 3].into_iter().for_each(|id| drop(state.apply(Command::EnforceSettings { change: id })));
    assert_eq!((logs_days(&state, "a"), logs_days(&state, "long")), (7, 0));
    assert_eq!(table(&state).rows.get(None, Setting::RetentionDelay), 2 * HOUR_MS);
}

#[test]
fn changes_and_tenants_are_bounded() {
    let mut state = state();
    for n in 0..WAITING_MAX {
        let reply = change(&mut state, Some(&format!("t{n}")), &[("retention.logs", "1d")], 1);
        assert!(matches!(reply, Reply::Change(_)), "{reply:?}");
    }
    let many = Reply::Refused(Refusal::ManyChanges { changes_max: WAITING_MAX });
    assert_eq!(change(&mut state, Some("more"), &[("retention.logs", "1d")], 1), many);
    (1..=WAITING_MAX as u64).for_each(|id| drop(state.apply(Command::EnforceSettings { change: id })));
    for n in table(&state).rows.tenants.len()..TENANTS_MAX {
        assert!(matches!(
            change(&mut state, Some(&format!("u{n}")), &[("retention.logs", "31d")], 1),
            Reply::Change(_)
        ));
    }
    let many = Reply::Refused(Refusal::ManyTenants { tenants_max: TENANTS_MAX });
    assert_eq!(change(&mut state, Some("more"), &[("retention.logs", "31d")], 1), many);
    assert!(matches!(change(&mut state, Some("t1"), &[("retention.logs", "31d")], 1), Reply::Change(_)));
    assert_eq!(table(&state).changes.len(), CHANGES_MAX);
    assert!(matches!(change(&mut state, Some(""), &[("retention.logs", "31d")], 1), Reply::Refused(_)));
}

#[test]
fn refusals_name_what_is_wrong_with_a_change() {
    for (tenant, texts, part) in [
        (None, &[][..], "at least one setting"),
        (None, &[("retention.logz", "1d")], "no setting \"retention.logz\""),
        (Some("a"), &[("replication_factor", "3")], "leave the tenant out"),
        (Some("a"), &[("retention.logs", "x")], "is not a duration"),
    ] {
        let refusal = SettingsChange::parse(tenant, texts.iter().copied()).unwrap_err().to_string();
        assert!(refusal.contains(part), "{refusal}");
    }
}

#[test]
fn companions_have_a_retention_of_their_own() {
    let mut state = state();
    change(&mut state, Some("a"), &[("retention.kept", "400d")], 1);
    change(&mut state, Some("b"), &[("retention.kept", "10d")], 1);
    change(&mut state, None, &[("retention.kept", "20d")], 1);
    let days =
        |state: &MetaState| ["a", "a~kept", "b~kept", "long~kept", "long~usage"].map(|name| logs_days(state, name));
    assert_eq!(days(&state), [30, 400, 180, 180, 90], "a shorter retention waits");
    for change in [2, 3] {
        state.apply(Command::EnforceSettings { change });
    }
    assert_eq!(days(&state), [30, 400, 10, 20, 90]);
    let cutoffs = table(&state).rows.ages().cutoffs(trine_store::model::Signal::Traces, 20 * DAY_MS);
    assert_eq!((cutoffs.of("new~kept"), cutoffs.of("a~kept"), cutoffs.of("new")), (0, i64::MIN, i64::MIN));
}
