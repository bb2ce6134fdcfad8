//! Keeps equal lines of one stream and time apart, across all files of a lane and across restarts.
//!
//! The hashes of recent lines are in memory, so only a line that has an equal one moves. For older lines each stream
//! keeps the range of their times and their largest move. A line in that range moves further than any of them.
//! The checkpoints are in docs/formats/agent-stages.md.
use hashbrown::{HashMap, HashSet};
use trine_store::codec::{Reader, put_ivarint};

const VERSION: u8 = 1;
/// Lines of one generation. A table of this size is just full, and takes 288 KiB.
const LINES_MAX: usize = 28 << 10;
/// Streams with a checkpoint. Beyond them, the half that was used longest ago is forgotten.
const STREAMS_MAX: usize = 2048;
/// Times that a line tries one by one. It then jumps behind the largest move, so that many equal lines stay cheap.
const STEPS_MAX: usize = 16;
/// Moves are counted from a whole microsecond, because stages give lines without a time the following nanoseconds.
const UNIT_NS: i64 = 1000;

/// The lines that one reader of files has sent.
#[derive(Debug, Default)]
pub struct EqualLines {
    /// Hashes of stream, text and time. The current generation is first.
    lines: [HashSet<u64>; 2],
    streams: HashMap<u64, Stream>,
    /// Streams whose checkpoints are behind, also removed ones.
    changed: Vec<u64>,
    /// Counts the lines.
    clock: u64,
}

#[derive(Debug, Default)]
struct Stream {
    /// The lines of both generations, and the forgotten ones.
    spans: [Option<Span>; 3],
    used: u64,
    is_changed: bool,
}

/// Bounds of some lines.
#[derive(Clone, Copy, Debug)]
struct Span {
    /// The earliest time of their own.
    first_ns: i64,
    /// The latest time that they were sent with.
    last_ns: i64,
    moved_ns: i64,
}

impl EqualLines {
    /// Start of the keys of the checkpoints.
    pub const PREFIX: &str = "times/";

    /// Goes on behind the checkpoints that [`Self::save`] has made. One that cannot be read is left out.
    pub fn resume(checkpoints: &[(String, Vec<u8>)]) -> Self {
        let stream = |(key, state): &(String, Vec<u8>)| {
            let key = u64::from_str_radix(key.strip_prefix(Self::PREFIX)?, 16).ok()?;
            Some((key, Stream { spans: [None, None, Span::read(state)], ..Stream::default() }))
        };
        Self { streams: checkpoints.iter().filter_map(stream).collect(), ..Self::default() }
    }

    /// The first time from `time_ns` on at which a stream has no text with this hash. `own_ns` is the line's own time.
    pub fn place(&mut self, key: u64, text: u64, own_ns: i64, mut time_ns: i64) -> i64 {
        self.make_room(key);
        self.clock += 1;
        let stream = self.streams.entry(key).or_default();
        let behind = |span: Span| own_ns.saturating_add(span.moved_ns).saturating_add(1);
        if let Some(forgotten) = stream.spans[2].filter(|span| (span.first_ns..=span.last_ns).contains(&own_ns)) {
            time_ns = time_ns.max(behind(forgotten));
        }
        let hash = |time_ns: i64| (text ^ key).wrapping_add((time_ns as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let mut steps = 0;
        while time_ns < i64::MAX && (self.lines[1].contains(&hash(time_ns)) || !self.lines[0].insert(hash(time_ns))) {
            steps += 1;
            time_ns = stream.all().filter(|_| steps == STEPS_MAX).map_or(i64::MIN, behind).max(time_ns + 1);
        }
        let moved_ns = time_ns.saturating_sub(own_ns).saturating_add(own_ns.rem_euclid(UNIT_NS));
        stream.spans[0] = Span::join(stream.spans[0], Some(Span { first_ns: own_ns, last_ns: time_ns, moved_ns }));
        stream.used = self.clock;
        if !std::mem::replace(&mut stream.is_changed, true) {
            self.changed.push(key);
        }
        time_ns
    }

    /// Passes on the checkpoints that have changed, and `None` for a removed one. They belong into the lines' batch.
    pub fn save(&mut self, mark: &mut dyn FnMut(&str, Option<&[u8]>)) {
        for key in self.changed.drain(..) {
            let state = self.streams.get_mut(&key).and_then(|stream| {
                stream.is_changed = false;
                stream.all().map(Span::bytes)
            });
            mark(&format!("{}{key:016x}", Self::PREFIX), state.as_deref());
        }
    }

    fn make_room(&mut self, key: u64) {
        if self.lines[0].len() >= LINES_MAX {
            self.lines.swap(0, 1);
            self.lines[0].clear();
            for Stream { spans, .. } in self.streams.values_mut() {
                *spans = [None, spans[0], Span::join(spans[1], spans[2])];
            }
        }
        if self.streams.len() >= STREAMS_MAX && !self.streams.contains_key(&key) {
            // The times of the lines rank the streams that have had none since the start.
            let rank = |(key, stream): (&u64, &Stream)| (stream.used, stream.all().map(|span| span.last_ns), *key);
            let mut ranked: Vec<_> = self.streams.iter().map(rank).collect();
            ranked.sort_unstable();
            for (_, _, key) in &ranked[..ranked.len() - STREAMS_MAX / 2] {
                self.streams.remove(key);
                self.changed.push(*key);
            }
        }
    }
}

impl Stream {
    fn all(&self) -> Option<Span> {
        self.spans.into_iter().fold(None, Span::join)
    }
}

impl Span {
    fn join(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let (Some(a), Some(b)) = (one, other) else { return one.or(other) };
        Some(Self {
            first_ns: a.first_ns.min(b.first_ns),
            last_ns: a.last_ns.max(b.last_ns),
            moved_ns: a.moved_ns.max(b.moved_ns),
        })
    }

    fn bytes(self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        [self.first_ns, self.last_ns, self.moved_ns].into_iter().for_each(|time_ns| put_ivarint(&mut bytes, time_ns));
        bytes
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes.strip_prefix(&[VERSION])?);
        let mut next = || reader.ivarint("time").ok();
        Some(Self { first_ns: next()?, last_ns: next()?, moved_ns: next()? })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    const SECOND_NS: i64 = 1_000_000_000;

    fn place(lines: &mut EqualLines, stream: u64, text: &str, time_ns: i64) -> i64 {
        lines.place(stream, xxh3_64(text.as_bytes()), time_ns, time_ns)
    }

    fn save(lines: &mut EqualLines, saved: &mut BTreeMap<String, Vec<u8>>) {
        lines.save(&mut |key, state| {
            match state {
                Some(state) => saved.insert(key.to_owned(), state.to_vec()),
                None => saved.remove(key),
            };
        });
    }

    #[test]
    fn each_further_equal_line_moves_by_one_nanosecond_and_no_other_line_moves() {
        let mut lines = EqualLines::default();
        let times: Vec<i64> = (0..5000).map(|_| place(&mut lines, 1, "a", SECOND_NS) - SECOND_NS).collect();
        assert_eq!(times, (0..5000).collect::<Vec<_>>());
        assert_eq!([place(&mut lines, 1, "b", SECOND_NS), place(&mut lines, 2, "a", SECOND_NS)], [SECOND_NS; 2]);
    }

    #[test]
    fn equal_files_stay_apart_beyond_the_memory_and_across_restarts() {
        let (mut lines, mut saved, mut stored) = (EqualLines::default(), BTreeMap::new(), BTreeSet::new());
        for file in 0..4 {
            // Three equal lines have the following nanoseconds, as the lines of a trace without a time have.
            for own_ns in (0..LINES_MAX as i64).flat_map(|second| (0..3).map(move |ns| second * SECOND_NS + ns)) {
                let time_ns = place(&mut lines, 1, "a", own_ns);
                assert!(stored.insert(time_ns) && time_ns - own_ns <= file * 50, "{time_ns} in file {file}");
            }
            if file % 2 == 1 {
                save(&mut lines, &mut saved);
                lines = EqualLines::resume(&saved.clone().into_iter().collect::<Vec<_>>());
            }
        }
        assert_eq!(place(&mut lines, 1, "a", 100_000 * SECOND_NS), 100_000 * SECOND_NS);
    }

    #[test]
    fn the_checkpoints_are_bounded_and_a_busy_stream_keeps_its_own() {
        let (mut lines, mut saved) = (EqualLines::default(), BTreeMap::new());
        for stream in 1..3 * STREAMS_MAX as u64 {
            place(&mut lines, stream, "a", 0);
            place(&mut lines, 0, "a", stream as i64 * SECOND_NS);
            save(&mut lines, &mut saved);
            assert!(saved.len() <= STREAMS_MAX);
        }
        assert_eq!(Span::read(&saved["times/0000000000000000"]).unwrap().first_ns, SECOND_NS);
    }

    /// Later releases must read these bytes, too.
    #[test]
    fn a_checkpoint_of_version_1_is_read() {
        let mut lines =
            EqualLines::resume(&[("times/0000000000000007".to_owned(), hex::decode("01d00fa01f06").unwrap())]);
        assert_eq!([0, 1000, 2000, 3000].map(|time_ns| place(&mut lines, 7, "a", time_ns)), [0, 1004, 2004, 3000]);
    }
}
