//! Kinds of objects, and their paths in the API.
use std::fmt;

/// Kind of object that Trine reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Node,
    Ingress,
    Namespace,
    ReplicaSet,
    StatefulSet,
    Job,
    Secret,
    ConfigMap,
    Event,
    Prometheus,
    ServiceMonitor,
    PodMonitor,
    Probe,
    ScrapeConfig,
    PrometheusRule,
}

const CORE: &str = "api/v1";
const MONITORING: &str = "apis/monitoring.coreos.com/v1";

impl Kind {
    /// Path of the API group with its version, and the name of the resource within it.
    fn place(self) -> (&'static str, &'static str) {
        match self {
            Self::Pod => (CORE, "pods"),
            Self::Service => (CORE, "services"),
            Self::Endpoints => (CORE, "endpoints"),
            Self::EndpointSlice => ("apis/discovery.k8s.io/v1", "endpointslices"),
            Self::Node => (CORE, "nodes"),
            Self::Ingress => ("apis/networking.k8s.io/v1", "ingresses"),
            Self::Namespace => (CORE, "namespaces"),
            Self::ReplicaSet => ("apis/apps/v1", "replicasets"),
            Self::StatefulSet => ("apis/apps/v1", "statefulsets"),
            Self::Job => ("apis/batch/v1", "jobs"),
            Self::Secret => (CORE, "secrets"),
            Self::ConfigMap => (CORE, "configmaps"),
            Self::Event => (CORE, "events"),
            Self::Prometheus => (MONITORING, "prometheuses"),
            Self::ServiceMonitor => (MONITORING, "servicemonitors"),
            Self::PodMonitor => (MONITORING, "podmonitors"),
            Self::Probe => (MONITORING, "probes"),
            Self::ScrapeConfig => ("apis/monitoring.coreos.com/v1alpha1", "scrapeconfigs"),
            Self::PrometheusRule => (MONITORING, "prometheusrules"),
        }
    }

    /// Name of the resource, such as `pods`.
    pub(crate) fn plural(self) -> &'static str {
        self.place().1
    }

    /// Whether the kind belongs to the Prometheus operator. A cluster may lack the definitions of such kinds.
    pub(crate) fn is_custom(self) -> bool {
        self.place().0.starts_with(MONITORING)
    }
}

/// Objects of one kind that a list or a watch asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) kind: Kind,
    /// Empty for all namespaces.
    pub(crate) namespace: String,
    /// Selector of labels in Kubernetes' syntax.
    pub(crate) labels: String,
    /// Selector of fields in Kubernetes' syntax.
    pub(crate) fields: String,
}

impl Query {
    /// Asks for all objects of a namespace. Nodes and namespaces belong to none.
    pub(crate) fn new(kind: Kind, namespace: &str) -> Self {
        let namespace = if matches!(kind, Kind::Node | Kind::Namespace) { "" } else { namespace };
        Self { kind, namespace: namespace.to_owned(), labels: String::new(), fields: String::new() }
    }

    /// Path of the list, with the selectors and more parameters. Empty parameters are left out.
    pub(super) fn list_path(&self, more: &[(&str, &str)]) -> String {
        let selectors = [("labelSelector", self.labels.as_str()), ("fieldSelector", self.fields.as_str())];
        let parameters = selectors.iter().chain(more).filter(|(_, value)| !value.is_empty());
        let parameters = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
        format!("{}?{parameters}", self.path())
    }

    /// Path of one object.
    pub(super) fn object_path(&self, name: &str) -> String {
        format!("{}/{}", self.path(), segment(name))
    }

    fn path(&self) -> String {
        let (group, plural) = self.kind.place();
        match self.namespace.as_str() {
            "" => format!("/{group}/{plural}"),
            namespace => format!("/{group}/namespaces/{}/{plural}", segment(namespace)),
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace.as_str() {
            "" => f.write_str(self.kind.plural()),
            namespace => write!(f, "{} in the namespace {namespace}", self.kind.plural()),
        }
    }
}

/// Escapes a name, so that it stays one part of a path.
fn segment(name: &str) -> String {
    form_urlencoded::byte_serialize(name.as_bytes()).collect()
}
