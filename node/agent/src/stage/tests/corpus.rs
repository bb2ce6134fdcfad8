//! Drives the cases of Promtail's corpus that have stages or limits straight through a pipeline.
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::*;

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    limits_config: Limits,
    scrape_configs: Vec<Job>,
}

#[derive(Deserialize)]
struct Job {
    #[serde(default)]
    pipeline_stages: Vec<StageConfig>,
}

type Streams = BTreeMap<String, Vec<(String, String, String)>>;

fn pairs(value: &Value) -> String {
    let pairs = value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value.as_str().unwrap()));
    joined(&pairs.collect::<BTreeMap<_, _>>().into_iter().collect::<Vec<_>>())
}

/// The difference from Promtail's result, if there is one.
fn difference(case: &Value) -> Option<String> {
    let board = Board::default();
    let file = trine_query::yaml::read::<File>(&case["config"].as_str().unwrap().replace(['@'], ""));
    let pipeline = file.map_err(|error| error.to_string()).and_then(|file| {
        let pipeline = Pipeline::new(&file.scrape_configs[0].pipeline_stages, "test", &Registry::new(&board));
        Ok(pipeline.map_err(|error| error.to_string())?.with_limits(&file.limits_config))
    });
    let pipeline = match (pipeline, case["expected"].get("refused")) {
        (Ok(pipeline), None) => pipeline,
        (Err(_), Some(_)) => return None,
        (pipeline, _) => return Some(format!("{:?}", pipeline.err())),
    };
    let session = pipeline.session(&labels(&[("job", "test"), ("filename", "@DIR@/app.log")]));
    let start_ns = crate::line::now_ns();
    let mut bench = Bench { board, pipeline, session, now_ns: start_ns, out: Vec::new() };
    for step in case["input"].as_array().unwrap() {
        match step["text"].as_str() {
            Some(text) => bench.feed(text.split_terminator('\n')),
            None => bench.wait((step["wait"].as_f64().unwrap() * 1e9) as i64),
        };
    }
    let mut found = Streams::new();
    for line in &bench.finish().out {
        let time = jiff::Timestamp::from_nanosecond(line.time_ns.into()).unwrap().to_string();
        let time = if (start_ns..start_ns + 9 * SECOND_NS).contains(&line.time_ns) { "now".to_owned() } else { time };
        let stream = found.entry(format!("{} {}", line.labels, line.tenant.as_deref().unwrap_or("base"))).or_default();
        stream.push((time, String::from_utf8_lossy(&line.text).into_owned(), line.metadata.clone()));
    }
    let mut expected = Streams::new();
    let year = &jiff::Timestamp::from_nanosecond(start_ns.into()).unwrap().to_string()[..4];
    for stream in case["expected"]["streams"].as_array().unwrap() {
        let entries = stream["entries"].as_array().unwrap().iter().map(|entry| {
            let time = entry["timestamp"].as_str().unwrap().replace("YYYY", year);
            (time, entry["line"].as_str().unwrap_or("no UTF-8").to_owned(), pairs(&entry["structured_metadata"]))
        });
        let tenant = stream["tenant"].as_str().unwrap_or("base");
        expected.insert(format!("{} {tenant}", pairs(&stream["labels"])), entries.collect());
    }
    let samples = bench.samples();
    let metrics = case["expected"]["metrics"].as_array().into_iter().flatten();
    let missing: Vec<_> = metrics.filter(|m| !samples.contains(&m.as_str().unwrap().replace('"', ""))).collect();
    (found != expected || !missing.is_empty()).then(|| format!("{found:?}\n  not {expected:?}\n  missing {missing:?}"))
}

#[test]
fn the_stages_give_promtails_results() {
    let Some(path) = trine_samples::outside("conformance/promtail/cases.jsonl", "left out") else { return };
    let mut count = 0;
    let mut failures = Vec::new();
    for line in std::fs::read_to_string(path).unwrap().lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let config = case["config"].as_str().unwrap();
        let has_one_file =
            case["input"].as_array().unwrap().iter().all(|s| s["file"] == "app.log" || s["file"].is_null());
        if has_one_file && (config.contains("pipeline_stages") || config.contains("limits_config")) {
            count += 1;
            match difference(&case) {
                Some(why) if case["quirk"].is_null() => failures.push(format!("{}: {why}", case["name"])),
                Some(why) => println!("quirk {}: {why}", case["name"]),
                None => {}
            }
        }
    }
    println!("{count} cases");
    assert!(count > 100 && failures.is_empty(), "{}", failures.join("\n"));
}
