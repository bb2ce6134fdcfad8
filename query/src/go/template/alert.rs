//! Templates in the labels and annotations of Prometheus' alerts.
mod function;
mod humanize;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use self::function::AlertFunction;
use super::function::{Called, Compiled, Failed, Scope};
use super::tree::Template;
use super::value::{Record, Value};
use crate::go::regex::GoRegex;
use crate::memory::{Account, QueryMemory};

/// Declares the variables of alerts. Errors count its columns, too.
const VARIABLES: &str = "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}\
                         {{$externalURL := .ExternalURL}}{{$value := .Value}}";
/// Type of the data in errors.
const DATA: &str =
    "struct { Labels map[string]string; ExternalLabels map[string]string; ExternalURL string; Value float64 }";
/// Longest text of a template.
const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// Memory that one template may hold.
const MEMORY_BYTES_MAX: u64 = 64 << 20;

/// Data of an alert's templates.
pub struct AlertScope<'a> {
    pub labels: &'a BTreeMap<String, String>,
    pub external_labels: &'a BTreeMap<String, String>,
    pub external_url: &'a str,
    pub value: f64,
    /// Text of a native histogram, in place of `value`.
    pub histogram: Option<&'a str>,
    /// Time of the evaluation, Unix ms.
    pub time_ms: i64,
}

/// Element of a query's result.
pub struct QuerySample {
    pub labels: BTreeMap<String, String>,
    pub value: f64,
}

/// Evaluates a PromQL expression for the function `query`.
pub trait Queries {
    /// The instant vector of `expr` at the time of the evaluation, or the reason why there is none.
    fn query(&self, expr: &str) -> Result<Vec<QuerySample>, String>;
}

/// Names of the functions that templates of alerts have.
pub fn alert_functions() -> impl Iterator<Item = &'static str> {
    AlertFunction::NAMES.iter().copied().chain(["tmpl"])
}

/// Says why a text is no template of the alert `name` (unknown function, syntax), in Prometheus' words.
pub fn check_alert(name: &str, text: &str) -> Result<(), String> {
    if !text.contains("{{") {
        return Ok(());
    }
    Template::<AlertFunction>::parse(&format!("__alert_{name}"), VARIABLES, text).map(drop)
}

/// The text of a template for the alert `name`, or Prometheus' error text: `error executing template __alert_X: …` or
/// `error parsing template __alert_X: …`.
pub fn expand_alert(name: &str, text: &str, scope: &AlertScope<'_>, queries: &dyn Queries) -> Result<String, String> {
    if !text.contains("{{") {
        return Ok(text.to_owned());
    }
    let name = format!("__alert_{name}");
    let template = Template::<AlertFunction>::parse(&name, VARIABLES, text)
        .map_err(|why| format!("error parsing template {name}: {why}"))?;
    let mut evaluation = Evaluation::new(scope, queries);
    template.render(&mut evaluation, text.len()).map_err(|failed| {
        let why = match failed {
            Failed::Template(why) => why,
            Failed::Memory(_) => format!("template: {name}: holds more than {} MiB", MEMORY_BYTES_MAX >> 20),
        };
        format!("error executing template {name}: {why}")
    })
}

/// Data of one rendering, and the bounds on it.
struct Evaluation<'a> {
    scope: &'a AlertScope<'a>,
    queries: &'a dyn Queries,
    queries_count: usize,
    regexes: HashMap<String, GoRegex>,
    data: Value,
    memory: Account,
}

impl<'a> Evaluation<'a> {
    fn new(scope: &'a AlertScope<'a>, queries: &'a dyn Queries) -> Self {
        let labels = |labels: &BTreeMap<String, String>| Value::Labels(Arc::new(labels.clone()));
        let fields = vec![
            ("Labels", labels(scope.labels)),
            ("ExternalLabels", labels(scope.external_labels)),
            ("ExternalURL", Value::Text(scope.external_url.to_owned())),
            ("Value", scope.histogram.map_or(Value::Float(scope.value), |text| Value::Text(text.to_owned()))),
        ];
        let data = Value::Record(Arc::new(Record { kind: DATA, fields }));
        let memory = QueryMemory::new(MEMORY_BYTES_MAX, MEMORY_BYTES_MAX).account();
        Self { scope, queries, queries_count: 0, regexes: HashMap::new(), data, memory }
    }
}

impl Scope for Evaluation<'_> {
    type Function = AlertFunction;

    fn memory(&self) -> &Account {
        &self.memory
    }

    fn output_bytes_max(&self) -> usize {
        OUTPUT_BYTES_MAX
    }

    fn dot(&self) -> Value {
        self.data.clone()
    }

    fn text_field(&self, _name: &str) -> Option<&str> {
        None
    }

    fn call(&mut self, function: AlertFunction, arguments: &[Value], _regex: Option<&Compiled>) -> Called<Value> {
        self.apply(function, arguments)
    }
}
