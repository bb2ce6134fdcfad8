//! For a subject without spans: follows a change of its duration or failures down the service graph, by metrics alone.
mod blame;
mod formula;

use std::collections::BTreeMap;

use trine_store::index::Matcher;

use self::blame::{Change, blame};
use self::formula::{Formula, Measure};
use super::ask::Asker;
use super::graph::Graph;
use super::names::service_named;
use super::rank::Candidate;
use super::report::{Finding, Probe, Signal};
use super::rows::{self, one_of};
use super::scope::{Named, Scope};
use super::shift::has_baseline;
use super::steps::{Steps, best, get, label, mean};
use super::suspects::Evidence;
use super::times::duration;
use super::words;
use crate::error::Result;

/// The series of Tempo's and OpenTelemetry's service graphs that name its edges.
const EDGES: [&str; 2] = ["traces_service_graph_request_total", "traces_service_graph_connection_info"];
/// Their label for the callee. Its metrics serve if a service has none of its own.
const SERVER: &str = "server";

/// Reads the service graph, and returns some services with all below them.
pub(super) async fn services_below(ask: &Asker<'_>, own: &[String]) -> Result<Vec<String>> {
    let mut graph = Graph::default();
    for metric in EDGES {
        let window = duration(ask.times.now.ms() + ask.times.window_ms() * 3);
        let query = format!("count by (client, {SERVER}) (last_over_time({metric}[{window}]))");
        for (labels, _) in ask.instant(Signal::Metrics, &query, ask.times.now).await? {
            graph.add(get(&labels, "client"), get(&labels, SERVER));
        }
    }
    let below = graph.below(own).into_iter().cloned().collect();
    ask.notes().calls = graph;
    Ok(below)
}

/// One measure of one service.
struct Series {
    formula: Formula,
    own: Matcher,
    steps: Steps,
}

/// By service.
type Measured<'a> = BTreeMap<&'a String, Series>;

/// `labels` name the scope's services.
pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope, labels: &Named) -> Result<()> {
    let graph = ask.notes().calls.clone();
    let mut labels = labels.clone();
    labels.extend((!graph.is_empty()).then(|| (SERVER.to_owned(), scope.services.clone())));
    let measured = read(ask, scope, &labels).await?;
    let requests = |service: &String| Some(mean(&measured.get(&Measure::Requests)?.get(service)?.steps.now));
    for measure in [Measure::Failures, Measure::Duration] {
        let Some(all) = measured.get(&measure) else { continue };
        if !scope.own().iter().any(|own| all.get(own).is_some_and(|series| has_baseline(&series.steps))) {
            continue;
        }
        {
            let notes = &mut *ask.notes();
            notes.signals.insert(Signal::Metrics);
            notes.judgement.has_requests = true;
            if scope.is_service {
                notes.judgement.compare(if measure == Measure::Failures { "its failures" } else { "its durations" });
            }
        }
        let changed = all.iter().filter_map(|(service, series)| {
            Some((*service, Change::of(&series.steps, measure == Measure::Failures, requests(service))?))
        });
        let changed: BTreeMap<&String, Change> = changed.collect();
        let own = changed.iter().filter(|(service, _)| scope.own().contains(service));
        let Some(&(subject, _)) = best(own, 1, |(_, change)| change.total()).first() else { continue };
        if scope.is_service {
            let change = finding(ask, subject, measure, &all[subject]).await?;
            ask.notes().judgement.changes.push(change);
        }
        for (service, size) in blame(&graph, subject, &changed) {
            let mut found = finding(ask, service, measure, &all[service]).await?;
            if !graph.is_empty() {
                found.text += "; no service below it explains most of that";
            }
            ask.report([Candidate::new(found, Evidence::Graph, size).against(service)]);
        }
    }
    Ok(())
}

/// Gives each service the first formula of each measure for which it has data.
async fn read<'a>(ask: &Asker<'_>, scope: &'a Scope, labels: &Named) -> Result<BTreeMap<Measure, Measured<'a>>> {
    let mut measured: BTreeMap<Measure, Measured<'_>> = BTreeMap::new();
    for (name, values) in labels {
        let all = one_of(name, values)?;
        for (measure, formula) in Formula::all(ask, &all).await? {
            let known = measured.entry(measure).or_default();
            if known.len() == scope.services.len() {
                continue;
            }
            for (labels, steps) in ask.table(Signal::Metrics, &formula.text(&all, &ask.times.window())).await? {
                let value = get(&labels, name);
                if let Some(service) = service_named(&scope.services, value)
                    && mean(&steps.now).is_finite()
                {
                    let own = Matcher::equal(name, value);
                    known.entry(service).or_insert_with(|| Series { formula: formula.clone(), own, steps });
                }
            }
        }
    }
    Ok(measured)
}

async fn finding(ask: &Asker<'_>, service: &str, measure: Measure, series: &Series) -> Result<Finding> {
    let (times, query) = (ask.times, series.formula.text(&series.own, &ask.times.window()));
    let (title, show): (_, fn(f64) -> String) = match measure {
        Measure::Failures => ("share of failed requests", words::ratio),
        _ => ("seconds of a request", words::seconds),
    };
    // A step without requests has NaN, which would be the whole mean.
    let over = |ms: i64| format!("avg_over_time(({query} >= 0)[{}:{}])", duration(ms), duration(times.step_ms));
    let counts = ask.both(&format!("mean {title}"), Signal::Metrics, over).await?;
    let [before, now] = counts.each_ref().map(|mean| show(mean.value));
    let (name, metric) = (words::name(service), words::name(series.formula.metric()));
    let text = match measure {
        Measure::Failures => {
            format!("{now} of the requests of {name} fail, against {before} in the baseline, by {metric}")
        }
        _ => format!("requests of {name} take {now}, against {before} in the baseline, by {metric}"),
    };
    Ok(Finding {
        signal: Signal::Metrics,
        probe: Probe::Origin,
        text,
        score: 0.8,
        labels: vec![label("service.name", service), label("__name__", series.formula.metric())],
        show: rows::query(query, times.now),
        counts: counts.into(),
        plot: Some(series.steps.plot(times, title.to_owned())),
    })
}
