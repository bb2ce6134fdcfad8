//! The functions that Prometheus adds to Go's.
use std::net::IpAddr;
use std::sync::Arc;

use super::{Evaluation, humanize};
use crate::go::prom_duration::parse_duration_ms;
use crate::go::regex::GoRegex;
use crate::go::template::builtin::Builtin;
use crate::go::template::duration::{Duration, SECOND_NS};
use crate::go::template::function::{
    Called, Function, Functions, Kind, check_length, functions, lower, replace_matches, text_of, title, upper,
    url_encode,
};
use crate::go::template::value::{Record, Value};

/// Most queries that one template may ask.
const QUERIES_MAX: usize = 200;
/// Most different regular expressions of one template.
const REGEXES_MAX: usize = 100;
/// Most bytes of a compiled regular expression.
const REGEX_BYTES_MAX: usize = 1 << 20;

functions! {
    /// Functions of alerts.
    AlertFunction {
        Query = "query", [Text];
        First = "first", [Samples];
        Label = "label", [Text, Sample];
        Value = "value", [Sample];
        TextValue = "strvalue", [Sample];
        SortByLabel = "sortByLabel", [Text, Samples];
        Humanize = "humanize", [Any];
        Humanize1024 = "humanize1024", [Any];
        HumanizeDuration = "humanizeDuration", [Any];
        HumanizePercentage = "humanizePercentage", [Any];
        HumanizeTimestamp = "humanizeTimestamp", [Any];
        ToTime = "toTime", [Any];
        ToDuration = "toDuration", [Any];
        Now = "now", [];
        ParseDuration = "parseDuration", [Text];
        Title = "title", [Text];
        ToUpper = "toUpper", [Text];
        ToLower = "toLower", [Text];
        Match = "match", [Text, Text];
        ReplaceMatches = "reReplaceAll", [Text, Text, Text];
        StripPort = "stripPort", [Text];
        StripDomain = "stripDomain", [Text];
        UrlQueryEscape = "urlQueryEscape", [Text];
        GraphLink = "graphLink", [Text];
        TableLink = "tableLink", [Text];
        Arguments = "args", [Many];
        SafeHtml = "safeHtml", [Text];
        ExternalUrl = "externalURL", [];
        PathPrefix = "pathPrefix", [];
    }
}

impl Functions for AlertFunction {
    fn from_name(name: &str) -> Option<Function<Self>> {
        match name {
            "tmpl" => Some(Function::Builtin(Builtin::Template)),
            _ => Self::named(name).map(Function::Own),
        }
    }

    fn parameters(self) -> &'static [Kind] {
        self.kinds()
    }
}

impl Evaluation<'_> {
    /// Applies a function to arguments of the kinds that it takes.
    pub(super) fn apply(&mut self, function: AlertFunction, arguments: &[Value]) -> Called<Value> {
        let text = |at: usize| text_of(arguments, at);
        let number = || humanize::number(&arguments[0]);
        let made = match function {
            AlertFunction::Query => return self.query(text(0)?),
            AlertFunction::First => return first(&arguments[0]),
            AlertFunction::Label => label(&arguments[1], text(0)?),
            AlertFunction::TextValue => label(&arguments[0], "__value__"),
            AlertFunction::Value => return Ok(field(&arguments[0], "Value")),
            AlertFunction::SortByLabel => return Ok(sorted(&arguments[1], text(0)?)),
            AlertFunction::Humanize => humanize::humanize(number()?),
            AlertFunction::Humanize1024 => humanize::humanize1024(number()?),
            AlertFunction::HumanizeDuration => humanize::duration(number()?),
            AlertFunction::HumanizePercentage => humanize::four_digits(number()? * 100.0) + "%",
            AlertFunction::HumanizeTimestamp => humanize::timestamp(number()?)?,
            AlertFunction::ToTime => return humanize::time(number()?).map(Value::Time),
            AlertFunction::ToDuration => {
                return Ok(Value::Duration(Duration((number()? * SECOND_NS as f64) as i64)));
            }
            AlertFunction::Now => return Ok(Value::Float(self.scope.time_ms as f64 / 1000.0)),
            AlertFunction::ParseDuration => return seconds(text(0)?).map(Value::Float),
            AlertFunction::Title => title(text(0)?),
            AlertFunction::ToUpper => upper(text(0)?),
            AlertFunction::ToLower => lower(text(0)?),
            AlertFunction::Match => {
                let regex = self.regex(text(0)?)?;
                return Ok(Value::Bool(regex.is_match(text(1)?)));
            }
            AlertFunction::ReplaceMatches => {
                let pattern = text(0)?;
                let regex = self.regex(pattern).map_err(|why| format!("regexp: Compile(`{pattern}`): {why}"))?;
                replace_matches(regex, text(2)?, text(1)?, true)?
            }
            AlertFunction::StripPort => host_and_port(text(0)?).map_or(text(0)?, |(host, _)| host).to_owned(),
            AlertFunction::StripDomain => without_domain(text(0)?),
            AlertFunction::UrlQueryEscape => url_encode(text(0)?),
            AlertFunction::GraphLink => format!("/graph?g0.expr={}&g0.tab=0", url_encode(text(0)?)),
            AlertFunction::TableLink => format!("/graph?g0.expr={}&g0.tab=1", url_encode(text(0)?)),
            AlertFunction::Arguments => {
                let pairs = arguments.iter().enumerate().map(|(i, value)| (format!("arg{i}"), value.clone()));
                return Ok(Value::Map(Arc::new(pairs.collect())));
            }
            AlertFunction::SafeHtml => text(0)?.to_owned(),
            AlertFunction::ExternalUrl => self.scope.external_url.to_owned(),
            AlertFunction::PathPrefix => path(self.scope.external_url).to_owned(),
        };
        check_length(made.len())?;
        Ok(Value::Text(made))
    }

    fn query(&mut self, expr: &str) -> Called<Value> {
        self.queries_count += 1;
        if self.queries_count > QUERIES_MAX {
            return Err(format!("the template asks more than {QUERIES_MAX} queries"));
        }
        let samples = self.queries.query(expr)?.into_iter().map(|sample| {
            let fields =
                vec![("Labels", Value::Labels(Arc::new(sample.labels))), ("Value", Value::Float(sample.value))];
            Value::Record(Arc::new(Record { kind: Kind::Sample.name(), fields }))
        });
        Ok(Value::Samples(Arc::new(samples.collect())))
    }

    /// A compiled regular expression. Loops use the same one again and again.
    fn regex(&mut self, pattern: &str) -> Called<&GoRegex> {
        if !self.regexes.contains_key(pattern) {
            if self.regexes.len() == REGEXES_MAX {
                return Err(format!("the template has more than {REGEXES_MAX} regular expressions"));
            }
            let regex = GoRegex::within(pattern, REGEX_BYTES_MAX).map_err(|error| error.to_string())?;
            self.regexes.insert(pattern.to_owned(), regex);
        }
        self.regexes.get(pattern).ok_or_else(|| "missing regular expression".to_owned())
    }
}

fn first(samples: &Value) -> Called<Value> {
    match samples {
        Value::Samples(samples) if !samples.is_empty() => Ok(samples[0].clone()),
        _ => Err("first() called on vector with no elements".to_owned()),
    }
}

fn field(sample: &Value, name: &str) -> Value {
    match sample {
        Value::Record(record) => record.field(name).cloned().unwrap_or(Value::Nil),
        _ => Value::Nil,
    }
}

/// A label of a sample; empty if it has none of this name.
fn label(sample: &Value, name: &str) -> String {
    match field(sample, "Labels") {
        Value::Labels(labels) => labels.get(name).cloned().unwrap_or_default(),
        _ => String::new(),
    }
}

fn sorted(samples: &Value, name: &str) -> Value {
    let Value::Samples(samples) = samples else { return Value::Nil };
    let mut samples = samples.to_vec();
    samples.sort_by_cached_key(|sample| label(sample, name));
    Value::Samples(Arc::new(samples))
}

/// Seconds of a duration such as `1h30m`, which may be negative.
fn seconds(text: &str) -> Called<f64> {
    let (sign, size) = text.strip_prefix('-').map_or((1.0, text), |size| (-1.0, size));
    if size == "0" {
        return Ok(0.0);
    }
    if size.starts_with(|c: char| !c.is_ascii_digit()) {
        return Err(format!("not a valid duration string: {text:?}"));
    }
    Ok(sign * parse_duration_ms(size)? as f64 / 1000.0)
}

/// Host and port of an address such as `a.b:80` or `[::1]:80`; `None` if it has no port.
fn host_and_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').filter(|inner| !inner.contains(['[', ']'])).map(|inner| (inner, port)),
        None if host.contains([':', '[', ']']) || port.contains([']', '[']) => None,
        None => Some((host, port)),
    }
}

/// The first part of a host's name, with its port. Addresses of numbers stay.
fn without_domain(address: &str) -> String {
    let (host, port) = host_and_port(address).unwrap_or((address, ""));
    if host.parse::<IpAddr>().is_ok() {
        return address.to_owned();
    }
    let name = host.split('.').next().unwrap_or(host);
    match port {
        "" => name.to_owned(),
        port if name.contains(':') => format!("[{name}]:{port}"),
        port => format!("{name}:{port}"),
    }
}

/// Path of a URL.
fn path(url: &str) -> &str {
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    let path =
        if after_scheme.len() < url.len() { after_scheme.find('/').map_or("", |at| &after_scheme[at..]) } else { url };
    path.split(['?', '#']).next().unwrap_or(path)
}
