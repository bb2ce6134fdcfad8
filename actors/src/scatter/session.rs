//! Read points that several queries share. They are log indexes, so they hold no data in memory and are valid on any replica.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::OnceCell;

use super::cover::Cover;
use crate::context::NodeContext;

pub(super) struct Session {
    /// Older than all points. A newer list could have the new shard of a split while a point of the old shard lies before
    /// that split. A query would then see the moved facts twice (P3).
    pub(super) cover: Arc<Cover>,
    /// For each shard of the cover; 0 until it has a point.
    points: Vec<AtomicU64>,
    confirmed: OnceCell<()>,
}

impl Session {
    pub(super) fn new(cover: Arc<Cover>) -> Self {
        Self { points: cover.shards.iter().map(|_| AtomicU64::new(0)).collect(), cover, confirmed: OnceCell::new() }
    }

    /// Gets the points of this node's replicas, once. Those of the other shards come with their first answers.
    pub(super) async fn confirm(&self, context: &NodeContext) {
        let confirm = || async {
            let Some(multi) = context.multi.get() else { return };
            let handles = context.handles();
            let groups: Vec<_> = handles.values().map(|handle| handle.group.id()).collect();
            let points = multi.read_points(&groups, self.cover.readers()).await;
            handles.keys().zip(points).for_each(|(shard, point)| self.note(*shard, point.unwrap_or(0)));
        };
        self.confirmed.get_or_init(confirm).await;
    }

    /// Keeps the first point of a shard, because more replicas have reached it than a later one.
    pub(super) fn note(&self, shard: u32, point: u64) {
        if let Some(known) = self.point(shard).filter(|known| known.load(Ordering::Relaxed) == 0) {
            known.store(point, Ordering::Relaxed);
        }
    }

    pub(super) fn points(&self, shards: &[u32]) -> Vec<u64> {
        shards.iter().map(|shard| self.point(*shard).map_or(0, |point| point.load(Ordering::Relaxed))).collect()
    }

    fn point(&self, shard: u32) -> Option<&AtomicU64> {
        self.points.get(self.cover.shards.binary_search(&shard).ok()?)
    }
}
