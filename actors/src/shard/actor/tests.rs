//! The order in which seals, compactions and snapshots change the files of a replica.
use std::time::Duration;

use futures::FutureExt;
use trine_raft::{GroupStatus, NodeId, ReplicaId};
use trine_store::entry::{SealReason, WriteEntryBuilder, encode_compact, encode_expire, encode_raise, encode_seal};
use trine_store::limits::Cutoffs;
use trine_store::model::{Labels, Signal};
use trine_store::part::{MetricsPartBuilder, PartRef, RowsPartBuilder};
use trine_store::shard::{BLOCKS_DIR, CompactRequest, ProposerTable, ShardConfig, read_manifest, write_manifest};

use super::*;
use crate::shard::Awaited;
use crate::shard::leader_blocks::tests::follower;
use crate::shard::repair::{Lose, PutIn};
use crate::shard::strays::RemoveStrays;

#[derive(Message)]
#[rtype(result = "bool")]
struct Holds(fn(&ShardActor) -> bool);

impl Handler<Holds> for ShardActor {
    type Result = bool;

    fn handle(&mut self, msg: Holds, _ctx: &mut Self::Context) -> bool {
        (msg.0)(self)
    }
}

struct Driven {
    addr: Addr<ShardActor>,
    files: Arc<Semaphore>,
    observed: Arc<Observed>,
    leader_blocks: Arc<LeaderBlocks>,
    index: u64,
    dir: tempfile::TempDir,
}

impl Driven {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let Recovered { mut state, manifest, damaged } = recover(0, dir.path(), ShardConfig::default(), 0).unwrap();
        let files = Arc::new(Semaphore::new(1));
        let leader_blocks = follower(dir.path(), Arc::default());
        let parts = ActorParts {
            files: files.clone(),
            merge_files: Arc::new(Semaphore::new(1)),
            merges: Arc::new(Merges::new(1, 0, 0)),
            shard: 0,
            dir: dir.path().to_owned(),
            config: ShardConfig::default(),
            budget: leader_blocks.budget.clone(),
            pool: Pool::new(1),
            observed: Arc::new(Observed::new(&mut state, manifest, damaged, Arc::default())),
            leader_blocks: leader_blocks.clone(),
            sealed: watch::Sender::new(0),
            failed: watch::Sender::new(None),
        };
        let observed = parts.observed.clone();
        Self { addr: ShardActor::new(parts, state).start(), files, observed, leader_blocks, index: 0, dir }
    }

    /// Starts a replica with two blocks, whose merge has ended during an install.
    async fn merged_during_install() -> (Self, oneshot::Sender<()>) {
        let mut shard = Self::start();
        shard.seal_line().await;
        shard.seal_line().await;
        let installing = Install::begin(&shard.addr).await.unwrap();
        let inputs = shard.on_disk().blocks.into_iter().map(|block| block.file).collect();
        shard.apply(encode_compact(&CompactRequest { signal: Signal::Logs, window_ms: 1, inputs })).await;
        shard.until("the merge ends", |actor| actor.merging.is_none()).await;
        (shard, installing)
    }

    async fn apply(&mut self, entry: Vec<u8>) {
        self.index += 1;
        let position = Position { term: 1, leader: 1, index: self.index };
        let batch = vec![Committed { position, payload: Payload::Normal(entry.into()) }];
        self.addr.send(Apply { batch }).await.unwrap().unwrap();
    }

    async fn write(&mut self, line: &[u8]) {
        let mut part = RowsPartBuilder::new(Signal::Logs, "t");
        let stream = part.stream(1, Labels::from_pairs([("app", "a")]).unwrap().as_bytes());
        part.row(stream, self.index as i64 + 1, line, std::iter::empty());
        self.write_part(&part.finish()).await;
    }

    async fn write_part(&mut self, part: &[u8]) {
        let mut table = ProposerTable::new(self.index + 1);
        let mut entry = WriteEntryBuilder::new(table.id(), table.len());
        table.add(&mut entry, &PartRef::decode(part).unwrap()).unwrap();
        self.apply(entry.finish()).await;
    }

    async fn seal_line(&mut self) {
        self.write(b"line").await;
        self.apply(encode_seal(SealReason::HeadBytes)).await;
    }

    async fn holds(&self, condition: fn(&ShardActor) -> bool) -> bool {
        self.addr.send(Holds(condition)).await.unwrap()
    }

    async fn until(&self, what: &str, condition: fn(&ShardActor) -> bool) {
        let probe = || async { if self.holds(condition).await { Ok(()) } else { Err("not so".to_owned()) } };
        trine_test_kit::until(what, Duration::from_secs(60), probe).await;
    }

    fn on_disk(&self) -> Manifest {
        read_manifest(self.dir.path()).unwrap().unwrap()
    }
}

#[test]
fn a_merged_block_waits_for_the_end_of_an_install() {
    actix::System::new().block_on(async {
        let (shard, installing) = Driven::merged_during_install().await;
        WhenQuiet::wait(&shard.addr).await.unwrap();
        assert_eq!(shard.on_disk().blocks.len(), 2);
        drop(installing);
        shard.until("the block is put in", |actor| actor.state.pending().is_empty()).await;
        assert_eq!(shard.on_disk().blocks.len(), 1);
    });
}

#[test]
fn a_file_for_a_block_that_was_merged_meanwhile_is_no_damage() {
    actix::System::new().block_on(async {
        let (shard, installing) = Driven::merged_during_install().await;
        let entry = shard.on_disk().blocks.remove(0);
        let copy = shard.dir.path().join("copy");
        std::fs::copy(shard.dir.path().join(BLOCKS_DIR).join(&entry.file), &copy).unwrap();
        drop(installing);
        shard.until("the block is put in", |actor| actor.state.pending().is_empty()).await;
        let merged = shard.on_disk();

        let (done, outcome) = oneshot::channel();
        shard.addr.send(PutIn { entry, from: Some(copy), done }).await.unwrap();
        let outcome = outcome.await;
        assert!(outcome.is_err(), "the handle reports only a dropped reply as replaced: {outcome:?}");
        assert_eq!(shard.on_disk().blocks, merged.blocks);
    });
}

#[test]
fn a_start_keeps_strays_that_may_be_the_last_copy() {
    actix::System::new().block_on(async {
        let mut shard = Driven::start();
        let mut manifests = Vec::new();
        for _ in 0..2 {
            shard.seal_line().await;
            WhenQuiet::wait(&shard.addr).await.unwrap();
            manifests.push(shard.on_disk());
        }
        let dir = shard.dir.path();
        let [named, stray] = [0, 1].map(|at| dir.join(BLOCKS_DIR).join(&manifests[1].blocks[at].file));
        let stays = |log_first| recover(0, dir, ShardConfig::default(), log_first).map(|_| stray.exists()).unwrap();
        write_manifest(dir, &manifests[0]).unwrap();
        assert!(stays(manifests[1].position.index + 1), "the log has dropped its entries");
        std::fs::rename(&named, dir.join("away")).unwrap();
        assert!(stays(0), "a block is missing");
        std::fs::rename(dir.join("away"), &named).unwrap();
        assert!(!stays(manifests[0].position.index + 1));
    });
}

#[test]
fn a_replica_drops_an_expired_block_that_only_it_has_lost() {
    actix::System::new().block_on(async {
        let mut shard = Driven::start();
        shard.seal_line().await;
        WhenQuiet::wait(&shard.addr).await.unwrap();
        let file = shard.on_disk().blocks.remove(0).file;
        std::fs::remove_file(shard.dir.path().join(BLOCKS_DIR).join(&file)).unwrap();
        let damage = recover(0, shard.dir.path(), ShardConfig::default(), 0).unwrap().damaged.remove(0);
        assert!(shard.addr.send(Lose { damage }).await.unwrap());
        shard.apply(encode_expire(Signal::Logs, &Cutoffs::new(100, []))).await;
        shard.apply(encode_compact(&CompactRequest { signal: Signal::Logs, window_ms: 0, inputs: vec![file] })).await;
        shard.until("the block is gone", |actor| actor.observed.lost.load().is_empty()).await;
        let Manifest { blocks, ledger, .. } = shard.on_disk();
        assert_eq!((blocks.len(), ledger.get("t", Signal::Logs).expired, ledger.imbalances().len()), (0, 1, 0));
    });
}

#[test]
fn a_follower_gets_its_answer_once_the_entry_is_carried_out() {
    actix::System::new().block_on(async {
        let (mut shard, installing) = Driven::merged_during_install().await;
        let observed = shard.observed.clone();
        let awaited = |index, is_compaction, file: &str| Awaited {
            index,
            is_compaction,
            files: vec![file.to_owned()],
            waits: true,
        };
        let merged = awaited(5, true, "c000000000005-logs.trnb");
        let sealed = awaited(7, false, "0000000003-logs.trnb");
        let mut answers = [Box::pin(merged.answer(&observed)), Box::pin(sealed.answer(&observed))];
        assert!(answers.iter_mut().all(|answer| answer.as_mut().now_or_never().is_none()));
        drop(installing);
        shard.until("the block is put in", |actor| actor.state.pending().is_empty()).await;
        assert_eq!(answers[0].as_mut().now_or_never(), Some(Some(shard.on_disk().blocks)));
        shard.seal_line().await;
        WhenQuiet::wait(&shard.addr).await.unwrap();
        assert_eq!(answers[1].as_mut().now_or_never(), Some(Some(shard.on_disk().blocks.split_off(1))));

        let compacted_away = awaited(2, false, "0000000001-logs.trnb");
        assert_eq!(compacted_away.answer(&observed).await, Some(Vec::new()));
        let not_applied = Awaited { waits: false, ..awaited(8, true, "c000000000008-logs.trnb") };
        assert_eq!(not_applied.answer(&observed).await, None);
    });
}

#[test]
fn a_void_compaction_is_answered_once_it_is_applied() {
    actix::System::new().block_on(async {
        let mut shard = Driven::start();
        let observed = shard.observed.clone();
        let awaited = Awaited { index: 1, is_compaction: true, files: Vec::new(), waits: true };
        let mut answer = Box::pin(awaited.answer(&observed));
        assert_eq!(answer.as_mut().now_or_never(), None);
        let inputs = vec!["0000000001-logs.trnb".to_owned(), "0000000002-logs.trnb".to_owned()];
        shard.apply(encode_compact(&CompactRequest { signal: Signal::Logs, window_ms: 1, inputs })).await;
        assert_eq!(answer.as_mut().now_or_never(), Some(Some(Vec::new())));
    });
}

#[test]
fn a_follower_compresses_its_lines_once_it_leads_or_memory_is_short() {
    actix::System::new().block_on(async {
        for is_elected in [false, true] {
            let mut shard = Driven::start();
            let led_by = |n| GroupStatus { leader: Some((ReplicaId(n), NodeId(n))), ..GroupStatus::default() };
            let status = watch::Sender::new(led_by(1));
            shard.leader_blocks.status.set(status.subscribe()).unwrap();
            shard.apply(encode_raise(Level::THIRD)).await;
            shard.write(&b"x".repeat(2 << 20)).await;
            assert!(shard.holds(|actor| actor.freezes.jobs == [0; 3]).await);
            if is_elected {
                status.send_replace(led_by(2));
                shard.write(b"line").await;
            } else {
                let budget = &shard.leader_blocks.budget;
                budget.heads_changed(0, budget.shares.heads_soft);
            }
            shard.until("the tail is frozen", |actor| actor.state.logs.stats().bytes < (1 << 20)).await;
            assert!(shard.holds(|actor| actor.freezes.jobs.iter().sum::<u64>() == 1).await);
        }
    });
}

#[test]
fn a_seal_that_drops_ended_series_adds_no_pressure() {
    actix::System::new().block_on(async {
        let mut shard = Driven::start();
        shard.apply(encode_raise(Level::THIRD)).await;
        let mut part = MetricsPartBuilder::new("t");
        for pod in 0..500_u32 {
            let labels = Labels::from_pairs([("__name__", "up"), ("pod", &pod.to_string())]).unwrap();
            let series = part.series(pod.into(), labels.as_bytes());
            part.floats(series, [(i64::from(pod) * 60_000, 1)].into_iter());
        }
        shard.write_part(&part.finish()).await;
        let budget = shard.leader_blocks.budget.clone();
        let before = (budget.series_bytes(), budget.facts_bytes());
        let held = shard.files.clone().acquire_owned().await.unwrap();
        shard.apply(encode_seal(SealReason::HeadBytes)).await;
        assert!(shard.holds(|actor| actor.state.metrics.stats().series == 0).await);
        assert_eq!((budget.series_bytes(), budget.facts_bytes()), before);
        drop(held);
        shard.until("the seal ends", |actor| actor.sealing_bytes.is_empty()).await;
        assert!(budget.series_bytes() < before.0 / 10);
    });
}

#[test]
fn files_that_a_snapshot_names_are_no_longer_retired() {
    actix::System::new().block_on(async {
        let (shard, installing) = Driven::merged_during_install().await;
        let manifest = shard.on_disk();
        drop(installing);
        shard.until("the inputs are retired", |actor| actor.retired.len() == 2).await;
        let blocks = ShardConfig::default().opener().open_sound(shard.dir.path(), &manifest.blocks).unwrap();
        shard.addr.send(Reset { manifest, blocks }).await.unwrap();
        assert!(shard.holds(|actor| actor.retired.is_empty() && actor.observed.retired.load().is_empty()).await);
    });
}

#[test]
fn a_queue_of_seals_lets_a_merged_block_pass_and_hurries_until_it_is_empty() {
    actix::System::new().block_on(async {
        let (mut shard, installing) = Driven::merged_during_install().await;
        let files = shard.files.clone();
        let held = files.acquire().await.unwrap();
        for _ in 0..=WAITING_SEALS_MAX {
            shard.seal_line().await;
        }
        drop(installing);
        shard.until("the install ends", |actor| actor.installs == 0).await;
        // The semaphore is fair, so exactly one seal passes.
        drop(held);
        let held = files.acquire().await.unwrap();
        shard.until("one seal is done", |actor| actor.sealing_at.len() == WAITING_SEALS_MAX).await;
        assert!(shard.holds(|actor| actor.swapping && actor.hurry.load(Ordering::Relaxed)).await);
        drop(held);
        WhenQuiet::wait(&shard.addr).await.unwrap();
        assert!(shard.holds(|actor| !actor.hurry.load(Ordering::Relaxed)).await);
        assert_eq!(shard.on_disk().blocks.iter().map(|block| block.facts).collect::<Vec<_>>(), [2, 1, 1, 1, 1, 1]);
    });
}

#[test]
fn strays_of_one_signal_go_while_the_replica_is_quiet() {
    actix::System::new().block_on(async {
        let (mut shard, installing) = Driven::merged_during_install().await;
        assert!(!RemoveStrays::ask(&shard.addr, Signal::Logs).await.unwrap());
        drop(installing);
        shard.until("the inputs are retired", |actor| actor.retired.len() == 2).await;
        let planted = ["blocks/9-logs.trnb.0a.trno", "incoming/9-logs.partial", "blocks/9-traces.trnb"];
        let planted = planted.map(|name| shard.dir.path().join(name));
        for path in &planted {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "secret").unwrap();
        }
        assert!(RemoveStrays::ask(&shard.addr, Signal::Logs).await.unwrap());
        assert_eq!(planted.map(|path| path.exists()), [false, false, true]);
        let merged = ["blocks/0000000001-logs.trnb", "blocks/c000000000005-logs.trnb"];
        assert_eq!(merged.map(|name| shard.dir.path().join(name).exists()), [false, true]);
        assert!(shard.holds(|actor| actor.retired.is_empty()).await);
        shard.seal_line().await;
        WhenQuiet::wait(&shard.addr).await.unwrap();
        assert_eq!(shard.on_disk().blocks.len(), 2);
    });
}
