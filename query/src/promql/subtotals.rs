//! The histograms of a sum or an average, added up as they arrive (ADR 0070).
//!
//! The result and the warnings of a group depend on the order of its series only where their layouts differ. So histograms of
//! one layout form a subtotal in any order, and the asking node joins the subtotals in the order of their first series.
use hashbrown::HashMap;
use trine_store::model::Labels;

use super::fragment::SubtotalMessage;
use super::histogram::wire::HistogramMessage;
use super::histogram::{Compensated, Histogram};
use super::labels;
use crate::error::{Error, Result};
use crate::memory::{Account, Charge, labels_bytes};

/// Subtotals of a step that are compared with a new histogram. Each series may have bounds of its own.
const COMPARED_MAX: usize = 32;

/// The subtotals of all groups of one selector.
#[derive(Debug)]
pub(super) struct Subtotals {
    steps: usize,
    pub(super) groups: HashMap<Labels, ByStep>,
    /// The samples that they count for in limits.
    pub(super) weight: u64,
    pub(super) held: Charge,
}

/// The subtotals of one group at each step.
pub(super) type ByStep = Vec<Vec<Subtotal>>;

/// The sum of histograms with one layout and one hint.
#[derive(Clone, Debug)]
pub(super) struct Subtotal {
    /// The first of its series in label order.
    pub(super) first: Labels,
    pub(super) count: u64,
    pub(super) sum: Compensated,
    /// Whether it takes more histograms.
    is_open: bool,
}

/// One group of [`Subtotals`], to add to.
pub(super) struct GroupEntry<'a> {
    steps: &'a mut ByStep,
    weight: &'a mut u64,
    held: &'a mut Charge,
}

impl Subtotals {
    pub(super) fn new(steps: usize, memory: &Account) -> Self {
        Self { steps, groups: HashMap::new(), weight: 0, held: memory.open() }
    }

    pub(super) fn group(&mut self, key: Labels) -> Result<GroupEntry<'_>> {
        let count = self.steps;
        if !self.groups.contains_key(&key) {
            self.held.add(labels_bytes(&key) + (count * size_of::<Vec<Subtotal>>()) as u64)?;
        }
        let steps = self.groups.entry(key).or_insert_with(|| vec![Vec::new(); count]);
        Ok(GroupEntry { steps, weight: &mut self.weight, held: &mut self.held })
    }
}

impl GroupEntry<'_> {
    /// Adds the histogram of one series at a step of the grid.
    pub(super) fn add(&mut self, step: usize, series: &Labels, histogram: &Histogram) -> Result<()> {
        let is_open = histogram.adds_in_any_order();
        if is_open && self.join(step, series, 1, &[histogram])? {
            return Ok(());
        }
        self.push(step, Subtotal { first: series.clone(), count: 1, sum: Compensated::new(histogram.clone()), is_open })
    }

    /// Adds a subtotal of another shard or node.
    pub(super) fn merge(&mut self, step: usize, other: Subtotal) -> Result<()> {
        if other.is_open && self.join(step, &other.first, other.count, &[&other.sum.total, &other.sum.remainder()])? {
            return Ok(());
        }
        self.push(step, other)
    }

    /// Adds terms of one layout, which stand for `count` series. Returns whether a subtotal has that layout.
    fn join(&mut self, step: usize, first: &Labels, count: u64, terms: &[&Histogram]) -> Result<bool> {
        let mut compared = self.steps[step].iter_mut().take(COMPARED_MAX);
        let Some(known) = compared.find(|known| known.takes(terms[0])) else { return Ok(false) };
        let before = known.bytes();
        for term in terms {
            known.sum.add(term).map_err(|_| mixed_buckets())?;
        }
        known.count = known.count.saturating_add(count);
        if labels::compare(first, &known.first).is_lt() {
            known.first = first.clone();
        }
        self.held.add(known.bytes().saturating_sub(before))?;
        Ok(true)
    }

    fn push(&mut self, step: usize, subtotal: Subtotal) -> Result<()> {
        self.held.add(subtotal.bytes())?;
        *self.weight += subtotal.sum.total.weight();
        let list = &mut self.steps[step];
        if list.is_empty() {
            // Most steps have one layout.
            list.reserve_exact(1);
        }
        list.push(subtotal);
        Ok(())
    }
}

impl Subtotal {
    fn takes(&self, histogram: &Histogram) -> bool {
        self.is_open && self.sum.total.hint == histogram.hint && self.sum.total.has_layout_of(histogram)
    }

    pub(super) fn bytes(&self) -> u64 {
        let total = &self.sum.total;
        let buckets = total.positive.index.len() + total.negative.index.len();
        let bucket_bytes = size_of::<i32>() + 2 * size_of::<f64>();
        (size_of::<Self>() + buckets * bucket_bytes + size_of_val(total.bounds()) + self.first.as_bytes().len()) as u64
    }

    pub(super) fn to_message(&self, select: u32, step: usize) -> SubtotalMessage {
        SubtotalMessage {
            select,
            step: step as u64,
            first: self.first.as_bytes().to_vec(),
            count: self.count,
            total: Some(HistogramMessage::from(&self.sum.total)),
            remainder: (self.count > 1).then(|| HistogramMessage::from(&self.sum.remainder().compacted())),
        }
    }

    pub(super) fn from_message(message: SubtotalMessage) -> Result<Self> {
        let first = Labels::decode(&message.first).map_err(|error| corrupt(&error.to_string()))?;
        let (Some(total), 1..) = (message.total, message.count) else { return Err(corrupt("no histogram")) };
        let mut sum = Compensated::new(total.into_histogram()?);
        if let Some(remainder) = message.remainder {
            sum.add(&remainder.into_histogram()?).map_err(|_| mixed_buckets())?;
        }
        Ok(Self { first, count: message.count, is_open: sum.total.adds_in_any_order(), sum })
    }
}

fn corrupt(reason: &str) -> Error {
    Error::Corrupt { what: "subtotal of histograms", reason: reason.to_owned() }
}

fn mixed_buckets() -> Error {
    corrupt("exponential and custom buckets")
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::promql::fragment::Frame;

    #[test]
    fn the_frame_of_level_4_is_read() {
        let mut frame = Frame::decode(&include_bytes!("../../tests/fixtures/subtotals-level-4.bin")[..]).unwrap();
        assert_eq!((frame.summed_series, frame.subtotals.len()), (2, 1));
        let subtotal = Subtotal::from_message(frame.subtotals.remove(0)).unwrap();
        let sum = subtotal.sum.value();
        assert_eq!((subtotal.count, sum.count, sum.sum, sum.positive.count), (2, 3.0, 4.5, vec![3.0]));
    }
}
