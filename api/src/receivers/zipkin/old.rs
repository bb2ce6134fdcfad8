//! Spans of version 1, which have neither a kind nor one host: annotations such as `cs` (client sent) tell both.
use super::{Annotation, Endpoint, Kind, Span};

/// A tag of version 1, or the address of another host.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct OldTag {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) host: Endpoint,
}

/// Annotations that begin and end a span of a kind.
const SIDES: [(Kind, &str, &str); 4] = [
    (Kind::Client, "cs", "cr"),
    (Kind::Server, "sr", "ss"),
    (Kind::Producer, "ms", "ws"),
    (Kind::Consumer, "mr", "wr"),
];
/// Tags that have the address of the other side.
const ADDRESSES: [&str; 3] = ["sa", "ca", "ma"];

/// Spans of version 2: two if client and server wrote into the same span.
pub(super) fn modern(mut span: Span, tags: Vec<OldTag>) -> Vec<Span> {
    let mut remote = Endpoint::default();
    let mut any_host = Endpoint::default();
    for OldTag { key, value, host } in tags {
        if ADDRESSES.contains(&key.as_str()) {
            remote = host;
            continue;
        }
        if any_host == Endpoint::default() {
            any_host = host;
        }
        // The local component: a span without a side.
        if key != "lc" || !value.is_empty() {
            span.tags.push((key, value));
        }
    }
    let is_side = |a: &Annotation| SIDES.iter().any(|(_, begin, end)| a.value == *begin || a.value == *end);
    let (of_sides, others): (Vec<_>, Vec<_>) = std::mem::take(&mut span.annotations).into_iter().partition(is_side);
    if any_host == Endpoint::default() {
        any_host = others.first().map(|annotation| annotation.host.clone()).unwrap_or_default();
    }
    span.annotations = others;
    let mut found: Vec<Span> = Vec::new();
    for (kind, begin, end) in SIDES {
        let at = |name: &str| of_sides.iter().find(|annotation| annotation.value == name);
        let (begins, ends) = (at(begin), at(end));
        let Some(first) = begins.or(ends) else { continue };
        let mut side = Span { kind, local: first.host.clone(), remote: remote.clone(), ..span.clone() };
        let is_only = found.is_empty() && of_sides.iter().all(|a| a.value == begin || a.value == end);
        // Times of the span itself are those of the side that began it.
        if let Some(begins) = begins.filter(|_| side.start_us == 0 || !is_only) {
            side.start_us = begins.time_us;
        }
        if let Some(ends) = ends.filter(|_| side.start_us == 0) {
            side.start_us = ends.time_us.saturating_sub(side.duration_us);
        }
        if let (Some(begins), Some(ends)) = (begins, ends)
            && (side.duration_us == 0 || !is_only)
        {
            side.duration_us = ends.time_us.saturating_sub(begins.time_us);
        }
        if !found.is_empty() {
            // The first side has them.
            (side.tags, side.annotations) = (Vec::new(), Vec::new());
        }
        found.push(side);
    }
    if found.is_empty() {
        found.push(Span { local: any_host, remote, ..span });
    }
    found
}
