//! The stage `timestamp`.
use serde::Deserialize;
use trine_query::go::template::{TimeLayout, Zone};

use super::entry::Entry;
use super::error::Reason;
use super::options::required;
use super::registry::Trouble;
use super::step::{Context, Stage, Verdict};

const SECOND_NS: i64 = 1_000_000_000;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Config {
    source: Option<String>,
    format: Option<String>,
    fallback_formats: Vec<String>,
    location: Option<String>,
    action_on_failure: Option<String>,
}

#[derive(Debug)]
pub(super) struct Timestamp {
    source: String,
    formats: Vec<Format>,
    /// A line without a time follows the line before it by 1 ns. Otherwise it keeps the time of its reading.
    fudges: bool,
}

#[derive(Debug)]
enum Format {
    Rfc3339,
    /// Seconds, perhaps with a fraction.
    Unix,
    /// A whole number of units of so many ns.
    Count(i64),
    Layout(TimeLayout),
}

impl Timestamp {
    pub(super) fn new(config: &Config, local: &Zone) -> Result<Self, Reason> {
        let source = required("source", &config.source)?;
        let first = required("format", &config.format)?;
        let zone = |name: &str| {
            Zone::named_or_local(name, local)
                .ok_or_else(|| Reason::invalid("location", name, "a zone such as Europe/Berlin"))
        };
        let location = config.location.as_deref().map(zone).transpose()?;
        let names = [&first].into_iter().chain(&config.fallback_formats);
        let formats = names.map(|name| Format::new(name, location.as_ref(), local)).collect();
        let fudges = match config.action_on_failure.as_deref() {
            None | Some("fudge") => true,
            Some("skip") => false,
            Some(other) => return Err(Reason::invalid("action_on_failure", other, "fudge or skip")),
        };
        Ok(Self { source, formats, fudges })
    }
}

impl Stage for Timestamp {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let mut time_ns = entry.extracted.get(&self.source).and_then(|text| {
            let time_ns = self.formats.iter().find_map(|format| format.read(text, context.now_ns));
            if time_ns.is_none() {
                context.reporter.note(Trouble::UnreadableTime, &entry.labels, &text.escape_debug());
            }
            time_ns
        });
        if self.fudges {
            time_ns = context.memos.time_or_next(context.step, entry.labels.key(), time_ns);
        }
        entry.time_ns = time_ns.unwrap_or(entry.time_ns);
        Verdict::Keep
    }
}

impl Format {
    /// Formats with a name ignore the `location`, as in Promtail.
    fn new(name: &str, location: Option<&Zone>, local: &Zone) -> Self {
        let layout = match name {
            "RFC3339" | "RFC3339Nano" => return Self::Rfc3339,
            "Unix" => return Self::Unix,
            "UnixMs" => return Self::Count(1_000_000),
            "UnixUs" => return Self::Count(1_000),
            "UnixNs" => return Self::Count(1),
            "ANSIC" => "Mon Jan _2 15:04:05 2006",
            "UnixDate" => "Mon Jan _2 15:04:05 MST 2006",
            "RubyDate" => "Mon Jan 02 15:04:05 -0700 2006",
            "RFC822" => "02 Jan 06 15:04 MST",
            "RFC822Z" => "02 Jan 06 15:04 -0700",
            "RFC850" => "Monday, 02-Jan-06 15:04:05 MST",
            "RFC1123" => "Mon, 02 Jan 2006 15:04:05 MST",
            "RFC1123Z" => "Mon, 02 Jan 2006 15:04:05 -0700",
            _ => return Self::Layout(TimeLayout::new(name, location, local)),
        };
        Self::Layout(TimeLayout::new(layout, None, local))
    }

    fn read(&self, text: &str, now_ns: i64) -> Option<i64> {
        match self {
            Self::Rfc3339 => read_rfc3339(text.as_bytes()),
            Self::Unix => {
                let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
                let (fraction_ns, _) = read_fraction(fraction.as_bytes()).filter(|(_, rest)| rest.is_empty())?;
                let fraction_ns = if seconds.starts_with('-') { -fraction_ns } else { fraction_ns };
                seconds.parse::<i64>().ok()?.checked_mul(SECOND_NS)?.checked_add(fraction_ns)
            }
            Self::Count(unit_ns) => text.parse::<i64>().ok()?.checked_mul(*unit_ns),
            Self::Layout(layout) => layout.read_ns(text, now_ns),
        }
    }
}

/// Unix ns of `2026-01-02T15:04:05.123+01:00`. It takes no layout, because it runs for every line of a container.
pub(crate) fn read_rfc3339(text: &[u8]) -> Option<i64> {
    let (head, rest) = text.split_first_chunk::<19>()?;
    if [head[4], head[7], head[10], head[13], head[16]] != *b"--T::" {
        return None;
    }
    let field = |start: usize| two_digits(head[start], head[start + 1]);
    let year = i16::from(field(0)?) * 100 + i16::from(field(2)?);
    let shown = jiff::civil::DateTime::new(year, field(5)?, field(8)?, field(11)?, field(14)?, field(17)?, 0).ok()?;
    let (fraction_ns, rest) = match rest {
        [b'.' | b',', digits @ ..] => read_fraction(digits)?,
        _ => (0, rest),
    };
    let offset_s = match *rest {
        [b'Z'] => 0,
        [sign @ (b'+' | b'-'), hour_tens, hour, b':', minute_tens, minute] => {
            let hours = two_digits(hour_tens, hour).filter(|hours| *hours <= 24)?;
            let minutes = two_digits(minute_tens, minute).filter(|minutes| *minutes < 60)?;
            (i64::from(hours) * 3600 + i64::from(minutes) * 60) * if sign == b'-' { -1 } else { 1 }
        }
        _ => return None,
    };
    let seconds = jiff::tz::Offset::UTC.to_timestamp(shown).ok()?.as_second() - offset_s;
    seconds.checked_mul(SECOND_NS)?.checked_add(fraction_ns)
}

fn two_digits(tens: u8, ones: u8) -> Option<i8> {
    (tens.is_ascii_digit() && ones.is_ascii_digit()).then(|| ((tens - b'0') * 10 + ones - b'0') as i8)
}

/// The ns of the digits behind a point, and the text behind them.
fn read_fraction(text: &[u8]) -> Option<(i64, &[u8])> {
    let (digits, rest) = text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count());
    let digits = digits.get(..9).unwrap_or(digits);
    let value = digits.iter().fold(0, |value, digit| value * 10 + i64::from(digit - b'0'));
    (!digits.is_empty()).then(|| (value * 10i64.pow(9 - digits.len() as u32), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_zone_counts_as_location_and_for_short_names() {
        let tokyo = Zone::named("Asia/Tokyo").unwrap();
        for (settings, text, utc_hour) in [
            ("format: '2006-01-02 15:04:05', location: Local", "1970-01-02 09:00:00", 0),
            ("format: '2006-01-02 15:04:05'", "1970-01-02 09:00:00", 9),
            ("format: '2006-01-02 15:04:05 MST'", "1970-01-02 09:00:00 JST", 0),
            ("format: UnixDate, location: Europe/Berlin", "Fri Jan  2 09:00:00 JST 1970", 0),
            ("format: '2006-01-02 15:04:05 MST', location: UTC", "1970-01-02 09:00:00 JST", 9),
            ("format: '2006-01-02 15:04:05 MST'", "1970-01-02 09:00:00 +03", 9),
            ("format: '2006-01-02 15:04:05 MST', location: Asia/Riyadh", "1970-01-02 09:00:00 +03", 6),
            ("format: '2006-01-02 15:04:05 -07'", "1970-01-02 09:00:00 +03", 6),
        ] {
            let config = trine_query::go::yaml::read(&format!("{{source: t, {settings}}}")).unwrap();
            let read_ns = Timestamp::new(&config, &tokyo).unwrap().formats[0].read(text, 0);
            assert_eq!(read_ns, Some((24 + utc_hour) * 3600 * SECOND_NS), "{settings}: {text}");
        }
    }
}
