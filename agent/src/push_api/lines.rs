//! The way from the body of one request through the stages into batches.
use std::borrow::Cow;

use http::StatusCode;
use trine_api::ApiError;
use trine_api::loki::relay::{Entries, read_legacy_push, read_push};
use trine_api::request::relay::{self, Relayed};
use trine_collect::relabel::LabelPairs;

use crate::intake::batches::Batches;
use crate::intake::http::{Admitted, Gate};
use crate::intake::labeller::Labeller;
use crate::intake::report::Report;
use crate::line::{Labels, now_ns};
use crate::stage::{Pipeline, Session};

const TENANT: &str = "__tenant_id__";
/// Most labels of a stream. Rules compare each label with all others.
const LABELS_MAX: usize = 1024;

/// Form of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body {
    Push,
    LegacyPush,
    /// Lines with a line feed behind each.
    Raw,
}

/// The settings and the stages of a job.
pub(super) struct Job {
    pub(super) labeller: Labeller,
    pub(super) pipeline: Pipeline,
    pub(super) use_incoming_timestamp: bool,
}

/// A request whose lines are ready for the outboxes.
pub(super) struct Read {
    pub(super) batches: Batches,
    pub(super) relayed: Relayed,
    pub(super) lines: u64,
    pub(super) pause_until_ns: Option<i64>,
}

impl Job {
    /// Each request has a session of its own, because the stages must hold no line of a request that is answered.
    pub(super) fn read(
        &self,
        admitted: &mut Admitted,
        body: Body,
        gate: &Gate,
        report: &Report,
    ) -> Result<Read, ApiError> {
        let Admitted { request, tenant, .. } = admitted;
        let mut feeder = Feeder {
            job: self,
            report,
            tenant: tenant.as_deref(),
            session: self.pipeline.session(&Labels::new()),
            batches: Batches::new(&gate.outboxes),
            labels: Labels::new(),
            is_kept: false,
            is_too_large: false,
            bytes_max: gate.bytes_max / gate.outboxes.len().max(1),
            text_bytes: 0,
            lines: 0,
            now_ns: now_ns(),
        };
        let relayed = match body {
            Body::Push => read_push(request, &mut feeder)?,
            Body::LegacyPush => read_legacy_push(request, &mut feeder)?,
            Body::Raw => feeder.raw(&request.content()?),
        };
        let Feeder { mut session, mut batches, is_too_large, text_bytes, lines, .. } = feeder;
        if is_too_large {
            let text = format!(
                "the request has more than {LABELS_MAX} labels in a stream, or too many lines for the agent's memory"
            );
            return Err(ApiError::TooLarge(text + ": send it in smaller pieces"));
        }
        session.finish(&mut batches);
        // The texts are charged already, but times and labels may weigh more than they do.
        request.charge_copies(batches.bytes().saturating_sub(text_bytes))?;
        Ok(Read { batches, relayed, lines, pause_until_ns: session.pause_until_ns() })
    }
}

struct Feeder<'a> {
    job: &'a Job,
    report: &'a Report,
    tenant: Option<&'a str>,
    session: Session,
    batches: Batches,
    /// Labels of the last stream, and whether the rules keep it.
    labels: Labels,
    is_kept: bool,
    is_too_large: bool,
    /// Most bytes of a batch.
    bytes_max: usize,
    text_bytes: usize,
    lines: u64,
    now_ns: i64,
}

impl Feeder<'_> {
    fn raw(&mut self, body: &[u8]) -> Relayed {
        self.stream(Vec::new());
        for line in body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end).filter(|line| !line.is_empty()) {
            self.feed(None, line, &[]);
        }
        Relayed { answer: relay::empty(StatusCode::NO_CONTENT), refused: 0, reason: None }
    }

    fn feed(&mut self, time_ns: Option<i64>, text: &[u8], metadata: &[(String, String)]) {
        self.lines += 1;
        self.is_too_large |= self.batches.bytes() > self.bytes_max;
        if self.is_too_large {
            return;
        }
        if !self.is_kept {
            return self.report.filtered("relabelled");
        }
        self.text_bytes += text.len();
        // Lines without a time of their own keep their order.
        let time_ns = time_ns.unwrap_or(self.now_ns + self.lines as i64);
        self.session.feed_with(&self.labels, metadata, text, time_ns, self.now_ns, &mut self.batches);
    }
}

impl Entries for Feeder<'_> {
    fn stream(&mut self, labels: Vec<(String, String)>) {
        self.is_too_large |= labels.len() > LABELS_MAX;
        if !self.is_too_large {
            let mut pairs: LabelPairs<'_> = labels.into_iter().collect();
            // Only the header names the tenant, because a proxy in front of the agent checks only the header.
            pairs.set(TENANT, self.tenant.unwrap_or_default().to_owned());
            self.is_kept = self.job.labeller.label(pairs, &mut self.labels);
            // A rule such as `labelkeep` must not send the lines to another tenant.
            if let Some(tenant) = self.tenant {
                self.labels.entry(TENANT.to_owned()).or_insert_with(|| tenant.to_owned());
            }
        }
    }

    fn entry(&mut self, time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]) {
        let metadata: Vec<_> = metadata.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        self.feed((self.job.use_incoming_timestamp && time_ns != 0).then_some(time_ns), line.as_bytes(), &metadata);
    }
}

/// A receiver that forgets everything, for the fuzzer.
pub(super) struct Nowhere;

impl Entries for Nowhere {
    fn stream(&mut self, _: Vec<(String, String)>) {}

    fn entry(&mut self, _: i64, _: &str, _: &[(Cow<'_, str>, Cow<'_, str>)]) {}
}
