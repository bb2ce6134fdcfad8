//! Random log data: clean, broken and cut lines in several formats, metadata that clashes with labels, many lines at one time.
use std::collections::BTreeMap;
use std::fmt::Write;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use serde::{Deserialize, Serialize};

/// Length of the time range that holds all entries. Loki refuses lines that are more than an hour behind their stream.
pub(crate) const SPAN_NS: i64 = 40 * 60 * NS;
const NS: i64 = 1_000_000_000;
const ENTRIES: usize = 1_600;
const BATCHES: usize = 80;

pub(crate) type Pairs = BTreeMap<String, String>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) time_ns: i64,
    pub(crate) line: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) metadata: Pairs,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Stream {
    pub(crate) labels: Pairs,
    pub(crate) entries: Vec<Entry>,
}

/// Encoding of a push.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Form {
    Json,
    Protobuf,
}

/// One push.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    pub(crate) form: Form,
    pub(crate) streams: Vec<Stream>,
}

/// Distance between the times of neighbouring entries: some systems write seconds only.
#[derive(Clone, Copy)]
enum Precision {
    Seconds,
    Milliseconds,
    Nanoseconds,
}

type WriteLine = fn(&mut StdRng) -> String;

struct Source {
    labels: Pairs,
    precision: Precision,
    formats: &'static [WriteLine],
}

/// Makes up pushes of entries in `start_ns..start_ns + SPAN_NS`, partly out of order.
pub(crate) fn generate(start_ns: i64, rng: &mut StdRng) -> Vec<Batch> {
    let sources = sources();
    let mut entries: Vec<(usize, Entry)> = Vec::new();
    for n in 0..ENTRIES {
        let source = rng.random_range(0..sources.len());
        let at = start_ns + (n as i64) * SPAN_NS / ENTRIES as i64 + rng.random_range(0..SPAN_NS / ENTRIES as i64);
        let time_ns = match sources[source].precision {
            Precision::Seconds => at / (20 * NS) * 20 * NS,
            Precision::Milliseconds => at / 1_000_000 * 1_000_000,
            Precision::Nanoseconds => at,
        };
        let line = sources[source].formats.choose(rng).expect("a source has formats")(rng);
        entries.push((source, Entry { time_ns: time_ns.max(start_ns), line, metadata: metadata(rng) }));
    }
    // Neighbours change places, and one entry in twenty comes much later.
    entries.chunks_mut(7).for_each(|some| some.shuffle(rng));
    for _ in 0..ENTRIES / 20 {
        let (a, b) = (rng.random_range(0..ENTRIES), rng.random_range(0..ENTRIES));
        entries.swap(a, b);
    }
    entries.chunks(ENTRIES / BATCHES).map(|some| batch(some, &sources, rng)).collect()
}

fn batch(entries: &[(usize, Entry)], sources: &[Source], rng: &mut StdRng) -> Batch {
    let mut by_source: BTreeMap<usize, Vec<Entry>> = BTreeMap::new();
    for (source, entry) in entries {
        by_source.entry(*source).or_default().push(entry.clone());
    }
    let stream = |(source, entries): (usize, Vec<Entry>)| Stream { labels: sources[source].labels.clone(), entries };
    let form = if rng.random_bool(0.5) { Form::Json } else { Form::Protobuf };
    Batch { form, streams: by_source.into_iter().map(stream).collect() }
}

fn pairs(list: &[(&str, &str)]) -> Pairs {
    list.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn sources() -> Vec<Source> {
    let source = |labels: &[(&str, &str)], precision, formats| Source { labels: pairs(labels), precision, formats };
    vec![
        source(&[("app", "api"), ("env", "prod")], Precision::Milliseconds, &[json, json, json, cut_json, plain]),
        source(&[("app", "api"), ("env", "dev")], Precision::Seconds, &[json, cut_json]),
        source(&[("app", "web"), ("env", "prod")], Precision::Seconds, &[access]),
        source(&[("app", "web"), ("env", "dev"), ("level", "notice")], Precision::Nanoseconds, &[access, plain]),
        source(&[("app", "worker"), ("env", "prod"), ("zone", "eu")], Precision::Nanoseconds, &[logfmt]),
        source(&[("app", "worker"), ("env", "dev"), ("zone", "us")], Precision::Milliseconds, &[logfmt, logfmt, plain]),
        source(
            &[("app", "mix"), ("service_name", "mixed")],
            Precision::Milliseconds,
            &[json, logfmt, access, plain, packed, cut_json],
        ),
        source(&[("job", "pack/er"), ("status", "label")], Precision::Seconds, &[packed, json]),
    ]
}

fn metadata(rng: &mut StdRng) -> Pairs {
    let mut out = Pairs::new();
    let mut add = |rng: &mut StdRng, part: f64, name: &str, values: &[&str]| {
        if rng.random_bool(part) {
            out.insert(name.to_owned(), pick(rng, values).to_owned());
        }
    };
    add(rng, 0.3, "trace_id", &["a1", "a2", "b7"]);
    add(rng, 0.1, "env", &["canary", "prod"]);
    add(rng, 0.1, "status", &["201", "meta"]);
    add(rng, 0.1, "user", &["root", "alice"]);
    add(rng, 0.1, "pod.name", &["p-1", "p-2"]);
    add(rng, 0.05, "level", &["warn", "Information", "odd"]);
    add(rng, 0.05, "empty", &[""]);
    out
}

fn pick<'a>(rng: &mut StdRng, list: &[&'a str]) -> &'a str {
    list.choose(rng).copied().unwrap_or_default()
}

const STATUSES: [&str; 8] = ["200", "200", "201", "404", "500", "503", "n/a", "-1"];
const TIMES: [&str; 9] = ["12ms", "1.5s", "250us", "3m2s", "0", "fast", "", "1h", "7.25ms"];
const SIZES: [&str; 8] = ["5KB", "512B", "1.5MB", "3KiB", "1024", "big", "0", "2 GB"];
const USERS: [&str; 6] = ["alice", "bob", "Zoë", "", "root", "carol smith"];
const ADDRESSES: [&str; 6] = ["10.0.0.7:54321", "10.0.0.8", "192.168.1.9", "::1", "2001:db8::7", "unknown"];
const PATHS: [&str; 6] = ["/api/v1/items", "/api/v2/items/7", "/", "/health", "/login?next=%2Fa", "/API/x"];
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "get"];
const LEVELS: [&str; 10] = ["info", "INFO", "warn", "error", "debug", "notice", "crit", "Warning", "err", "50"];

fn json(rng: &mut StdRng) -> String {
    let text = |value: &str| serde_json::to_string(value).expect("a text is JSON");
    let mut fields: Vec<String> = Vec::new();
    let mut add = |rng: &mut StdRng, part: f64, name: &str, value: String| {
        if rng.random_bool(part) {
            fields.push(format!("{}:{value}", text(name)));
        }
    };
    let status = pick(rng, &STATUSES);
    let status = if status.parse::<i64>().is_ok() && rng.random_bool(0.7) { status.to_owned() } else { text(status) };
    let method = text(pick(rng, &METHODS));
    let path = text(pick(rng, &PATHS));
    for (part, name, value) in [
        (0.5, "level", text(pick(rng, &LEVELS))),
        (0.9, "status", status),
        (0.1, "status", "null".to_owned()),
        (0.6, "took", text(pick(rng, &TIMES))),
        (0.4, "took_ms", format!("{}", f64::from(rng.random_range(0..4000)) / 8.0)),
        (0.5, "size", text(pick(rng, &SIZES))),
        (0.6, "user", text(pick(rng, &USERS))),
        (0.5, "http", format!("{{\"method\":{method},\"path\":{path},\"deep\":{{\"a b\":1,\"n\":null}}}}")),
        (0.4, "ip", text(pick(rng, &ADDRESSES))),
        (0.3, "tags", "[\"a\",{\"b\":2}]".to_owned()),
        (0.2, "env", text("line")),
        (0.2, "Response Time ", "5".to_owned()),
        (0.2, "ok", "true".to_owned()),
        (0.2, "msg", text("say \"hi\"\n\ttab \\ back é 🎉 <a>&")),
        (0.1, "0day", "1e3".to_owned()),
        (0.1, "trace_id", text("c9")),
    ] {
        add(rng, part, name, value);
    }
    if rng.random_bool(0.3) {
        fields.shuffle(rng);
    }
    let space = if rng.random_bool(0.2) { ", " } else { "," };
    format!("{{{}}}", fields.join(space))
}

/// JSON that ends in its middle, as lines do that were longer than an agent's limit.
fn cut_json(rng: &mut StdRng) -> String {
    let whole = json(rng);
    let mut end = rng.random_range(0..=whole.len());
    while !whole.is_char_boundary(end) {
        end -= 1;
    }
    whole[..end].to_owned()
}

fn logfmt(rng: &mut StdRng) -> String {
    let mut out = String::new();
    let quoted = |value: &str| if value.contains(' ') { format!("{value:?}") } else { value.to_owned() };
    for (part, name, value) in [
        (0.6, "level", pick(rng, &LEVELS).to_owned()),
        (0.8, "status", pick(rng, &STATUSES).to_owned()),
        (0.7, "took", pick(rng, &TIMES).to_owned()),
        (0.4, "size", quoted(pick(rng, &SIZES))),
        (0.6, "user", quoted(pick(rng, &USERS))),
        (0.4, "ip", pick(rng, &ADDRESSES).to_owned()),
        (0.2, "status", "999".to_owned()),
        (0.3, "msg", "\"it \\\"went\\\" on\\n\"".to_owned()),
        (0.2, "zone", "line".to_owned()),
        (0.1, "http.path", pick(rng, &PATHS).to_owned()),
        (0.1, "flag", String::new()),
        (0.05, "broken", "\"never closed".to_owned()),
    ] {
        if rng.random_bool(part) {
            if !out.is_empty() {
                out.push(' ');
            }
            write!(out, "{name}={value}").expect("a text can be written to");
        }
    }
    if rng.random_bool(0.1) {
        out.push_str(" bare words \"quoted\" = x");
    }
    out
}

fn access(rng: &mut StdRng) -> String {
    let (ip, user) = (pick(rng, &ADDRESSES), pick(rng, &["-", "alice", "bob"]));
    let (method, path) = (pick(rng, &METHODS), pick(rng, &PATHS));
    let (status, bytes) = (pick(rng, &["200", "404", "500", "301"]), rng.random_range(0..90_000));
    format!("{ip} - {user} \"{method} {path} HTTP/1.1\" {status} {bytes} 0.{:03}", rng.random_range(0..1000))
}

fn plain(rng: &mut StdRng) -> String {
    pick(
        rng,
        &[
            "Listening on :80",
            "GET /error 200",
            "nginx-error-log rotated",
            "[error] worker 7 died",
            "WARNING: disk is almost full",
            "\u{1b}[31mred\u{1b}[0m and \u{1b}[?25hplain",
            "level=notice but not much more",
            "fatal: no such ref",
            "  indented, with trailing space  ",
            "",
            "\tat com.example.Main.run(Main.java:17)",
            "user alice logged in from 10.0.0.7 in 35ms",
            "{\"not\": json",
            "Ünï©ode 日本語 🎉",
            "debug(parser)=ok",
            "a|b=c|d",
        ],
    )
    .to_owned()
}

/// A line of Promtail's stage `pack`.
fn packed(rng: &mut StdRng) -> String {
    let entry = serde_json::to_string(pick(rng, &["inner line", "level=error inner", "", "{\"status\":500}"]));
    let entry = entry.expect("a text is JSON");
    let pod = pick(rng, &["p-1", "p-2"]);
    match rng.random_range(0..5) {
        0 => format!("{{\"pod\":\"{pod}\",\"app\":\"packed\"}}"),
        1 => format!("{{\"_entry\":{entry},\"pod\":7}}"),
        _ => format!("{{\"pod\":\"{pod}\",\"app\":\"packed\",\"_entry\":{entry}}}"),
    }
}
