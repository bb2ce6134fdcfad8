//! Cuts encoded series into requests, so that a repeated stretch loses nothing.
//!
//! Prometheus refuses a whole request for one sample that it has already. So requests consist of *units*, which every leader
//! cuts alike, also after a split. The receiver then has all of a unit or none of it. A unit is a slot, halved by further
//! bits of the series' hashes until it fits a request.
use std::collections::HashSet;
use std::ops::{AddAssign, Range};

use serde::{Deserialize, Serialize};
use trine_store::memory::{Charge, Exceeded};
use trine_store::model::signal::slot_of_hash;

/// Size of a request before compression, unless it has a single series.
pub(super) const REQUEST_BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Amount {
    pub(super) samples: u64,
    pub(super) histograms: u64,
    pub(super) exemplars: u64,
}

impl Amount {
    pub(super) fn total(self) -> u64 {
        self.samples + self.histograms + self.exemplars
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Self) {
        self.samples += other.samples;
        self.histograms += other.histograms;
        self.exemplars += other.exemplars;
    }
}

/// The series of whole slots. A request is a range of `series`.
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    /// In the order of their hashes.
    pub(super) series: Vec<EncodedSeries>,
    /// Samples that relabelling has dropped.
    pub(super) dropped: u64,
    /// Histograms that the protocol cannot carry.
    pub(super) custom_histograms: u64,
    /// Samples whose time has another value in a series that relabelling has given the same labels.
    pub(super) clashing: u64,
    pub(super) held: Charge,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct EncodedSeries {
    /// Hash of the stored labels. A merged series has its `sent_hash` here.
    pub(super) hash: u64,
    /// Hash of the labels that the receiver gets.
    pub(super) sent_hash: u64,
    pub(super) bytes: Range<usize>,
    pub(super) amount: Amount,
}

/// The requests of a batch, and the first series of each unit.
#[derive(Default)]
pub(super) struct Cuts {
    pub(super) requests: Vec<Range<usize>>,
    unit_starts: Vec<usize>,
}

impl Encoded {
    pub(super) fn new(held: Charge) -> Self {
        Self { bytes: Vec::new(), series: Vec::new(), dropped: 0, custom_histograms: 0, clashing: 0, held }
    }

    pub(super) fn charge(&mut self) -> Result<(), Exceeded> {
        self.held.set((self.bytes.capacity() + self.series.capacity() * size_of::<EncodedSeries>()) as u64)
    }

    /// Copies the series that are sent with one of these hashes.
    pub(super) fn copy_of(&self, sent_hashes: &HashSet<u64>) -> Result<Self, Exceeded> {
        let mut copy = Self::new(self.held.account().open());
        for series in self.series.iter().filter(|series| sent_hashes.contains(&series.sent_hash)) {
            let start = copy.bytes.len();
            copy.bytes.extend_from_slice(&self.bytes[series.bytes.clone()]);
            copy.series.push(EncodedSeries { bytes: start..copy.bytes.len(), ..series.clone() });
        }
        copy.charge()?;
        Ok(copy)
    }

    /// Cuts a range of the series, which must be in the order of their hashes.
    pub(super) fn cut(&self, series: Range<usize>, samples_max: u64) -> Cuts {
        let first = series.start;
        let fits = |(samples, bytes): (u64, usize)| samples <= samples_max && bytes <= REQUEST_BYTES_MAX;
        let mut left: Vec<_> =
            self.series[series].chunk_by(|a, b| slot_of_hash(a.hash) == slot_of_hash(b.hash)).rev().collect();
        let mut cuts = Cuts::default();
        let mut request_size = (0, 0);
        while let Some(unit) = left.pop() {
            let size =
                unit.iter().fold((0, 0), |size, series| (size.0 + series.amount.total(), size.1 + series.bytes.len()));
            let differing_bit = (unit[0].hash ^ unit[unit.len() - 1].hash).checked_ilog2();
            if let Some(bit) = differing_bit.filter(|_| !fits(size)) {
                let (low, high) = unit.split_at(unit.partition_point(|series| series.hash >> bit & 1 == 0));
                left.extend([high, low]);
                continue;
            }
            let start = cuts.requests.last().map_or(first, |request| request.end);
            cuts.unit_starts.push(start);
            request_size = (request_size.0 + size.0, request_size.1 + size.1);
            match cuts.requests.last_mut().filter(|_| fits(request_size)) {
                Some(request) => request.end += unit.len(),
                None => {
                    cuts.requests.push(start..start + unit.len());
                    request_size = size;
                }
            }
        }
        cuts
    }

    pub(super) fn amount(&self, request: Range<usize>) -> Amount {
        let mut sum = Amount::default();
        self.series[request].iter().for_each(|series| sum += series.amount);
        sum
    }

    /// The request before compression. Its series are in the order of their labels, which compresses best.
    pub(super) fn plain(&self, request: Range<usize>) -> Vec<u8> {
        let mut pieces: Vec<&[u8]> =
            self.series[request].iter().map(|series| &self.bytes[series.bytes.clone()]).collect();
        pieces.sort_unstable_by_key(|piece| piece.as_ptr());
        pieces.concat()
    }
}

impl Cuts {
    /// The middle one of the borders between the units of a request. `None` for one unit, or a part of one.
    pub(super) fn border(&self, request: &Range<usize>) -> Option<usize> {
        let first = self.unit_starts.partition_point(|start| *start <= request.start);
        let end = self.unit_starts.partition_point(|start| *start < request.end);
        (first < end).then(|| self.unit_starts[first.midpoint(end)])
    }
}
