//! Arguments of tools: their schema, their checks, and their times.
use serde_json::{Map, Value, json};

use crate::decode::time::{bad_parameter, prom_duration_ms, prom_time_ms, rfc3339_text, seconds_or_duration_ms};
use crate::error::ApiError;
use crate::request::call::Call;
use crate::request::params::Params;

const RANGE_MS: i64 = 3_600_000;
/// Steps of a range by default. They are more than the points of an answer, so that min and max see short peaks.
const STEPS: i64 = 120;
/// Last time that all three APIs take.
const TIME_MS_MAX: i64 = u32::MAX as i64 * 1000;

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Text,
    Word(&'static [&'static str]),
    Count,
    Switch,
    /// An object of texts. It becomes one `name=value` for each.
    Labels,
}

/// Name, kind and description of an argument.
#[derive(Clone, Copy)]
pub(super) struct Parameter(pub(super) &'static str, pub(super) Kind, pub(super) &'static str);

impl Parameter {
    pub(super) fn schema(&self) -> (String, Value) {
        let Self(name, kind, description) = *self;
        let mut schema = match kind {
            Kind::Text => json!({"type": "string"}),
            Kind::Word(words) => json!({"type": "string", "enum": words}),
            Kind::Count => json!({"type": "integer", "minimum": 1}),
            Kind::Switch => json!({"type": "boolean"}),
            Kind::Labels => json!({"type": "object", "additionalProperties": {"type": "string"}}),
        };
        schema["description"] = description.into();
        (name.to_owned(), schema)
    }

    /// Checks a value. Models often quote numbers, and send an empty text or null for none.
    fn read(&self, value: &Value) -> Result<Vec<String>, ApiError> {
        let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let text = plain(value);
        let wanted = match (self.1, value) {
            _ if value.is_null() || text.is_empty() => return Ok(Vec::new()),
            (Kind::Labels, Value::Object(pairs)) => {
                return Ok(pairs.iter().map(|(name, value)| format!("{name}={}", plain(value))).collect());
            }
            (Kind::Labels, _) => r#"an object such as {"pod": "a"}"#,
            (Kind::Text, Value::Object(_) | Value::Array(_)) => "a string",
            (Kind::Word(words), _) if !words.contains(&text.as_str()) => &format!("one of {}", words.join(", ")),
            // JSON Schema counts 5.0 and 5e3 as integers.
            (Kind::Count, _) => match text.parse::<f64>() {
                Ok(count) if count.fract() == 0.0 && (1.0..=f64::from(u32::MAX)).contains(&count) => {
                    return Ok(vec![count.to_string()]);
                }
                _ => "a positive whole number",
            },
            (Kind::Switch, _) if text.parse::<bool>().is_err() => "true or false",
            _ => return Ok(vec![text]),
        };
        Err(bad_parameter(self.0, format!("send {wanted}")))
    }
}

/// The checked arguments of one call.
pub(super) struct Arguments<'a> {
    pub(super) call: &'a Call,
    pub(super) values: Params,
    now_ms: i64,
}

impl<'a> Arguments<'a> {
    pub(super) fn read(call: &'a Call, parameters: &[Parameter], sent: &Map<String, Value>) -> Result<Self, ApiError> {
        let mut values = Vec::new();
        for (name, value) in sent {
            let Some(parameter) = parameters.iter().find(|parameter| parameter.0 == name) else {
                let names: Vec<&str> = parameters.iter().map(|parameter| parameter.0).collect();
                return Err(bad_parameter(name, format!("this tool takes only {}", names.join(", "))));
            };
            values.extend(parameter.read(value)?.into_iter().map(|text| (parameter.0, text)));
        }
        Ok(Self { call, values: values.into_iter().collect(), now_ms: call.api.now_ms() })
    }

    /// Returns an argument, or an empty text, which routes read as absent.
    pub(super) fn text(&self, name: &str) -> String {
        self.values.get(name).unwrap_or_default().to_owned()
    }

    pub(super) fn limit(&self, default: usize) -> usize {
        self.values.get("limit").and_then(|text| text.parse().ok()).unwrap_or(default)
    }

    pub(super) fn time_ms(&self, name: &str) -> Result<Option<i64>, ApiError> {
        let Some(text) = self.values.get(name).map(str::trim) else { return Ok(None) };
        let time_ms = match text.strip_prefix("now").unwrap_or(text).strip_prefix('-') {
            Some(age) => prom_duration_ms(age).map(|age_ms| self.now_ms.saturating_sub(age_ms)),
            None if text == "now" => Some(self.now_ms),
            None => prom_time_ms(text),
        };
        let wrong = || bad_parameter(name, "send a time such as -15m, 2026-01-31T12:00:00Z, or Unix seconds");
        time_ms.filter(|time_ms| (0..TIME_MS_MAX).contains(time_ms)).map(Some).ok_or_else(wrong)
    }

    /// Returns `start` and `end`. The default is the last hour.
    pub(super) fn range(&self) -> Result<Range, ApiError> {
        let end_ms = self.time_ms("end")?.unwrap_or(self.now_ms);
        let start_ms = self.time_ms("start")?.unwrap_or(end_ms - RANGE_MS);
        if start_ms >= end_ms {
            return Err(bad_parameter("start", format!("it must be before the end, {}", time_text(end_ms))));
        }
        let wrong = || bad_parameter("step", "send a duration such as 30s");
        let step_ms = match self.values.get("step") {
            Some(text) => seconds_or_duration_ms(text).filter(|ms| (1..TIME_MS_MAX).contains(ms)).ok_or_else(wrong)?,
            None => ((end_ms - start_ms) / STEPS / 1000).max(1) * 1000,
        };
        Ok(Range { start_ms, end_ms, step_ms })
    }

    /// Makes a request for a route of Prometheus, Loki or TraceQL metrics.
    pub(super) fn request(&self, range: Range, more: &[(&str, String)]) -> Call {
        let times = [("start", range.start_ms), ("end", range.end_ms), ("time", range.end_ms)];
        let times = times.into_iter().map(|(name, time_ms)| (name, time_text(time_ms)));
        let step = ("step", format!("{}ms", range.step_ms));
        let more = more.iter().filter(|(_, value)| !value.is_empty()).cloned();
        self.call.with_params(more.chain(times).chain([step]).collect())
    }

    /// Makes a request for a search of Tempo, which takes whole seconds.
    pub(super) fn search_request(&self, more: &[(&str, String)]) -> Result<Call, ApiError> {
        let range = self.range()?;
        let start_s = (range.start_ms / 1000).max(1);
        let times = [("start", start_s.to_string()), ("end", (range.end_ms / 1000).max(start_s + 1).to_string())];
        Ok(self.call.with_params(more.iter().cloned().chain(times).collect()))
    }
}

#[derive(Clone, Copy)]
pub(super) struct Range {
    pub(super) start_ms: i64,
    pub(super) end_ms: i64,
    pub(super) step_ms: i64,
}

pub(super) fn time_text(time_ms: i64) -> String {
    rfc3339_text(time_ms.saturating_mul(1_000_000))
}
