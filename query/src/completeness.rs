//! Which shards and replicas an answer comes from, and up to which position of their logs (P4).
use std::collections::HashMap;
use std::sync::Arc;

/// One shard's account of its part in an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardAnswer {
    pub shard: u32,
    /// Name of the node that answered, or was asked last.
    pub node: Arc<str>,
    /// The replica that answered; 0 when none did.
    pub replica: u64,
    /// Log index up to which the answer is complete; 0 when no replica answered.
    pub position: u64,
    /// Why the shard, or a part of it, is missing from the answer.
    pub error: Option<String>,
    /// A node reports the reads for all its shards with one of them.
    pub fetched: Fetched,
}

/// Reads of cold blocks that the cache could not serve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    pub requests: u64,
    pub bytes: u64,
}

impl Fetched {
    fn plus(self, other: Self) -> Self {
        Self { requests: self.requests.saturating_add(other.requests), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

impl ShardAnswer {
    /// The sentence for people where the answer is not whole.
    pub fn account(&self) -> Option<String> {
        let (Self { shard, node, .. }, why) = (self, self.error.as_ref()?);
        let what = if self.replica == 0 { "missing from" } else { "incomplete in" };
        Some(format!("shard {shard} is {what} this answer (node {node}): {why}"))
    }
}

/// What an engine learnt about its answer besides the answer; `api` puts it into each protocol's place.
#[derive(Clone, Debug, Default)]
pub struct Completeness {
    /// One a shard, by shard.
    pub shards: Vec<ShardAnswer>,
    /// Warnings about data that is missing on purpose. They fail no strict query.
    pub notes: Vec<String>,
}

impl Completeness {
    /// Adds a shard's account. Of two, as a query of several fragments has them, the worse one stays: a shard that any
    /// fragment misses is missing from the answer, and the answer is as new as its oldest part.
    pub fn add(&mut self, answer: ShardAnswer) {
        if self.shards.last().is_none_or(|last| last.shard < answer.shard) {
            return self.shards.push(answer);
        }
        let at = self.shards.partition_point(|s| s.shard < answer.shard);
        let known = self.shards.get(at).filter(|s| s.shard == answer.shard);
        let fetched = answer.fetched.plus(known.map(|s| s.fetched).unwrap_or_default());
        match self.shards.get_mut(at).filter(|s| s.shard == answer.shard) {
            None => self.shards.insert(at, answer),
            Some(known) if known.error.is_none() && answer.error.is_some() => *known = answer,
            Some(known) if known.error.is_some() && answer.error.is_none() => {}
            Some(known) if answer.position < known.position => *known = answer,
            Some(_) => {}
        }
        self.shards[at].fetched = fetched;
    }

    /// Adds a warning, unless it is there.
    pub fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// Adds what another fragment of the same query learnt.
    pub fn add_all(&mut self, other: Self) {
        other.notes.into_iter().for_each(|text| self.note(text));
        if self.shards.is_empty() {
            self.shards = other.shards;
            return;
        }
        for answer in other.shards {
            self.add(answer);
        }
    }

    pub fn fetched(&self) -> Fetched {
        self.shards.iter().map(|shard| shard.fetched).fold(Fetched::default(), Fetched::plus)
    }

    /// The most that one node has read from the bucket.
    pub(crate) fn node_bucket_bytes_max(&self) -> u64 {
        let mut by_node: HashMap<&str, u64> = HashMap::new();
        for shard in &self.shards {
            let bytes = by_node.entry(&shard.node).or_default();
            *bytes = bytes.saturating_add(shard.fetched.bytes);
        }
        by_node.into_values().max().unwrap_or(0)
    }

    /// Shards whose answer is whole.
    pub fn whole(&self) -> usize {
        self.shards.iter().filter(|s| s.error.is_none()).count()
    }

    /// One sentence for each shard that is missing from the answer, or incomplete in it, and then the notes.
    pub fn warnings(&self) -> Vec<String> {
        self.shards.iter().filter_map(ShardAnswer::account).chain(self.notes.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(shard: u32, position: u64, error: Option<&str>) -> ShardAnswer {
        ShardAnswer {
            shard,
            node: "n".into(),
            replica: 1,
            position,
            error: error.map(str::to_owned),
            fetched: Default::default(),
        }
    }

    #[test]
    fn of_two_accounts_of_a_shard_the_worse_one_stays() {
        for (name, first, second, expected) in [
            ("older", answer(1, 9, None), answer(1, 7, None), answer(1, 7, None)),
            ("missing later", answer(1, 9, None), answer(1, 0, Some("x")), answer(1, 0, Some("x"))),
            ("missing first", answer(1, 0, Some("x")), answer(1, 9, None), answer(1, 0, Some("x"))),
            ("newer", answer(1, 7, None), answer(1, 9, None), answer(1, 7, None)),
        ] {
            let mut completeness = Completeness::default();
            completeness.add(answer(3, 1, None));
            completeness.add(first);
            completeness.add_all(Completeness { shards: vec![second, answer(2, 5, None)], notes: Vec::new() });
            assert_eq!(completeness.shards, [expected, answer(2, 5, None), answer(3, 1, None)], "{name}");
        }
    }

    #[test]
    fn a_warning_names_the_shard_the_node_and_why() {
        let missing = ShardAnswer { replica: 0, ..answer(4, 0, Some("no leader")) };
        let completeness = Completeness {
            shards: vec![answer(0, 3, None), missing, answer(5, 9, Some("a block"))],
            notes: Vec::new(),
        };
        assert_eq!(completeness.whole(), 1);
        let wanted = [
            "shard 4 is missing from this answer (node n): no leader",
            "shard 5 is incomplete in this answer (node n): a block",
        ];
        assert_eq!(completeness.warnings(), wanted);
    }
}
