//! A net under the way of a query: an answer accounts for every shard that was asked, once (promise P4). What breaks
//! that is a defect above here, which must not look like data that does not exist, or exists twice.
use std::sync::Arc;
use std::task::Poll;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use tracing::error;
use trine_query::scatter::{Item, ShardAnswer};
use trine_query::{Error, Result};

const LOST: &str = "its answer was lost on the way to the query (a defect of Trine: please report it); ask again";
const TWICE: &str = "was answered for twice (a defect of Trine: please report it); ask again";

/// Passes items on. Shards without an account at the end get one that says so, or end a strict query; a second account
/// of a shard ends any query.
pub(super) fn accounted(
    items: impl Stream<Item = Result<Item>> + Send + Unpin + 'static,
    shards: Vec<u32>,
    me: Arc<str>,
    strict: bool,
) -> BoxStream<'static, Result<Item>> {
    let mut accounts = Accounts { left: Checklist::new(shards), over: false, me };
    let mut items = items.fuse();
    stream::poll_fn(move |cx| {
        if accounts.over {
            return Poll::Ready(None);
        }
        items.poll_next_unpin(cx).map(|item| match item {
            Some(item) => Some(accounts.take(item)),
            None => accounts.missing(strict),
        })
    })
    .boxed()
}

/// Shards, and whether each one has answered.
pub(super) struct Checklist {
    /// Sorted.
    shards: Vec<u32>,
    is_open: Vec<bool>,
    open_count: usize,
}

impl Checklist {
    pub(super) fn new(mut shards: Vec<u32>) -> Self {
        shards.sort_unstable();
        Self { is_open: vec![true; shards.len()], open_count: shards.len(), shards }
    }

    /// Ticks a shard off. Returns whether it was open, or `None` if it is not on the list.
    pub(super) fn tick(&mut self, shard: u32) -> Option<bool> {
        let was_open = std::mem::take(&mut self.is_open[self.shards.binary_search(&shard).ok()?]);
        self.open_count -= usize::from(was_open);
        Some(was_open)
    }

    pub(super) fn is_done(&self) -> bool {
        self.open_count == 0
    }

    pub(super) fn all(&self) -> &[u32] {
        &self.shards
    }

    /// Ticks the first open shard off.
    pub(super) fn pop(&mut self) -> Option<u32> {
        let shard = self.shards[self.is_open.iter().position(|is_open| *is_open)?];
        self.tick(shard).map(|_| shard)
    }
}

struct Accounts {
    left: Checklist,
    over: bool,
    /// The node that was asked.
    me: Arc<str>,
}

impl Accounts {
    fn take(&mut self, item: Result<Item>) -> Result<Item> {
        match &item {
            Err(_) => self.over = true,
            Ok(Item::Frame(_) | Item::Note(_)) => {}
            Ok(Item::ShardDone(account)) => {
                let shard = account.shard;
                if self.left.tick(shard) == Some(false) {
                    self.over = true;
                    error!(shard, "a query got two answers for one shard");
                    return Err(Error::Execution { message: format!("shard {shard} {TWICE}") });
                }
            }
        }
        item
    }

    fn missing(&mut self, strict: bool) -> Option<Result<Item>> {
        let shard = self.left.pop()?;
        error!(shard, "a query got no answer for a shard");
        let node = self.me.clone();
        let account = ShardAnswer { shard, node, error: Some(LOST.to_owned()), ..ShardAnswer::default() };
        if strict {
            self.over = true;
            return Some(Err(Error::ShardMissing(account.into())));
        }
        Some(Ok(Item::ShardDone(account)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn done(shard: u32) -> Result<Item> {
        Ok(Item::ShardDone(ShardAnswer { shard, ..ShardAnswer::default() }))
    }

    fn frame() -> Result<Item> {
        Ok(Item::Frame(Bytes::from_static(b"frame")))
    }

    async fn passed(items: Vec<Result<Item>>, strict: bool) -> Vec<String> {
        let shards = vec![3, 4];
        let out = accounted(stream::iter(items), shards, "n1".into(), strict).collect::<Vec<_>>().await;
        let say = |item: Result<Item>| match item {
            Ok(Item::Frame(_) | Item::Note(_)) => "frame".to_owned(),
            Ok(Item::ShardDone(ShardAnswer { shard, error: None, .. })) => shard.to_string(),
            Ok(Item::ShardDone(ShardAnswer { shard, .. })) => format!("{shard} missing"),
            Err(Error::ShardMissing(_)) => "error: missing".to_owned(),
            Err(_) => "error".to_owned(),
        };
        out.into_iter().map(say).collect()
    }

    #[tokio::test]
    async fn no_shard_is_left_out_or_counted_twice_in_silence() {
        for strict in [false, true] {
            assert_eq!(passed(vec![frame(), done(4), done(3)], strict).await, ["frame", "4", "3"]);
            assert_eq!(passed(vec![done(3), frame(), done(3), done(4)], strict).await, ["3", "frame", "error"]);
            assert_eq!(passed(vec![done(3), Err(Error::Timeout), done(4)], strict).await, ["3", "error"]);
        }
        assert_eq!(passed(vec![frame(), done(3)], false).await, ["frame", "3", "4 missing"]);
        assert_eq!(passed(vec![frame(), done(3)], true).await, ["frame", "3", "error: missing"]);
        assert_eq!(passed(vec![], false).await, ["3 missing", "4 missing"]);
        assert_eq!(passed(vec![], true).await, ["error: missing"]);
    }
}
