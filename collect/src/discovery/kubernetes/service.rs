//! The role `service`: a target for each port, at the DNS name of the Service.
use super::labels::{MetaLabels, target, text};
use super::view::View;
use crate::discovery::TargetGroup;
use crate::kubernetes::object::{Object, Port, Service};

pub(super) fn group(object: &Object, service: &Service, view: &mut View<'_>) -> TargetGroup {
    let spec = &service.spec;
    let host = format!("{}.{}.svc", object.metadata.name, object.metadata.namespace);
    let for_port = |port: &Port| {
        let mut target = target(&host, port.port);
        target.meta("service_port_name", &port.name);
        target.meta("service_port_number", &text(port.port));
        target.meta("service_port_protocol", &port.protocol);
        target.meta("service_type", &spec.r#type);
        if spec.r#type == "ExternalName" {
            target.meta("service_external_name", &spec.external_name);
        } else {
            target.meta("service_cluster_ip", &spec.cluster_ip);
        }
        if spec.r#type == "LoadBalancer" {
            target.meta("service_loadbalancer_ip", &balancer_addresses(service));
        }
        target
    };
    let targets = spec.ports.iter().map(for_port).collect();
    TargetGroup { source: String::new(), targets, labels: view.common_labels("service", object) }
}

/// Addresses that the load balancer has, or else the one that the Service asks for.
fn balancer_addresses(service: &Service) -> String {
    let assigned = service.status.load_balancer.ingress.iter().map(|address| address.ip.as_str());
    let assigned: Vec<&str> = assigned.filter(|ip| !ip.is_empty()).collect();
    if assigned.is_empty() { service.spec.load_balancer_ip.clone() } else { assigned.join(",") }
}
