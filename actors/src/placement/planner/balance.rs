//! Goals that share the work: disks that are not too full, and the same bytes and load on every node, by its weight.
use super::layout::{Layout, Place, Shard, Standing};
use crate::meta::Why;

/// Least gain of a move, as a part of what the average node has: less is not worth a copy.
const GAIN_LEAST: f64 = 0.02;
/// A disk that is too full gives replicas away until it is below this part of the limit.
const RELIEF: f64 = 0.95;
/// Bytes a second on an average node below which load is no reason to move anything.
const LOAD_LEAST: f64 = 64.0 * 1024.0;

/// Quantity of which each node gets its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Amount {
    Bytes,
    Load,
}

impl Amount {
    fn on(self, place: &Place) -> f64 {
        let amount = match self {
            Self::Bytes => place.bytes,
            Self::Load => place.load,
        };
        amount / place.weight
    }

    fn of(self, shard: &Shard) -> f64 {
        match self {
            Self::Bytes => shard.bytes,
            Self::Load => shard.load,
        }
    }

    fn why(self, percent: u32) -> Why {
        match self {
            Self::Bytes => Why::Bytes { percent },
            Self::Load => Why::Load { percent },
        }
    }
}

impl Layout<'_> {
    /// Moves replicas away from disks that are too full.
    pub(super) fn relieve_disks(&mut self) {
        for place in 0..self.places.len() {
            let full_at = self.places[place].disk_bytes * self.situation.policy.disk;
            // Space becomes free only once a copy is complete, so nobody else may count on it.
            let leaving = self.shards.iter().filter(|shard| shard.left.contains(&place)).map(|shard| shard.bytes);
            let mut used = self.places[place].disk_used - leaving.sum::<f64>();
            if used <= full_at {
                continue;
            }
            let mut shards: Vec<usize> = self.movable(place).collect();
            shards.sort_by(|a, b| self.shards[*b].bytes.total_cmp(&self.shards[*a].bytes).then(a.cmp(b)));
            for shard in shards {
                if full_at == 0.0 || used <= full_at * RELIEF {
                    break;
                }
                let held = &self.shards[shard];
                let Ok(to) = self.target(shard, Some(place), false) else { continue };
                if held.is_small() || !self.keeps_zones(held, place, to) {
                    continue;
                }
                used -= self.shards[shard].bytes;
                self.make(shard, Some(place), Some(to), Why::DiskFull);
            }
        }
    }

    /// Gives each node its share of bytes, and then of load.
    pub(super) fn even_out(&mut self) {
        self.even(Amount::Bytes);
        self.even(Amount::Load);
    }

    /// Shards on a place that may leave it.
    fn movable(&self, place: usize) -> impl Iterator<Item = usize> + '_ {
        let of = move |shard: &usize| {
            let held = &self.shards[*shard];
            !held.rests && held.left.is_empty() && !held.arriving.contains(&place)
        };
        self.places[place].shards.iter().copied().filter(of)
    }

    fn keeps_zones(&self, shard: &Shard, from: usize, to: usize) -> bool {
        self.in_zone(shard, to, Some(from)) < self.in_zone(shard, from, None)
    }

    fn even(&mut self, amount: Amount) {
        let is_of_share = |place: &Place| place.standing.stays();
        let weights: f64 = self.places.iter().filter(|p| is_of_share(p)).map(|p| p.weight).sum();
        let total: f64 = self.places.iter().filter(|p| is_of_share(p)).map(|p| amount.on(p) * p.weight).sum();
        let mean = total / weights;
        if !mean.is_normal() || (amount == Amount::Load && mean < LOAD_LEAST) {
            return;
        }
        let begin = if self.is_under_way { self.situation.policy.end } else { self.situation.policy.begin };
        let differs = |place: &Place| is_of_share(place) && (amount.on(place) - mean).abs() > begin * mean;
        if !self.places.iter().any(differs) {
            return;
        }
        // Amounts vary on both nodes of a move, so the first one must be worth twice what counts as a difference.
        let mut gain_least = if self.is_under_way { GAIN_LEAST } else { 2.0 * begin };
        // Every move makes the sum of the squares smaller, so this ends.
        while let Some((shard, from, to)) = self.best_move(amount, mean, gain_least) {
            gain_least = GAIN_LEAST;
            let percent = ((amount.on(&self.places[from]) / mean - 1.0) * 100.0).max(0.0) as u32;
            self.make(shard, Some(from), Some(to), amount.why(percent));
            // The same shard may move again: the executor waits for one move before the next.
            self.shards[shard].left.clear();
        }
    }

    /// The move away from the fullest node that evens out most; from the next one if that has none.
    fn best_move(&self, amount: Amount, mean: f64, gain_least: f64) -> Option<(usize, usize, usize)> {
        let by_amount =
            |a: &usize, b: &usize| amount.on(&self.places[*a]).total_cmp(&amount.on(&self.places[*b])).then(a.cmp(b));
        let mut order: Vec<usize> = (0..self.places.len()).filter(|p| self.places[*p].standing.stays()).collect();
        order.sort_by(by_amount);
        let end = self.situation.policy.end * mean;
        let is_even = |place: usize| (amount.on(&self.places[place]) - mean).abs() <= end;
        if order.iter().all(|place| is_even(*place)) {
            return None;
        }
        let sources = order.iter().rev().copied().filter(|from| amount.on(&self.places[*from]) > mean);
        sources.filter(|from| self.places[*from].standing != Standing::Away).find_map(|from| {
            let gains = self.movable(from).filter_map(|shard| {
                let to = order.iter().copied().find(|to| self.may_even(amount, mean, shard, from, *to))?;
                Some((self.gain(amount, shard, from, to), shard, from, to))
            });
            let best = gains.max_by(|a, b| a.0.total_cmp(&b.0).then(b.1.cmp(&a.1)))?;
            (best.0 > gain_least * mean * amount.of(&self.shards[best.1])).then_some((best.1, best.2, best.3))
        })
    }

    /// Decrease of the sum of the squares, by weight.
    fn gain(&self, amount: Amount, shard: usize, from: usize, to: usize) -> f64 {
        let (moved, from, to) = (amount.of(&self.shards[shard]), &self.places[from], &self.places[to]);
        moved * (2.0 * (amount.on(from) - amount.on(to)) - moved * (1.0 / from.weight + 1.0 / to.weight))
    }

    /// Whether a move is possible and undoes no earlier goal.
    fn may_even(&self, amount: Amount, mean: f64, shard: usize, from: usize, to: usize) -> bool {
        let (held, place) = (&self.shards[shard], &self.places[to]);
        let is_settled = place.standing == Standing::Good || (place.standing == Standing::New && held.is_small());
        // A node with far too little data takes even what has left it. Too little load is no reason for that, because
        // the replica may have left to even out the bytes, and would leave again.
        let takes_all = amount == Amount::Bytes && amount.on(place) <= mean / 2.0;
        let returns = held.given_up.contains(&to) && !takes_all;
        let is_free = !held.places.contains(&to) && !held.left.contains(&to) && !returns;
        // A move for the load must not make the bytes less even, or the next plan would undo it. Bytes vary on both
        // nodes of a move, so the first one must also gain twice what counts as a difference in bytes.
        let slack = if self.is_under_way { 0.0 } else { 2.0 * self.situation.policy.begin };
        let bytes_least = slack * Amount::Bytes.on(&self.places[from]) * held.bytes;
        let keeps_bytes = || amount == Amount::Bytes || self.gain(Amount::Bytes, shard, from, to) >= bytes_least;
        // Moves between nodes that both have their share would go on for ever.
        let end = self.situation.policy.end * mean;
        let is_due = amount.on(&self.places[from]) > mean + end || amount.on(place) < mean - end;
        amount.on(place) < mean
            && is_due
            && is_settled
            && is_free
            && self.has_room(held, to, false)
            && self.keeps_zones(held, from, to)
            && keeps_bytes()
    }
}
