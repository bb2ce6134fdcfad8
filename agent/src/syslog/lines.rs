//! The way from a message to the stages: its text, its time, and the labels `__syslog_*`.
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use trine_api::syslog::{Message, priority};
use trine_collect::relabel::{LabelPairs, Rule};

use super::config::SyslogConfig;
use crate::intake::labeller::Labeller;
use crate::intake::report::Report;
use crate::line::{Labels, Sink, now_ns};
use crate::stage::Session;

const SEVERITIES: [&str; 8] =
    ["emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug"];
/// Most parameters of structured data that become labels. Each new label is compared with all others.
const PARAMETERS_MAX: usize = 128;

/// The settings and the stages of a job.
pub(super) struct Lines {
    config: SyslogConfig,
    labeller: Labeller,
    pub(super) session: Session,
    labels: Labels,
}

impl Lines {
    pub(super) fn new(config: SyslogConfig, rules: Vec<Rule>, session: Session) -> Self {
        Self { labeller: Labeller::new(config.labels.clone(), rules), config, session, labels: Labels::new() }
    }

    /// Feeds a message without its framing. A message whose header cannot be read becomes a line as it is.
    pub(super) fn feed(&mut self, bytes: &[u8], from: &str, arrival_ns: i64, sink: &mut dyn Sink, report: &Report) {
        report.received(1);
        let limit = self.config.max_message_length;
        let (bytes, cut) = bytes.split_at_checked(limit).filter(|_| limit > 0).unwrap_or((bytes, &[]));
        if !cut.is_empty() {
            let detail = format_args!("a message of {from} was cut at max_message_length, {limit} bytes");
            report.lost("cut", 1, cut.len() as u64, detail);
        }
        let whole = String::from_utf8_lossy(bytes);
        let whole = whole.trim_end_matches(['\r', '\n', '\0']);
        let message = Message::parse(whole);
        let text = if self.config.use_rfc5424_message { whole } else { message.text };
        if text.is_empty() {
            return report.filtered("no_message");
        }
        let pairs = self.labeller.has_rules().then(|| pairs(whole, &message, from, self.config.label_structured_data));
        if !self.labeller.label(pairs.unwrap_or_default(), &mut self.labels) {
            return report.filtered("relabelled");
        }
        let own_time = || message.time_ns.or_else(|| old_time_ns(whole, arrival_ns));
        let time_ns = self.config.use_incoming_timestamp.then(own_time).flatten().unwrap_or(arrival_ns);
        self.session.feed_with(&self.labels, &[], text.as_bytes(), time_ns, now_ns(), sink);
    }
}

/// The labels of a message before the rules.
pub(super) fn pairs<'a>(whole: &str, message: &Message<'a>, from: &'a str, has_data: bool) -> LabelPairs<'a> {
    let mut pairs = LabelPairs::default();
    pairs.push("__syslog_connection_ip_address", from);
    if let Some((priority, _)) = priority(whole) {
        // Promtail has other names than a node for three facilities.
        let facility = match priority / 8 {
            13 => "security",
            14 => "console",
            15 => "solaris-cron",
            _ => message.facility,
        };
        pairs.push("__syslog_message_severity", SEVERITIES[priority % 8]);
        pairs.push("__syslog_message_facility", facility);
    }
    pairs.push("__syslog_message_hostname", message.host);
    pairs.push("__syslog_message_app_name", message.program);
    pairs.push("__syslog_message_proc_id", message.process_id);
    pairs.push("__syslog_message_msg_id", message.message_id);
    for (id, name, value) in message.data.iter().take(if has_data { PARAMETERS_MAX } else { 0 }) {
        let name = format!("__syslog_message_sd_{id}_{name}").replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        pairs.set(&name, value.to_string());
    }
    pairs
}

/// The time of a header of RFC 3164, which has neither year nor zone: in UTC, and in the year that is nearest.
pub(super) fn old_time_ns(whole: &str, now_ns: i64) -> Option<i64> {
    let mut words = priority(whole)?.1.split_ascii_whitespace();
    let (month, day, time) = (words.next()?, words.next()?, words.next()?);
    let year = Timestamp::from_nanosecond(now_ns.into()).ok()?.to_zoned_datetime(TimeZone::UTC).year();
    let in_year = |year: i16| {
        let time = DateTime::strptime("%Y %b %d %H:%M:%S%.f", format!("{year} {month} {day} {time}")).ok()?;
        i64::try_from(TimeZone::UTC.to_timestamp(time).ok()?.as_nanosecond()).ok()
    };
    (year - 1..=year + 1).filter_map(in_year).min_by_key(|time_ns| time_ns.abs_diff(now_ns))
}
