//! Pages one after the other, and the samples that come of them.
use trine_store::part::SampleKind;

use super::*;
use crate::exposition::Format;
use crate::scrape::job::tests::job;
use crate::scrape::samples::Item;
use crate::scrape::target::tests::target;

const TARGET: &str = r#"instance="host:80", job="j""#;

struct Scraped {
    job: Job,
    target: Target,
    policy: Policy,
    known: Known,
    format: Format,
    time_ms: i64,
}

impl Scraped {
    fn new(settings: &str) -> Self {
        let job = job(settings);
        let target = target(&job, &[]).unwrap();
        let known = Known::new(&job, &target, &Memory::new(1 << 20));
        let policy =
            Policy { times_ms: (0, 99), series_bytes_max: 200, labels_max: [0; 3], keeps_start_timestamps: true };
        Self { job, target, policy, known, format: Format::Text, time_ms: 0 }
    }

    fn scrape(&mut self, page: &str) -> Scrape {
        self.time_ms += 10;
        let body = Body { format: self.format, bytes: page.as_bytes().to_vec(), held: self.known.memory.nothing() };
        self.known.read((&self.job, &self.target, &self.policy), Ok(body), self.time_ms)
    }

    /// The error, or else each sample as `labels value@time`. `T` stands for the labels of the target.
    fn read(&mut self, page: &str) -> Vec<String> {
        let scrape = self.scrape(page);
        scrape.failure.iter().map(Failure::to_string).chain(texts(&scrape.samples)).collect()
    }
}

fn texts(samples: &Samples) -> Vec<String> {
    let mut texts = Vec::new();
    samples.for_each(|hash, key, time_ms, item| {
        assert_eq!(hash, trine_store::model::signal::key_hash("t", key));
        let value = match item {
            Item::Float(STALE_NAN_BITS) => "stale".to_owned(),
            Item::Float(bits) => f64::from_bits(bits).to_string(),
            Item::Blob(kind, _) => format!("{kind:?}"),
        };
        let labels = Labels::decode(key).unwrap().to_string().replace(TARGET, "T").replace("__name__=", "");
        texts.push(format!("{} {value}@{time_ms}", labels.replace('"', "")));
    });
    texts
}

#[test]
fn a_series_that_leaves_the_page_gets_one_stale_marker() {
    let mut target = Scraped::new("");
    assert_eq!(target.read("a 1\nb 2\nc 3 5\n"), ["{a, T} 1@10", "{b, T} 2@10", "{c, T} 3@5"]);
    assert_eq!(target.read("b 2\n"), ["{a, T} stale@20", "{b, T} 2@20"], "a series with its own time is not tracked");
    assert_eq!(target.read("b{} 3\na 4\n"), ["{b, T} 3@30", "{a, T} 4@30"], "another text of the same series");
    assert_eq!(target.read("b{} 3\n"), ["{a, T} stale@40", "{b, T} 3@40"]);
    assert_eq!(target.read("b{} 3\nhalf")[1..], ["{b, T} stale@50"]);
    assert_eq!(target.read("<html>").len(), 1, "only the error");
    assert_eq!(target.read("d NaN\n"), ["{d, T} NaN@70"]);
    let markers = texts(&target.known.markers(&target.target, 80));
    assert_eq!((markers.len(), &markers[..2]), (6, &["{d, T} stale@80", "{up, T} stale@80"].map(str::to_owned)[..]));
}

#[test]
fn a_page_that_stays_the_same_keeps_its_lines_and_shares_their_labels() {
    let mut first = Scraped::new("");
    let scrapes = [first.scrape("a{x=\"1\"} 1\nb 2\n"), first.scrape("a{x=\"1\"} 2\nb 3\n")];
    assert!(Arc::ptr_eq(&scrapes[0].samples.lines, &scrapes[1].samples.lines));
    assert_eq!(scrapes.map(|scrape| scrape.added), [2, 0]);
    let other = target(&first.job, &[("zone", "b")]).unwrap();
    let mut second = Scraped { known: Known::new(&first.job, &other, &first.known.memory), target: other, ..first };
    second.scrape("a{x=\"1\"} 1\nb 2\n");
    assert_eq!(second.known.held.bytes(), 80);
}

#[test]
fn labels_of_the_page_yield_to_those_of_the_target_unless_they_are_honoured() {
    let page = "a{job=\"x\",exported_job=\"y\"} 1\n";
    assert_eq!(Scraped::new("").read(page), ["{a, exported_exported_job=x, exported_job=y, T} 1@10"]);
    assert_eq!(Scraped::new("honor_labels: true").read(page), ["{a, exported_job=y, instance=host:80, job=x} 1@10"]);
    let rules = "metric_relabel_configs: [{source_labels: [__name__], regex: b, action: drop}, {regex: job, action: labeldrop}]";
    let mut target = Scraped::new(rules);
    for time_ms in [10, 20] {
        assert_eq!(target.read("b 1\na 2\n"), [format!("{{a, instance=host:80}} 2@{time_ms}")]);
    }
}

#[test]
fn an_honoured_empty_label_keeps_that_of_the_target_away() {
    let page = "a{instance=\"\",job=\"backup\"} 1\n";
    assert_eq!(Scraped::new("").read(page), ["{a, exported_job=backup, T} 1@10"]);
    let mut target = Scraped::new("honor_labels: true");
    assert_eq!(target.read(page), ["{a, job=backup} 1@10"]);
    assert_eq!(target.read("a{\"job\"=\"\"} 2\n"), ["{a, job=backup} stale@20", "{a, instance=host:80} 2@20"]);

    let histogram = "# TYPE h histogram\nh_bucket{instance=\"\",le=\"+Inf\"} 1\nh_count{instance=\"\"} 1\n";
    let classic = ["{h_bucket, job=j, le=+Inf} 1@10", "{h_count, job=j} 1@10"];
    assert_eq!(Scraped::new("honor_labels: true").read(histogram), classic);
    let mut converted = Scraped::new("honor_labels: true, convert_classic_histograms_to_nhcb: true");
    assert_eq!(converted.read(histogram), ["{h, job=j} IntHistogram@10"]);

    // One gauge `a` with the value 0 and the label `instance`, whose value is left out.
    let family = "\x15\x0a\x01a\x18\x01\x22\x0e\x0a\x0a\x0a\x08instance\x12\x00";
    let mut target = Scraped { format: Format::Protobuf, ..Scraped::new("honor_labels: true") };
    assert_eq!(target.read(family), ["{a, job=j} 0@10"]);
}

#[test]
fn a_page_over_a_limit_of_its_job_stores_nothing() {
    for (settings, error) in [
        ("sample_limit: 1", "sample limit exceeded"),
        ("label_limit: 3", "label_limit exceeded (metric: b, number of labels: 4, limit: 3)"),
        (
            "label_name_length_limit: 8",
            "label_name_length_limit exceeded (metric: b, label name: long.name, length: 9, limit: 8)",
        ),
        (
            "label_value_length_limit: 7",
            r#"label_value_length_limit exceeded (metric: b, label name: long.name, value: "12345678", length: 8, limit: 7)"#,
        ),
        (
            "metric_name_validation_scheme: legacy",
            r#"invalid metric name or label names: {__name__="b", instance="host:80", job="j", "long.name"="12345678"}"#,
        ),
        ("metric_relabel_configs: [{regex: __name__, action: labeldrop}]", "missing metric name (__name__ label)"),
    ] {
        assert_eq!(Scraped::new(settings).read("a 1\nb{\"long.name\"=\"12345678\"} 2\n"), [error]);
    }
    let page: String = (0..5000).map(|n| format!("a{n} 1\n")).collect();
    assert!(Scraped::new("").read(&page)[0].contains("does not fit into the 1 MiB"));
}

#[test]
fn samples_that_the_store_refuses_leave_the_others() {
    let mut target = Scraped::new("");
    let page = format!("a 1 100\nb{{x=\"{}\"}} 1\nc{{x=\"1\"}} 1\n", "x".repeat(200));
    for (labels_max, stored, refused) in [(0, 1, 2), (3, 1, 3)] {
        target.policy.labels_max[0] = labels_max;
        let scrape = target.scrape(&page);
        assert_eq!((scrape.failure, scrape.samples.count(), scrape.samples.refused.len()), (None, stored, refused));
    }
}

#[test]
fn exemplars_and_metadata_are_stored_once() {
    let mut target = Scraped { format: Format::OpenMetrics, ..Scraped::new("") };
    let page = |id| format!("# TYPE a counter\na_total 1 # {{trace_id=\"{id}\"}} 1\na_created 0.001\n# EOF\n");
    for (id, exemplars, families) in [(1, 1, 1), (1, 0, 0), (2, 1, 0)] {
        let samples = target.scrape(&page(id)).samples;
        let count = |kind| samples.blobs.iter().filter(|blob| blob.2 == kind).count();
        assert_eq!((count(SampleKind::Exemplar), samples.families().len()), (exemplars, families));
        assert_eq!(count(SampleKind::StartTimestamp), 1);
    }
}

#[test]
fn a_new_owner_ends_the_series_that_the_last_one_saw() {
    let mut target = Scraped::new("");
    let series = |name| Labels::from_pairs(target.target.labels.iter().chain([(NAME, name)])).unwrap();
    target.known.inherit(&target.job, &target.target, &["up", "a", "b"].map(series));
    let mut scrape = target.scrape("b 1\nc 1\n");
    target.known.report((&target.job, &target.target), &mut scrape, 10, 0.5);
    let texts = texts(&scrape.samples);
    assert_eq!([&texts[0], &texts[1], &texts[5]], ["{a, T} stale@10", "{up, T} 1@10", "{scrape_series_added, T} 1@10"]);
}

#[test]
fn a_scrape_that_was_not_stored_leaves_its_markers_to_the_next() {
    let mut target = Scraped::new("");
    target.scrape("a 1\nb 1\n");
    let stored = target.known.stored();
    target.scrape("b 2\n");
    target.known.go_back(&stored);
    assert_eq!(target.read("b 3\n"), ["{a, T} stale@30", "{b, T} 3@30"]);
}

#[test]
fn dropped_series_need_little_memory() {
    let mut target = Scraped::new("metric_relabel_configs: [{source_labels: [__name__], regex: a1, action: keep}]");
    assert_eq!(target.read(&(0..5000).map(|n| format!("a{n} 1\n")).collect::<String>()), ["{a1, T} 1@10"]);
}

#[test]
fn the_end_of_a_pushgateway_looks_for_the_series_of_each_job() {
    let ended = |page: &str| {
        let mut target = Scraped::new("honor_labels: true");
        target.scrape(page);
        let markers = target.known.markers(&target.target, 20);
        let (selectors, covered) = crate::scrape::ending::selectors(&target.target.labels, &markers);
        let selectors: std::collections::BTreeSet<String> = selectors.iter().map(Labels::to_string).collect();
        (selectors.into_iter().collect::<Vec<_>>().join(" "), texts(&markers).len() - covered.len())
    };
    assert_eq!(ended("a{job=\"x\"} 1\n"), (r#"{instance="host:80"}"#.to_owned(), 0));
    let page = "a{instance=\"\",job=\"x\"} 1\nb{instance=\"i\",job=\"x\"} 1\nc{instance=\"\",job=\"\"} 1\n";
    assert_eq!(ended(page), (format!("{{{TARGET}}} {{job=\"x\"}}"), 1));
}
