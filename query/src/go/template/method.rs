//! Methods of times, durations, months and days of the week.
use super::duration::{Duration, SECOND_NS};
use super::function::{Called, Kind};
use super::time::{Time, Zone};
use super::value::Value;

/// A method and what it is applied to.
pub(super) struct Method<'m> {
    value: &'m Value,
    name: &'m str,
    pub(super) parameters: &'static [Kind],
}

const TIME_METHODS: [(&str, &[Kind]); 31] = [
    ("Add", &[Kind::Duration]),
    ("AddDate", &[Kind::Int, Kind::Int, Kind::Int]),
    ("After", &[Kind::Time]),
    ("Before", &[Kind::Time]),
    ("Compare", &[Kind::Time]),
    ("Day", &[]),
    ("Equal", &[Kind::Time]),
    ("Format", &[Kind::Text]),
    ("GoString", &[]),
    ("Hour", &[]),
    ("In", &[Kind::Text]),
    ("IsDST", &[]),
    ("IsZero", &[]),
    ("Local", &[]),
    ("Location", &[]),
    ("Minute", &[]),
    ("Month", &[]),
    ("Nanosecond", &[]),
    ("Round", &[Kind::Duration]),
    ("Second", &[]),
    ("String", &[]),
    ("Sub", &[Kind::Time]),
    ("Truncate", &[Kind::Duration]),
    ("UTC", &[]),
    ("Unix", &[]),
    ("UnixMicro", &[]),
    ("UnixMilli", &[]),
    ("UnixNano", &[]),
    ("Weekday", &[]),
    ("Year", &[]),
    ("YearDay", &[]),
];

const DURATION_METHODS: [(&str, &[Kind]); 10] = [
    ("Abs", &[]),
    ("Hours", &[]),
    ("Microseconds", &[]),
    ("Milliseconds", &[]),
    ("Minutes", &[]),
    ("Nanoseconds", &[]),
    ("Round", &[Kind::Duration]),
    ("Seconds", &[]),
    ("String", &[]),
    ("Truncate", &[Kind::Duration]),
];

impl<'m> Method<'m> {
    /// The method of this name, if the value has one.
    pub(super) fn find(value: &'m Value, name: &'m str) -> Option<Self> {
        let methods: &[(&str, &'static [Kind])] = match value {
            Value::Time(_) => &TIME_METHODS,
            Value::Duration(_) => &DURATION_METHODS,
            Value::Month(_) | Value::Weekday(_) => &[("String", &[])],
            _ => return None,
        };
        let (_, parameters) = methods.iter().find(|(method, _)| *method == name)?;
        Some(Self { value, name, parameters })
    }

    /// Applies the method to arguments of the kinds that it takes. `local` is the zone of the name `Local`.
    pub(super) fn apply(&self, arguments: &[Value], local: &Zone) -> Called<Value> {
        match self.value {
            Value::Time(time) => of_time(time, self.name, arguments, local),
            Value::Duration(duration) => Ok(of_duration(*duration, self.name, arguments)),
            other => Ok(Value::Text(other.to_string())),
        }
    }
}

fn duration_of(arguments: &[Value]) -> Duration {
    Duration(arguments.first().and_then(Value::whole).unwrap_or(0))
}

fn of_time(time: &Time, name: &str, arguments: &[Value], local: &Zone) -> Called<Value> {
    if let Some(Value::Time(other)) = arguments.first() {
        return Ok(match name {
            "After" => Value::Bool(time > other),
            "Before" => Value::Bool(time < other),
            "Equal" => Value::Bool(time == other),
            "Compare" => Value::Int(time.cmp(other) as i64),
            _ => Value::Duration(time.minus(other)),
        });
    }
    let date = time.civil();
    let whole = |int: i64| Ok(Value::Int(int));
    let unix = |unit_ns: i128| whole(time.unix(unit_ns));
    let number = |at: usize| arguments.get(at).map_or(0, Value::to_int);
    let changed = match name {
        "Year" => return whole(date.year),
        "Month" => return Ok(Value::Month(date.month)),
        "Day" => return whole(date.day),
        "Hour" => return whole(date.second_of_day / 3600),
        "Minute" => return whole(date.second_of_day / 60 % 60),
        "Second" => return whole(date.second_of_day % 60),
        "Nanosecond" => return whole(i64::from(time.nanosecond())),
        "YearDay" => return whole(time.day_of_year()),
        "Weekday" => return Ok(Value::Weekday(time.weekday())),
        "Unix" => return unix(i128::from(SECOND_NS)),
        "UnixMilli" => return unix(1_000_000),
        "UnixMicro" => return unix(1_000),
        "UnixNano" => return unix(1),
        "IsDST" => return Ok(Value::Bool(time.is_summer_time())),
        "IsZero" => return Ok(Value::Bool(time.is_zero())),
        "Location" => return Ok(Value::Text(time.zone().name().to_owned())),
        "String" => return Ok(Value::Text(time.to_string())),
        "GoString" => return Ok(Value::Text(time.go_syntax())),
        "Format" => {
            let layout = arguments.first().map(Value::to_string).unwrap_or_default();
            return Ok(Value::Text(time.format(&layout)));
        }
        "UTC" => time.clone().in_zone(Zone::UTC),
        "Local" => time.clone().in_zone(local.clone()),
        "In" => {
            let name = arguments.first().map(Value::to_string).unwrap_or_default();
            let zone = Zone::named_or_local(&name, local).ok_or_else(|| format!("unknown time zone {name}"))?;
            time.clone().in_zone(zone)
        }
        "Add" => time.plus(duration_of(arguments)),
        "AddDate" => time.plus_date(number(0), number(1), number(2)),
        "Round" => time.to_multiple(duration_of(arguments), true),
        _ => time.to_multiple(duration_of(arguments), false),
    };
    Ok(Value::Time(changed))
}

fn of_duration(duration: Duration, name: &str, arguments: &[Value]) -> Value {
    match name {
        "Hours" => Value::Float(duration.seconds() / 3600.0),
        "Minutes" => Value::Float(duration.seconds() / 60.0),
        "Seconds" => Value::Float(duration.seconds()),
        "Milliseconds" => Value::Int(duration.0 / 1_000_000),
        "Microseconds" => Value::Int(duration.0 / 1_000),
        "Nanoseconds" => Value::Int(duration.0),
        "Abs" => Value::Duration(Duration(duration.0.saturating_abs())),
        "Round" => Value::Duration(duration.rounded(duration_of(arguments))),
        "Truncate" => Value::Duration(duration.truncated(duration_of(arguments))),
        _ => Value::Text(duration.to_string()),
    }
}
