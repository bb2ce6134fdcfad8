//! The register that says how far a shard has been forwarded to a receiver.
//!
//! ```text
//! key     0x80, 1, id of the receiver (u64)               docs/formats/forwarding.md
//! value   version (u8, 1), sent_ms (i64), open_ms (i64), samples_max (u64); all little-endian
//!         version 2 goes on with the number of jobs (u8), and for each one:
//!         job (u64), delay_ms (i64), until_ms (i64), sent_ms (i64), open_ms (i64)
//! ```
use bytes::Bytes;
use trine_store::codec::{Error, Reader};

use crate::ingest::late::{AGE_KEPT_MS, JOBS_MAX, JobAge, ReadUpTo, job_hash};
use crate::jobs::cursor::Progress;

/// Length of a stretch while a shard catches up. A longer one makes larger requests, because a series is never cut.
pub(super) const STRETCH_MS_MAX: i64 = 2 * 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// The receiver has answered for all samples up to this Unix ms, except for those of `jobs`.
    pub(super) sent_ms: i64,
    /// End of the stretch that is being sent. Between two stretches it equals `sent_ms`.
    pub(super) open_ms: i64,
    /// Size of the open stretch's units. The next leader must cut the same ones, also with another configuration.
    pub(super) samples_max: u64,
    jobs: [Option<DelayedJob>; JOBS_MAX],
}

/// A job whose samples are old when they arrive. Its stretches lie behind those of the other series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DelayedJob {
    job: u64,
    delay_ms: i64,
    /// The delay does not shrink before the shard's position has passed this time. A restarted node knows no ages.
    until_ms: i64,
    sent_ms: i64,
    open_ms: i64,
}

impl Position {
    pub(super) fn closed(sent_ms: i64) -> Self {
        Self { sent_ms, open_ms: sent_ms, samples_max: 0, jobs: [None; JOBS_MAX] }
    }

    pub(super) fn is_open(&self) -> bool {
        self.open_ms > self.sent_ms
    }

    /// Begins the next stretch of a closed position. Each job of `ages` gets its age as its own delay.
    pub(super) fn open(mut self, open_ms: i64, samples_max: u64, ages: &[JobAge]) -> Self {
        let sent_ms = self.sent_ms;
        for (job, _) in ages {
            if !self.jobs.iter().flatten().any(|known| known.job == *job)
                && let Some(free) = self.jobs.iter_mut().find(|place| place.is_none())
            {
                *free = Some(DelayedJob { job: *job, delay_ms: 0, until_ms: 0, sent_ms, open_ms: sent_ms });
            }
        }
        for own in self.jobs.iter_mut().flatten() {
            let age_ms = ages.iter().find(|(job, _)| *job == own.job).map_or(0, |(_, age_ms)| *age_ms);
            if age_ms >= own.delay_ms || open_ms > own.until_ms {
                own.delay_ms = age_ms;
                own.until_ms = open_ms + AGE_KEPT_MS;
            }
            let end_ms_max = own.sent_ms + (open_ms - sent_ms) + STRETCH_MS_MAX;
            own.open_ms = (open_ms - own.delay_ms).min(end_ms_max).max(own.sent_ms);
        }
        Self { open_ms, samples_max, ..self }
    }

    /// Ends the open stretch. A job without a delay joins the other series once it has caught up.
    pub(super) fn close(self) -> Self {
        let close = |own: Option<DelayedJob>| {
            let own = own.filter(|own| own.delay_ms > 0 || own.open_ms < self.open_ms)?;
            Some(DelayedJob { sent_ms: own.open_ms, ..own })
        };
        Self { jobs: self.jobs.map(close), ..Self::closed(self.open_ms) }
    }

    /// The closed range with the open stretches of all series.
    pub(super) fn range_ms(&self) -> (i64, i64) {
        let moving = self.jobs.iter().flatten().filter(|own| own.open_ms > own.sent_ms);
        (moving.map(|own| own.sent_ms).fold(self.sent_ms, i64::min) + 1, self.open_ms)
    }

    /// The open stretch of the series with these canonical labels, as a closed range. It may be empty.
    pub(super) fn series_range_ms(&self, key: &[u8]) -> (i64, i64) {
        let mut jobs = self.jobs.iter().flatten().peekable();
        let job = jobs.peek().map(|_| job_hash(key));
        match jobs.find(|own| Some(own.job) == job) {
            Some(own) => (own.sent_ms + 1, own.open_ms),
            None => (self.sent_ms + 1, self.open_ms),
        }
    }

    /// The times behind which new samples are late.
    pub(super) fn read_up_to(&self) -> ReadUpTo {
        ReadUpTo { time_ms: self.open_ms, jobs: self.jobs.iter().flatten().map(|own| (own.job, own.open_ms)).collect() }
    }
}

impl Progress for Position {
    const KIND: u8 = 1;

    /// Writes version 2 only with delayed jobs, which need feature level 4.
    fn to_register(self) -> Bytes {
        let jobs_count = self.jobs.iter().flatten().count() as u8;
        let mut out: Vec<u8> = vec![if jobs_count == 0 { 1 } else { 2 }];
        out.extend([self.sent_ms, self.open_ms, self.samples_max as i64].map(i64::to_le_bytes).as_flattened());
        if jobs_count > 0 {
            out.push(jobs_count);
        }
        for own in self.jobs.iter().flatten() {
            let numbers = [own.job as i64, own.delay_ms, own.until_ms, own.sent_ms, own.open_ms];
            out.extend(numbers.map(i64::to_le_bytes).as_flattened());
        }
        out.into()
    }

    fn from_register(bytes: &[u8]) -> Result<Self, Error> {
        let mut reader = Reader::new(bytes);
        let what = "position of remote_write";
        let version = reader.u8(what)?;
        if !matches!(version, 1 | 2) {
            return Err(Error::Unknown { what, value: version.into(), at: 0 });
        }
        let mut position = Self::closed(reader.u64(what)? as i64);
        position.open_ms = reader.u64(what)? as i64;
        position.samples_max = reader.u64(what)?;
        if version == 1 {
            return Ok(position);
        }
        let at = reader.position();
        let jobs = position.jobs.get_mut(..usize::from(reader.u8(what)?)).filter(|jobs| !jobs.is_empty());
        for place in jobs.ok_or(Error::Invalid { what, at })? {
            *place = Some(DelayedJob {
                job: reader.u64(what)?,
                delay_ms: reader.u64(what)? as i64,
                until_ms: reader.u64(what)? as i64,
                sent_ms: reader.u64(what)? as i64,
                open_ms: reader.u64(what)? as i64,
            });
        }
        Ok(position)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use trine_store::model::Labels;

    use super::*;
    use crate::jobs::cursor;

    #[test]
    fn a_position_keeps_its_bytes() {
        assert_eq!(cursor::key(Position::KIND, 7)[..], [0x80, 1, 7, 0, 0, 0, 0, 0, 0, 0]);
        let times = b"\x01\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x64\0\0\0\0\0\0\0";
        let job = b"\x01\x07\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x89\xee\x36\0\0\0\0\0\x01\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0";
        for (ages, bytes) in [(vec![], [&[1], &times[..]].concat()), (vec![(7, 5)], [&[2], &times[..], job].concat())] {
            let position = Position::closed(1).open(9, 100, &ages);
            assert_eq!(position.to_register(), bytes);
            assert_eq!(Position::from_register(&bytes).unwrap(), position);
        }
    }

    #[test]
    fn the_stretches_of_a_job_leave_no_gap_while_its_delay_comes_grows_and_goes() {
        let [slow, other] = ["slow", "other"].map(|job| Labels::from_pairs([("job", job)]).unwrap());
        let mut position = Position::closed(0);
        let mut sent_ms = 0;
        for minute in 1..120 {
            let age_ms = match minute {
                3..10 => Some(300_000),
                10..30 => Some(600_000),
                30..40 => Some(400_000),
                _ => None,
            };
            let ages = Vec::from_iter(age_ms.map(|age_ms| (job_hash(slow.as_bytes()), age_ms)));
            let open_ms = minute * 60_000;
            position = position.open(open_ms, 1, &ages);
            assert_eq!(position.series_range_ms(other.as_bytes()), (open_ms - 59_999, open_ms));
            let (first_ms, last_ms) = position.series_range_ms(slow.as_bytes());
            assert!(first_ms == sent_ms + 1 && last_ms >= sent_ms && last_ms - sent_ms <= 180_000, "{minute}");
            assert!(last_ms < first_ms || position.range_ms().0 <= first_ms, "{minute}");
            assert!(!(15..=89).contains(&minute) || last_ms == open_ms - 600_000, "{minute}");
            sent_ms = last_ms;
            position = Position::from_register(&position.close().to_register()).unwrap();
        }
        assert_eq!(position, Position::closed(sent_ms));
    }

    proptest! {
        #[test]
        fn any_bytes_are_a_position_or_an_error(
            version in 0..4u8,
            rest in prop::collection::vec(prop_oneof![0..3u8, any::<u8>()], 0..120),
        ) {
            let bytes = [&[version], &rest[..]].concat();
            match Position::from_register(&bytes) {
                Ok(position) => prop_assert!(bytes.starts_with(&position.to_register())),
                Err(_) => prop_assert!(version != 1 || rest.len() < 24),
            }
        }
    }
}
