//! Sprig's functions of times and durations.
use super::super::function::Clock;
use crate::go;
use crate::go::template::{Called, Duration, SECOND_NS, Time, Value, functions, text_of};

/// Units of `durationRound`, in seconds.
const UNITS: [(&str, u64); 6] =
    [("y", 365 * 86_400), ("mo", 30 * 86_400), ("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)];

functions! {
    /// Functions of times and durations.
    TimeFunction {
        InZone = "dateInZone" | "date_in_zone", [Text, Any, Text];
        Html = "htmlDate", [Any];
        HtmlInZone = "htmlDateInZone", [Any, Text];
        MustParse = "mustToDate", [Text, Text];
        Modify = "dateModify" | "date_modify", [Text, Time];
        MustModify = "mustDateModify" | "must_date_modify", [Text, Time];
        Ago = "ago", [Any];
        Duration = "duration", [Any];
        RoundDuration = "durationRound", [Any];
    }
}

impl TimeFunction {
    pub(crate) fn apply(self, arguments: &[Value], clock: &Clock<'_>) -> Called<Value> {
        let text = |at: usize| text_of(arguments, at);
        let time = |at: usize| clock.time_of(&arguments[at]);
        Ok(Value::Text(match self {
            Self::InZone => time(1).in_zone(clock.zone(text(2)?)).format(text(0)?),
            Self::Html => time(0).in_zone(clock.local.clone()).format("2006-01-02"),
            Self::HtmlInZone => time(0).in_zone(clock.zone(text(1)?)).format("2006-01-02"),
            Self::MustParse => {
                let (layout, text) = (text(0)?, text(1)?);
                let time = Time::parse(layout, text, clock.local);
                return time.map(Value::Time).ok_or_else(|| format!("parsing time {text:?} as {layout:?}"));
            }
            Self::Modify | Self::MustModify => {
                return match go::duration::value_ns(text(0)?) {
                    Err(error) if self == Self::MustModify => Err(error.to_string()),
                    ns => Ok(Value::Time(time(1).plus(Duration(ns.unwrap_or(0))))),
                };
            }
            Self::Ago => clock.now().minus(&time(0)).rounded(Duration(SECOND_NS)).to_string(),
            Self::Duration => {
                let seconds: i64 = arguments[0].shown().parse().unwrap_or(0);
                Duration(seconds.wrapping_mul(SECOND_NS)).to_string()
            }
            Self::RoundDuration => in_largest_unit(match &arguments[0] {
                Value::Text(text) => go::duration::value_ns(text).unwrap_or(0),
                Value::Time(time) => clock.now().minus(time).0,
                Value::Int(ns) => *ns,
                _ => 0,
            }),
        }))
    }
}

/// The duration without its sign, in the largest unit that is shorter than it.
fn in_largest_unit(ns: i64) -> String {
    let ns = ns.unsigned_abs();
    let mut units = UNITS.iter().map(|(name, seconds)| (name, seconds * SECOND_NS.unsigned_abs()));
    units
        .find(|(_, unit_ns)| ns > *unit_ns)
        .map_or_else(|| "0s".to_owned(), |(name, unit_ns)| format!("{}{name}", ns / unit_ns))
}
