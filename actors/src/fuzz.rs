//! The decoders of what nodes tell each other and keep, as functions of bytes, for the fuzzer in `chaos-tests/fuzz`.
mod scraping;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use trine_collect::names::NameScheme;
use trine_collect::relabel::{self, LabelPairs, Rule};
use trine_query::savings::{Change, KeepRule};
use trine_store::model::{SLOTS, Slot};
use trine_store::shard::{Conflict, PartOutcome};

use crate::error::wire_text::{Reason, Refusal};
use crate::host::healing::{self, Kind, Record, State};
use crate::host::identity::Identity;
use crate::host::level::{Level, announced};
use crate::meta::{self, Command, Export, META_SHARD, MetaState, NodeRecord};
use crate::placement::planner::{self, Goals, NodeFacts, Policy, Situation};
use crate::rpc::proto;
use crate::shard::EntryReply;
use crate::{backup, balancer, gossip, rpc, scatter};

/// Name and function of a decoder.
pub type Decoder = (&'static str, fn(&[u8]));

/// All of this crate.
pub const TARGETS: [Decoder; 19] = [
    ("metadata", metadata),
    ("metadata_commands", commands),
    ("metadata_export", export),
    ("shard_reply", |bytes| drop(EntryReply::decode(bytes))),
    ("node_messages", messages),
    ("gossip_datagram", gossip::receive),
    ("identity_file", |bytes| with_checksum(bytes, Identity::checksum, |text| drop(Identity::parse(text)))),
    ("healing_file", |bytes| with_checksum(bytes, crc_of, text_files)),
    ("prometheus_configuration", configuration),
    ("relabelling", relabelling),
    ("exposition", trine_collect::exposition::fuzz),
    ("http_answer", trine_collect::http::fuzz),
    ("discovery", trine_collect::discovery::fuzz),
    ("kubernetes_events", crate::kubernetes_events::fuzz),
    ("backup_catalogue", backup::fuzz::catalogue),
    ("backup_log", backup::fuzz::log),
    ("tier_steps", crate::tier::fuzz_step),
    ("questions", crate::cluster::questions::fuzz),
    ("bucket_texts", trine_bucket::fuzz::url_and_refusal),
];

/// Good inputs of a target; none for one of another crate.
pub fn seeds(target: &str) -> Vec<Vec<u8>> {
    let behind = |kind: u8, bytes: Vec<u8>| [vec![kind], bytes].concat();
    match target {
        "metadata" => {
            let mut all: Vec<Vec<u8>> = sample().iter().map(|c| behind(0, meta::encode(c))).collect();
            all.push(behind(1, meta::encode(&meta::Reply::Refused(Refusal::from_words("why")))));
            all.push(behind(2, meta::encode(&applied(&sample()))));
            all
        }
        "metadata_commands" => {
            let framed = |bytes: Vec<u8>| [(bytes.len() as u16).to_le_bytes().to_vec(), bytes].concat();
            logs().iter().map(|log| log.iter().map(meta::encode).flat_map(framed).collect()).collect()
        }
        "metadata_export" => {
            let exports =
                logs().map(|log| Export { position: Some((1, 2, 3)), membership: None, state: applied(&log) });
            let body = |bytes: Vec<u8>| bytes[EXPORT_MAGIC.len()..bytes.len() - EXPORT_HASH_BYTES].to_vec();
            exports.iter().map(meta::encode_export).map(body).collect()
        }
        "shard_reply" => {
            let conflict = Conflict { series: 1, time_ms: 2, existing_bits: 3, new_bits: 4 };
            let part = PartOutcome {
                accepted: 3,
                repeated: 1,
                conflicts_count: 1,
                conflicts: vec![conflict],
                ..PartOutcome::default()
            };
            let replies = [EntryReply::Parts(vec![part]), EntryReply::Sealed, EntryReply::Register(Ok(300))];
            replies.iter().map(|reply| reply.encode().to_vec()).collect()
        }
        "node_messages" => message_seeds(),
        "gossip_datagram" => gossip::sample_datagrams(),
        "identity_file" => {
            vec![
                b"trine-identity 2\nnode_id 7\nnode_name a\ncluster c\nmeta_replica 3\nmeta_opened 1\nrejoin ".to_vec(),
            ]
        }
        "healing_file" => vec![healing_seed(), b"trine-clock 1\n1 2 3 4 5 6".to_vec()],
        "backup_catalogue" => vec![backup::fuzz::CATALOGUE.as_bytes().to_vec()],
        "backup_log" => vec![backup::fuzz::log_seed()],
        "bucket_texts" => trine_bucket::fuzz::SEEDS.map(Vec::from).to_vec(),
        "tier_steps" => {
            vec![meta::encode(&(0u32, crate::tier::NodeTier::default())), meta::encode(&(5u32, 1u32, vec!["a"]))]
        }
        "questions" => vec![
            meta::encode(&"[]"),
            meta::encode(&Some(7_u64)),
            meta::encode(&Some("a")),
            meta::encode(&(7u32, vec!["a"], true)),
            meta::encode(&vec![(7u32, "a", "logs", 3u64, (1i64, 2i64), vec!["t"], true, false)]),
        ],
        "exposition" => scraping::pages(),
        "discovery" => scraping::answers(),
        "kubernetes_events" => scraping::events(),
        "prometheus_configuration" => {
            [CONFIGURATION, trine_collect::manifests::FUZZ_SEED, "a=b,c notin (d,e),!f"].map(Vec::from).into()
        }
        "relabelling" => RULES.iter().map(|rule| [rule, "\0__name__\0up\0job\0a-b"].concat().into_bytes()).collect(),
        _ => Vec::new(),
    }
}

const CONFIGURATION: &str = "global: {scrape_interval: 15s, external_labels: {a: '${B}'}}
rule_files: [rules/*.yml]
alerting:
  alertmanagers: [{static_configs: [{targets: ['a:9093']}]}]
scrape_configs:
- job_name: a
  sample_limit: 5
  basic_auth: {username: u, password: p}
  relabel_configs:
  - {source_labels: [a, b], regex: '(.+);(.*)', target_label: c, replacement: '$1'}
  kubernetes_sd_configs: [{role: pod}]
  consul_sd_configs: [{server: x}]
";

const RULES: [&str; 4] = [
    "[{source_labels: [job], regex: '(.*)-(?P<x>.)', target_label: '${x}_', replacement: '$1$$'}]",
    "[{action: labelmap, regex: j(.+), replacement: 'x$1'}, {action: labeldrop, regex: job}]",
    "[{action: hashmod, source_labels: [job, __name__], modulus: 7, target_label: a}]",
    "[{action: keepequal, source_labels: [job], target_label: __name__}]",
];

fn configuration(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    trine_collect::manifests::fuzz(&text);
    drop(meta::import_limits(&text, None));
    drop(text.parse::<trine_collect::live::LabelSelector>());
    if let Ok(config) = trine_collect::config::parse(bytes.to_vec()) {
        drop(config.to_yaml());
    }
}

/// Rules, then names and values, with a zero byte between them.
fn relabelling(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let mut parts = text.split('\0');
    let rules = parts.next().unwrap_or_default();
    let Ok(mut rules) = trine_query::go::yaml::read::<Vec<Rule>>(rules) else { return };
    let texts: Vec<&str> = parts.collect();
    let pairs = texts.as_chunks().0.iter().map(|&[name, value]| (name, value));
    let mut labels: LabelPairs<'_> = pairs.filter(|(name, value)| !name.is_empty() && !value.is_empty()).collect();
    let are_right = rules.iter_mut().all(|rule| rule.check(NameScheme::Utf8).is_ok());
    if are_right && relabel::relabel(&rules, &mut labels) {
        let names: BTreeSet<&str> = labels.iter().map(|(name, _)| name).collect();
        assert_eq!(names.len(), labels.iter().count(), "no name occurs twice");
        assert!(labels.iter().all(|(name, value)| !name.is_empty() && !value.is_empty()), "{labels:?}");
    }
}

fn node(id: u64) -> NodeRecord {
    let text = |what: &str| format!("{what}{id}");
    let (name, rpc, http) = (text("n"), text("127.0.0.1:1"), text("127.0.0.1:2"));
    NodeRecord { id, name, rpc, http, zone: text("z"), version: announced(&text("0.3.")) }
}

/// The sample at level 1, and at the newest level with an operation.
fn logs() -> [Vec<Command>; 2] {
    let first = vec![
        Command::StartSettings { rows: Default::default() },
        Command::BeginFounding,
        Command::RaiseLevel { level: Level::NEWEST.number() },
    ];
    let last = vec![
        Command::StartOperation(meta::NewOperation {
            id: Some("o".to_owned()),
            work: meta::Work::Rebalance,
            is_automatic: false,
            bytes_per_s: 1,
            at_ms: 2,
            generation: None,
            beside: BTreeSet::new(),
        }),
        Command::SteerOperation { id: "o".to_owned(), steering: meta::Steering::Pause, at_ms: 3 },
        Command::SetMaintenance { node: 9, until_ms: 4, beside: BTreeSet::new() },
        Command::ConfigureNode { node: 1, options: meta::NodeOptions::default() },
        Command::SetLeaders { leaders: [(0, 1)].into() },
        Command::UseNewDefaults,
        Command::SetMaintenance { node: 9, until_ms: 1 << 40, beside: BTreeSet::new() },
        Command::RewindTimes { now_ms: 5 },
        Command::ChangeSavings {
            tenant: "t".to_owned(),
            change: Change::AddKeep(KeepRule { name: "n".to_owned(), traces: "{}".to_owned(), ..KeepRule::default() }),
        },
        Command::SetView { tenant: "t".to_owned(), id: "i".to_owned(), view: Some(meta::SavedView::default()) },
        Command::ChangeTier(meta::TierChange::Enable { folder: "/f".to_owned() }),
        Command::ChangeTier(meta::TierChange::BeginSweep { round: 1, nonce: 2, at_ms: 3 }),
        Command::ChangeWriters(meta::WritersChange::Issue { process: 1, nonce: 2 }),
        Command::StopBackupsTo { to: "/b".into() },
        Command::ChangeTenantDeletion {
            id: 7,
            change: meta::TenantChange::Request { tenant: "gone".into(), made_ms: 2, due_ms: 3 },
        },
        Command::ChangeTenantDeletion { id: 7, change: meta::TenantChange::Finish(meta::TenantState::Locked) },
    ];
    [sample(), [first, sample(), last].concat()]
}

/// Commands of many kinds. Level 1 refuses those of rules, tokens and deleted lines.
fn sample() -> Vec<Command> {
    vec![
        Command::CreateCluster { cluster: "c".to_owned(), founder: node(1), meta_replica: 1, shards_count: 2 },
        Command::UpsertNode(node(2)),
        Command::UpsertNode(node(3)),
        Command::AddReplica { shard: 0, node: 2 },
        Command::AddReplica { shard: META_SHARD, node: 2 },
        Command::MarkOpened { replicas: vec![2, 4] },
        Command::ReplaceReplica { shard: 0, replica: 4, node: 3, lost: true },
        Command::DropReplica { shard: 0, replica: 4 },
        Command::ReplaceNode { old: 2, node: NodeRecord { name: "n2".to_owned(), ..node(9) } },
        Command::RetireNode { node: 3 },
        Command::ForgetNode { node: 3 },
        Command::ClaimReplica(meta::Claim {
            tenant: "t".to_owned(),
            cluster: "c".to_owned(),
            replica: "a".to_owned(),
            received_ms: 5,
            failover_ms: 9,
        }),
        Command::RemoveReplica { shard: 1, replica: 3 },
        Command::RaiseHorizon { to_ns: 100 },
        Command::SpreadStream {
            tenant: "t".to_owned(),
            stream: b"\x03app\x01x".to_vec(),
            from_ns: 0,
            slots: 4,
            earliest_ns: 120,
        },
        Command::StoreRules(meta::StoredGroup {
            tenant: "t".to_owned(),
            language: 1,
            namespace: "n".to_owned(),
            name: "g".to_owned(),
            text: "name: g".to_owned(),
        }),
        Command::DeleteRules {
            tenant: "t".to_owned(),
            language: 1,
            namespace: "n".to_owned(),
            name: Some("g".to_owned()),
        },
        Command::StoreToken(meta::TokenRecord {
            name: "t".to_owned(),
            scopes: 1,
            tenants: vec!["a*".to_owned()],
            ends_ms: 0,
            values: vec![meta::TokenValue { hash: [1; 32], made_ms: 1, ends_ms: 0 }],
        }),
        Command::RotateToken(meta::Rotation {
            name: "t".to_owned(),
            value: meta::TokenValue { hash: [2; 32], made_ms: 2, ends_ms: 0 },
            old_ends_ms: 3,
            ends_ms: None,
        }),
        Command::RevokeToken { name: "t".to_owned() },
        Command::ChangeAccess(meta::AccessChange::SetGrant { name: "g".to_owned(), grant: Some(Default::default()) }),
        Command::ChangeAccess(meta::AccessChange::Logins(meta::LoginChange::Add(Default::default()))),
        Command::ChangeLineDeletes(meta::LineDeleteChange::Request(meta::LineDelete {
            id: 1,
            tenant: "t".to_owned(),
            query: "{a=\"b\"}".to_owned(),
            start_ns: 1,
            end_ns: 2,
            made_ms: 3,
            due_ms: 4,
            state: meta::LineDeleteState::Hiding,
        })),
    ]
}

fn applied(commands: &[Command]) -> MetaState {
    let mut state = MetaState::default();
    commands.iter().for_each(|c| drop(state.apply(c.clone())));
    state
}

/// The first byte chooses what it is taken for.
fn metadata(bytes: &[u8]) {
    let Some((kind, bytes)) = bytes.split_first() else { return };
    match kind % 3 {
        0 => drop(meta::decode::<Command>("command", bytes)),
        1 => drop(meta::decode::<meta::Reply>("reply", bytes)),
        _ => drop(meta::decode::<MetaState>("state", bytes).map(|state| decide(&state))),
    }
}

/// A log of commands, each behind its length in two bytes.
fn commands(mut bytes: &[u8]) {
    let mut state = MetaState::default();
    while let Some((len, rest)) = bytes.split_first_chunk() {
        let (command, rest) = rest.split_at(rest.len().min(usize::from(u16::from_le_bytes(*len))));
        bytes = rest;
        if let Ok(command) = meta::decode::<Command>("command", command) {
            state.apply(command);
        }
    }
    decide(&state);
    check_round_trip(Export { state, ..Export::default() });
}

fn check_round_trip(mut export: Export) {
    let bytes = meta::encode_export(&export);
    let again = meta::decode_export(&bytes).expect("an export is read");
    assert_eq!(meta::encode_export(&again), bytes, "an export keeps the fields of its level");
    // A founding sets fields of later levels before it raises the level.
    export.state.level = Level::NEWEST;
    let again = meta::decode_export(&meta::encode_export(&export));
    assert_eq!(again.ok(), Some(export), "an export of the newest level keeps all fields");
}

/// What a node makes of a state.
fn decide(state: &MetaState) {
    let live: BTreeSet<u64> = state.nodes.keys().copied().collect();
    for slot in [0, SLOTS / 2, SLOTS - 1] {
        state.shard_of(Slot(slot));
    }
    let facts = NodeFacts { is_alive: true, ..NodeFacts::default() };
    let nodes = live.iter().map(|node| (*node, facts)).collect();
    let (shards, policy, goals) = (BTreeMap::new(), Policy::default(), Goals::default());
    let situation = Situation { meta: state, nodes: &nodes, shards: &shards, policy, goals, now_ms: 0 };
    drop(balancer::decide(&situation, &live));
    planner::cannot_drain(&situation, &live);
}

const EXPORT_MAGIC: &[u8; 4] = b"TRNX";
const EXPORT_HASH_BYTES: usize = 32;

/// Version and state of an exported file, with the hash that they need.
fn export(bytes: &[u8]) {
    let file = [EXPORT_MAGIC.as_slice(), bytes, blake3::hash(bytes).as_bytes()].concat();
    if let Ok(export) = meta::decode_export(&file) {
        decide(&export.state);
        check_round_trip(export);
    }
}

fn message_seeds() -> Vec<Vec<u8>> {
    let outcome = PartOutcome { accepted: 1, ..PartOutcome::default() };
    let results = vec![rpc::outcome::to_proto(Ok(outcome))];
    let block = proto::BlockRecord {
        signal: 2,
        file: "0000000001-logs.trnb".to_owned(),
        bytes: 5,
        digest: vec![1; 16].into(),
        ..proto::BlockRecord::default()
    };
    let done = proto::ShardDone { shard: 1, position: 2, ..proto::ShardDone::default() };
    let done = proto::FragmentReply { item: Some(proto::fragment_reply::Item::Done(done)) };
    let error = proto::QueryError { kind: 11, message: "5".to_owned(), hopeless: false, is_about_samples: true };
    let error = proto::FragmentReply { item: Some(proto::fragment_reply::Item::Error(error)) };
    let join = proto::JoinRequest { cluster: "c".to_owned(), node: Some(node(7).into()) };
    vec![
        proto::SubmitReply { results }.encode_to_vec(),
        proto::SubmitRequest { deletion_changes: Some(7), ..Default::default() }.encode_to_vec(),
        proto::ListBlocksReply {
            position: 3,
            blocks: vec![block],
            compaction: 2,
            compactions_pending: 1,
            ..Default::default()
        }
        .encode_to_vec(),
        done.encode_to_vec(),
        error.encode_to_vec(),
        join.encode_to_vec(),
        proto::FragmentRequest { is_for_rules: true, payer: Some("a".into()), ..Default::default() }.encode_to_vec(),
    ]
}

/// Whatever message these bytes can be.
fn messages(bytes: &[u8]) {
    if let Ok(reply) = proto::SubmitReply::decode(bytes) {
        reply.results.into_iter().for_each(|result| drop(rpc::outcome::from_proto(result)));
    }
    if let Ok(reply) = proto::FragmentReply::decode(bytes) {
        drop(scatter::Reply::from_proto(reply));
    }
    if let Ok(reply) = proto::ListBlocksReply::decode(bytes) {
        reply.blocks.into_iter().for_each(|record| drop(rpc::listed(record)));
    }
    if let Ok(request) = proto::JoinRequest::decode(bytes) {
        drop(request.node.map(NodeRecord::from));
    }
    if let Ok(request) = proto::ProposeRequest::decode(bytes) {
        drop(meta::decode::<Command>("command", &request.command));
    }
    drop(proto::SubmitRequest::decode(bytes));
    drop(proto::FragmentRequest::decode(bytes));
    drop(trine_store::index::Restriction::decode(bytes));
    drop(proto::StatusReply::decode(bytes));
    drop(proto::HealingReply::decode(bytes));
    drop(proto::ScrubReply::decode(bytes));
    drop(proto::StandingReply::decode(bytes));
}

fn healing_seed() -> Vec<u8> {
    let text = |t: &str| t.to_owned();
    let record = Record {
        id: 1,
        time_ms: 2,
        changed_ms: 3,
        kind: Kind::Block,
        state: State::Healed,
        shard: Some(4),
        what: text("a\tb\\c"),
        reason: Reason::from_words("why\n"),
        detail: text("d"),
        kept: text("1-block"),
    };
    let bytes = healing::encode(&[record]);
    let end = bytes.trim_ascii_end().iter().rposition(|b| *b == b'\n').unwrap_or(bytes.len());
    bytes[..end].to_vec()
}

/// Text files end in the checksum of their lines, which no mutation would guess.
fn with_checksum(bytes: &[u8], checksum: impl Fn(&str) -> u32, decode: impl FnOnce(&str)) {
    let body = format!("{}\n", String::from_utf8_lossy(bytes));
    decode(&format!("{body}crc {:08x}\n", checksum(&body)));
}

/// The records of healing and the notes, which have the same last line.
fn text_files(text: &str) {
    drop((healing::decode(text.as_bytes()), crate::host::note::decode::<6>("clock", text)));
}

fn crc_of(body: &str) -> u32 {
    crc32fast::hash(body.as_bytes())
}
