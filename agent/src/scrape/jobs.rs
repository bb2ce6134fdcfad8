//! The jobs of a file, kept to this node. Every node runs the same file, and no two may scrape one target.
use trine_collect::config::discovery::KubernetesRole;
use trine_collect::config::{Loaded, ScrapeConfig};
use trine_collect::relabel::{Action, Regex, Rule};

use crate::targets::Host;

pub(super) struct NodeJobs {
    pub(super) loaded: Loaded,
    /// A sentence for each part of the file that has no effect.
    pub(super) notices: Vec<String>,
}

impl NodeJobs {
    pub(super) fn new(mut loaded: Loaded, host: &Host) -> Self {
        let config = &mut loaded.config;
        let mut notices = Vec::new();
        if config.remote_write.0 {
            notices.push("remote_write has no effect, because the samples go to the agent's clients".to_owned());
        }
        if !config.rule_files.is_empty() {
            notices.push("rule_files has no effect, because the cluster evaluates rules".to_owned());
        }
        if !config.alerting.alertmanagers.is_empty() {
            notices.push("alerting has no effect, because the cluster sends alerts".to_owned());
        }
        notices.extend(config.ignored_sections());
        config.scrape_configs.retain_mut(|job| {
            let refusal = job.reason().or_else(|| restrict(job, host).err().map(|why| why.to_string()));
            let (name, line) = (&job.job_name, job.place.line);
            notices.extend(refusal.iter().map(|why| format!("the job {name:?} at line {line} does not run: {why}")));
            refusal.is_none()
        });
        Self { loaded, notices }
    }
}

#[derive(Debug, thiserror::Error)]
enum NotOfNode {
    #[error("targets of the role {} belong to no node; give the job to the cluster", .0.name())]
    Role(KubernetesRole),
    #[error("the name of this node is too long to select endpoints by it; check --node-name")]
    Name,
}

fn restrict(job: &mut ScrapeConfig, host: &Host) -> Result<(), NotOfNode> {
    job.discovery.name_cluster(host.kubeconfig.as_deref());
    let mut has_endpoints = false;
    for source in &mut job.discovery.supported.kubernetes_sd_configs {
        match source.role {
            Some(role @ (KubernetesRole::Service | KubernetesRole::Ingress)) => return Err(NotOfNode::Role(role)),
            Some(KubernetesRole::Endpoints | KubernetesRole::EndpointSlice) => has_endpoints = true,
            Some(KubernetesRole::Pod | KubernetesRole::Node) | None => {}
        }
        host.restrict(source);
    }
    if has_endpoints {
        job.relabel_configs.insert(0, own_endpoints(&host.node_name)?);
    }
    Ok(())
}

/// The rule that drops the endpoints of other nodes. The API cannot select endpoints by their node.
fn own_endpoints(node_name: &str) -> Result<Rule, NotOfNode> {
    let names = [
        "endpoints_name",
        "endpointslice_name",
        "pod_node_name",
        "endpoint_node_name",
        "endpointslice_endpoint_node_name",
        "endpoint_address_target_kind",
        "endpoint_address_target_name",
        "endpointslice_address_target_kind",
        "endpointslice_address_target_name",
    ];
    let node = regex::escape(node_name);
    // The three cases: a target of another source, an endpoint on this node, and this node itself as an endpoint.
    let regex = format!(";;.*|([^;]*;){{2,4}}{node};.*|([^;]*;){{5}}(;;)?Node;{node}(;;)?");
    Ok(Rule {
        source_labels: names.map(|name| format!("__meta_kubernetes_{name}")).into(),
        regex: Regex::new(&regex).map_err(|_| NotOfNode::Name)?,
        action: Action::Keep,
        ..Rule::default()
    })
}
