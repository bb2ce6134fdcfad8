//! Names and values of meta labels.
use crate::discovery::{ADDRESS, Labels};
use crate::kubernetes::object::Object;

/// Setters for the labels that begin with `__meta_kubernetes_`.
pub(super) trait MetaLabels {
    /// Sets a label. An empty value sets nothing, because relabelling cannot tell an empty label from a missing one.
    fn meta(&mut self, name: &str, value: &str);

    /// Sets the name, the labels and the annotations of an object.
    fn object(&mut self, role: &str, object: &Object) {
        self.meta(&format!("{role}_name"), &object.metadata.name);
        self.labels_and_annotations(role, object);
    }

    fn labels_and_annotations(&mut self, role: &str, Object { metadata, .. }: &Object) {
        for (sort, pairs) in [("label", &metadata.labels), ("annotation", &metadata.annotations)] {
            for (name, value) in pairs {
                let name = sanitize(name);
                self.meta(&format!("{role}_{sort}_{name}"), value);
                self.meta(&format!("{role}_{sort}present_{name}"), "true");
            }
        }
    }
}

impl MetaLabels for Labels {
    fn meta(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.insert(["__meta_kubernetes_", name].concat(), value.to_owned());
        }
    }
}

/// Replaces each character that a classic label name cannot have with `_`.
pub(crate) fn sanitize(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

/// Returns a target that has only its address.
pub(super) fn target(host: &str, port: Option<u32>) -> Labels {
    let address = match port {
        None => host.to_owned(),
        Some(port) if host.contains(':') => format!("[{host}]:{port}"),
        Some(port) => format!("{host}:{port}"),
    };
    Labels::from([(ADDRESS.to_owned(), address)])
}

/// Text of a value that may be missing.
pub(super) fn text(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}
