//! The place up to which the log of a container is read, and its bytes in a checkpoint.
//!
//! Docker can only begin at a time, and times neither differ from line to line nor always rise. So a request begins a
//! little early, and the lines up to the last known one of each stream are left out.
//!
//! ```text
//! checkpoint of a container, version 1                    docs/formats/agent-docker.md
//!   0   4  magic "TRAD"
//!   4   1  version
//!   5  ..  protobuf message `Position`
//! ```
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::decoder::Line;

const HEADER: &[u8; 5] = b"TRAD\x01";
const SECOND_NS: i64 = 1_000_000_000;
/// Lines with one time whose texts are compared. Further ones are only counted.
const HASHES_MAX: usize = 1024;
/// Hash of a line whose pieces have several times, because an answer may begin within such a line.
const ANY_TEXT: u32 = 0;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Position {
    /// The log from this time on has all lines that are not read yet.
    #[prost(sfixed64, tag = "1")]
    pub(super) since_ns: i64,
    #[prost(message, required, tag = "2")]
    stdout: Mark,
    #[prost(message, required, tag = "3")]
    stderr: Mark,
    /// A container that has stopped by this time needs no request.
    #[prost(sfixed64, optional, tag = "4")]
    pub(super) finished_ns: Option<i64>,
    /// Set if the last answer has reached the end of the log, so that a removal of the container loses nothing.
    #[prost(bool, tag = "5")]
    pub(super) is_whole: bool,
    /// Name of the container, for the list of losses.
    #[prost(string, tag = "6")]
    pub(super) name: String,
    /// State of the stages.
    #[prost(bytes = "vec", tag = "7")]
    pub(super) stages: Vec<u8>,
}

/// The last line of a stream.
#[derive(Clone, PartialEq, Message)]
struct Mark {
    #[prost(sfixed64, tag = "1")]
    time_ns: i64,
    /// Lines in a row with that time.
    #[prost(uint64, tag = "2")]
    count: u64,
    /// The latest time of all lines. It is later than `time_ns` after the clock was set back.
    #[prost(sfixed64, tag = "3")]
    latest_ns: i64,
    /// Hashes of the first of the `count` lines.
    #[prost(fixed32, repeated, tag = "4")]
    hashes: Vec<u32>,
}

impl Mark {
    fn add(&mut self, time_ns: i64, hash: u32) {
        let before = if self.time_ns == time_ns { self.count } else { 0 };
        self.hashes.truncate(before as usize);
        if self.hashes.len() as u64 == before && self.hashes.len() < HASHES_MAX {
            self.hashes.push(hash);
        }
        self.count = before.saturating_add(1);
        self.time_ns = time_ns;
        self.latest_ns = self.latest_ns.max(time_ns);
    }
}

fn hash(line: &Line<'_>) -> u32 {
    if line.time_ns == line.end_ns { (xxh3_64(line.text) as u32).max(1) } else { ANY_TEXT }
}

/// Progress of one answer through the lines that are known.
#[derive(Debug)]
pub(super) struct Replay {
    streams: [Awaited; 2],
    /// Set while the answer has had no line, although the log once had some.
    awaits_known: bool,
}

/// The known lines of one stream in an answer.
#[derive(Debug)]
struct Awaited {
    /// Lines with the time of the mark that have come.
    seen: u64,
    /// Such lines that are still to come.
    missing: u64,
    /// Set while known lines may still come.
    is_behind: bool,
    /// Whether the answer begins early enough for all lines with the time of the mark.
    can_compare: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Known,
    /// The line equals several known ones, and a rotation has removed some of them. New lines may pass for the others.
    Unsure,
    New,
    /// The line is new, and Docker no longer has the known ones before it.
    AfterGap,
}

impl Position {
    /// The position before the first line of a Unix second, as Promtail keeps it.
    pub(super) fn before_second(second: u64) -> Self {
        let since_ns = i64::try_from(second).unwrap_or(0).saturating_mul(SECOND_NS);
        let mark = Mark { latest_ns: (since_ns - 1).max(0), ..Mark::default() };
        Self { since_ns, stdout: mark.clone(), stderr: mark, ..Self::default() }
    }

    /// The parameter `since`. It is a second early, because Docker may store the lines of two streams out of order.
    pub(super) fn since_seconds(&self) -> i64 {
        (self.since_ns / SECOND_NS - 1).max(0)
    }

    /// Time of the newest line that is read.
    pub(super) fn time_ns(&self) -> Option<i64> {
        [&self.stdout, &self.stderr].iter().filter(|mark| mark.count > 0).map(|mark| mark.time_ns).max()
    }

    /// Begins an answer from [`Self::since_seconds`] on.
    pub(super) fn replay(&self) -> Replay {
        let streams = [&self.stdout, &self.stderr].map(|mark| Awaited {
            seen: 0,
            missing: mark.count,
            is_behind: mark.latest_ns > 0,
            can_compare: mark.time_ns / SECOND_NS >= self.since_seconds(),
        });
        Replay { streams, awaits_known: self.time_ns().is_some() }
    }

    /// Judges the next line of an answer, and moves behind it if it is new.
    pub(super) fn advance(&mut self, replay: &mut Replay, line: &Line<'_>) -> Verdict {
        let is_first = std::mem::take(&mut replay.awaits_known);
        let mark = if line.stream == 0 { &mut self.stdout } else { &mut self.stderr };
        let Awaited { seen, missing, is_behind, can_compare } = &mut replay.streams[line.stream];
        let hash = hash(line);
        if *missing > 0 && line.end_ns == mark.time_ns {
            let fits = |known: &u32| !*can_compare || *known == ANY_TEXT || *known == hash;
            // A rotation may have removed the first lines with this time.
            let removed = match mark.hashes.split_at_checked(*seen as usize) {
                Some((came, [next, ..])) if !fits(next) => {
                    mark.hashes.windows(came.len() + 1).position(|run| fits(&run[came.len()]) && run.starts_with(came))
                }
                _ => Some(0),
            };
            if let Some(removed) = removed {
                mark.hashes.drain(..removed);
                // If the rest ends as it begins, the answer may as well begin with that end.
                let rest = &mark.hashes;
                let is_unsure = removed > 0 && (1..rest.len()).any(|start| rest.starts_with(&rest[start..]));
                mark.count = mark.count.saturating_sub(removed as u64);
                *seen += 1;
                *missing = mark.count.saturating_sub(*seen);
                *is_behind &= *missing > 0;
                return if is_unsure { Verdict::Unsure } else { Verdict::Known };
            }
        } else if *is_behind && line.end_ns <= mark.latest_ns {
            return Verdict::Known;
        }
        // A known line without a line feed may still be open. It then holds `since_ns` back.
        let mut has_gap = is_first && line.since_ns > self.since_ns;
        if std::mem::take(missing) > 0 && *can_compare {
            // Docker no longer has the other known lines, so those that were left out may have been new.
            has_gap |= *seen > 0 || is_first && line.end_ns == mark.time_ns;
            mark.count = *seen;
        }
        // Docker keeps the order of its log, so the other stream has passed its known lines, too.
        replay.streams.iter_mut().for_each(|stream| stream.is_behind = false);
        mark.add(line.end_ns, hash);
        self.since_ns = line.since_ns;
        self.is_whole = false;
        if has_gap { Verdict::AfterGap } else { Verdict::New }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        [&HEADER[..], &self.encode_to_vec()].concat()
    }

    /// Returns `None` for bytes of another format or version.
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes.strip_prefix(HEADER)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::docker::decoder::Decoder;
    use crate::docker::decoder::tests::{frame, message};

    /// Stream, second and text of a message.
    type Logged = (u8, i64, String);

    /// Asks for a log as Docker answers, and returns the new lines.
    fn read(position: &mut Position, log: &[Logged]) -> Vec<String> {
        let since = position.since_seconds();
        let mut replay = position.replay();
        let mut decoder = Decoder::new(false, 0);
        let mut lines = Vec::new();
        for (kind, second, text) in log.iter().skip_while(|logged| logged.1 < since) {
            let mut take = |line: Line<'_>| match position.advance(&mut replay, &line) {
                Verdict::Known => {}
                Verdict::Unsure => lines.push("unsure".to_owned()),
                Verdict::New => lines.push(String::from_utf8_lossy(line.text).into_owned()),
                Verdict::AfterGap => lines.push("gap".to_owned()),
            };
            decoder.feed(&frame(*kind, &message(*second, text)), 0, &mut take).unwrap();
        }
        *position = Position::from_bytes(&position.to_bytes()).unwrap();
        lines
    }

    fn log(seconds: &[i64]) -> Vec<Logged> {
        seconds.iter().map(|second| (1, *second, format!("{second}\n"))).collect()
    }

    #[test]
    fn a_clock_that_is_set_back_repeats_and_skips_nothing() {
        let log = log(&[20, 30, 40, 25, 26, 41, 10, 11]);
        for stop in 0..log.len() {
            let mut position = Position::default();
            let lines = [read(&mut position, &log[..stop]), read(&mut position, &log)].concat();
            assert_eq!(lines, ["20", "30", "40", "25", "26", "41", "10", "11"], "stop at {stop}");
        }
    }

    #[test]
    fn a_rotation_behind_the_position_is_a_gap_but_promtails_second_is_none() {
        let mut position = Position::default();
        read(&mut position, &log(&[1, 2]));
        assert_eq!(read(&mut position, &log(&[4, 5])), ["gap", "5"]);
        assert_eq!(read(&mut Position::before_second(4), &log(&[2, 3, 4, 4, 5])), ["4", "4", "5"]);
        assert_eq!(read(&mut Position::before_second(4), &log(&[9])), ["9"]);
    }

    #[test]
    fn a_rotation_among_lines_of_one_time_skips_none_without_a_loss() {
        let log = |texts: &str| texts.chars().map(|text| (1, 5, format!("{text}\n"))).collect::<Vec<Logged>>();
        // The word `gap` stands for the first new line.
        for (known, rotated, expected) in [
            ("abc", "abcd", "d"),
            ("aaa", "aaaa", "a"),
            ("abc", "bcde", "d e"),
            ("abc", "cab", "a b"),
            ("abc", "ef", "gap f"),
            ("aaa", "aabc", "gap c"),
            ("abb", "bbc", "unsure c"),
            ("xaxb", "xbc", "c"),
            ("xaxbcdef", "xbcdefg", "g"),
            ("axbxc", "xcd", "d"),
        ] {
            let mut position = Position::default();
            read(&mut position, &log(known));
            assert_eq!(read(&mut position, &log(rotated)).join(" "), expected, "{known} {rotated}");
            assert_eq!(read(&mut position, &log(&format!("{rotated}z"))), ["z"], "{known} {rotated}");
        }
        let many: Vec<Logged> = (0..=2 * HASHES_MAX).map(|number| (1, 5, format!("{number}\n"))).collect();
        let mut position = Position::default();
        read(&mut position, &many[..2 * HASHES_MAX]);
        assert_eq!(read(&mut position, &many[100..]), [(2 * HASHES_MAX).to_string()]);
    }

    #[test]
    fn a_checkpoint_of_version_1_keeps_its_bytes() {
        let position = Position {
            since_ns: 1,
            stdout: Mark { time_ns: 2, count: 3, latest_ns: 4, hashes: vec![6] },
            stderr: Mark::default(),
            finished_ns: Some(5),
            is_whole: true,
            name: "web".to_owned(),
            stages: b"held".to_vec(),
        };
        let bytes = b"TRAD\x01\x09\x01\0\0\0\0\0\0\0\x12\x1a\x09\x02\0\0\0\0\0\0\0\x10\x03\x19\x04\0\0\0\0\0\0\0\
                      \x22\x04\x06\0\0\0\x1a\0\x21\x05\0\0\0\0\0\0\0\x28\x01\x32\x03web\x3a\x04held";
        assert_eq!(position.to_bytes(), bytes);
        assert_eq!(Position::from_bytes(bytes), Some(position));
        assert_eq!(Position::from_bytes(b"TRAD\x02"), None);
    }

    proptest! {
        #[test]
        fn any_stops_give_each_line_once(
            steps in prop::collection::vec((1..3u8, 0..3i64, any::<bool>(), any::<bool>()), 0..20),
        ) {
            // Each step is a message of one stream. It may leave its line open, and a stop may follow it.
            let mut log = Vec::new();
            let mut second = 1;
            let mut open = [None; 3];
            let mut position = Position::default();
            let mut lines = Vec::new();
            for (number, (kind, pause, is_piece, stops)) in steps.into_iter().enumerate() {
                second += pause;
                let own = open[usize::from(kind)].take().unwrap_or(second);
                open[usize::from(kind)] = is_piece.then_some(own);
                log.push((kind, own, format!("{number}{}", if is_piece { "+" } else { "\n" })));
                if stops {
                    lines.extend(read(&mut position, &log));
                }
            }
            lines.extend(read(&mut position, &log));
            prop_assert_eq!(lines, read(&mut Position::default(), &log));
        }
    }
}
