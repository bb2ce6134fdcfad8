//! Searches files and objects for a secret: their raw bytes, their zstd frames, and the spans of blocks.
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use memchr::memmem;
use prost::bytes::Bytes;
use trine_bucket::{Bucket, ObjectStoreConfig};
use trine_store::model::Signal;
use trine_store::rows::{Block, RowScan, RowsView};

use crate::buckets::client::bucket;

pub(super) const SECRET: &str = "zQxWkPvJmYhTgRnLsUoI";

/// Returns the files with the secret, each as `PATH:WAY`. Files may vanish meanwhile.
pub(super) fn on_disk(path: &Path) -> Vec<String> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| on_disk(&entry.path())).collect(),
        Err(_) => finds(&path.to_string_lossy(), &std::fs::read(path).unwrap_or_default()),
    }
}

/// Works like [`on_disk`] for all objects.
pub(super) fn in_bucket(config: &ObjectStoreConfig) -> Vec<String> {
    // The client blocks, which the thread of a runtime must not.
    std::thread::scope(|scope| scope.spawn(|| in_folder(&bucket(config), "")).join().unwrap())
}

fn in_folder(bucket: &Bucket, folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in bucket.list(folder).unwrap() {
        let key = if folder.is_empty() { entry.name } else { format!("{folder}/{}", entry.name) };
        if entry.modified.is_none() {
            found.extend(in_folder(bucket, &key));
        } else if let Some(mut object) = bucket.open(&key).unwrap() {
            let mut bytes = Vec::new();
            match object.read_to_end(&mut bytes) {
                Ok(_) => found.extend(finds(&key, &bytes)),
                Err(error) => found.push(format!("{key} is unread: {error}")),
            }
        }
    }
    found
}

fn finds(name: &str, bytes: &[u8]) -> Vec<String> {
    let ways = [
        ("raw", has_secret(bytes)),
        ("zstd", memmem::find_iter(bytes, b"\x28\xb5\x2f\xfd").any(|at| is_in_frame(&bytes[at..]))),
        ("spans", is_in_spans(bytes)),
    ];
    ways.iter().filter(|(_, is_found)| *is_found).map(|(way, _)| format!("{name}:{way}")).collect()
}

fn has_secret(bytes: &[u8]) -> bool {
    memmem::find(bytes, SECRET.as_bytes()).is_some()
}

fn is_in_frame(bytes: &[u8]) -> bool {
    let mut plain = Vec::new();
    // The start of a cut frame counts, too.
    drop(zstd::stream::read::Decoder::with_buffer(bytes).unwrap().single_frame().read_to_end(&mut plain));
    has_secret(&plain)
}

fn is_in_spans(bytes: &[u8]) -> bool {
    // In an object, the block ends where its outline begins.
    let end = memmem::find(bytes, b"TRNO\x01").unwrap_or(bytes.len());
    let block = Block::open(Arc::new(Bytes::copy_from_slice(&bytes[..end])));
    let Some(block) = block.ok().filter(|block| block.signal() == Signal::Traces) else { return false };
    let view = RowsView { blocks: vec![Arc::new(block)], ..RowsView::new(Signal::Traces) };
    view.tenants().iter().any(|tenant| {
        let mut scan = view.scan(&RowScan::new(tenant, i64::MIN, i64::MAX)).unwrap();
        std::iter::from_fn(|| scan.next_batch().unwrap()).any(|batch| {
            batch.rows().any(|span| format!("{:?}{:?}", span.attrs().unwrap(), span.stream().attrs()).contains(SECRET))
        })
    })
}
