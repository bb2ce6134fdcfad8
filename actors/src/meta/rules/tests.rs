//! Storing and deleting rule groups, with their bounds and the level that they need.
use super::*;
use crate::meta::Command;

fn group(tenant: &str, namespace: &str, name: &str, bytes: usize) -> StoredGroup {
    let text = "y".repeat(bytes);
    StoredGroup { tenant: tenant.into(), language: 1, namespace: namespace.into(), name: name.into(), text }
}

fn store(m: &mut MetaState, group: StoredGroup) -> Reply {
    m.apply(Command::StoreRules(group))
}

fn delete(m: &mut MetaState, namespace: &str, name: Option<&str>) -> Reply {
    let name = name.map(str::to_owned);
    m.apply(Command::DeleteRules { tenant: "t".into(), language: 1, namespace: namespace.into(), name })
}

fn level_2() -> MetaState {
    MetaState { level: Level::SECOND, ..MetaState::default() }
}

#[test]
fn groups_are_replaced_by_name_and_deleted_alone_or_together() {
    let mut m = level_2();
    for (changes, (namespace, name)) in (1..).zip([("b", "x"), ("a", "y"), ("b", "a")]) {
        assert_eq!(store(&mut m, group("t", namespace, name, 1)), Reply::Changes(changes));
    }
    let before = m.clone();
    assert_eq!(store(&mut m, group("t", "a", "y", 2)), Reply::Changes(4));
    assert_eq!(store(&mut m, group("t", "a", "y", 2)), Reply::Changes(4), "repeating it changes nothing");
    assert_eq!(store(&mut m, StoredGroup { language: 2, ..group("t", "a", "y", 3) }), Reply::Changes(5));
    assert_eq!(store(&mut m, group("s", "a", "y", 4)), Reply::Changes(6));
    let names = |m: &MetaState| {
        let names = m.rules.of_tenant("t", 1).map(|group| format!("{}/{}", group.namespace, group.name));
        names.collect::<Vec<_>>()
    };
    assert_eq!((names(&m), m.rules.iter().count()), (vec!["a/y".into(), "b/a".into(), "b/x".into()], 5));
    let unchanged = |m: &MetaState| m.rules.of_tenant("t", 1).nth(1).cloned();
    assert!(Arc::ptr_eq(&unchanged(&m).unwrap(), &unchanged(&before).unwrap()), "a change copies pointers, not texts");
    assert_eq!(delete(&mut m, "b", Some("x")), Reply::Changes(7));
    assert_eq!(delete(&mut m, "b", Some("x")), Reply::Done, "there is none");
    assert_eq!(delete(&mut m, "a", None), Reply::Changes(8));
    assert_eq!((names(&m), m.rules.iter().count()), (vec!["b/a".into()], 3), "other languages and tenants keep theirs");
}

#[test]
fn rule_groups_need_level_2() {
    let mut m = MetaState::default();
    let refused = Reply::Refused(Refusal::NeedsLevel { level: 2 });
    assert_eq!(store(&mut m, group("t", "n", "g", 1)), refused);
    assert_eq!(delete(&mut m, "n", None), refused);
    assert_eq!(m, MetaState::default(), "the first release skips the commands");
}

#[test]
fn a_refusal_names_the_limit() {
    let mut m = level_2();
    for (what, bytes, bytes_max, group) in [
        ("a rule group", GROUP_BYTES_MAX + 1, GROUP_BYTES_MAX, group("t", "n", "g", GROUP_BYTES_MAX + 1)),
        ("a rule group", 0, GROUP_BYTES_MAX, group("t", "n", "g", 0)),
        ("a namespace of rules", 0, NAME_BYTES_MAX, group("t", "", "g", 1)),
        ("a name of a rule group", 1025, NAME_BYTES_MAX, group("t", "n", &"g".repeat(1025), 1)),
    ] {
        let refusal = Refusal::NameBytes { what: what.into(), bytes, bytes_max };
        assert_eq!(store(&mut m, group), Reply::Refused(refusal));
    }
    let long = GROUP_BYTES_MAX - 1000;
    let mut tenants = 0;
    let refused = loop {
        let tenant = format!("t{tenants}");
        for n in 0..4 {
            let reply = store(&mut m, group(&tenant, "n", &n.to_string(), long));
            assert!(matches!(reply, Reply::Changes(_)), "{reply:?}");
        }
        let full = Refusal::TenantRulesFull { tenant: tenant.clone(), bytes_max: TENANT_GROUPS_BYTES_MAX };
        assert_eq!(store(&mut m, group(&tenant, "n", "5", long)), Reply::Refused(full));
        assert!(matches!(store(&mut m, group(&tenant, "n", "1", long - 1)), Reply::Changes(_)), "it does not grow");
        tenants += 1;
        if tenants == 4 {
            break store(&mut m, group("other", "n", "g", long));
        }
    };
    assert_eq!(refused, Reply::Refused(Refusal::RulesFull { bytes_max: GROUPS_BYTES_MAX }));
    assert!(m.rules.bytes() <= GROUPS_BYTES_MAX);
}

#[test]
fn six_large_tenants_leave_room_for_a_small_one_from_level_4_on() {
    for (level, has_room) in [(Level::THIRD, false), (Level::FOURTH, true)] {
        let mut m = MetaState { level, ..MetaState::default() };
        for tenant in ["a", "b", "c", "d", "e", "f"] {
            for name in 0..100 {
                store(&mut m, group(tenant, "n", &name.to_string(), 50_000));
            }
        }
        let reply = store(&mut m, group("quiet", "n", "g", 60_000));
        assert_eq!(matches!(reply, Reply::Changes(_)), has_room, "{reply:?} with {} bytes", m.rules.bytes());
    }
}
