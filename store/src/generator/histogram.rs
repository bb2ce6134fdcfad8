//! Histograms of durations, classic and native, with an exemplar.
use super::numbers::{float, floats, put_float, put_floats, put_times, times};
use super::settings::{Feature, Features};
use crate::codec::{Error, Reader, put_ivarint, put_uvarint};

/// Schema of a new native histogram: each bucket is 9 % wider than the one before.
const SCHEMA: i32 = 3;
/// Bounds of that schema from 1 to 2. A table gives the same bucket on every machine, which a logarithm does not.
const BOUNDS: [f64; 8] = [
    1.0,
    1.090_507_732_665_257_7,
    1.189_207_115_002_721,
    1.296_839_554_651_009_6,
    std::f64::consts::SQRT_2,
    1.542_210_825_407_940_7,
    1.681_792_830_507_429,
    1.834_008_086_409_342_4,
];
/// A native histogram with more buckets halves its resolution.
pub(super) const NATIVE_BUCKETS_MAX: usize = 100;

/// A duration, and the span that it comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    pub(super) seconds: f64,
    pub(super) trace_id: [u8; 16],
    /// End of the span, Unix ms.
    pub(super) time_ms: i64,
    /// Time of the collection before the span, Unix ms.
    pub(super) collected_ms: i64,
}

/// Buckets of a native histogram.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Native {
    /// Number of times that the resolution was halved.
    halved: u8,
    /// Count of durations of 0.
    pub zeros: f64,
    /// Index and count of the buckets in use, by rising index.
    pub buckets: Vec<(i16, f64)>,
}

impl Native {
    /// Schema in the sense of Prometheus.
    pub fn schema(&self) -> i32 {
        SCHEMA - i32::from(self.halved)
    }

    fn add(&mut self, seconds: f64, weight: f64) {
        if seconds <= 0.0 {
            self.zeros += weight;
            return;
        }
        let exponent = (seconds.to_bits() >> 52) as i16 - 1023;
        let fraction = f64::from_bits(seconds.to_bits() & ((1 << 52) - 1) | 1f64.to_bits());
        let finest = exponent * BOUNDS.len() as i16 + BOUNDS.partition_point(|bound| *bound < fraction) as i16;
        self.add_at((0..self.halved).fold(finest, |index, _| coarser(index)), weight);
        self.coarsen(0);
    }

    /// Halves the resolution until it was halved so often, and until the buckets are few enough.
    fn coarsen(&mut self, halved: u8) {
        // Durations cover fewer than 100 powers of two, so schema 0 always fits.
        while (self.halved < halved || self.buckets.len() > NATIVE_BUCKETS_MAX) && self.schema() > 0 {
            self.halved += 1;
            for (index, count) in std::mem::take(&mut self.buckets) {
                self.add_at(coarser(index), count);
            }
        }
    }

    fn add_all(&mut self, other: &Self) {
        self.zeros += other.zeros;
        self.coarsen(other.halved);
        for (index, count) in &other.buckets {
            self.add_at((other.halved..self.halved).fold(*index, |index, _| coarser(index)), *count);
        }
        self.coarsen(0);
    }

    fn add_at(&mut self, index: i16, weight: f64) {
        match self.buckets.binary_search_by_key(&index, |(index, _)| *index) {
            Ok(at) => self.buckets[at].1 += weight,
            Err(at) => self.buckets.insert(at, (index, weight)),
        }
    }
}

/// Index of a bucket at half the resolution.
fn coarser(index: i16) -> i16 {
    index.saturating_add(1) >> 1
}

/// Durations since a series began. Counts are floats, because a sampled span counts more than once.
#[derive(Clone, Debug, Default)]
pub(super) struct Histogram {
    pub(super) count: f64,
    pub(super) sum: f64,
    /// Count of each classic bucket alone, the infinite one included. Empty before the first observation.
    pub(super) classic: Vec<f64>,
    pub(super) native: Native,
    /// The longest duration of the latest interval that had any.
    pub(super) exemplar: Option<Observation>,
}

impl Histogram {
    pub(super) fn observe(&mut self, features: Features, bounds: &[f64], observation: Observation, weight: f64) {
        let seconds = observation.seconds;
        self.count += weight;
        self.sum += seconds * weight;
        if features.has(Feature::ClassicHistograms) {
            self.classic.resize(bounds.len() + 1, 0.0);
            self.classic[bounds.partition_point(|bound| *bound < seconds)] += weight;
        }
        if features.has(Feature::NativeHistograms) {
            self.native.add(seconds, weight);
        }
        self.offer(observation);
    }

    /// Adds a histogram with the same buckets. `collected_ms` is the time of the latest collection.
    pub(super) fn add(&mut self, other: &Self, collected_ms: i64) {
        self.count += other.count;
        self.sum += other.sum;
        self.classic.resize(self.classic.len().max(other.classic.len()), 0.0);
        self.classic.iter_mut().zip(&other.classic).for_each(|(sum, count)| *sum += count);
        self.native.add_all(&other.native);
        other.exemplar.into_iter().for_each(|exemplar| self.offer(Observation { collected_ms, ..exemplar }));
    }

    fn offer(&mut self, observation: Observation) {
        let Observation { seconds, collected_ms, .. } = observation;
        if seconds > 0.0 && self.exemplar.is_none_or(|old| old.collected_ms != collected_ms || old.seconds < seconds) {
            self.exemplar = Some(observation);
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        [self.count, self.sum, self.native.zeros].into_iter().for_each(|value| put_float(out, value));
        put_floats(out, &self.classic);
        out.push(self.native.halved);
        put_uvarint(out, self.native.buckets.len() as u64);
        for (index, count) in &self.native.buckets {
            put_ivarint(out, i64::from(*index));
            put_float(out, *count);
        }
        out.push(u8::from(self.exemplar.is_some()));
        if let Some(exemplar) = &self.exemplar {
            put_times(out, [exemplar.time_ms, exemplar.collected_ms]);
            put_float(out, exemplar.seconds);
            out.extend_from_slice(&exemplar.trace_id);
        }
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [count, sum, zeros] = [float(r)?, float(r)?, float(r)?];
        let classic = floats(r)?;
        let mut native = Native { halved: r.u8("histogram resolution")?, zeros, buckets: Vec::new() };
        for _ in 0..r.count(2, "buckets count")? {
            let at = r.position();
            let index = i16::try_from(r.ivarint("bucket")?).map_err(|_| Error::Invalid { what: "bucket", at })?;
            native.add_at(index, float(r)?);
        }
        let mut exemplar = None;
        if r.u8("exemplar tag")? != 0 {
            let [time_ms, collected_ms] = times(r)?;
            exemplar = Some(Observation { seconds: float(r)?, trace_id: r.array("trace id")?, time_ms, collected_ms });
        }
        Ok(Self { count, sum, classic, native, exemplar })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_duration_lies_in_its_native_bucket(powers in prop::collection::vec(-29.0..25.0f64, 1..400)) {
            let mut native = Native::default();
            let durations: Vec<f64> = powers.iter().map(|power| power.exp2()).chain([0.5, 1.0, 2.0]).collect();
            durations.iter().for_each(|seconds| native.add(*seconds, 1.0));
            let mut expected = Native { halved: native.halved, ..Native::default() };
            for seconds in durations {
                expected.add_at((seconds.log2() * f64::from(native.schema()).exp2()).ceil() as i16, 1.0);
            }
            prop_assert!(native.buckets.len() <= NATIVE_BUCKETS_MAX);
            prop_assert_eq!(native, expected);
        }
    }
}
