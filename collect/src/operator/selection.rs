//! The ways to choose monitors and rules: a `Prometheus` object, or selectors in the node's own settings.
use std::str::FromStr;

use serde_json::{Value, json};

use crate::kubernetes::object::{Body, Custom, Metadata, Object};

/// Origin of the selectors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// Namespace and name of a `Prometheus` object, such as `monitoring/k8s`.
    Object(String),
    Selectors(Selectors),
}

impl Selection {
    /// Namespace and name of the object. Returns `None` for selectors, and for a text of another form.
    pub fn namespace_and_name(&self) -> Option<(&str, &str)> {
        let Self::Object(object) = self else { return None };
        let is_name = |name: &str| !name.is_empty() && is_word(name, "-.");
        object.split_once('/').filter(|(namespace, name)| is_name(namespace) && is_name(name))
    }
}

/// Selectors that need no `Prometheus` object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selectors {
    /// Chooses ServiceMonitors, PodMonitors, Probes and ScrapeConfigs.
    pub monitors: LabelSelector,
    pub rules: LabelSelector,
    pub namespaces: LabelSelector,
}

impl Selectors {
    /// Returns a `Prometheus` object with these selectors, the operator's defaults, and no external label.
    pub(super) fn server(&self) -> Object {
        let mut spec = json!({"prometheusExternalLabelName": ""});
        let monitors = ["serviceMonitor", "podMonitor", "probe", "scrapeConfig"].map(|name| (name, &self.monitors));
        for (name, selector) in monitors.into_iter().chain([("rule", &self.rules)]) {
            if let (Some(objects), Some(namespaces)) = (&selector.0, &self.namespaces.0) {
                spec[format!("{name}Selector")] = json!({"matchExpressions": objects});
                spec[format!("{name}NamespaceSelector")] = json!({"matchExpressions": namespaces});
            }
        }
        Object { metadata: Metadata::default(), body: Body::Custom(Custom { spec }) }
    }
}

/// A selector as `kubectl -l` takes it, or `all`. The empty text selects nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelSelector(Option<Vec<Value>>);

/// A condition of a selector that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no condition on a label; write `all`, or conditions such as `release=prod,team in (a,b),!test`")]
pub struct SelectorError(String);

impl FromStr for LabelSelector {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        let mut is_in_list = false;
        let ends_condition = |c: char| {
            is_in_list = c == '(' || is_in_list && c != ')';
            c == ',' && !is_in_list
        };
        let read = |part: &str| condition(part.trim()).ok_or_else(|| SelectorError(part.to_owned()));
        Ok(Self(match text.trim() {
            "" => None,
            "all" => Some(Vec::new()),
            text => Some(text.split(ends_condition).map(read).collect::<Result<_, _>>()?),
        }))
    }
}

/// Reads one condition into an entry of `matchExpressions`.
fn condition(text: &str) -> Option<Value> {
    let (key, operator, values) = if let Some((head, list)) = text.split_once('(') {
        let values: Vec<_> = list.strip_suffix(')')?.split(',').map(str::trim).collect();
        match head.trim_end().rsplit_once(' ')? {
            (key, "in") => (key, "In", values),
            (key, "notin") => (key, "NotIn", values),
            _ => return None,
        }
    } else if let Some((key, value)) = text.split_once("!=") {
        (key, "NotIn", vec![value.trim()])
    } else if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
        (key, "In", vec![value.trim()])
    } else if let Some(key) = text.strip_prefix('!') {
        (key, "DoesNotExist", Vec::new())
    } else {
        (text, "Exists", Vec::new())
    };
    let key = key.trim();
    let is_valid = !key.is_empty() && is_word(key, "-_./") && values.iter().all(|value| is_word(value, "-_."));
    is_valid.then(|| json!({"key": key, "operator": operator, "values": values}))
}

fn is_word(text: &str, signs: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

#[cfg(test)]
mod tests {
    use super::super::choice::Choice;
    use super::*;
    use crate::kubernetes::{Kind, Store};

    fn chosen(monitors: &str, rules: &str, namespaces: &str) -> Vec<Kind> {
        let [monitors, rules, namespaces] = [monitors, rules, namespaces].map(|text| text.parse().unwrap());
        let store = |kind, namespace: &str| {
            let labels = [("x.io/team".to_owned(), "a".to_owned())].into();
            let metadata = Metadata { name: "shop".into(), namespace: namespace.into(), labels, ..Metadata::default() };
            (kind, Store::from_iter([Object { metadata, body: Body::Unread }]))
        };
        let stores = [store(Kind::PodMonitor, "shop"), store(Kind::PrometheusRule, "shop"), store(Kind::Namespace, "")];
        let server = Selectors { monitors, rules, namespaces }.server();
        Choice::read(&server).unwrap().choose(&stores).into_iter().map(|(kind, _)| kind).collect()
    }

    #[test]
    fn selectors_have_the_syntax_of_kubectl() {
        for text in ["all", "x.io/team", "x.io/team == a", "x.io/team in (b, a),!test,b!=c", "b notin(c)"] {
            assert_eq!(chosen(text, "", "all"), [Kind::PodMonitor], "{text}");
            assert_eq!(chosen("", text, text), [Kind::PrometheusRule], "{text}");
        }
        for text in ["", "x.io/team=b", "x.io/team!=a", "!x.io/team", "x.io/team=a,b"] {
            assert!(chosen(text, text, "all").is_empty() && chosen("all", "all", text).is_empty(), "{text}");
        }
        for text in ["{}", "*", "a: b", "a=b,", "a in (b", "a of (b)", "=b", "a=~b", "é"] {
            assert!(text.parse::<LabelSelector>().is_err(), "{text}");
        }
    }
}
