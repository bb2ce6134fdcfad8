//! A part without some of its series or streams, or without its old facts.
use std::collections::BTreeSet;

use super::{MetricRecord, MetricsBody, MetricsPartBuilder, PartRef, RowsBody, RowsPartBuilder, SampleKind};
use crate::codec::Error;
use crate::facts::Expired;
use crate::model::Signal;

/// Rest of a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remainder {
    /// The encoded part. Equal parts without the same series give equal bytes, so a retry is recognised.
    pub part: Vec<u8>,
    /// For each definition of the new part, its position in the old one.
    pub positions: Vec<u32>,
}

impl PartRef<'_> {
    /// Leaves the series or streams at these positions out, with all their facts. Metadata of metric families stays.
    pub fn without(&self, left_out: &BTreeSet<u32>) -> Result<Remainder, Error> {
        self.rest(left_out, i64::MIN)
    }

    /// Leaves out the facts before `cutoff`, and the series or streams that have no others. `None` if no fact is that old.
    /// Times are ms for metrics, ns for rows.
    pub fn without_expired(&self, cutoff: i64) -> Result<Option<(Remainder, Expired)>, Error> {
        let mut expired = Expired { cutoff, ..Expired::default() };
        let mut is_used = vec![false; self.defs.len()];
        self.each_fact(|position, time, is_extra| {
            if time >= cutoff {
                is_used[position as usize] = true;
                return;
            }
            if expired.facts == expired.extras {
                (expired.hash, expired.time) = (self.defs[position as usize].hash, time);
            }
            expired.facts += 1;
            expired.extras += u32::from(is_extra);
        })?;
        if expired.facts == 0 {
            return Ok(None);
        }
        let unused = (0..).zip(is_used).filter(|(_, is_used)| !is_used).map(|(position, _)| position);
        Ok(Some((self.rest(&unused.collect(), cutoff)?, expired)))
    }

    /// Visits the definition and the time of each fact, and whether it is an exemplar or a start timestamp.
    fn each_fact(&self, mut visit: impl FnMut(u32, i64, bool)) -> Result<(), Error> {
        if self.signal != Signal::Metrics {
            let mut rows = RowsBody::new(self.body, self.defs.len() as u32)?;
            while let Some(row) = rows.next_row()? {
                visit(row.stream, self.or_assigned(row.time_ns), false);
            }
            return Ok(());
        }
        let mut records = MetricsBody::new(self.body, self.defs.len() as u32);
        while let Some(record) = records.next_record()? {
            match record {
                MetricRecord::Floats { series, samples } => samples.for_each(|(ms, _)| visit(series, ms, false)),
                MetricRecord::Blob { series, kind, time_ms, .. } => {
                    visit(series, time_ms, !matches!(kind, SampleKind::IntHistogram | SampleKind::FloatHistogram));
                }
                MetricRecord::Metadata { .. } => {}
            }
        }
        Ok(())
    }

    fn or_assigned(&self, time_ns: i64) -> i64 {
        if time_ns == 0 { self.assigned_ns } else { time_ns }
    }

    fn rest(&self, left_out: &BTreeSet<u32>, cutoff: i64) -> Result<Remainder, Error> {
        match self.signal {
            Signal::Metrics => self.metrics_without(left_out, cutoff),
            Signal::Logs | Signal::Traces => self.rows_without(left_out, cutoff),
        }
    }

    /// New position of each old definition; `None` for those that are left out.
    fn renumbered(
        &self,
        left_out: &BTreeSet<u32>,
        mut define: impl FnMut(u64, &[u8]) -> u32,
    ) -> (Vec<Option<u32>>, Vec<u32>) {
        let mut positions = Vec::new();
        let numbers = (0..).zip(&self.defs).map(|(old, def)| {
            let is_kept = !left_out.contains(&old);
            is_kept.then(|| {
                positions.push(old);
                define(def.hash, def.key)
            })
        });
        let numbers = numbers.collect();
        (numbers, positions)
    }

    fn metrics_without(&self, left_out: &BTreeSet<u32>, cutoff_ms: i64) -> Result<Remainder, Error> {
        let mut builder = MetricsPartBuilder::new(self.tenant).with_origin(self.digest);
        let (numbers, positions) = self.renumbered(left_out, |hash, key| builder.series(hash, key));
        let mut records = MetricsBody::new(self.body, self.defs.len() as u32);
        while let Some(record) = records.next_record()? {
            match record {
                MetricRecord::Floats { series, samples } => {
                    if let Some(series) = numbers[series as usize] {
                        let samples: Vec<(i64, u64)> = samples.filter(|(ms, _)| *ms >= cutoff_ms).collect();
                        builder.floats(series, samples.into_iter());
                    }
                }
                MetricRecord::Blob { series, kind, time_ms, payload } => {
                    if let Some(series) = numbers[series as usize].filter(|_| time_ms >= cutoff_ms) {
                        builder.blob(series, kind, time_ms, payload);
                    }
                }
                MetricRecord::Metadata { family, metric_type, help, unit } => {
                    builder.metadata(family, metric_type, help, unit);
                }
            }
        }
        Ok(Remainder { part: builder.finish(), positions })
    }

    fn rows_without(&self, left_out: &BTreeSet<u32>, cutoff_ns: i64) -> Result<Remainder, Error> {
        let mut builder = RowsPartBuilder::new(self.signal, self.tenant).with_origin(self.digest);
        builder.assign_time(self.assigned_ns);
        let (numbers, positions) = self.renumbered(left_out, |hash, key| builder.stream(hash, key));
        let mut rows = RowsBody::new(self.body, self.defs.len() as u32)?;
        while let Some(row) = rows.next_row()? {
            let is_kept = self.or_assigned(row.time_ns) >= cutoff_ns;
            let Some(stream) = numbers[row.stream as usize].filter(|_| is_kept) else { continue };
            let attrs = row.attrs(&rows.shapes[row.shape as usize])?;
            let columns = attrs.iter().map(|attr| (attr.scope, attr.key.as_str(), &attr.value));
            builder.row(stream, row.time_ns, row.body, columns);
        }
        Ok(Remainder { part: builder.finish(), positions })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Scope, Value};

    #[test]
    fn only_the_samples_of_other_series_are_left() {
        let mut builder = MetricsPartBuilder::new("t");
        let series: Vec<u32> = (0..4u8).map(|n| builder.series(u64::from(n), &[1, b'a', 1, n])).collect();
        for (n, at) in (0..).zip(&series) {
            builder.floats(*at, [(10, n), (20, n + 100)].into_iter());
            builder.blob(*at, SampleKind::Exemplar, 20, b"x");
        }
        builder.metadata("m", 1, "help", "s");
        let bytes = builder.finish();
        let part = PartRef::decode(&bytes).unwrap();
        let left = part.without(&[0, 2].into()).unwrap();
        assert_eq!(left.positions, [1, 3]);
        assert_eq!(part.without(&[0, 2].into()).unwrap(), left, "a retry has the same digest");
        let rest = PartRef::decode(&left.part).unwrap();
        assert_eq!((rest.tenant, rest.facts_count, rest.defs.len()), ("t", 6, 2));
        assert_eq!(rest.defs.iter().map(|def| def.hash).collect::<Vec<_>>(), [1, 3]);
        let mut records = MetricsBody::new(rest.body, 2);
        let (mut floats, mut others) = (Vec::new(), 0);
        while let Some(record) = records.next_record().unwrap() {
            match record {
                MetricRecord::Floats { series, samples } => floats.extend(samples.map(|(ms, bits)| (series, ms, bits))),
                MetricRecord::Blob { .. } | MetricRecord::Metadata { .. } => others += 1,
            }
        }
        assert_eq!((floats, others), (vec![(0, 10, 1), (0, 20, 101), (1, 10, 3), (1, 20, 103)], 3));
        assert_eq!(part.without_expired(10).unwrap(), None);
        for (cutoff, facts, extras, series) in [(20, 4, 0, 4), (21, 12, 4, 0)] {
            let (left, expired) = part.without_expired(cutoff).unwrap().unwrap();
            assert_eq!(expired, Expired { facts, extras, hash: 0, time: 10, cutoff });
            assert_eq!((PartRef::decode(&left.part).unwrap().facts_count, left.positions.len()), (12 - facts, series));
        }
        let none = part.without(&(0..4).collect()).unwrap();
        assert_eq!(PartRef::decode(&none.part).unwrap().facts_count, 0);
    }

    #[test]
    fn only_the_lines_of_other_streams_are_left() {
        let mut builder = RowsPartBuilder::new(Signal::Logs, "t");
        let streams: Vec<u32> = (0..3u8).map(|n| builder.stream(u64::from(n), &[3, b'a', b'p', b'p', 1, n])).collect();
        builder.assign_time(77);
        let values = [Value::Str("v".into()), Value::Int(-3)];
        for (n, stream) in streams.iter().enumerate() {
            let attrs = [(Scope::Record, "k", &values[0]), (Scope::Record, "n", &values[1])];
            builder.row(*stream, n as i64, format!("line {n}").as_bytes(), attrs.into_iter().take(n));
        }
        let bytes = builder.finish();
        let left = PartRef::decode(&bytes).unwrap().without(&[1].into()).unwrap();
        let (recent, _) = PartRef::decode(&bytes).unwrap().without_expired(2).unwrap().unwrap();
        assert_eq!(recent, left, "a line without a time has the assigned one");
        let rest = PartRef::decode(&left.part).unwrap();
        assert_eq!((rest.facts_count, rest.assigned_ns, &left.positions[..]), (2, 77, &[0, 2][..]));
        let mut rows = RowsBody::new(rest.body, 2).unwrap();
        let first = rows.next_row().unwrap().unwrap();
        assert_eq!((first.stream, first.time_ns, first.body), (0, 0, &b"line 0"[..]));
        let second = rows.next_row().unwrap().unwrap();
        assert_eq!((second.stream, second.time_ns, second.body), (1, 2, &b"line 2"[..]));
        let attrs = second.attrs(&rows.shapes[second.shape as usize]).unwrap();
        assert_eq!(attrs.into_iter().map(|attr| attr.value).collect::<Vec<_>>(), values);
        assert!(rows.next_row().unwrap().is_none());
    }
}
