//! The running queries of all nodes.
use std::cmp::Reverse;
use std::sync::Arc;

use async_trait::async_trait;
use trine_api::Api;
use trine_api::admin::queries::QueriesAdmin;
use trine_protocol::admin::{AdminQueries, AdminQuery};

use crate::backend::ClusterBackend;

impl ClusterBackend {
    /// Lets all nodes see and stop the queries of this one.
    pub(crate) fn share_queries(&self, api: Api) {
        self.cluster.tell_queries(Arc::new(move |stop| {
            let queries = stop.map_or_else(|| api.running().list(), |id| Vec::from_iter(api.running().stop(id)));
            serde_json::to_vec(&queries).unwrap_or_default()
        }));
    }
}

#[async_trait]
impl QueriesAdmin for ClusterBackend {
    async fn queries(&self, stop: Option<&str>) -> AdminQueries {
        let mut all = AdminQueries::default();
        for (node, answer) in self.cluster.queries_of_all(stop).await {
            match answer.ok().and_then(|json| serde_json::from_slice::<Vec<AdminQuery>>(&json).ok()) {
                Some(own) => {
                    all.queries.extend(own.into_iter().map(|query| AdminQuery { node: node.clone(), ..query }))
                }
                None => all.silent.push(node),
            }
        }
        all.queries.sort_by_key(|query| Reverse(query.running_ms));
        all
    }
}
