//! The fixed bytes of each version, and damaged copies.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::savings::{Change, DropRule, KeepRule};
use trine_store::model::Signal;

use super::*;
use crate::config::retention_periods::RetentionPeriods;
use crate::error::wire_text::Refusal;
use crate::meta::{Balance, SavedView, SettingsTable, TierChange, encode};
use crate::meta::{
    Claim, Command, DemotionRecord, DemotionTable, Elections, GoneNode, LeavingReplica, LineDelete, LineDeleteChange,
    LineDeleteState, MoveRecord, MoveState, NodeOptions, NodeRecord, Operation, OperationState, ReplicaRecord, Reply,
    Setting, SettingsChange, SettingsRows, ShardRecord, SpreadRecord, StopPermit, StoredGroup, StreamPlaces,
    TokenRecord, TokenValue, Why, Work,
};

fn sample() -> Export {
    let record = |replica| ShardRecord {
        generation: 2,
        founder: 5,
        replicas: vec![ReplicaRecord { replica, node: 7 }],
        leaving: vec![LeavingReplica { replica: 5, node: 6, successor: replica, lost: true }],
    };
    let node = NodeRecord {
        id: 7,
        name: "n".into(),
        rpc: "r:1".into(),
        http: "h:2".into(),
        zone: "z".into(),
        version: "v".into(),
    };
    let state = MetaState {
        cluster: "c".into(),
        nodes: [(7, node)].into(),
        shards: [(0, record(8))].into(),
        slots: vec![(0, 0)],
        slots_generation: 1,
        meta: record(9),
        next_replica: 10,
        opened: [8, 9].into(),
        retiring: [7].into(),
        gone: [(6, GoneNode { name: "n".into(), replaced_by: 7 })].into(),
        unknown_replicas: vec![(20, 30)],
        places: StreamPlaces {
            horizon_ns: 1_000,
            spreads: vec![SpreadRecord {
                tenant: "t".into(),
                stream: b"\x03app\x01x".to_vec(),
                from_ns: 900,
                slots: 4,
            }],
        },
        elections: Elections::default(),
        deletes: BTreeMap::new(),
        demotions: DemotionTable::default(),
        level: Level::FIRST,
        settings: None,
        maintenance: BTreeMap::new(),
        balance: Balance::default(),
        rules: Arc::default(),
        tokens: Arc::default(),
        line_deletes: Arc::default(),
        ..MetaState::default()
    };
    Export { position: Some((1, 2, 3)), membership: Some(((1, 2, 3), vec![4, 5])), state }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

/// Version 6 as it is on disks. A change here needs a new version.
#[test]
fn version_6_is_fixed() {
    let mut export = sample();
    let text = |t: &str| t.to_owned();
    let claim =
        Claim { tenant: text("t"), cluster: text("c"), replica: text("a"), received_ms: 5, failover_ms: 30_000 };
    export.state.apply(Command::ClaimReplica(claim));
    let bytes = encode_export(&export);
    assert_eq!(decode_export(&bytes).unwrap(), export);
    let without_hash = |bytes: &[u8]| hex(&bytes[..bytes.len() - 32]);
    // Without and with deletions and demotions.
    assert_eq!(without_hash(&bytes), [SAMPLE, ELECTIONS, "0000"].concat());
    export.state.apply(Command::RequestDelete { id: 40, delete: vec![41] });
    let bytes = encode_export(&export);
    assert_eq!(decode_export(&bytes).unwrap(), export);
    assert_eq!(without_hash(&bytes), [SAMPLE, ELECTIONS, "0128012900"].concat());
    let demotion =
        DemotionRecord { tenant: text("t"), metric: text("m"), label: text("l"), from_ms: 5, until_ms: i64::MAX };
    export.state.apply(Command::Demote(demotion));
    let bytes = encode_export(&export);
    assert_eq!(decode_export(&bytes).unwrap(), export);
    assert_eq!(without_hash(&bytes), [SAMPLE, ELECTIONS, "01280129", DEMOTION].concat());
}

/// Version 7 is version 6 with the level, the settings, the nodes in maintenance, the operations, the rule groups, the tokens
/// and the requests to delete lines behind it.
#[test]
fn version_7_is_fixed() {
    let mut export = sample();
    let before = hex(&encode_export(&export));
    export.state.level = Level::SECOND;
    let bytes = encode_export(&export);
    let state = &before["54524e5806".len()..before.len() - 64];
    assert_eq!(
        hex(&bytes[..bytes.len() - 32]),
        format!("54524e5807{state}020000{NO_BALANCE}{NO_RULES}{NO_TOKENS}0000")
    );
    assert_eq!(decode_export(&bytes).unwrap(), export);
    export.state.maintenance.insert(7, 9);
    let ages = RetentionPeriods { all_ms: [1000, 2000, 0], tenants_ms: [("t".to_owned(), [3000; 3])].into() };
    export.state.settings = Some(SettingsTable { rows: SettingsRows::new(&ages, 3), ..SettingsTable::default() });
    let change = SettingsChange::parse(Some("t"), [("retention.logs", "2s")]).unwrap();
    let command = Command::ChangeSettings { request: 9, change, made_ms: 5, frees_bytes: 7 };
    assert_eq!(export.state.apply(command), Reply::Change(1));
    export.state.balance = balance();
    for name in ["g", "h"] {
        let (tenant, namespace, text) = ("t".to_owned(), "n".to_owned(), "y".to_owned());
        let group = StoredGroup { tenant, language: 1, namespace, name: name.to_owned(), text };
        assert!(matches!(export.state.apply(Command::StoreRules(group)), Reply::Changes(_)));
    }
    let value = TokenValue { hash: [1; 32], made_ms: 2, ends_ms: 3 };
    let token = TokenRecord { name: "k".into(), scopes: 4, tenants: vec!["t".into()], ends_ms: 5, values: vec![value] };
    assert_eq!(export.state.apply(Command::StoreToken(token)), Reply::Changes(1));
    let (tenant, query, hiding) = ("t".into(), "q".into(), LineDeleteState::Hiding);
    let request = LineDelete { id: 1, tenant, query, start_ns: 2, end_ns: 3, made_ms: 4, due_ms: 5, state: hiding };
    export.state.apply(Command::ChangeLineDeletes(LineDeleteChange::Request(request)));
    let bytes = encode_export(&export);
    assert_eq!(
        hex(&bytes[..bytes.len() - 32]),
        format!("54524e5807{state}0201{SETTINGS}010709{BALANCE}{RULES}{TOKENS}{LINE_DELETES}")
    );
    assert_eq!(decode_export(&bytes).unwrap(), export);
}

/// Version 7 ends after any of its seven sections. Version 8 begins with the same ones.
#[test]
fn each_layout_keeps_its_bytes() {
    // A change, the section with it, and the section without it.
    type Layout = (fn(&mut MetaState), &'static str, &'static str);
    let layouts: [Layout; 7] = [
        (|state| state.balance.made = 1, "0000000001000000000000000000", "0000000000000000000000000000"),
        (|state| state.backups.has_failed = true, "000000010000000000", "000000000000000000"),
        (|state| state.is_founding = true, "00000100", "00000000"),
        (|state| state.tier.folder = Some("f".into()), "01016600000000000000", "0000000000000000"),
        (|state| Arc::make_mut(&mut state.views).changes = 1, "0001", "0000"),
        (|state| state.has_new_defaults = true, "01", "00"),
        (|state| Arc::make_mut(&mut state.savings).changes = 1, "000100", "000000"),
    ];
    for (level, version) in [(Level::THIRD, 7), (Level::FOURTH, 8)] {
        let mut before = format!("54524e580{version}{}0000000{}", &SAMPLE["54524e5806".len()..], level.number());
        for (change, changed, empty) in layouts {
            let mut export = sample();
            export.state.level = level;
            change(&mut export.state);
            let bytes = encode_export(&export);
            assert_eq!(hex(&bytes[..bytes.len() - 32]), format!("{before}{changed}"));
            assert_eq!(decode_export(&bytes).unwrap(), export);
            before.push_str(empty);
        }
    }
}

#[test]
fn unknown_fields_with_a_valid_checksum_are_no_damage() {
    for level in [Level::FIRST, Level::THIRD, Level::NEWEST] {
        let mut export = sample();
        export.state.level = level;
        let bytes = encode_export(&export);
        let body = [&bytes[MAGIC.len()..bytes.len() - 32], &[0xff; 24]].concat();
        let later = [MAGIC.as_slice(), &body, blake3::hash(&body).as_bytes()].concat();
        assert_eq!(decode_export(&later).unwrap_err().kind(), io::ErrorKind::Unsupported);
    }
}

#[test]
fn level_3_differs_from_level_2_only_in_its_number() {
    let mut export = sample();
    let before = hex(&encode_export(&export));
    export.state.level = Level::THIRD;
    let bytes = encode_export(&export);
    let state = &before["54524e5806".len()..before.len() - 64];
    assert_eq!(
        hex(&bytes[..bytes.len() - 32]),
        format!("54524e5807{state}030000{NO_BALANCE}{NO_RULES}{NO_TOKENS}0000")
    );
    assert_eq!(decode_export(&bytes).unwrap(), export);
}

#[test]
fn permits_to_stop_are_of_level_3_and_stand_last() {
    let mut export = sample();
    let permit = Some(StopPermit { started_ms: 4, granted_ms: 5, until_ms: 6 });
    let command = Command::SetStopPermit { node: 7, permit, changes: 0 };
    export.state.level = Level::SECOND;
    assert_eq!(export.state.apply(command.clone()), Reply::Refused(Refusal::NeedsLevel { level: 3 }));
    let mut export = decode_export(&encode_export(&export)).unwrap();
    export.state.level = Level::THIRD;
    assert_eq!(export.state.apply(command.clone()), Reply::Done);
    assert_eq!(export.state.apply(command), Reply::Refused(Refusal::OtherStop));
    export.state.apply(Command::BeginFounding);
    assert!(!export.state.is_founding, "the cluster exists");
    export.state.is_founding = true;
    export.state.restore_allows_missing = true;
    let bytes = encode_export(&export);
    // One permit (node, start, grant, end), one change, founding, missing blocks allowed.
    assert!(hex(&bytes[..bytes.len() - 32]).ends_with("0107040506010101"), "{}", hex(&bytes));
    assert_eq!(decode_export(&bytes).unwrap(), export);

    let changes =
        [TierChange::Enable { folder: "s3://b/c".into() }, TierChange::BeginSweep { round: 1, nonce: 2, at_ms: 3 }];
    changes.into_iter().for_each(|change| assert_eq!(export.state.apply(Command::ChangeTier(change)), Reply::Done));
    let bytes = encode_export(&export);
    // Folder, enabled, not halted, round, one record, its time, no outcome, no pin.
    let tier = format!("0108{}0100010112{}030000", hex(b"s3://b/c"), hex(b"1-0000000000000002"));
    assert!(hex(&bytes[..bytes.len() - 32]).ends_with(&tier), "{}", hex(&bytes));
    assert_eq!(decode_export(&bytes).unwrap(), export);

    let view = Some(SavedView { name: "n".into(), address: "a".into(), created_by: "c".into(), saved_ms: 2 });
    let command = Command::SetView { tenant: "t".into(), id: "i".into(), view };
    assert_eq!(hex(&encode(&command)), "012f0174016901016e0161016304");
    assert_eq!(export.state.apply(command), Reply::Changes(1));
    let bytes = encode_export(&export);
    // One view (tenant, id, name, address, author, time), one change.
    assert!(hex(&bytes[..bytes.len() - 32]).ends_with(&format!("{tier}0101740169016e016101630401")), "{}", hex(&bytes));
    assert_eq!(decode_export(&bytes).unwrap(), export);

    assert_eq!(export.state.setting(Setting::RemoteWriteEnabled), 0, "an upgrade leaves it off");
    export.state.apply(Command::UseNewDefaults);
    assert_eq!(export.state.setting(Setting::RemoteWriteEnabled), 1);
    let new = encode_export(&export);
    assert_eq!(new[..new.len() - 32], [&bytes[..bytes.len() - 32], &[1]].concat());
    assert_eq!(decode_export(&new).unwrap(), export);
}

#[test]
fn keep_rules_and_drop_rules_keep_their_bytes() {
    let mut export = sample();
    export.state.level = Level::THIRD;
    let keep = KeepRule {
        id: 0,
        name: "k".into(),
        traces: "q".into(),
        logs: Some("l".into()),
        share_ppm: 3,
        created_ms: 4,
        created_by: "c".into(),
    };
    let drop = DropRule {
        id: 0,
        name: "d".into(),
        signal: Signal::Logs,
        selector: "s".into(),
        keep_ppm: 5,
        from_ms: 6,
        until_ms: 0,
        created_by: "c".into(),
    };
    for (change, bytes) in [
        (Change::AddKeep(keep), "0000016b017101016c03080163"),
        (Change::RemoveKeep { name: "x".into() }, "010178"),
        (Change::MarkKept, "02"),
        (Change::AddDrop(drop), "03000164020173050c000163"),
        (Change::EndDrop { name: "d".into(), until_ms: 7 }, "0401640e"),
        (Change::ForgetDrops { ids: vec![9] }, "050109"),
    ] {
        let command = Command::ChangeSavings { tenant: "t".into(), change };
        assert_eq!(hex(&encode(&command)), format!("01310174{bytes}"));
        export.state.apply(command);
    }
    // One tenant (name, version, mark), its keep rule, its drop rule, three changes, the last id.
    let table = concat!("0101740701", "0104016b017101016c03080163", "01060164020173050c0e0163", "0307");
    for is_new in [false, true] {
        export.state.has_new_defaults = is_new;
        let bytes = encode_export(&export);
        let end = format!("0{}{table}", u8::from(is_new));
        assert!(hex(&bytes[..bytes.len() - 32]).ends_with(&end), "{}", hex(&bytes));
        assert_eq!(decode_export(&bytes).unwrap(), export);
    }
}

#[test]
fn the_commands_of_level_3_keep_their_bytes() {
    let permit = Some(StopPermit { started_ms: 4, granted_ms: 5, until_ms: 6 });
    for (command, bytes) in [
        (Command::SetStopPermit { node: 7, permit, changes: 8 }, "2a070104050608"),
        (Command::BeginFounding, "2b"),
        (Command::EndFounding, "2c"),
        (Command::UseNewDefaults, "30"),
        (Command::NoteMissing { id: "op".into(), blocks: vec!["b".into()] }, "2d026f70010162"),
    ] {
        // The first byte is the version of the envelope.
        assert_eq!(hex(&encode(&command)[1..]), bytes, "{command:?}");
    }
    assert_eq!(encode(&Setting::RetentionKept)[1..], [99]);
}

#[test]
fn strict_tenants_and_tokens_keep_their_bytes_and_need_level_4() {
    assert_eq!(encode(&Setting::QueryStrict)[1..], [100]);
    assert_eq!(encode(&Setting::COSTS)[1..], [101, 102]);
    assert_eq!([Setting::RetentionKept, Setting::QueryStrict].map(Setting::level), [Level::THIRD, Level::FOURTH]);
    let token = TokenRecord { name: "k".into(), scopes: 65, tenants: Vec::new(), ends_ms: 0, values: Vec::new() };
    assert_eq!((hex(&encode(&token)[1..]).as_str(), token.level()), ("016b41000000", Level::FOURTH));
}

#[test]
fn the_command_that_rewinds_times_keeps_its_bytes() {
    assert_eq!(hex(&encode(&Command::RewindTimes { now_ms: 5 })), "013305");
}

/// One request (id, tenant, query, start, end, time of the request, end of its window, state), one change.
const LINE_DELETES: &str = "010101740171040604050001";
/// No tokens, no changes.
const NO_TOKENS: &str = "0000";
/// One token (name twice, scopes, tenants, end, one value), one change.
const TOKENS: &str =
    concat!("01016b016b040101740501010101010101010101010101", "0101010101010101010101010101010101010101020301");
/// No groups, no changes.
const NO_RULES: &str = "0000";
/// Two groups (tenant, language, namespace, name, text), two changes.
const RULES: &str = "02017401016e01670179017401016e0168017902";

/// Neither open nor past operations, none made, no times, options or leaders.
const NO_BALANCE: &str = "000000000000";
/// One open operation with a move, and one row of each other kind.
const BALANCE: &str = "01016f01010701080001090a000101020304050606000105000b0101010c010701017a010d01010e";

fn balance() -> Balance {
    let moved = MoveRecord {
        shard: 1,
        replica: 2,
        from: 3,
        to: 4,
        bytes: 5,
        why: Why::Bytes { percent: 6 },
        state: MoveState::Copying,
    };
    let operation = Operation {
        id: "o".into(),
        work: Work::Drain { nodes: [7].into(), by: Some(8) },
        state: OperationState::Running,
        is_automatic: true,
        bytes_per_s: 9,
        began_ms: 10,
        ended_ms: 0,
        moves: vec![moved],
        moves_begun: 1,
        bytes_begun: 5,
    };
    Balance {
        open: vec![operation],
        past: vec![],
        made: 11,
        moved_ms: [(1, vec![12])].into(),
        options: [(7, NodeOptions { zone: Some("z".into()), weight: Some(13) })].into(),
        leaders: [(1, 14)].into(),
    }
}

/// Values of the cluster and of one tenant, a waiting change, number of changes.
const SETTINGS: &str = concat!(
    "1100fbe80301fbd0070200030304fc80ee3600050206000700080f09050a550bfc40771b000cfce09304000dfc40771b000e00",
    "56fd000000001000000057fc0000000201",
    "01740300fbb80b01fbb80b02fbb80b010109010174010101fbd00700010101fbb80b05fc85ee3600070001"
);
/// One row: tenant, metric, label, from, until.
const DEMOTION: &str = "010174016d016c0afdfeffffffffffffff";
/// One tenant, one pair, its elected replica, since when, until when.
const ELECTIONS: &str = "01017401016301610a0a";

/// Magic, version, and [`sample`] up to its elections.
const SAMPLE: &str = concat!(
    "54524e580601010203010102030204050163010707016e03723a3103683a32017a0176010002050108070105060801010000",
    "01020501090701050609010a02080901070106016e0701141efbd00701017406036170700178fb080704"
);

#[test]
fn another_version_is_named_and_is_no_damage() {
    let bytes = encode_export(&sample());
    for version in [5, 9] {
        let mut body = bytes[MAGIC.len()..bytes.len() - 32].to_vec();
        body[0] = version;
        let other = [MAGIC.as_slice(), &body, blake3::hash(&body).as_bytes()].concat();
        let refused = decode_export(&other).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::Unsupported);
        let said = format!("metadata export: version {version} is not known; this release reads versions 6 to 8");
        assert_eq!(refused.to_string(), said);
    }
}

#[test]
fn every_flipped_byte_is_noticed() {
    let bytes = encode_export(&sample());
    for i in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[i] ^= 0x10;
        assert!(decode_export(&bad).is_err(), "byte {i}");
    }
    assert!(decode_export(&[]).is_err());
}

#[test]
fn one_copy_of_two_is_enough_and_is_mended() {
    let damage = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        bytes[9] ^= 1;
        fs::write(path, bytes).unwrap();
    };
    type Break<'a> = (&'static str, &'a dyn Fn(&Path), bool);
    let cases: [Break<'_>; 5] = [
        ("sound", &|_| {}, false),
        ("first", &|d| damage(&d.join(FILE)), true),
        ("second", &|d| damage(&d.join(COPY)), true),
        ("first is missing", &|d| fs::remove_file(d.join(FILE)).unwrap(), true),
        ("of a version with one copy", &|d| fs::remove_file(d.join(COPY)).unwrap(), false),
    ];
    for (name, harm, told) in cases {
        let dir = tempfile::tempdir().unwrap();
        write_export(dir.path(), &sample()).unwrap();
        harm(dir.path());
        assert_eq!(read_export(dir.path()).unwrap(), Some(sample()), "{name}");
        assert_eq!(mend_export(dir.path()).unwrap().is_some(), told, "{name}");
        for copy in [FILE, COPY] {
            assert_eq!(read_copy(dir.path(), copy).unwrap(), Some(sample()), "{name}");
        }
    }
    let dir = tempfile::tempdir().unwrap();
    assert_eq!((read_export(dir.path()).unwrap(), mend_export(dir.path()).unwrap()), (None, None));
    write_export(dir.path(), &sample()).unwrap();
    [FILE, COPY].iter().for_each(|copy| damage(&dir.path().join(copy)));
    assert!(read_export(dir.path()).is_err() && mend_export(dir.path()).is_err());
}

#[test]
fn an_export_goes_on_where_it_ended() {
    let mut state = sample().state;
    let reply = state.apply(Command::AddReplica { shard: 0, node: 7 });
    assert_eq!(reply, Reply::Replica(8));
}
