//! ScrapeConfigs: one job with sources of its own.
use serde_json::{Value, json};

use super::client::add_client;
use super::context::Context;
use super::job::Job;
use super::spec::{copy, copy_lowercase, is_set, list, text};
use crate::config::{Discovery, Invalid};

/// Kinds of sources that Trine supports, with their names in Prometheus' file.
const SOURCES: [(&str, &str); 7] = [
    ("staticConfigs", "static_configs"),
    ("fileSDConfigs", "file_sd_configs"),
    ("httpSDConfigs", "http_sd_configs"),
    ("dnsSDConfigs", "dns_sd_configs"),
    ("kubernetesSDConfigs", "kubernetes_sd_configs"),
    ("dockerSDConfigs", "docker_sd_configs"),
    ("consulSDConfigs", "consul_sd_configs"),
];
/// Settings of all these kinds that need no translation.
const SETTINGS: [(&str, &str); 26] = [
    ("targets", "targets"),
    ("labels", "labels"),
    ("files", "files"),
    ("url", "url"),
    ("names", "names"),
    ("type", "type"),
    ("port", "port"),
    ("refreshInterval", "refresh_interval"),
    ("apiServer", "api_server"),
    ("attachMetadata", "attach_metadata"),
    ("host", "host"),
    ("filters", "filters"),
    ("hostNetworkingHost", "host_networking_host"),
    ("matchFirstNetwork", "match_first_network"),
    ("server", "server"),
    ("pathPrefix", "path_prefix"),
    ("datacenter", "datacenter"),
    ("namespace", "namespace"),
    ("partition", "partition"),
    ("services", "services"),
    ("tags", "tags"),
    ("tagSeparator", "tag_separator"),
    ("nodeMeta", "node_meta"),
    ("filter", "filter"),
    ("healthFilter", "health_filter"),
    ("allowStale", "allow_stale"),
];

pub(super) fn jobs<'c>(context: Context<'c>, spec: &Value) -> Result<Vec<Job<'c>>, Invalid> {
    let fields = spec.as_object().into_iter().flatten();
    let others = fields.filter(|(name, value)| !list(value).is_empty() && SOURCES.iter().all(|known| known.0 != *name));
    let unsupported = others.filter_map(|(name, _)| Some(name.strip_suffix("SDConfigs")?.to_lowercase())).collect();
    if let Some(reason) = (Discovery { unsupported, ..Discovery::default() }).reason() {
        return Err(reason.into());
    }
    let mut job = Job::new(context, context.title(), spec, spec)?;
    for (written, name) in SOURCES {
        let sources = list(&spec[written]).iter().map(|written| source(context, written));
        job.settings[name] = sources.collect::<Result<_, _>>()?;
    }
    job.add_class_rules();
    job.rules.set("job", text(&spec["jobName"]));
    Ok(vec![job.finish(&spec["relabelings"])])
}

fn source(context: Context<'_>, written: &Value) -> Result<Value, Invalid> {
    list(&written["files"]).iter().try_for_each(|path| context.check_file(text(path)))?;
    // A socket is a file of this node, too.
    let mut sockets = ["host", "server"].into_iter().filter_map(|name| text(&written[name]).strip_prefix("unix://"));
    sockets.try_for_each(|path| context.check_file(path))?;
    let mut source = json!({});
    copy(written, &mut source, &SETTINGS);
    add_client(context, written, &mut source)?;
    copy_lowercase(written, &mut source, &[("role", "role"), ("scheme", "scheme")]);
    if is_set(&written["tokenRef"]) {
        source["token"] = context.secret(&written["tokenRef"])?.into();
    }
    if written["namespaces"].is_object() {
        let names = [("names", "names"), ("ownNamespace", "own_namespace")];
        copy(&written["namespaces"], &mut source["namespaces"], &names);
    }
    if let Some(selectors) = written["selectors"].as_array() {
        source["selectors"] = selectors.iter().map(selector).collect();
    }
    Ok(source)
}

fn selector(written: &Value) -> Value {
    let mut selector = json!({});
    copy_lowercase(written, &mut selector, &[("role", "role")]);
    copy(written, &mut selector, &[("label", "label"), ("field", "field")]);
    selector
}
