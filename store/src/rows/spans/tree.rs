//! The tree of a trace: each span's parent, its number of children, and its nested-set numbers.
use xxhash_rust::xxh3::xxh3_64;

/// OTLP's SpanKind of a server span.
const SERVER: i64 = 2;
/// End of a list of children.
const NO_SPAN: u32 = u32::MAX;

/// The fields of a span that place it in its trace.
#[derive(Clone, Copy, Debug)]
pub struct SpanKey {
    pub(super) id: u64,
    /// 0 for a root.
    pub(super) parent: u64,
    pub(super) kind: i64,
}

impl SpanKey {
    /// `parent` is empty or all zeros for a root.
    #[inline]
    pub fn new(id: &[u8], parent: &[u8], kind: i64) -> Self {
        Self { id: id_number(id), parent: id_number(parent), kind }
    }
}

/// A span id as a number that sorts as its bytes do. An id of another length is hashed.
#[inline]
pub(super) fn id_number(id: &[u8]) -> u64 {
    match id.try_into() {
        Ok(id) => u64::from_be_bytes(id),
        Err(_) if id.iter().all(|byte| *byte == 0) => 0,
        Err(_) => xxh3_64(id),
    }
}

/// A span's link to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parent {
    /// The span is a root, and its descendants get nested-set numbers.
    Root,
    /// The parent has not arrived. Roots count as such if more than two spans of the trace share an id.
    Missing,
    /// Position of the parent in the trace.
    At(u32),
}

/// Appends the parent of each span of a trace. If a client and a server span share an id, as in Zipkin, the server span
/// is the parent. `by_id` is a buffer.
pub fn link_parents(spans: &[SpanKey], by_id: &mut Vec<(u64, bool, u32)>, parents: &mut Vec<Parent>) {
    by_id.clear();
    by_id.extend(spans.iter().zip(0..).map(|(span, at)| (span.id, span.kind != SERVER, at)));
    by_id.sort_unstable();
    let is_ambiguous = by_id.windows(3).any(|three| three[0].0 == three[2].0);
    parents.extend(spans.iter().zip(0..).map(|(span, at)| {
        if span.parent == 0 {
            return if is_ambiguous { Parent::Missing } else { Parent::Root };
        }
        match by_id.get(by_id.partition_point(|(id, ..)| *id < span.parent)) {
            Some(&(id, _, parent)) if id == span.parent && parent != at => Parent::At(parent),
            _ => Parent::Missing,
        }
    }));
}

/// A span's place in its trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// Row of the parent. One span of each cycle loses its parent.
    pub parent: Option<u32>,
    pub child_count: u32,
    /// Nested-set numbers; 0 if the span is not connected to a root.
    pub left: u32,
    pub right: u32,
}

/// The trees of one or more traces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    /// The place of each row.
    pub places: Vec<Place>,
    /// Rows trace by trace, parents before their children.
    pub order: Vec<u32>,
}

/// A span while its trace is walked.
#[derive(Clone, Copy)]
struct Step {
    next_child: u32,
    next_sibling: u32,
    is_reached: bool,
}

impl Tree {
    /// Builds the trees of traces. `rows` and `parents` list the spans trace by trace, and `lengths` has the number of
    /// spans of each trace. `rows` is a permutation.
    pub fn new(rows: &[u32], parents: &[Parent], lengths: impl IntoIterator<Item = usize>) -> Self {
        let mut tree = Self { places: vec![Place::default(); rows.len()], order: Vec::with_capacity(rows.len()) };
        let mut steps = Vec::new();
        let mut first = 0;
        for length in lengths {
            tree.add(&rows[first..][..length], &parents[first..][..length], &mut steps);
            first += length;
        }
        tree
    }

    /// The left number of a row's parent: -1 for a root, 0 if the span is not connected to one.
    pub fn parent_left(&self, row: u32) -> i64 {
        match self.places[row as usize] {
            Place { left: 0, .. } => 0,
            Place { parent: None, .. } => -1,
            Place { parent: Some(parent), .. } => i64::from(self.places[parent as usize].left),
        }
    }

    fn add(&mut self, rows: &[u32], parents: &[Parent], steps: &mut Vec<Step>) {
        steps.clear();
        steps.resize(rows.len(), Step { next_child: NO_SPAN, next_sibling: NO_SPAN, is_reached: false });
        for (at, parent) in parents.iter().enumerate().rev() {
            if let Parent::At(parent) = *parent {
                steps[at].next_sibling = std::mem::replace(&mut steps[parent as usize].next_child, at as u32);
                self.places[rows[parent as usize] as usize].child_count += 1;
            }
        }
        let mut numbers = 1..;
        for (top, parent) in parents.iter().enumerate() {
            match parent {
                Parent::Root => self.walk(top, rows, parents, steps, || numbers.next().unwrap_or_default()),
                Parent::Missing => self.walk(top, rows, parents, steps, || 0),
                Parent::At(_) => {}
            }
        }
        // Only cycles and their descendants are left.
        for top in 0..rows.len() {
            if !steps[top].is_reached {
                self.walk(top, rows, parents, steps, || 0);
            }
        }
    }

    /// Walks depth first from `top`, without a stack.
    fn walk(
        &mut self,
        top: usize,
        rows: &[u32],
        parents: &[Parent],
        steps: &mut [Step],
        mut number: impl FnMut() -> u32,
    ) {
        let mut at = top;
        loop {
            let row = rows[at];
            if !std::mem::replace(&mut steps[at].is_reached, true) {
                self.order.push(row);
                self.places[row as usize].left = number();
            }
            if steps[at].next_child != NO_SPAN {
                let child = steps[at].next_child as usize;
                steps[at].next_child = steps[child].next_sibling;
                if !steps[child].is_reached {
                    self.places[rows[child] as usize].parent = Some(row);
                    at = child;
                }
                continue;
            }
            self.places[row as usize].right = number();
            match parents[at] {
                Parent::At(parent) if at != top => at = parent as usize,
                _ => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn tree(spans: &[(u64, u64, i64)]) -> Tree {
        let keys: Vec<SpanKey> = spans.iter().map(|&(id, parent, kind)| SpanKey { id, parent, kind }).collect();
        let mut parents = Vec::new();
        link_parents(&keys, &mut Vec::new(), &mut parents);
        Tree::new(&(0..spans.len() as u32).collect::<Vec<_>>(), &parents, [spans.len()])
    }

    #[test]
    fn children_of_a_shared_id_belong_to_the_server() {
        let tree = tree(&[(1, 0, 2), (2, 1, 3), (2, 1, 2), (3, 2, 1), (4, 9, 1)]);
        let numbers =
            |row: u32| (tree.places[row as usize].left, tree.places[row as usize].right, tree.parent_left(row));
        assert_eq!([0, 1, 2, 3, 4].map(numbers), [(1, 8, -1), (2, 3, 1), (4, 7, 1), (5, 6, 4), (0, 0, 0)]);
    }

    proptest! {
        #[test]
        fn any_ids_give_a_forest(spans in prop::collection::vec((1..20u64, 0..20u64, 1..4i64), 0..16)) {
            let tree = tree(&spans);
            let mut is_listed = vec![false; spans.len()];
            for &row in &tree.order {
                let place = tree.places[row as usize];
                if let Some(parent) = place.parent.map(|parent| parent as usize) {
                    prop_assert!(is_listed[parent] && spans[parent].0 == spans[row as usize].1);
                    let outer = tree.places[parent];
                    prop_assert!((outer.left, place.left) == (0, 0) || outer.left < place.left && place.right < outer.right);
                }
                prop_assert!(!std::mem::replace(&mut is_listed[row as usize], true));
            }
            prop_assert!(!is_listed.contains(&false));
        }
    }
}
