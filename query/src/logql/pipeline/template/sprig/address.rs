//! Sprig's functions of paths and URLs. They work on the text, and never look at a file.
use std::sync::Arc;

use super::super::function::url_decode;
use crate::go::template::{Called, Value, functions, text_of};

functions! {
    /// Functions of paths and URLs.
    AddressFunction {
        Base = "base" | "osBase", [Text];
        Folder = "dir" | "osDir", [Text];
        Extension = "ext" | "osExt", [Text];
        Clean = "clean" | "osClean", [Text];
        IsAbsolute = "isAbs" | "osIsAbs", [Text];
        ParseUrl = "urlParse", [Text];
    }
}

impl AddressFunction {
    pub(crate) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let path = text_of(arguments, 0)?;
        let (folder, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        Ok(Value::Text(match self {
            Self::Base => path.rsplit('/').find(|part| !part.is_empty()).map_or_else(|| clean(path), str::to_owned),
            Self::Folder => clean(folder),
            Self::Extension => name.rfind('.').map_or("", |dot| &name[dot..]).to_owned(),
            Self::Clean => clean(path),
            Self::IsAbsolute => return Ok(Value::Bool(path.starts_with('/'))),
            Self::ParseUrl => return url_parts(path).map_err(|why| format!("unable to parse url: {why}")),
        }))
    }
}

/// The shortest path to the same place, without `.`, `..` and double slashes.
fn clean(path: &str) -> String {
    let is_absolute = path.starts_with('/');
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if is_absolute || parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    match (is_absolute, parts.is_empty()) {
        (true, _) => format!("/{}", parts.join("/")),
        (false, true) => ".".to_owned(),
        (false, false) => parts.join("/"),
    }
}

/// The parts of `scheme://userinfo@host/path?query#fragment` or `scheme:opaque`.
fn url_parts(url: &str) -> Called<Value> {
    let (rest, fragment) = url.split_once('#').unwrap_or((url, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let is_scheme = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))
    };
    let (scheme, rest) = rest.split_once(':').filter(|(name, _)| is_scheme(name)).unwrap_or(("", rest));
    let (opaque, rest) = if scheme.is_empty() || rest.starts_with('/') { ("", rest) } else { (rest, "") };
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None => ("", rest),
    };
    let (userinfo, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    let hostname = host.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(host, |(name, _)| name);
    // A plus stands for a blank only in the query.
    let decoded = |text: &str| url_decode(&text.replace('+', "%2B"));
    let parts = [
        ("scheme", scheme.to_ascii_lowercase()),
        ("userinfo", userinfo.to_owned()),
        ("host", host.to_owned()),
        ("hostname", hostname.trim_matches(['[', ']']).to_owned()),
        ("path", decoded(path)?),
        ("query", query.to_owned()),
        ("fragment", decoded(fragment)?),
        ("opaque", opaque.to_owned()),
    ];
    Ok(Value::Map(Arc::new(parts.into_iter().map(|(name, part)| (name.to_owned(), Value::Text(part))).collect())))
}
