//! The choice of a format by the header `Content-Type`.
use std::collections::HashMap;

use super::quote::quote;
use super::{Format, ParseError};
use crate::config::ScrapeProtocol;

impl Format {
    /// The form that the header `Content-Type` of an answer names.
    ///
    /// `fallback` stands in for a blank, broken or unknown header.
    pub fn of(content_type: &str, fallback: Option<ScrapeProtocol>) -> Result<Self, ParseError> {
        let shown = || quote(content_type.as_bytes());
        let reason = match media_type(content_type) {
            Ok(name) if name.eq_ignore_ascii_case("text/plain") => return Ok(Self::Text),
            Ok(name) if name.eq_ignore_ascii_case("application/openmetrics-text") => return Ok(Self::OpenMetrics),
            Ok(name) if name.eq_ignore_ascii_case("application/vnd.google.protobuf") => return Ok(Self::Protobuf),
            Ok(_) => format!("received unsupported Content-Type {} and {NO_FALLBACK} specified for target", shown()),
            Err(_) if content_type.is_empty() => {
                format!("non-compliant scrape target sending blank Content-Type and {NO_FALLBACK} specified for target")
            }
            Err(why) => format!("cannot parse Content-Type {} and {NO_FALLBACK} for target\nmime: {why}", shown()),
        };
        Ok(match fallback.ok_or(ParseError(reason))? {
            ScrapeProtocol::PrometheusProto => Self::Protobuf,
            ScrapeProtocol::PrometheusText0_0_4 | ScrapeProtocol::PrometheusText1_0_0 => Self::Text,
            ScrapeProtocol::OpenMetricsText0_0_1 | ScrapeProtocol::OpenMetricsText1_0_0 => Self::OpenMetrics,
        })
    }
}

const NO_FALLBACK: &str = "no fallback_scrape_protocol";

/// The header without its parameters, or the reason why Go's package `mime` refuses it.
fn media_type(header: &str) -> Result<&str, &'static str> {
    let (name, mut parameters) = header.split_at(header.find(';').unwrap_or(header.len()));
    let name = name.trim();
    let (_, rest) = token(name).ok_or("no media type")?;
    if !rest.is_empty() {
        let subtype = rest.strip_prefix('/').ok_or("expected slash after first token")?;
        if !token(subtype).ok_or("expected token after slash")?.1.is_empty() {
            return Err("unexpected content after media subtype");
        }
    }
    let mut seen = HashMap::new();
    while !matches!(parameters.trim(), "" | ";") {
        let (key, value, rest) = parameter(parameters).ok_or("invalid media parameter")?;
        if seen.insert(key.to_ascii_lowercase(), value).is_some_and(|other| other != value) {
            return Err("duplicate parameter name");
        }
        parameters = rest;
    }
    Ok(name)
}

/// Splits `; key=value` off the start: the key, the value and the rest.
fn parameter(text: &str) -> Option<(&str, &str, &str)> {
    let (key, rest) = token(text.trim_start().strip_prefix(';')?.trim_start())?;
    let rest = rest.trim_start().strip_prefix('=')?.trim_start();
    let Some(quoted) = rest.strip_prefix('"') else {
        return token(rest).map(|(value, rest)| (key, value, rest));
    };
    let mut is_escaped = false;
    let end = quoted.bytes().position(|byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    })?;
    Some((key, &quoted[..end], &quoted[end + 1..]))
}

/// Splits a token of RFC 2045 off the start.
fn token(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_graphic() || "()<>@,;:\\\"/[]?=".contains(c)).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}
