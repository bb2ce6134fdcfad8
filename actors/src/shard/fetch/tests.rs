//! Fetches from a source that misbehaves.
use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;

use trine_store::model::Signal;

use super::*;

/// A file whose stream breaks off after so many bytes, each time.
struct Breaking {
    content: Vec<u8>,
    bytes_a_call: usize,
    calls: AtomicUsize,
    served: AtomicU64,
}

#[async_trait]
impl BlockSource for Breaking {
    async fn read_block(
        &self,
        _node: NodeId,
        _shard: u32,
        _file: &str,
        offset: u64,
        _is_new: bool,
    ) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let rest = &self.content[offset as usize..];
        let now = &rest[..rest.len().min(self.bytes_a_call)];
        self.served.fetch_add(now.len() as u64, Ordering::Relaxed);
        let mut chunks: Vec<io::Result<Bytes>> = now.chunks(1000).map(|c| Ok(Bytes::copy_from_slice(c))).collect();
        if now.len() < rest.len() {
            chunks.push(Err(io::Error::other("broke off")));
        }
        Ok(futures::stream::iter(chunks).boxed())
    }

    async fn list_blocks(&self, _node: NodeId, _shard: u32) -> io::Result<ListedBlocks> {
        Ok(ListedBlocks::default())
    }

    async fn new_blocks(&self, _node: NodeId, _shard: u32, _awaited: Awaited) -> io::Result<Option<Vec<BlockEntry>>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn source(bytes_a_call: usize) -> Breaking {
    let content = (0..100_000_u32).map(|i| (i * 7 % 251) as u8).collect();
    Breaking { content, bytes_a_call, calls: AtomicUsize::new(0), served: AtomicU64::new(0) }
}

fn manifest(content: &[u8]) -> Manifest {
    let block = BlockEntry {
        signal: Signal::Logs,
        file: "1-logs.trnb".into(),
        bytes: content.len() as u64,
        crc: crc32fast::hash(content),
        facts: 1,
        series: 1,
        min_time: 0,
        max_time: 0,
        digest: 0,
        made_at: 0,
        window_ms: 0,
        cold: None,
    };
    Manifest { blocks: vec![block], ..Manifest::default() }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_that_breaks_off_goes_on_and_nothing_comes_twice() {
    let (dir, source) = (tempfile::tempdir().unwrap(), source(30_000));
    let fetches = Fetches::new(2, 0);
    let manifest = manifest(&source.content);
    fetches.fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest, &Copying::default()).await.unwrap();
    assert_eq!(fs::read(dir.path().join(BLOCKS_DIR).join("1-logs.trnb")).unwrap(), source.content);
    assert_eq!(source.served.load(Ordering::Relaxed), 100_000);
    assert_eq!(fetches.counts(), FetchCounts { bytes: 100_000, files: 1, resumed: 3 });
    fetches.fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest, &Copying::default()).await.unwrap();
    assert_eq!(source.served.load(Ordering::Relaxed), 100_000, "what is there is not fetched again");
}

#[tokio::test(start_paused = true)]
async fn a_source_that_is_gone_is_given_up_and_what_came_is_kept_for_the_next() {
    let (dir, mut source) = (tempfile::tempdir().unwrap(), source(30_000));
    let manifest = manifest(&source.content);
    let partial = dir.path().join(INCOMING_DIR).join("1-logs.partial");
    fs::create_dir_all(partial.parent().unwrap()).unwrap();
    fs::write(&partial, &source.content[..60_000]).unwrap();
    source.bytes_a_call = 0;
    let fetches = Fetches::new(2, 0);
    assert!(fetches.fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest, &Copying::default()).await.is_err());
    assert_eq!(source.calls.load(Ordering::Relaxed) as u32, TRIES_WITHOUT_PROGRESS);
    // A start of the node in between does not lose it.
    trine_store::shard::remove_strays(dir.path(), None).unwrap();
    source.bytes_a_call = usize::MAX;
    fetches.fetch_blocks((&source, NodeId(2)), 0, dir.path(), &manifest, &Copying::default()).await.unwrap();
    assert_eq!(source.served.load(Ordering::Relaxed), 40_000);
    forget_incoming(dir.path()).unwrap();
    forget_incoming(dir.path()).unwrap();
    assert!(!dir.path().join(INCOMING_DIR).exists());
}

#[tokio::test(start_paused = true)]
async fn a_file_that_is_not_what_the_manifest_says_is_refused_and_started_over() {
    let dir = tempfile::tempdir().unwrap();
    for damage in [|c: &mut Vec<u8>| c[50_000] ^= 1, |c: &mut Vec<u8>| c.truncate(99_000)] {
        let mut source = source(usize::MAX);
        let manifest = manifest(&source.content);
        damage(&mut source.content);
        let fetches = Fetches::new(2, 0);
        let error = fetches
            .fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest, &Copying::default())
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert!(!dir.path().join(BLOCKS_DIR).join("1-logs.trnb").exists());
        forget_incoming(dir.path()).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn all_fetches_together_stay_below_the_rate() {
    let started = Instant::now();
    let fetches = Fetches::new(2, 50_000);
    let fetch = || async {
        let (dir, source) = (tempfile::tempdir().unwrap(), source(usize::MAX));
        fetches
            .fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest(&source.content), &Copying::default())
            .await
            .unwrap();
    };
    futures::future::join3(fetch(), fetch(), fetch()).await;
    let took = started.elapsed();
    assert!((Duration::from_millis(5900)..Duration::from_millis(6500)).contains(&took), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_was_fetched_ahead_is_installed_without_its_source() {
    let (dir, source, copying) = (tempfile::tempdir().unwrap(), source(usize::MAX), Copying::default());
    let manifest = manifest(&source.content);
    let fetches = Fetches::new(1, 0);
    fetches.prefetch((&source, NodeId(1)), &[], 0, dir.path(), &manifest, &copying).await.unwrap();
    assert_eq!((copying.bytes(), dir.path().join(BLOCKS_DIR).exists()), ((100_000, 100_000), false));
    // Even while all places are taken.
    let _slot = fetches.slots.acquire().await.unwrap();
    fetches.fetch_blocks((&source, NodeId(1)), 0, dir.path(), &manifest, &copying).await.unwrap();
    assert_eq!(source.calls.load(Ordering::Relaxed), 1);
    assert!(dir.path().join(BLOCKS_DIR).join("1-logs.trnb").exists());
}

/// Replicas on several nodes.
struct Nodes(BTreeMap<NodeId, (Breaking, Vec<BlockEntry>)>);

#[async_trait]
impl BlockSource for Nodes {
    async fn read_block(
        &self,
        node: NodeId,
        shard: u32,
        file: &str,
        offset: u64,
        _is_new: bool,
    ) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
        let (replica, blocks) = &self.0[&node];
        assert!(blocks.iter().any(|entry| entry.file == file), "{node} was asked for {file}, which it has not listed");
        replica.read_block(node, shard, file, offset, false).await
    }

    async fn list_blocks(&self, node: NodeId, _shard: u32) -> io::Result<ListedBlocks> {
        let (_, blocks) = self.0.get(&node).ok_or(io::ErrorKind::NotConnected)?;
        let listed = |entry: &BlockEntry| ListedBlock { entry: entry.clone(), damaged: entry.file == "damaged" };
        Ok(ListedBlocks { blocks: blocks.iter().map(listed).collect(), ..ListedBlocks::default() })
    }

    async fn new_blocks(&self, _node: NodeId, _shard: u32, _awaited: Awaited) -> io::Result<Option<Vec<BlockEntry>>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_nearby_gives_what_it_has_and_the_leader_the_rest() {
    let content = source(0).content.repeat(15);
    let mut manifest = manifest(&content);
    let block = manifest.blocks.remove(0);
    let named = |file: &str| BlockEntry { file: file.to_owned(), ..block.clone() };
    manifest.blocks = ["a", "b", "damaged", "other"].map(named).into();
    let other = BlockEntry { crc: 1, ..named("other") };
    let (leader, empty, follower, gone) = (NodeId(1), NodeId(2), NodeId(3), NodeId(4));
    let whole = || Breaking { content: content.clone(), ..source(usize::MAX) };
    let silent = Breaking { bytes_a_call: 0, ..whole() };
    let mut damaged = whole();
    damaged.content[7] ^= 1;
    for (of_follower, lacking, replica) in
        [(2 * content.len(), 2, whole()), (0, 4, silent), (content.len(), 4, damaged)]
    {
        let listed = vec![named("a"), named("b"), named("damaged"), other.clone()];
        let nodes = Nodes(BTreeMap::from([
            (leader, (whole(), manifest.blocks.clone())),
            (empty, (whole(), Vec::new())),
            (follower, (replica, listed)),
        ]));
        let (dir, copying) = (tempfile::tempdir().unwrap(), Copying::default());
        let near = [leader, gone, empty, follower];
        let fetches = Fetches::new(1, 0);
        fetches.prefetch((&nodes, leader), &near, 0, dir.path(), &manifest, &copying).await.unwrap();
        let served = |node: NodeId| nodes.0[&node].0.served.load(Ordering::Relaxed) as usize;
        assert_eq!((served(follower), served(leader)), (of_follower, lacking * content.len()));
        assert_eq!(copying.bytes(), (4 * block.bytes, 4 * block.bytes));
    }
}

#[tokio::test(start_paused = true)]
async fn who_has_waited_long_asks_for_the_newest_snapshot() {
    let (dir, source, copying) = (tempfile::tempdir().unwrap(), source(usize::MAX), Copying::default());
    let mut manifest = manifest(&source.content);
    manifest.blocks[0].bytes = AT_ONCE_BYTES + 1;
    let fetches = Fetches::new(1, 0);
    let slot = fetches.slots.acquire().await.unwrap();
    let waits = fetches.prefetch((&source, NodeId(1)), &[], 0, dir.path(), &manifest, &copying);
    let free = async {
        tokio::time::sleep(MANIFEST_FRESH).await;
        drop(slot);
    };
    let (refused, ()) = futures::future::join(waits, free).await;
    assert!(refused.unwrap_err().to_string().contains("has become old"));
    assert_eq!(source.calls.load(Ordering::Relaxed), 0, "the newest one has no blocks");
}

#[tokio::test(start_paused = true)]
async fn moves_have_a_rate_of_their_own_and_give_way_to_writes() {
    let fetches = Fetches::new(1, 0);
    fetches.set_moves([7].into(), 1000);
    let time = async |shard| {
        let started = Instant::now();
        fetches.pay(shard, 1000).await;
        started.elapsed().as_secs()
    };
    assert_eq!((time(0).await, time(7).await), (0, 1));
    fetches.set_pressed(true);
    assert_eq!(time(7).await, 2);
}

#[tokio::test(start_paused = true)]
async fn lost_replicas_and_damaged_blocks_do_not_wait_for_moves() {
    let (dir, source) = (tempfile::tempdir().unwrap(), source(usize::MAX));
    let mut manifest = manifest(&source.content);
    let entry = manifest.blocks[0].clone();
    manifest.blocks[0].bytes = AT_ONCE_BYTES + 1;
    let fetches = Fetches::new(2, 50_000);
    fetches.set_moves([7, 8].into(), 0);
    let first = fetches.slot(7, dir.path(), &manifest).await.unwrap();
    let waits = tokio::time::timeout(Duration::from_secs(9), fetches.slot(8, dir.path(), &manifest));
    assert!(waits.await.is_err(), "one move at a time");
    let lost = fetches.slot(9, dir.path(), &manifest).await.unwrap();
    assert_eq!((first.len(), lost.len()), (2, 1));
    let path = dir.path().join("healed");
    fetches.fetch_block(&source, NodeId(1), 9, &path, &entry).await.unwrap();
    assert_eq!(fs::read(path).unwrap(), source.content);

    let started = Instant::now();
    fetches.pay_sent(110_000).await;
    assert_eq!(started.elapsed().as_secs(), 2, "the source keeps to the rate, too");
}

#[test]
fn a_follower_behind_a_seal_is_yet_to_make_its_block() {
    let block = |made_at, window_ms| BlockEntry { made_at, window_ms, ..manifest(b"").blocks.remove(0) };
    let at = |position, blocks: &[u64]| ListedBlocks {
        position,
        compacted: Some(0),
        blocks: blocks.iter().map(|made_at| ListedBlock { entry: block(*made_at, 0), damaged: false }).collect(),
    };
    assert!(at(7, &[3]).is_yet_to_make(&block(8, 0)) && at(7, &[3]).is_yet_to_make(&block(8, 1000)));
    assert!(!at(8, &[]).is_yet_to_make(&block(8, 0)), "it has sealed, and lacks the block");
    assert!(!at(7, &[9]).is_yet_to_make(&block(8, 0)), "it has sealed one signal since");
    assert!(!ListedBlocks { compacted: None, ..at(7, &[]) }.is_yet_to_make(&block(8, 1000)));
}
