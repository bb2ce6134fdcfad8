//! The tool for Explain.
use serde_json::{Value, json};
use trine_protocol::explain::{Figure, Finding, Signal, Suspect};

use super::answer::{Answer, compact, labels, long_text, number, text, time_ms};
use super::arguments::{Arguments, time_text};
use crate::error::ApiError;

const FINDINGS: usize = 5;

pub(super) async fn explain(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let mut params = vec![("plots", "false".to_owned())];
    for (name, value) in arguments.values.iter() {
        match name {
            "start" | "end" | "baseline_start" | "baseline_end" => {
                params.extend(arguments.time_ms(name)?.map(|time_ms| (name, time_text(time_ms))));
            }
            "labels" => params.push(("label", value.to_owned())),
            "limit" => {}
            subject => params.push((subject, value.to_owned())),
        }
    }
    let call = arguments.call.with_params(params.into_iter().collect());
    let (found, completeness) = crate::explain::answer(&call).await?;
    let mut warnings = completeness.warnings();
    let unfinished = found.unfinished.iter();
    warnings
        .extend(unfinished.map(|probe| format!("the probe {} is unfinished: {}", probe.probe.name(), probe.reason)));
    if found.signals.is_empty() {
        warnings.push("the subject has no data in this range; check its name with list-names".to_owned());
    }
    let mut answer = Answer::new(&warnings);
    answer.set("verdict", json!({"state": found.verdict.state, "text": long_text(&found.verdict.text)}));
    answer.set("suspects", found.suspects.iter().map(|one| suspect(one, &found.findings)).collect::<Value>());
    answer.set("start", time_ms(found.start_ms));
    answer.set("end", time_ms(found.end_ms));
    answer.set("baseline_start", time_ms(found.baseline_start_ms));
    answer.set("baseline_end", time_ms(found.baseline_end_ms));
    answer.texts("services", &found.services);
    let items = found.findings.iter().take(arguments.limit(FINDINGS)).map(finding);
    Ok(answer.list(
        "findings",
        found.findings.len() + found.left_out,
        items,
        "they are weaker, and limit sets their number",
    ))
}

/// It has the text of its best evidence, which the limit of findings may cut off.
fn suspect(suspect: &Suspect, findings: &[Finding]) -> Value {
    compact(json!({
        "service": text(&suspect.service),
        "reason": suspect.reason,
        "weak": suspect.weak,
        "path": suspect.path.iter().map(|service| text(service)).collect::<Value>(),
        "evidence": suspect.evidence.first().and_then(|at| findings.get(*at)).map(|first| long_text(&first.text)),
        "changes": suspect.changes.iter().map(|change| long_text(&change.text)).collect::<Value>(),
    }))
}

fn finding(finding: &Finding) -> Value {
    json!({
        "signal": finding.signal.name(),
        "text": long_text(&finding.text),
        "labels": labels(finding.labels.iter().map(|label| (label.name.as_str(), label.value.as_str()))),
        "query": long_text(&finding.show.query),
        "counts": finding.counts.iter().map(|count| figure(count, finding.signal)).collect::<Value>(),
    })
}

/// Has the arguments with which the signal's tool returns the value. PromQL and LogQL are instant without a start.
fn figure(figure: &Figure, signal: Signal) -> Value {
    compact(json!({
        "name": text(&figure.name),
        "value": number(figure.value),
        "query": long_text(&figure.query.query),
        "start": (signal == Signal::Spans).then(|| time_ms(figure.query.start_ms)),
        "end": time_ms(figure.query.end_ms),
    }))
}
