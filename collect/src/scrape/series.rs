//! The series of one line of a page: its labels after the target's labels and the rules for samples.
use std::borrow::Cow;
use std::sync::Arc;

use trine_store::codec::put_bytes;
use trine_store::go_string::quote;
use trine_store::model::labels::{LabelBytesIter, LabelsIter};
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, LabelsBuilder};
use xxhash_rust::xxh3::xxh3_128;

use super::fetch::Failure;
use super::job::Job;
use super::target::Target;
use crate::names::NameScheme;
use crate::relabel::{LabelPairs, relabel};
use crate::scrape::env::Policy;

pub(super) const NAME: &str = "__name__";
/// Bytes of shared labels besides their text.
const SHARED_BYTES: usize = 64;

/// A line of a page as the next scrape remembers it.
#[derive(Clone, Debug)]
pub(super) struct Line {
    /// Hash of the text that names the series; 0 if no text is known.
    pub(super) digest: u64,
    /// `key_hash` of the series.
    pub(super) hash: u64,
    /// The labels of the series that its target lacks. `None` if a rule drops it.
    own: Option<Arc<[u8]>>,
    /// Whether `own` has all labels, because the series lacks one of its target's.
    is_whole: bool,
    /// Whether the series gets a stale marker when the line is gone.
    pub(super) is_tracked: bool,
    /// Memory of `own` that no other target had before.
    pub(super) own_bytes: u32,
}

impl Line {
    pub(super) const DROPPED: Self =
        Self { digest: 0, hash: 0, own: None, is_whole: false, is_tracked: false, own_bytes: 0 };

    /// The line of a series with these canonical labels.
    pub(super) fn of_key(job: &Job, target: &Target, key: &[u8]) -> Self {
        let (mut own, mut of_target) = (Vec::with_capacity(key.len()), target.labels.iter_bytes().peekable());
        let mut is_whole = false;
        for (name, value) in LabelBytesIter::over(key) {
            while of_target.next_if(|(other, _)| *other < name).is_some() {
                is_whole = true;
            }
            if of_target.next_if(|(other, _)| *other == name) != Some((name, value)) {
                put_bytes(&mut own, name);
                put_bytes(&mut own, value);
            }
        }
        is_whole |= of_target.next().is_some();
        let own = if is_whole { key } else { &own };
        let (digest, mut own_bytes) = (xxh3_128(own), 0);
        let own = job.labels.get(&digest).unwrap_or_else(|| {
            own_bytes = (own.len() + SHARED_BYTES) as u32;
            job.labels.insert(digest, Arc::from(own))
        });
        Self { digest: 0, hash: key_hash(&target.tenant, key), own: Some(own), is_whole, is_tracked: true, own_bytes }
    }

    /// The line of a series that has only a name and the labels of its target.
    pub(super) fn of_name(job: &Job, target: &Target, name: &str) -> Self {
        let (mut own, mut key) = (Vec::new(), Vec::new());
        put_bytes(&mut own, NAME.as_bytes());
        put_bytes(&mut own, name.as_bytes());
        merge(&own, target.labels.as_bytes(), &mut key);
        Self::of_key(job, target, &key)
    }

    pub(super) fn seen_as(self, digest: u64, is_tracked: bool) -> Self {
        Self { digest, is_tracked, ..self }
    }

    pub(super) fn is_kept(&self) -> bool {
        self.own.is_some()
    }

    /// The canonical labels of the series.
    #[inline]
    pub(super) fn key<'a>(&'a self, target: &Labels, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let own = self.own.as_deref().unwrap_or_default();
        if self.is_whole {
            return own;
        }
        buffer.clear();
        merge(own, target.as_bytes(), buffer);
        buffer
    }
}

/// Appends the pairs of two canonical label sets in their order. `own` has the value of a name that both have.
#[inline]
fn merge(mut own: &[u8], mut target: &[u8], out: &mut Vec<u8>) {
    while let (Some((our_name, our_len)), Some((their_name, their_len))) = (first_pair(own), first_pair(target)) {
        let order = our_name.cmp(their_name);
        out.extend_from_slice(if order.is_le() { &own[..our_len] } else { &target[..their_len] });
        own = &own[if order.is_le() { our_len } else { 0 }..];
        target = &target[if order.is_ge() { their_len } else { 0 }..];
    }
    out.extend_from_slice(own);
    out.extend_from_slice(target);
}

/// The name of the first pair of canonical labels, and the bytes of the pair.
#[inline]
fn first_pair(labels: &[u8]) -> Option<(&[u8], usize)> {
    let (name, value) = LabelBytesIter::over(labels).next()?;
    let encoded = |text: &[u8]| text.len() + text.len().max(1).ilog2() as usize / 7 + 1;
    Some((name, encoded(name) + encoded(value)))
}

/// Makes the canonical labels of series from the labels on a page.
#[derive(Default)]
pub(super) struct Namer {
    builder: LabelsBuilder,
    key: Vec<u8>,
}

impl Namer {
    /// `None` if a rule drops the series. The series gets no label of its target that has a name in `kept_empty`.
    pub(super) fn key<'a>(
        &mut self,
        (job, target): (&Job, &'a Target),
        mut labels: LabelPairs<'a>,
        kept_empty: &[Cow<'_, str>],
    ) -> Result<Option<&[u8]>, Failure> {
        add_target_labels(&mut labels, &target.labels, job.config.honor_labels, kept_empty);
        if !relabel(&job.config.metric_relabel_configs, &mut labels) || labels.iter().next().is_none() {
            return Ok(None);
        }
        self.builder.clear();
        self.key.clear();
        labels.iter().for_each(|(name, value)| self.builder.push(name, value));
        if let Err(twice) = self.builder.encode_into(&mut self.key) {
            return Err(Failure::Other(format!("label name {} is not unique: invalid sample", quote(&twice.name))));
        }
        let metric = labels.get(NAME);
        if metric.is_empty() {
            return Err(Failure::Other("missing metric name (__name__ label)".to_owned()));
        }
        let scheme = job.config.metric_name_validation_scheme.unwrap_or_default();
        let is_metric = scheme == NameScheme::Utf8 || scheme.is_label(&metric.replace(':', "_"));
        if !is_metric || !labels.iter().all(|(name, _)| scheme.is_label(name)) {
            let name = |name: &str| if NameScheme::Legacy.is_label(name) { name.to_owned() } else { quote(name) };
            let pairs: Vec<String> =
                LabelsIter::over(&self.key).map(|(n, value)| format!("{}={}", name(n), quote(value))).collect();
            return Err(Failure::Other(format!("invalid metric name or label names: {{{:.1000}}}", pairs.join(", "))));
        }
        let config = &job.config;
        let limits = [config.label_limit, config.label_name_length_limit, config.label_value_length_limit];
        over_limit(&self.key, metric, limits).map_or(Ok(Some(&self.key)), |text| Err(Failure::LabelLimit(text)))
    }
}

/// A label of the page that clashes with one of the target wins with `honor_labels`, and is renamed otherwise.
fn add_target_labels<'a>(labels: &mut LabelPairs<'a>, target: &'a Labels, honors: bool, kept_empty: &[Cow<'_, str>]) {
    let mut clashes = Vec::new();
    for (name, value) in target.iter() {
        match labels.get(name) {
            "" if kept_empty.iter().any(|empty| empty == name) => {}
            "" => labels.push(name, value),
            _ if honors => {}
            of_page => {
                clashes.push((name, of_page.to_owned()));
                labels.set(name, value.to_owned());
            }
        }
    }
    clashes.sort_by_key(|(name, _)| name.len());
    for (name, value) in clashes {
        let mut name = format!("exported_{name}");
        while !labels.get(&name).is_empty() {
            name.insert_str(0, "exported_");
        }
        labels.push(name, value);
    }
}

/// Prometheus' text for the first limit that labels exceed: that of their number, of a name's bytes or of a value's.
fn over_limit(key: &[u8], metric: &str, [count_max, name_max, value_max]: [u64; 3]) -> Option<String> {
    let is_over = |len: usize, limit: u64| limit > 0 && len as u64 > limit;
    let count = LabelBytesIter::over(key).count();
    if is_over(count, count_max) {
        return Some(format!(
            "label_limit exceeded (metric: {metric:.50}, number of labels: {count}, limit: {count_max})"
        ));
    }
    let is_long = |(name, value): &(&str, &str)| is_over(name.len(), name_max) || is_over(value.len(), value_max);
    let (name, value) = LabelsIter::over(key).find(is_long)?;
    let about = format!("(metric: {metric:.50}, label name: {name:.50}");
    Some(if is_over(name.len(), name_max) {
        format!("label_name_length_limit exceeded {about}, length: {}, limit: {name_max})", name.len())
    } else {
        let shown = quote(&format!("{value:.50}"));
        format!(
            "label_value_length_limit exceeded {about}, value: {shown}, length: {}, limit: {value_max})",
            value.len()
        )
    })
}

/// The reason in the ledger if the store does not take a series. The rest of its page is stored.
pub(super) fn refusal(key: &[u8], policy: &Policy) -> Option<&'static str> {
    if key.len() > policy.series_bytes_max {
        return Some("series_too_large");
    }
    over_limit(key, "", policy.labels_max).map(|_| "label_limit")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::scrape::job::tests::job;
    use crate::scrape::target::tests::target;

    proptest! {
        #[test]
        fn a_line_gives_its_labels_back(
            labels in prop::collection::btree_map("a|job|instance|k|zone|zz", "j|host:80|z|x{127,129}", 0..6),
        ) {
            let job = job("");
            let (target, labels) = (target(&job, &[("zone", "z")]).unwrap(), Labels::from_pairs(labels).unwrap());
            let (line, mut buffer) = (Line::of_key(&job, &target, labels.as_bytes()), Vec::new());
            prop_assert_eq!(line.key(&target.labels, &mut buffer), labels.as_bytes());
        }
    }

    #[test]
    fn a_line_has_forty_bytes() {
        assert_eq!(size_of::<Line>(), 40);
    }
}
