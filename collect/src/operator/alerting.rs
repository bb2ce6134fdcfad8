//! Alertmanagers that the `Prometheus` object names: the endpoints of a Service, at one port.
use serde_json::{Value, json};

use super::client::add_client;
use super::context::Context;
use super::relabelling::Rules;
use super::spec::{copy, copy_lowercase, is_set, read, text};
use crate::config::{AlertmanagerConfig, Invalid};

/// Translates one entry of `alerting.alertmanagers`.
pub(super) fn alertmanagers(context: Context<'_>, entry: &Value) -> Result<AlertmanagerConfig, Invalid> {
    let mut section = json!({});
    copy(entry, &mut section, &[("pathPrefix", "path_prefix"), ("timeout", "timeout"), ("sigv4", "sigv4")]);
    copy_lowercase(entry, &mut section, &[("scheme", "scheme")]);
    add_client(context, entry, &mut section)?;
    let (role, prefix) = context.endpoint_role(context.server);
    let namespace = if is_set(&entry["namespace"]) { text(&entry["namespace"]) } else { context.namespace };
    section["kubernetes_sd_configs"] = json!([{"role": role, "namespaces": {"names": [namespace]}}]);

    let mut rules = Rules::default();
    rules.keep("service_name", text(&entry["name"]));
    match text(&entry["port"]) {
        "" => rules.keep_container_port(&entry["port"]),
        name => rules.keep(&format!("{prefix}_port_name"), name),
    }
    rules.add_written(&entry["relabelings"]);
    section["relabel_configs"] = rules.0.into();
    let mut alert_rules = Rules::default();
    alert_rules.add_written(&entry["alertRelabelings"]);
    section["alert_relabel_configs"] = alert_rules.0.into();
    read(&section)
}
