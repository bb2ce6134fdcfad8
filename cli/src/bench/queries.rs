//! Queries that dashboards ask, timed against a target that is at rest, and how soon acknowledged data is seen.
mod logs;
mod tail;
mod traces;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use serde::Serialize;
use serde_json::Value;

use super::load::{Load, Signal, snappy};
use super::target::{Kind, Target};
use super::{now_ns, wire};
use crate::error::Error;

/// Queries over a load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked {
    pub(super) signal: Signal,
    /// Time of the load's newest data, in ms.
    pub(super) end_ms: i64,
    /// From its oldest data to its newest, in ms; long queries ask for no more.
    pub(super) span_ms: i64,
    /// How often each query is asked.
    pub(super) repeat: u32,
}

impl Asked {
    /// Queries over the times of `load`; `None` if there are none to run.
    pub(super) fn over(load: &Load, repeat: u32) -> Option<Self> {
        let (first_ms, last_ms) = load.times_ms?;
        (repeat > 0).then_some(Self { signal: load.signal, end_ms: last_ms, span_ms: last_ms - first_ms, repeat })
    }
}

/// How long answers to one query took.
#[derive(Clone, Debug, Serialize)]
pub(super) struct QueryTime {
    pub(super) name: &'static str,
    pub(super) p50_ms: f64,
    pub(super) min_ms: f64,
    pub(super) max_ms: f64,
    /// Results in the last answer: series, traces, label values, or samples of a single series.
    pub(super) results: usize,
    /// Whether no result is the right answer.
    #[serde(skip)]
    pub(super) may_be_empty: bool,
}

/// Parameters of a request.
type Parameters = Vec<(&'static str, String)>;

/// One kind of query.
struct Question {
    name: &'static str,
    path: &'static str,
    /// The parameters, given the time that is asked for in seconds and the span of the data in seconds.
    parameters: fn(i64, i64) -> Parameters,
    may_be_empty: bool,
}

impl Question {
    const fn new(name: &'static str, path: &'static str, parameters: fn(i64, i64) -> Parameters) -> Self {
        Self { name, path, parameters, may_be_empty: false }
    }

    const fn without_results(self) -> Self {
        Self { may_be_empty: true, ..self }
    }
}

/// A write of something new, and the query that finds it.
struct Probe {
    body: bytes::Bytes,
    path: String,
    parameters: Parameters,
}

/// Makes a probe for a kind of server at a time in Unix ns.
type NewProbe = fn(Kind, i64) -> Result<Probe, Error>;

const HOUR_S: i64 = 3600;
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// A sample that is not seen by then counts as that late.
const VISIBLE_PATIENCE: Duration = Duration::from_secs(60);
const VISIBLE_POLL: Duration = Duration::from_micros(200);
const VISIBLE_REPEAT: usize = 5;
/// A probe is not repeated once its delays add up to this.
const VISIBLE_TOTAL: Duration = Duration::from_secs(15);

const PROBES: [(&str, NewProbe); 1] = [("delay from acknowledged to visible", new_series)];

const QUESTIONS: [Question; 7] = [
    Question::new("sum by (mode) of rate, 9 h, step 60 s", "/api/v1/query_range", sum_of_rates),
    Question::new("histogram_quantile, 1 h, step 60 s", "/api/v1/query_range", quantile),
    Question::new("regex over all series, instant", "/api/v1/query", regex_instant),
    Question::new("one series raw, 1 h", "/api/v1/query", one_series),
    Question::new("label values", "/api/v1/label/instance/values", label_values),
    Question::new("series by regex", "/api/v1/series", series_by_regex),
    Question::new("join with group_left, 1 h, step 60 s", "/api/v1/query_range", join),
];

fn range(query: &str, from_s: i64, end_s: i64) -> Parameters {
    vec![
        ("query", query.to_owned()),
        ("start", from_s.to_string()),
        ("end", end_s.to_string()),
        ("step", "60".to_owned()),
        // VictoriaMetrics keeps answers; what is measured is making them.
        ("nocache", "1".to_owned()),
    ]
}

fn sum_of_rates(end_s: i64, span_s: i64) -> Parameters {
    range("sum by (mode) (rate(node_cpu_seconds_total[5m]))", end_s - span_s.min(9 * HOUR_S), end_s)
}

fn quantile(end_s: i64, span_s: i64) -> Parameters {
    let query = "histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket[5m])))";
    range(query, end_s - span_s.min(HOUR_S), end_s)
}

fn join(end_s: i64, span_s: i64) -> Parameters {
    let busy = r#"sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))"#;
    let info = r#"node_exporter_build_info{numa_node="0"}"#;
    range(&format!("{busy} * on (instance) group_left (version) {info}"), end_s - span_s.min(HOUR_S), end_s)
}

fn instant(query: &str, end_s: i64) -> Parameters {
    vec![("query", query.to_owned()), ("time", end_s.to_string()), ("nocache", "1".to_owned())]
}

fn regex_instant(end_s: i64, _: i64) -> Parameters {
    instant(r#"count({instance=~"10[.]20[.].*"})"#, end_s)
}

fn one_series(end_s: i64, _: i64) -> Parameters {
    instant(r#"node_load1{instance="10.20.0.10:9100",numa_node="0"}[1h]"#, end_s)
}

fn label_values(end_s: i64, span_s: i64) -> Parameters {
    vec![("start", (end_s - span_s.min(HOUR_S)).to_string()), ("end", end_s.to_string())]
}

fn series_by_regex(end_s: i64, span_s: i64) -> Parameters {
    let mut all = label_values(end_s, span_s);
    all.push(("match[]", r#"{__name__=~"node_cpu.*",instance=~"10[.]20[.]0[.]1.*"}"#.to_owned()));
    all
}

/// Times every query, and then the delay until new data is visible.
pub(super) async fn ask(client: &reqwest::Client, target: &Target, asked: Asked) -> Result<Vec<QueryTime>, Error> {
    // Each repetition asks for an earlier time, so that no answer serves twice.
    let (questions, shift_s) = match asked.signal {
        Signal::Traces if target.kind == Kind::VictoriaTraces => (&traces::JAEGER_QUESTIONS[..], 1),
        Signal::Traces => (&traces::QUESTIONS[..], 1),
        Signal::Logs => (logs::questions(target.kind), 1),
        Signal::Metrics => (&QUESTIONS[..], 60),
    };
    let mut times = time_all(client, target, asked, questions, shift_s).await?;
    let probes = match asked.signal {
        Signal::Traces => &traces::PROBES[..],
        Signal::Logs => &logs::PROBES[..],
        Signal::Metrics => &PROBES[..],
    };
    for (name, probe) in probes {
        let mut took = Vec::new();
        while took.len() < VISIBLE_REPEAT && took.iter().sum::<Duration>() < VISIBLE_TOTAL {
            took.push(until_visible(client, target, asked.signal, probe(target.kind, now_ns())?).await?);
        }
        times.push(QueryTime::of(name, took, 1));
    }
    if asked.signal == Signal::Logs {
        times.push(tail::delay(client, target).await?);
    }
    Ok(times)
}

/// Times the queries for logs over a small load, without the delays of new data.
pub(super) async fn ask_logs(client: &reqwest::Client, target: &Target, asked: Asked) -> Result<Vec<QueryTime>, Error> {
    let mut times = time_all(client, target, asked, logs::questions(target.kind), 1).await?;
    times.iter_mut().for_each(|time| time.may_be_empty |= time.name == logs::RARE);
    Ok(times)
}

/// Times the searches for traces over exactly the range of a load.
pub(super) async fn search(client: &reqwest::Client, target: &Target, asked: Asked) -> Result<Vec<QueryTime>, Error> {
    let searches: Vec<Question> = traces::QUESTIONS.into_iter().filter(|q| q.path == traces::SEARCH).collect();
    time_all(client, target, asked, &searches, 0).await
}

/// Asks each question `asked.repeat` times, each time for `shift_s` seconds earlier.
async fn time_all(
    client: &reqwest::Client,
    target: &Target,
    asked: Asked,
    questions: &[Question],
    shift_s: i64,
) -> Result<Vec<QueryTime>, Error> {
    let base = target.bases.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
    let bar = ProgressBar::new(questions.len() as u64 * u64::from(asked.repeat))
        .with_message(format!("queries to {}", target.name));
    let mut trace_ids = BTreeSet::new();
    let mut times = Vec::new();
    for question in questions {
        let mut took = Vec::new();
        let mut results = 0;
        // One more, to open the connection and what a first query opens.
        for nth in 0..=asked.repeat {
            let parameters =
                (question.parameters)(asked.end_ms / 1000 - shift_s * i64::from(nth), asked.span_ms / 1000);
            let trace_id = trace_ids.iter().cycle().nth(nth as usize).map_or("0", String::as_str);
            let url = format!("{base}{}", question.path.replace(traces::TRACE, trace_id));
            let (answer, elapsed) = get(client, &url, &parameters).await?;
            if nth > 0 {
                took.push(elapsed);
                bar.inc(1);
            }
            results = count_results(&answer);
            trace_ids.extend(traces::ids(&answer));
        }
        times.push(QueryTime { may_be_empty: question.may_be_empty, ..QueryTime::of(question.name, took, results) });
    }
    bar.finish_and_clear();
    Ok(times)
}

impl QueryTime {
    fn of(name: &'static str, mut took: Vec<Duration>, results: usize) -> Self {
        took.sort_unstable();
        let ms = |at: usize| took.get(at).map_or(0.0, |d| d.as_secs_f64() * 1e3);
        Self {
            name,
            p50_ms: ms(took.len() / 2),
            min_ms: ms(0),
            max_ms: ms(took.len().saturating_sub(1)),
            results,
            may_be_empty: false,
        }
    }
}

/// Returns the answer and the time until its last byte.
async fn get(
    client: &reqwest::Client,
    url: &str,
    parameters: &[(&'static str, String)],
) -> Result<(Value, Duration), Error> {
    let failed = |e: reqwest::Error| Error::Bench(format!("query {url}: {}", crate::error::root_cause(&e)));
    let url =
        reqwest::Url::parse_with_params(url, parameters).map_err(|e| Error::Bench(format!("query {url}: {e}")))?;
    let started = Instant::now();
    let reply = client.get(url.clone()).timeout(QUERY_TIMEOUT).send().await.map_err(failed)?;
    let status = reply.status();
    let body = reply.bytes().await.map_err(failed)?;
    let took = started.elapsed();
    // Jaeger's API answers so for a trace that is not visible yet.
    if status == reqwest::StatusCode::NOT_FOUND && url.path().starts_with(traces::JAEGER_SEARCH) {
        return Ok((Value::Null, took));
    }
    if !status.is_success() {
        let text = String::from_utf8_lossy(&body);
        return Err(Error::Bench(format!("query {url}: {status}: {}", text.chars().take(300).collect::<String>())));
    }
    if url.path() == logs::LOGSQL {
        return Ok((logs::listed(&body), took));
    }
    serde_json::from_slice(&body)
        .map(|answer| (answer, took))
        .map_err(|e| Error::Bench(format!("query {url}: the answer is not JSON: {e}")))
}

/// Elements of `data` or of its `result`; of a single series with values, those. Elements of Tempo's lists.
fn count_results(answer: &Value) -> usize {
    let lists = [&answer["traces"], &answer["series"], &answer["tagValues"], &answer["trace"]["resourceSpans"]];
    if let Some(list) = lists.into_iter().find_map(Value::as_array) {
        return list.len();
    }
    let data = &answer["data"];
    let Some(list) = data.as_array().or_else(|| data["result"].as_array()) else { return 0 };
    match list.as_slice() {
        [one] if one["values"].is_array() => one["values"].as_array().map_or(0, Vec::len),
        list => list.len(),
    }
}

/// From the acknowledgement of a new series or trace to the first answer that has it.
async fn until_visible(
    client: &reqwest::Client,
    target: &Target,
    signal: Signal,
    probe: Probe,
) -> Result<Duration, Error> {
    let base = target.bases.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
    write(client, target, signal, probe.body).await?;
    let acknowledged = Instant::now();
    loop {
        let (answer, _) = get(client, &format!("{base}{}", probe.path), &probe.parameters).await?;
        if count_results(&answer) > 0 || acknowledged.elapsed() > VISIBLE_PATIENCE {
            return Ok(acknowledged.elapsed());
        }
        tokio::time::sleep(VISIBLE_POLL.max(acknowledged.elapsed() / 100)).await;
    }
}

/// Sends one request to the first node and waits for its acknowledgement.
async fn write(client: &reqwest::Client, target: &Target, signal: Signal, body: bytes::Bytes) -> Result<(), Error> {
    let url = target.urls.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
    let mut post = client.post(url).body(body);
    for (name, value) in signal.headers() {
        post = post.header(*name, *value);
    }
    let failed = |e: reqwest::Error| Error::Bench(format!("write to {url}: {}", crate::error::root_cause(&e)));
    post.send().await.map_err(failed)?.error_for_status().map(drop).map_err(failed)
}

fn new_series(_: Kind, now_ns: i64) -> Result<Probe, Error> {
    let now_ms = now_ns / 1_000_000;
    let parameters = instant(&format!(r#"trine_bench_visible{{run="{now_ns}"}}"#), now_ms / 1000 + 1);
    Ok(Probe { body: one_sample(&now_ns.to_string(), now_ms)?, path: "/api/v1/query".to_owned(), parameters })
}

fn one_sample(run: &str, at_ms: i64) -> Result<bytes::Bytes, Error> {
    let mut series = Vec::new();
    for (name, value) in [("__name__", "trine_bench_visible"), ("run", run)] {
        let mut label = Vec::new();
        wire::bytes(&mut label, 1, name.as_bytes());
        wire::bytes(&mut label, 2, value.as_bytes());
        wire::bytes(&mut series, 1, &label);
    }
    let mut sample = Vec::new();
    wire::double(&mut sample, 1, 1.0);
    wire::int(&mut sample, 2, at_ms);
    wire::bytes(&mut series, 2, &sample);
    let mut message = Vec::new();
    wire::bytes(&mut message, 1, &series);
    snappy(&mut snap::raw::Encoder::new(), &message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_each_form_are_counted() {
        let of = |text: &str| count_results(&serde_json::from_str(text).unwrap());
        assert_eq!(of(r#"{"data":{"resultType":"matrix","result":[{"values":[[1,"1"],[2,"2"]]}]}}"#), 2);
        assert_eq!(of(r#"{"data":{"resultType":"vector","result":[{"value":[1,"1"]}]}}"#), 1);
        assert_eq!(of(r#"{"data":{"result":[{"values":[]},{"values":[]}]}}"#), 2);
        assert_eq!(of(r#"{"data":["a","b","c"]}"#), 3);
        assert_eq!(of(r#"{"traces":[{},{}]}"#), 2);
        assert_eq!(of(r#"{"trace":{"resourceSpans":[{}]}}"#), 1);
        assert_eq!(of(r#"{"trace":{}}"#), 0);
        assert_eq!(of(r#"{"status":"error"}"#), 0);
    }

    #[test]
    fn times_are_of_the_middle() {
        let of = |ms: &[u64]| QueryTime::of("q", ms.iter().map(|m| Duration::from_millis(*m)).collect(), 0);
        let times = of(&[9, 1, 5]);
        assert_eq!((times.min_ms, times.p50_ms, times.max_ms), (1.0, 5.0, 9.0));
        assert_eq!(of(&[]).p50_ms, 0.0);
    }

    #[test]
    fn long_queries_stay_within_the_data() {
        let parameters = sum_of_rates(100_000, 600);
        assert_eq!(parameters[1], ("start", "99400".to_owned()));
    }
}
