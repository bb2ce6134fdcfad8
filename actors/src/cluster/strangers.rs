//! Nodes of another cluster that gossip with this one, and the settings that can lead to them.
use super::Cluster;
use super::preflight::names_nobody_else;

impl Cluster {
    /// Names of the live nodes that belong to another cluster.
    pub fn foreign_nodes(&self) -> Vec<String> {
        let own = self.context.cluster_id();
        let is_foreign = |cluster: &str| !own.is_empty() && !cluster.is_empty() && cluster != own;
        self.context.live().into_values().filter(|peer| is_foreign(&peer.cluster)).map(|peer| peer.node.name).collect()
    }

    /// The warning about a second cluster, while there is one.
    pub fn second_cluster(&self) -> Option<String> {
        let nodes = self.foreign_nodes().join(", ");
        (!nodes.is_empty()).then(|| {
            format!(
                "Two clusters talk to each other. These nodes belong to the other one: {nodes}. Each cluster shows only its \
                 own data. See \"Two clusters\" in docs/operations/recovery.md."
            )
        })
    }

    /// The warning about settings with which this node may found a second cluster.
    pub fn founding_risk(&self) -> Option<String> {
        let config = &self.context.config;
        let is_at_risk = config.bootstrap_expect == 1 && names_nobody_else(config) && self.meta().nodes_in_use() > 1;
        is_at_risk.then(|| {
            "with an empty disk, this node founds a second cluster while the others are down; add them to cluster.join, or \
             set cluster.bootstrap_expect = 0"
                .to_owned()
        })
    }
}
