//! Entry points for the fuzzer. They add the checksums, which no mutation would guess.

use std::path::Path;

use trine_store::objects::Object;
use trine_store::shard::ArchivedLog;

use super::catalogue::{Catalogue, Listing};
use super::directory::decode_document;
use super::node_tails::NodeTails;
use super::pins::{Notes, Pin};
use super::successors::Successors;
use super::tail::Tail;
use super::verified::Verified;
use crate::meta::{Ticket, Tier};

/// Has the fields of all documents of a directory.
pub(crate) const CATALOGUE: &str = r#"trine-backup level 2
{"id":"b","time_ms":2000,"level":2,"marks":[{"shard":0,"index":20}],"bytes":32,"copied_bytes":16,"previous":"b","logs":[{"shard":0,"first":9,"end":21}],"log_bytes":40,"tables":[1500],"history":7,"after":"b","to":["/b"],"last":"a","keys":["objects/0/1-logs-0-0"],"unused":{"a":{"round":1,"time_ms":2}},"damaged":["b"],"splits":[{"child":1,"at":9,"index":21,"time_ms":5}]}
"#;

pub(crate) fn catalogue(bytes: &[u8]) {
    let document = [bytes, format!("{:08x}\n", crc32fast::hash(bytes)).as_bytes()].concat();
    if let Ok(backup) = decode_document::<Catalogue>(Path::new("catalogue"), &document) {
        let (directory, cluster, unreadable, problems) = Default::default();
        drop(Listing { directory, cluster, backups: vec![backup], unreadable, problems }.available(0));
    }
    drop(decode_document::<Verified>(Path::new("verified"), &document));
    drop(decode_document::<Successors>(Path::new("successors"), &document));
    drop(decode_document::<Pin>(Path::new("pin"), &document));
    drop(decode_document::<Notes>(Path::new("unused"), &document));
    std::hint::black_box(
        str::from_utf8(bytes).map(|name| (Object::round_of(name), Tier::round_of(name), Ticket::parse(name))).ok(),
    );
    drop(Tail::decode(Path::new("tail"), &[&document, bytes].concat()));
}

pub(crate) fn log(bytes: &[u8]) {
    let tails = [b"TRNT\x01", bytes].concat();
    drop(NodeTails::decode(Path::new("tails"), &[&tails[..], &crc32fast::hash(&tails).to_le_bytes()].concat()));
    if let Ok(log) = ArchivedLog::decode(&[bytes, &crc32fast::hash(bytes).to_le_bytes()].concat()) {
        assert!(log.entries().all(|(index, _)| (log.first_index..log.end_index()).contains(&index)));
    }
}

/// An archived log without its checksum.
pub(crate) fn log_seed() -> Vec<u8> {
    let mut log = ArchivedLog::new(3, 9);
    [&b"an entry"[..], b"", b"another entry"].into_iter().for_each(|entry| log.push(entry));
    let mut bytes = log.encode().unwrap_or_default();
    bytes.truncate(bytes.len().saturating_sub(size_of::<u32>()));
    bytes
}
