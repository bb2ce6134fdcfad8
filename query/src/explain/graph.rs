//! The calls between services. Pure.
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Debug, Default, Clone)]
pub(super) struct Graph {
    callees: BTreeMap<String, BTreeSet<String>>,
}

impl Graph {
    pub(super) fn add(&mut self, caller: &str, callee: &str) {
        if caller != callee && !caller.is_empty() && !callee.is_empty() {
            self.callees.entry(caller.to_owned()).or_default().insert(callee.to_owned());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.callees.is_empty()
    }

    /// Some services and all that they call, directly or not. The nearest come first.
    pub(super) fn below<'a>(&'a self, from: &'a [String]) -> Vec<&'a String> {
        self.search(from, false).into_iter().map(|(service, _)| service).collect()
    }

    pub(super) fn calls(&self, caller: &String, callee: &String) -> bool {
        caller != callee && self.below(std::slice::from_ref(caller)).contains(&callee)
    }

    /// The shortest way from one of some services to another. It goes against calls only if it must.
    pub(super) fn path(&self, from: &[String], to: &String) -> Vec<String> {
        for is_undirected in [false, true] {
            let reached: BTreeMap<_, _> = self.search(from, is_undirected).into_iter().collect();
            if reached.contains_key(to) {
                let mut path: Vec<String> = std::iter::successors(Some(to), |at| reached[at]).cloned().collect();
                path.reverse();
                return path;
            }
        }
        vec![to.clone()]
    }

    /// Breadth first: each service that is reached, with the one before it.
    fn search<'a>(&'a self, from: &'a [String], is_undirected: bool) -> Vec<(&'a String, Option<&'a String>)> {
        let mut queue: VecDeque<_> = from.iter().map(|service| (service, None)).collect();
        let (mut seen, mut reached) = (BTreeSet::from_iter(from), Vec::new());
        while let Some((service, before)) = queue.pop_front() {
            reached.push((service, before));
            let mut next: Vec<&String> = self.callees.get(service).into_iter().flatten().collect();
            if is_undirected {
                next.extend(self.callees.iter().filter(|(_, all)| all.contains(service)).map(|(caller, _)| caller));
            }
            queue.extend(next.into_iter().filter(|next| seen.insert(next)).map(|next| (next, Some(service))));
        }
        reached
    }
}

#[cfg(test)]
impl Graph {
    /// Such as "a>b b>c".
    pub(super) fn of(calls: &str) -> Self {
        let mut graph = Self::default();
        calls.split(' ').filter_map(|call| call.split_once('>')).for_each(|(from, to)| graph.add(from, to));
        graph
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_the_shortest_and_prefers_the_direction_of_calls() {
        let graph = Graph::of("top>a a>b b>c c>a a>d d>e b>e top>f");
        let path = |to: &str| graph.path(&["a".to_owned()], &to.to_owned()).join(" ");
        assert_eq!(["a", "c", "e", "f", "other"].map(path), ["a", "a b c", "a b e", "a top f", "other"]);
    }
}
