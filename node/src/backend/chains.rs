//! Keeps long chains of LogQL out of a cluster that has nodes of 0.3.0, or can still return to them.
//!
//! The node that takes a request checks it. Apply does not, because it must decide as 0.3.0 does.
use trine_api::backend::NotChanged;
use trine_query::depth::{self, LongChain};
use trine_query::fragment::Language;
use trine_query::rules::group::{self, Group};
use trine_store::level::Level;

use super::ClusterBackend;

impl ClusterBackend {
    pub(super) fn check_chains(&self, logql: &str) -> Result<(), LongChain> {
        if self.cluster.meta().level >= Level::FOURTH {
            return Ok(());
        }
        depth::check_query(Language::LogQl, logql)
    }

    pub(super) fn check_chains_of_group(&self, language: group::Language, group: &Group) -> Result<(), LongChain> {
        if self.cluster.meta().level >= Level::FOURTH {
            return Ok(());
        }
        depth::check_group(language, group)
    }
}

pub(super) fn invalid(chain: LongChain) -> NotChanged {
    NotChanged::Invalid(chain.to_string())
}
