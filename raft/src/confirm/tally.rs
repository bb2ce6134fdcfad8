//! Counts the answers for one group, without an allocation.

use std::collections::BTreeSet;

/// A read point needs a majority of three sets: the leader alone, and the voters before and after a change.
const SETS: usize = 3;

/// The sets that a replica belongs to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seat([bool; SETS]);

impl Seat {
    pub(super) fn new(voters: &[BTreeSet<u64>], leader: u64, replica: u64) -> Self {
        let is_in = |nth: usize| voters.get(nth).is_some_and(|set| set.contains(&replica));
        Self([replica == leader, is_in(0), is_in(1)])
    }

    pub(super) fn counts(self) -> bool {
        self.0.contains(&true)
    }
}

/// The answers so far. Each replica must be counted at most once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tally {
    /// For each set, the further answers that give it a majority.
    yes_left: [u32; SETS],
    /// For each set, the further answers that rule a majority out.
    no_left: [u32; SETS],
}

impl Tally {
    pub(super) fn new(voters: &[BTreeSet<u64>]) -> Self {
        // openraft has one or two voter sets. Any other number gives no read point.
        let mut tally = Self { yes_left: [1, 0, 0], no_left: [u32::from((1..SETS).contains(&voters.len())); SETS] };
        for (nth, set) in (1..SETS).zip(voters) {
            let count = set.len() as u32;
            tally.yes_left[nth] = count / 2 + 1;
            tally.no_left[nth] = count.div_ceil(2);
        }
        tally
    }

    pub(super) fn count(&mut self, seat: Seat, agrees: bool) {
        let left = if agrees { &mut self.yes_left } else { &mut self.no_left };
        for (left, is_in) in left.iter_mut().zip(seat.0) {
            *left = left.saturating_sub(u32::from(is_in));
        }
    }

    /// Yes with a majority of each set; no once some set cannot have one; `None` while it is open.
    pub(super) fn verdict(&self) -> Option<bool> {
        if self.no_left.contains(&0) { Some(false) } else { (self.yes_left == [0; SETS]).then_some(true) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_and_a_majority_of_each_set_decide() {
        let check = |sets: &[&[u64]], yes: &[u64], no: &[u64], expected: Option<bool>| {
            let sets: Vec<BTreeSet<u64>> = sets.iter().map(|ids| ids.iter().copied().collect()).collect();
            let mut tally = Tally::new(&sets);
            for replica in yes.iter().chain(no) {
                tally.count(Seat::new(&sets, 1, *replica), yes.contains(replica));
            }
            assert_eq!(tally.verdict(), expected, "{sets:?} yes {yes:?} no {no:?}");
        };
        check(&[&[1]], &[1], &[], Some(true));
        check(&[&[1]], &[], &[1], Some(false));
        check(&[&[1, 2, 3]], &[1], &[], None);
        check(&[&[1, 2, 3]], &[1, 3], &[], Some(true));
        check(&[&[1, 2, 3]], &[1], &[2], None);
        check(&[&[1, 2, 3]], &[1], &[2, 3], Some(false));
        check(&[&[1, 2, 3]], &[2, 3], &[], None);
        check(&[&[1, 2, 3]], &[2, 3], &[1], Some(false));
        check(&[&[1, 2, 3]], &[1, 4], &[], None);
        check(&[&[1, 2]], &[1], &[], None);
        check(&[&[1, 2]], &[1], &[2], Some(false));
        check(&[&[1], &[1, 2, 3]], &[1], &[], None);
        check(&[&[1], &[1, 2, 3]], &[1, 2], &[], Some(true));
        check(&[&[1, 2, 3], &[4, 5, 6]], &[1, 2, 4], &[], None);
        check(&[&[1, 2, 3], &[4, 5, 6]], &[1, 2, 4], &[5, 6], Some(false));
        check(&[&[2, 3]], &[1], &[], None);
        check(&[], &[1], &[], Some(false));
    }
}
