//! Each reason that ends a follower's wait, against a leader that never finishes.
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use trine_raft::ReplicaId;

use super::*;
use crate::shard::awaited::HOLD_MAX;
use crate::shard::fetch::ListedBlocks;

/// Has carried out the entries before 7, and has none of their blocks. Counts the questions.
#[derive(Default)]
pub(crate) struct Stuck(AtomicU64);

#[async_trait]
impl BlockSource for Stuck {
    async fn read_block(
        &self,
        _node: NodeId,
        _shard: u32,
        _file: &str,
        _offset: u64,
        _is_new: bool,
    ) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
        Err(io::ErrorKind::NotFound.into())
    }

    async fn list_blocks(&self, _node: NodeId, _shard: u32) -> io::Result<ListedBlocks> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn new_blocks(&self, _node: NodeId, _shard: u32, awaited: Awaited) -> io::Result<Option<Vec<BlockEntry>>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        if awaited.index < 7 {
            return Ok(Some(Vec::new()));
        }
        if awaited.waits {
            sleep(HOLD_MAX).await;
        }
        Ok(None)
    }
}

pub(crate) fn follower(dir: &std::path::Path, leader: Arc<Stuck>) -> Arc<LeaderBlocks> {
    Arc::new(LeaderBlocks {
        meta: watch::channel(Arc::default()).1,
        shard: 0,
        dir: dir.to_owned(),
        node: NodeId(2),
        status: OnceLock::new(),
        source: leader,
        fetches: Arc::new(Fetches::new(1, 0)),
        budget: Arc::new(Budget::new(1 << 30)),
        new_blocks: Arc::new(NewBlocks::new(true)),
        runtime: Handle::current(),
    })
}

/// Returns the number of questions until the follower gives up, if `event` happens as the wait begins.
async fn questions(work: Work, index: u64, event: fn(&Budget, &mut GroupStatus, &AtomicBool)) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let leader = Arc::<Stuck>::default();
    let follower = follower(dir.path(), leader.clone());
    let hurry = Arc::new(AtomicBool::new(false));
    let wanted = || follower.wanted(work, index, vec!["block".to_owned()], &hurry);
    assert!(wanted().is_none(), "a replay waits for no leader");
    let status = watch::Sender::new(GroupStatus { leader: Some((ReplicaId(1), NodeId(1))), ..GroupStatus::default() });
    follower.status.set(status.subscribe()).unwrap();
    let wanted = wanted();
    status.send_modify(|status| event(&follower.budget, status, &hurry));
    let fetched = follower.fetch(wanted, &Arc::new(Semaphore::new(1))).await;
    assert_eq!(fetched.origins, [("block".to_owned(), BlockOrigin::Late)]);
    leader.0.load(Ordering::Relaxed)
}

#[tokio::test(start_paused = true)]
async fn a_follower_asks_only_once_if_it_cannot_wait() {
    assert_eq!(questions(Work::Seal, 7, |budget, _, _| budget.heads_changed(0, budget.shares.heads_replay)).await, 1);
    for work in [Work::Seal, Work::Compaction] {
        assert_eq!(questions(work, 7, |_, status, _| status.leader = None).await, 1);
        assert_eq!(questions(work, 7, |_, _, hurry| hurry.store(true, Ordering::Relaxed)).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_waits_only_while_the_leader_works_and_not_for_ever() {
    for (work, expected) in [(Work::Seal, 15..=16), (Work::Compaction, 449..=451)] {
        assert_eq!(questions(work, 4, |_, _, _| {}).await, 1);
        let count = questions(work, 7, |_, _, _| {}).await;
        assert!(expected.contains(&count), "{work:?}: {count}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_must_hurry_during_a_call_asks_once_more() {
    let dir = tempfile::tempdir().unwrap();
    let leader = Arc::<Stuck>::default();
    let follower = follower(dir.path(), leader.clone());
    let status = watch::Sender::new(GroupStatus { leader: Some((ReplicaId(1), NodeId(1))), ..GroupStatus::default() });
    follower.status.set(status.subscribe()).unwrap();
    let wanted = follower.wanted(Work::Seal, 7, vec!["block".to_owned()], &Arc::default()).unwrap();
    let mut waiting = std::pin::pin!(follower.until_written(&wanted));
    assert!(futures::poll!(waiting.as_mut()).is_pending());
    wanted.hurry.store(true, Ordering::Relaxed);
    waiting.await.unwrap_err();
    assert_eq!(leader.0.load(Ordering::Relaxed), 2);
}
