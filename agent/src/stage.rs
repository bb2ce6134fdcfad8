//! Promtail's pipeline stages: a line of a source goes in, and a line with its labels and time comes out.
//!
//! Start at [`Pipeline`], which is compiled once for a job, and at [`Session`], which holds the state of one source. Callers
//! pass the time. Nothing here waits or starts a thread.
mod bucket;
mod config;
mod container;
mod entry;
mod error;
mod extract;
mod filter;
mod geoip;
mod inspect;
mod jmespath;
mod json;
mod labels;
mod limits;
mod local_zone;
mod memos;
mod metrics;
mod options;
mod pairs;
mod pipeline;
mod registry;
mod repeats;
mod rewrite;
mod session;
mod step;
#[cfg(test)]
mod tests;
mod timestamp;

pub use config::StageConfig;
pub use error::{Error, Reason};
pub use limits::Limits;
pub use options::Size;
pub use pipeline::Pipeline;
pub use registry::{METRICS, Registry};
pub use session::Session;
pub(crate) use timestamp::read_rfc3339;

use crate::line::{EqualLines, Labels, Line};

/// Stages that read lines, for [`fuzz`].
const FUZZED: &str = r"
- cri:
- docker:
- multiline: {firstline: '^\S'}
- json: {expressions: {a: , b: 'b.c[1]', t: , all: 'sort_by(d[?e], &e)[::-1] || *'}}
- logfmt: {mapping: {k: }}
- eventlogmessage: {source: a}
- timestamp: {source: t, format: RFC3339, fallback_formats: [Unix, UnixMs, RFC850, 'Jan _2 15:04:05.000']}
- replace: {expression: '(x(?P<y>y)?)', replace: '{{ .Value | upper }}'}
- template: {source: u, template: '{{ snakecase .Entry | camelcase | wrap 3 | abbrevboth 5 9 }}{{ b64dec .Entry }}{{ b32dec .Entry }}'}
- template: {source: u, template: '{{ addf .Entry 1 | int }}{{ clean .Entry }}{{ urlParse .Entry | toPrettyJson }}'}
- labels: {a: , k: }
- decolorize:
- pack: {labels: [b]}
";

/// Reads any bytes as lines, as the saved states of a session and of equal lines, and as a JMESPath expression.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    static PIPELINE: std::sync::LazyLock<Pipeline> = std::sync::LazyLock::new(|| {
        let stages: Vec<StageConfig> = trine_query::go::yaml::read(FUZZED).expect("the stages are valid YAML");
        Pipeline::new(&stages, "fuzz", &Registry::silent()).expect("the stages are valid")
    });
    let mut sink = |_: Line<'_>| {};
    let mut session = PIPELINE.resume(&Labels::new(), bytes);
    for line in bytes.split(|byte| *byte == b'\n') {
        session.feed(line, 1, 1, &mut sink);
    }
    let mut saved = Vec::new();
    session.save(&mut saved);
    PIPELINE.resume(&Labels::new(), &saved).finish(&mut sink);
    let mut equal_lines = EqualLines::resume(&[(format!("{}0", EqualLines::PREFIX), bytes.to_vec())]);
    for time_ns in [i64::MIN, 1, 1, i64::MAX] {
        equal_lines.place(0, 0, time_ns, time_ns);
    }
    drop(jmespath::parse(&String::from_utf8_lossy(bytes)));
}
