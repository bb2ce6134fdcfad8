//! The first rows of a long table, without a copy of the table.
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The `limit` largest rows, by count and then by name.
pub(crate) fn top(rows: impl Iterator<Item = (String, u64)>, limit: usize) -> Vec<(String, u64)> {
    let mut best: BinaryHeap<(Reverse<u64>, String)> = BinaryHeap::new();
    for (name, count) in rows {
        let row = (Reverse(count), name);
        if best.len() < limit {
            best.push(row);
        } else if let Some(mut last) = best.peek_mut().filter(|last| row < **last) {
            *last = row;
        }
    }
    best.into_sorted_vec().into_iter().map(|(Reverse(count), name)| (name, count)).collect()
}
