//! A target after relabelling: its URL, its labels and its times.
use std::collections::BTreeMap;
use std::sync::Arc;

use http::Uri;
use trine_query::promql::{format_duration_ms, parse_duration_ms};
use trine_query::targets::TargetLabels;
use trine_store::go_string::quote;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::tenant::{BadTenant, check_name};
use trine_store::model::{Labels, Slot};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::job::Job;
use super::times::Times;
use crate::discovery::ADDRESS;
use crate::exposition::Options;
use crate::relabel::{LabelPairs, Rule};

const SCHEME: &str = "__scheme__";
const PATH: &str = "__metrics_path__";
const INTERVAL: &str = "__scrape_interval__";
const TIMEOUT: &str = "__scrape_timeout__";
const PARAMETER: &str = "__param_";
const TENANT: &str = "__tenant_id__";
const NATIVE: &str = "__scrape_native_histograms__";
const CLASSIC: &str = "__always_scrape_classic_histograms__";
const CONVERT: &str = "__convert_classic_histograms_to_nhcb__";

#[derive(Clone, Debug)]
pub struct Target {
    /// Hash of tenant, job, URL, labels and settings.
    pub id: u64,
    /// Slot of tenant, job and URL. The leader of its shard owns the target.
    pub slot: Slot,
    pub tenant: Arc<str>,
    pub url: Uri,
    /// Labels that its series get.
    pub labels: Labels,
    pub timeout_ms: u64,
    pub(super) times: Times,
    pub(super) options: Options,
}

/// Reason why a target that discovery has found is not scraped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoTarget {
    #[error("rule {number} of relabel_configs drops it: {rule}")]
    Dropped { number: usize, rule: String },
    #[error("no address")]
    NoAddress,
    #[error("{} is not a valid hostname", quote(.0))]
    Address(String),
    #[error("{} is not a URL with the scheme http or https", quote(.0))]
    Url(String),
    #[error("error parsing scrape {what}: {reason}")]
    Duration { what: &'static str, reason: String },
    #[error("scrape {0} cannot be 0")]
    Zero(&'static str),
    #[error("scrape timeout cannot be greater than scrape interval ({} > {})", quote(timeout), quote(interval))]
    Timeout { timeout: String, interval: String },
    #[error("{label} is {}, and neither true nor false", quote(value))]
    Switch { label: &'static str, value: String },
    #[error("Trine does not scrape through Unix sockets")]
    Socket,
    #[error("{TENANT}: {0}")]
    Tenant(#[from] BadTenant),
}

impl Target {
    /// Relabels a target that discovery has found.
    pub fn new(job: &Job, found: &TargetLabels) -> Result<Self, NoTarget> {
        let mut pairs = before_relabelling(job, found);
        for (rule, number) in job.config.relabel_configs.iter().zip(1..) {
            if !rule.apply(&mut pairs) {
                return Err(NoTarget::Dropped { number, rule: describe(rule) });
            }
        }
        let url = url_of(job, &pairs)?;
        let (interval_ms, timeout_ms) =
            (duration(&pairs, INTERVAL, "interval")?, duration(&pairs, TIMEOUT, "timeout")?);
        if timeout_ms > interval_ms {
            let (timeout, interval) = (pairs.get(TIMEOUT).to_owned(), pairs.get(INTERVAL).to_owned());
            return Err(NoTarget::Timeout { timeout, interval });
        }
        let tenant = match pairs.get(TENANT) {
            "" => job.tenant.clone(),
            name => check_name(name).map(|()| Arc::from(name))?,
        };
        let options = Options {
            scrape_native_histograms: switch(&pairs, NATIVE, job.config.scrape_native_histograms)?,
            always_scrape_classic_histograms: switch(&pairs, CLASSIC, job.config.always_scrape_classic_histograms)?,
            convert_classic_histograms_to_nhcb: switch(&pairs, CONVERT, job.config.convert_classic_histograms_to_nhcb)?,
        };
        if pairs.get("instance").is_empty() {
            pairs.set("instance", pairs.get(ADDRESS).to_owned());
        }
        // No name is there twice.
        let labels = Labels::from_pairs(pairs.iter().filter(|(name, _)| !name.starts_with("__")));
        let labels = labels.unwrap_or_else(|_| Labels::empty());
        let hash = key_hash(&tenant, format!("{}\n{url}", job.config.job_name).as_bytes());
        let id = xxh3_64_with_seed(format!("{labels} {interval_ms} {timeout_ms} {options:?}").as_bytes(), hash);
        let (slot, times) = (slot_of_hash(hash), Times::new(hash, interval_ms));
        Ok(Self { id, slot, tenant, url, labels, timeout_ms, times, options })
    }
}

/// The labels of discovery, and those of the job that they lack.
pub(super) fn before_relabelling<'a>(job: &'a Job, found: &'a TargetLabels) -> LabelPairs<'a> {
    let (config, mut pairs) = (&job.config, LabelPairs::default());
    found.iter().for_each(|(name, value)| pairs.push(name, value));
    let parameters = config.params.iter().filter_map(|(name, all)| Some((format!("{PARAMETER}{name}"), all.first()?)));
    let of_job = [
        ("job", config.job_name.clone()),
        (INTERVAL, format_duration_ms(config.scrape_interval.0)),
        (TIMEOUT, format_duration_ms(config.scrape_timeout.0)),
        (PATH, config.metrics_path.clone()),
        (SCHEME, config.scheme.clone()),
    ];
    let lacks = |name: &str| found.get(name).is_none_or(String::is_empty);
    of_job.into_iter().filter(|(name, _)| lacks(name)).for_each(|(name, value)| pairs.push(name, value));
    parameters.filter(|(name, _)| lacks(name)).for_each(|(name, value)| pairs.push(name, value));
    pairs
}

fn describe(rule: &Rule) -> String {
    format!("{} [{}] {}", rule.action, rule.source_labels.join(", "), quote(rule.regex.text()))
}

fn url_of(job: &Job, pairs: &LabelPairs<'_>) -> Result<Uri, NoTarget> {
    let address = match pairs.get(ADDRESS) {
        "" => return Err(NoTarget::NoAddress),
        address if address.contains(['/', '?', '#', '@']) => return Err(NoTarget::Address(address.to_owned())),
        _ if !pairs.get("__unix_socket__").is_empty() => return Err(NoTarget::Socket),
        address => address,
    };
    let mut parameters: BTreeMap<&str, Vec<&str>> =
        job.config.params.iter().map(|(name, all)| (name.as_str(), all.iter().map(String::as_str).collect())).collect();
    for (name, value) in pairs.iter().filter_map(|(name, value)| Some((name.strip_prefix(PARAMETER)?, value))) {
        let all = parameters.entry(name).or_default();
        all.splice(..all.len().min(1), [value]);
    }
    let (scheme, path) = (pairs.get(SCHEME), pairs.get(PATH));
    // The zone of an IPv6 address follows a percent sign.
    let address = address.replace('%', "%25");
    let mut url = format!("{scheme}://{address}{}", if path.starts_with('/') { "" } else { "/" });
    escape(path, b"$&+,/:;=@", &mut url);
    let all = parameters.iter().flat_map(|(name, all)| all.iter().map(move |value| (name, value)));
    for (nth, (name, value)) in all.enumerate() {
        let mut pair = String::from(if nth == 0 { '?' } else { '&' });
        escape(name, b" ", &mut pair);
        pair.push('=');
        escape(value, b" ", &mut pair);
        url += &pair.replace(' ', "+");
    }
    let is_http = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    url.parse().ok().filter(|_| is_http).ok_or(NoTarget::Url(url))
}

/// Appends a text with percent signs for all bytes but the unreserved ones of a URL and `kept`.
fn escape(text: &str, kept: &[u8], out: &mut String) {
    for byte in text.bytes() {
        match byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) || kept.contains(&byte) {
            true => out.push(char::from(byte)),
            false => *out += &format!("%{byte:02X}"),
        }
    }
}

fn duration(pairs: &LabelPairs<'_>, label: &str, what: &'static str) -> Result<u64, NoTarget> {
    let text = pairs.get(label);
    match if text == "0" { Ok(0) } else { parse_duration_ms(text) } {
        Ok(0) => Err(NoTarget::Zero(what)),
        parsed => parsed.map_err(|reason| NoTarget::Duration { what, reason }),
    }
}

fn switch(pairs: &LabelPairs<'_>, label: &'static str, of_job: Option<bool>) -> Result<bool, NoTarget> {
    match pairs.get(label) {
        "" => Ok(of_job == Some(true)),
        value => value.parse().map_err(|_| NoTarget::Switch { label, value: value.to_owned() }),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::scrape::job::tests::job;

    pub(in super::super) fn target(job: &Job, labels: &[(&str, &str)]) -> Result<Target, NoTarget> {
        let all = [(ADDRESS, "host:80")].iter().chain(labels);
        Target::new(job, &all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn labels_decide_url_tenant_and_times() {
        let job = job("params: {module: [a, b], x: ['1 2']}");
        let plain = target(&job, &[("__meta_x", "1"), ("zone", "a")]).unwrap();
        assert_eq!(plain.url, "http://host:80/metrics?module=a&module=b&x=1+2");
        assert_eq!(plain.labels.to_string(), r#"{instance="host:80", job="j", zone="a"}"#);
        let labels = [("__param_module", "é&"), (PATH, "a b?"), (SCHEME, "https"), (TENANT, "t2"), (INTERVAL, "2m")];
        let changed = target(&job, &labels).unwrap();
        assert_eq!(changed.url, "https://host:80/a%20b%3F?module=%C3%A9%26&module=b&x=1+2");
        assert_eq!((&*plain.tenant, &*changed.tenant, changed.times.interval_ms), ("t", "t2", 120_000));
        let other = target(&job, &[("zone", "b")]).unwrap();
        assert!(other.id != plain.id && (other.slot, other.times) == (plain.slot, plain.times));
    }

    #[test]
    fn addresses_and_schemes_are_those_of_go() {
        for (label, url, instance) in [
            ((SCHEME, "HTTP"), "http://host:80/metrics", "host:80"),
            ((SCHEME, "Https"), "https://host:80/metrics", "host:80"),
            ((ADDRESS, ":9100"), "http://:9100/metrics", ":9100"),
            ((ADDRESS, "[::1%lo]:9100"), "http://[::1%25lo]:9100/metrics", "[::1%lo]:9100"),
        ] {
            let target = target(&job(""), &[label]).unwrap();
            assert_eq!((&*target.url.to_string(), target.labels.get("instance")), (url, Some(instance)));
        }
    }

    #[test]
    fn a_target_that_is_not_scraped_has_a_reason() {
        let job =
            job("relabel_configs: [{target_label: a, replacement: b}, {source_labels: [x], regex: y, action: drop}]");
        for (label, reason) in [
            (("x", "y"), r#"rule 2 of relabel_configs drops it: drop [x] "y""#),
            ((ADDRESS, ""), "no address"),
            ((ADDRESS, "http://host"), r#""http://host" is not a valid hostname"#),
            ((SCHEME, "ftp"), r#""ftp://host:80/metrics" is not a URL with the scheme http or https"#),
            ((INTERVAL, "0s"), "scrape interval cannot be 0"),
            ((TIMEOUT, "2m"), r#"scrape timeout cannot be greater than scrape interval ("2m" > "1m")"#),
            ((TENANT, ".."), "__tenant_id__: tenant ID is '.' or '..'"),
        ] {
            assert_eq!(target(&job, &[label]).unwrap_err().to_string(), reason);
        }
    }
}
