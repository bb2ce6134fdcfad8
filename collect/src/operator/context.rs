//! Surroundings of the object that is translated: its namespace, its rights, and the `Prometheus` object.
use std::path::{Component, Path};

use serde_json::{Value, json};

use super::references::References;
use super::spec::{list, text};
use crate::config::Invalid;
use crate::kubernetes::{ACCOUNT, Kind};

#[derive(Clone, Copy)]
pub(super) struct Context<'c> {
    /// The `spec` of the `Prometheus` object.
    pub(super) server: &'c Value,
    pub(super) server_namespace: &'c str,
    pub(super) references: &'c References,
    /// Kind, namespace and name of the object that is translated.
    pub(super) kind: Kind,
    pub(super) namespace: &'c str,
    pub(super) name: &'c str,
}

impl<'c> Context<'c> {
    /// Context for the settings that the `Prometheus` object itself holds.
    pub(super) fn for_server(self) -> Self {
        Self { kind: Kind::Prometheus, namespace: self.server_namespace, ..self }
    }

    /// Name of the object in jobs and messages, such as `serviceMonitor/shop/web`.
    pub(super) fn title(self) -> String {
        let mut kind = format!("{:?}", self.kind);
        kind[..1].make_ascii_lowercase();
        format!("{kind}/{}/{}", self.namespace, self.name)
    }

    /// Reads a key of a Secret in the namespace of the object.
    pub(super) fn secret(self, selector: &Value) -> Result<String, Invalid> {
        self.references.value(Kind::Secret, self.namespace, selector)
    }

    /// Reads a key of a Secret or of a ConfigMap. Returns `None` if the selector names neither.
    pub(super) fn secret_or_config_map(self, selector: &Value) -> Result<Option<String>, Invalid> {
        let sources = [(Kind::Secret, &selector["secret"]), (Kind::ConfigMap, &selector["configMap"])];
        let source = sources.into_iter().find(|(_, selector)| !selector.is_null());
        source.map(|(kind, selector)| self.references.value(kind, self.namespace, selector)).transpose()
    }

    /// Refuses a file that a monitor may not name. A monitor could otherwise send any file of this node to its target.
    pub(super) fn check_file(self, path: &str) -> Result<(), Invalid> {
        let is_inside = Path::new(path).starts_with(ACCOUNT)
            && Path::new(path).components().all(|part| part != Component::ParentDir);
        if self.kind == Kind::Prometheus {
            Ok(())
        } else if self.server["arbitraryFSAccessThroughSMs"]["deny"] == true {
            Err(format!("the Prometheus object forbids files such as {path}").into())
        } else if is_inside {
            Ok(())
        } else {
            Err(format!("the file {path} is outside {ACCOUNT}, use a Secret instead").into())
        }
    }

    /// Label that must hold the namespace of the object, if the `Prometheus` object demands one.
    pub(super) fn enforced_label(self) -> Option<&'c str> {
        let excludes = |entry: &Value| {
            entry["resource"] == self.kind.plural()
                && entry["namespace"] == self.namespace
                && ["", self.name].contains(&text(&entry["name"]))
        };
        let label = text(&self.server["enforcedNamespaceLabel"]);
        (!label.is_empty() && !list(&self.server["excludedFromEnforcement"]).iter().any(excludes)).then_some(label)
    }

    /// Namespaces that a `namespaceSelector` of a monitor leads to; none for all.
    pub(super) fn namespaces(self, selector: &Value) -> Vec<Value> {
        let names = list(&selector["matchNames"]);
        match (self.server["ignoreNamespaceSelectors"] == true, selector["any"] == true) {
            (false, true) => Vec::new(),
            (false, false) if !names.is_empty() => names.to_vec(),
            _ => vec![json!(self.namespace)],
        }
    }

    /// Role by which the endpoints of Services are found, and the start of the names of its meta labels.
    pub(super) fn endpoint_role(self, spec: &Value) -> (&'static str, &'static str) {
        let role = [spec, self.server].iter().find_map(|spec| spec["serviceDiscoveryRole"].as_str());
        if role == Some("EndpointSlice") { ("endpointslice", "endpointslice") } else { ("endpoints", "endpoint") }
    }
}
