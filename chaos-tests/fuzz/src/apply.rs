//! What a shard does with parts and entries: a part that its leader takes is applied, sealed, and read again.
use std::sync::Arc;

use bytes::Bytes;
use trine_store::codec::Error;
use trine_store::entry::{
    Entry, SealReason, WriteEntryBuilder, check_body, encode_generator, encode_raise, encode_seal,
};
use trine_store::generator::{ALL_TENANTS, Clock, Command, Feature, Piece, Saved, Settings};
use trine_store::level::Level;
use trine_store::part::PartRef;
use trine_store::rows;
use trine_store::shard::{
    Applied, LogPosition, OpenBlocks, PartOutcome, ProposerTable, SealJob, ShardConfig, ShardState, ShardView,
};
use trine_store::tsdb;

use crate::split::frames;

pub(crate) const TARGETS: [crate::Decoder; 2] = [("part_apply", part), ("entry_apply", entry)];

/// A shard, and the leader that writes its log.
#[derive(Debug)]
pub(crate) struct Log {
    state: ShardState,
    table: ProposerTable,
    index: u64,
}

impl Default for Log {
    fn default() -> Self {
        // Every tail is full, so `compress` always has work.
        let rows = rows::HeadConfig { tail_batches_max: 1, ..rows::HeadConfig::default() };
        Self {
            state: ShardState::new(0, ShardConfig { rows, ..ShardConfig::default() }, None),
            table: ProposerTable::new(1),
            index: 0,
        }
    }
}

/// Entries that turn all processors of metrics from traces on, for spans of any time.
pub(crate) fn generator_entries() -> [Vec<u8>; 4] {
    use Feature as F;
    let metrics = [F::Calls, F::Latency, F::Requests, F::RequestLatency, F::TargetInfo, F::HostInfo];
    let options = [F::ClassicHistograms, F::NativeHistograms, F::MessagingLatency, F::SpanThreshold];
    let settings = Settings {
        features: metrics.into_iter().chain(options).collect(),
        slack_ms: 1 << 50,
        wait_ms: 1,
        span_dimensions: vec!["k".to_owned()],
        graph_dimensions: vec!["k".to_owned()],
        span_buckets: vec![1.0],
        ..Settings::default()
    };
    let rows = vec![(ALL_TENANTS.into(), Some(Arc::new(settings)))];
    [
        encode_raise(Level::SECOND),
        encode_generator(&Command::Configure { version: 1, rows }),
        encode_generator(&Command::Clock(Clock { now_ms: 9, bytes_max: 1 << 20, shards_count: 1 })),
        encode_generator(&Command::Collect { time_ms: 9, interval_ms: 1, stored_ms: 0 }),
    ]
}

impl Log {
    /// A shard that makes metrics from traces.
    pub(crate) fn counting() -> Self {
        let mut log = Self::default();
        for entry in generator_entries() {
            log.apply(&entry).expect("an entry that was just built");
        }
        log
    }

    /// Raises the shard to level 3, counts a part of spans, and adds its counts to the sums. Returns the entries besides the part.
    pub(crate) fn add_up(&mut self, spans: &[u8]) -> [Vec<u8>; 3] {
        let [raise, ship] = [encode_raise(Level::THIRD), encode_generator(&Command::Ship { time_ms: 9, added: 0 })];
        self.apply(&raise).and_then(|_| self.write(spans)).and_then(|_| self.apply(&ship)).expect("valid entries");
        let rows = self.state.generator().status().shipment.pieces[0].clone();
        let piece = Piece::new(0, (9, 0), rows).expect("a piece that was just built");
        let add = encode_generator(&Command::Add { piece, bytes_max: 1 << 20 });
        self.apply(&add).expect("an entry that was just built");
        [raise, ship, add]
    }

    /// Raises the shard to level 4, collects the sums, and takes their memory. Their rows are then ending.
    pub(crate) fn end_sums(&mut self) {
        let piece = Piece::new(1, (1, 0), Vec::<u8>::new().into()).expect("an empty piece");
        let collect = encode_generator(&Command::Collect { time_ms: 20, interval_ms: 1, stored_ms: 0 });
        for entry in [encode_raise(Level::FOURTH), collect, encode_generator(&Command::Add { piece, bytes_max: 0 })] {
            self.apply(&entry).expect("an entry that was just built");
        }
    }

    /// State of the metrics from traces.
    pub(crate) fn generator(&self) -> Saved {
        self.state.generator().save()
    }

    /// Checks a part as a leader does, and applies it. An error is the leader's refusal.
    pub(crate) fn write(&mut self, part: &[u8]) -> Result<PartOutcome, Error> {
        let part = PartRef::decode(part)?;
        check_body(part.signal, part.body, part.defs.len())?;
        let mut entry = WriteEntryBuilder::new(self.table.id(), self.table.len());
        self.table.add(&mut entry, &part)?;
        match self.apply(&entry.finish()).expect("what a leader takes is applied") {
            Applied::Parts(outcomes) => Ok(outcomes.into_iter().next().expect("an outcome for the part")),
            other => panic!("{other:?} for an entry of one part"),
        }
    }

    fn apply(&mut self, entry: &[u8]) -> Result<Applied, Error> {
        self.index += 1;
        self.state.apply(LogPosition { term: 1, leader: 1, index: self.index }, entry)
    }

    pub(crate) fn raise(&mut self, level: Level) {
        self.apply(&encode_raise(level)).expect("an entry that was just built");
    }

    /// Turns the fresh lines and spans into runs.
    pub(crate) fn compress(&mut self) {
        for head in [&mut self.state.logs, &mut self.state.traces] {
            if let Some(job) = head.freeze_job() {
                head.install(job.run().expect("a tail is compressed"));
            }
        }
    }

    /// What readers see.
    pub(crate) fn view(&mut self) -> ShardView {
        self.state.view()
    }

    /// Seals what was written so far: it is in blocks from now on.
    pub(crate) fn seal(&mut self) {
        let Ok(Applied::Sealed(job)) = self.apply(&encode_seal(SealReason::Requested)) else {
            panic!("a seal seals");
        };
        self.table = ProposerTable::new(self.table.id() + 1);
        self.state.sealed(written(&job));
    }
}

/// The blocks of a seal, in memory, each read again and compared with its digest.
fn written(job: &SealJob) -> OpenBlocks {
    let saved = job.generator.save();
    assert_eq!(saved.restore().save(), saved, "the generator comes back");
    let mut blocks = OpenBlocks::default();
    let mut file = Vec::new();
    tsdb::seal(&job.metrics, &mut file).expect("metrics are sealed");
    let block = tsdb::Block::open(Arc::new(Bytes::from(std::mem::take(&mut file)))).expect("its metrics block opens");
    let block = Arc::new(block);
    tsdb::verify(&block).expect("a metrics block is what its digest says");
    blocks.metrics.push(block);
    for (head, to) in [(&job.logs, &mut blocks.logs), (&job.traces, &mut blocks.traces)] {
        rows::seal(head, &mut file).expect("rows are sealed");
        let block = rows::Block::open(Arc::new(Bytes::from(std::mem::take(&mut file)))).expect("its row block opens");
        let block = Arc::new(block);
        rows::verify(&block).expect("a row block is what its digest says");
        if block.summary().facts > 0 {
            trine_store::fuzz::check_as_follower(head, &block);
        }
        to.push(block);
    }
    blocks
}

/// A part from another node.
fn part(bytes: &[u8]) {
    for level in [Level::SECOND, Level::THIRD] {
        let mut log = Log::counting();
        log.raise(level);
        if log.write(bytes).is_err() {
            return;
        }
        drop(log.view());
        if level == Level::THIRD {
            log.compress();
        }
        log.write(bytes).expect("a part is taken again");
        log.seal();
    }
}

/// Entries of a log, each behind its length in two bytes.
fn entry(bytes: &[u8]) {
    let mut log = Log::default();
    for entry in frames(bytes) {
        drop(Entry::decode(entry).map(|entry| format!("{entry:?}")));
        match log.apply(entry) {
            Ok(Applied::Sealed(job)) => log.state.sealed(written(&job)),
            Ok(
                Applied::Parts(_)
                | Applied::UnknownTable
                | Applied::Compacting
                | Applied::Limited
                | Applied::Register(_),
            ) => drop(log.view()),
            // The replica stops.
            Err(_) => return,
        }
    }
    log.seal();
}
