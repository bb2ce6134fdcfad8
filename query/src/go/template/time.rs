//! Times in their zones.
mod layout;
mod read;
mod zone;

use std::cmp::Ordering;
use std::fmt;

pub use self::read::TimeLayout;
pub use self::zone::Zone;
use super::duration::{Duration, SECOND_NS};
use crate::go::calendar::{Civil, civil};

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

const DAY_S: i64 = 86_400;
/// Start of the year 1, which is Go's time without a value.
const YEAR_ONE_S: i64 = -62_135_596_800;
/// Largest distance from 1970: about 290,000 years, beyond all that users write. Arithmetic stops there.
const SECONDS_MAX: i64 = 1 << 43;

/// A point in time and the zone that shows it.
#[derive(Clone, Debug)]
pub(crate) struct Time {
    /// Since 1970.
    seconds: i64,
    /// Added to `seconds`; less than a second.
    nanoseconds: u32,
    zone: Zone,
}

impl PartialEq for Time {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Time {}

impl PartialOrd for Time {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Zones do not matter for the order.
impl Ord for Time {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.seconds, self.nanoseconds).cmp(&(other.seconds, other.nanoseconds))
    }
}

/// Days since 1970 of a date.
fn days_of(year: i64, month: i64, day: i64) -> i64 {
    let year = year - i64::from(month <= 2);
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let day_of_year = (153 * (if month > 2 { month - 3 } else { month + 9 }) + 2) / 5 + day - 1;
    era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - 719_468
}

impl Time {
    /// Go's time without a value.
    pub(crate) const ZERO: Self = Self { seconds: YEAR_ONE_S, nanoseconds: 0, zone: Zone::UTC };

    /// A time in UTC from nanoseconds since 1970. A time without a date is in the year 0, which is beyond 64 bits.
    pub(crate) fn from_ns(ns: i128) -> Self {
        let second_ns = i128::from(SECOND_NS);
        let seconds =
            i64::try_from(ns.div_euclid(second_ns)).unwrap_or(if ns < 0 { -SECONDS_MAX } else { SECONDS_MAX });
        Self::new(seconds, ns.rem_euclid(second_ns) as u32, Zone::UTC)
    }

    fn new(seconds: i64, nanoseconds: u32, zone: Zone) -> Self {
        Self { seconds: seconds.clamp(-SECONDS_MAX, SECONDS_MAX), nanoseconds, zone }
    }

    /// Nanoseconds since 1970.
    pub(crate) fn ns(&self) -> i128 {
        i128::from(self.seconds) * i128::from(SECOND_NS) + i128::from(self.nanoseconds)
    }

    /// Units since 1970. A count beyond 64 bits wraps around, as in Go.
    pub(crate) fn unix(&self, unit_ns: i128) -> i64 {
        self.ns().div_euclid(unit_ns) as i64
    }

    /// The call that makes the time in Go, as `%#v` prints it.
    pub(super) fn go_syntax(&self) -> String {
        let zone = match self.zone.name() {
            name @ ("UTC" | "Local") => format!("time.{name}"),
            name => format!("time.Location({name:?})"),
        };
        let Civil { year, month, day, second_of_day, .. } = self.civil();
        let month = MONTHS[month as usize - 1];
        let (hour, minute, second) = (second_of_day / 3600, second_of_day / 60 % 60, second_of_day % 60);
        format!("time.Date({year}, time.{month}, {day}, {hour}, {minute}, {second}, {}, {zone})", self.nanoseconds)
    }

    pub(super) fn nanosecond(&self) -> u32 {
        self.nanoseconds
    }

    pub(super) fn zone(&self) -> &Zone {
        &self.zone
    }

    /// The same time as another zone shows it.
    pub(crate) fn in_zone(self, zone: Zone) -> Self {
        Self { zone, ..self }
    }

    pub(crate) fn plus(&self, duration: Duration) -> Self {
        Self::from_ns(self.ns() + i128::from(duration.0)).in_zone(self.zone.clone())
    }

    /// Distance from an earlier time, as far as a duration can hold it.
    pub(crate) fn minus(&self, earlier: &Self) -> Duration {
        let ns = self.ns() - earlier.ns();
        Duration(i64::try_from(ns).unwrap_or(if ns < 0 { i64::MIN } else { i64::MAX }))
    }

    /// The time with years, months and days added to its date. Dates that a month does not have run into the next.
    pub(super) fn plus_date(&self, years: i64, months: i64, days: i64) -> Self {
        let date = self.civil();
        let bounded = |count: i64| count.clamp(-SECONDS_MAX / DAY_S, SECONDS_MAX / DAY_S);
        let month = date.month - 1 + bounded(months);
        let year = date.year + bounded(years) + month.div_euclid(12);
        let day = days_of(year, month.rem_euclid(12) + 1, 1) + date.day - 1 + bounded(days);
        Self::from_civil(day * DAY_S + date.second_of_day, self.nanoseconds, self.zone.clone())
    }

    /// The time at which the clock of the zone shows these seconds since 1970.
    fn from_civil(shown_s: i64, nanoseconds: u32, zone: Zone) -> Self {
        // An offset changes at some time of UTC, so the first guess may be one of the other side.
        let guess = shown_s - zone.offset_s(shown_s);
        let seconds = shown_s - zone.offset_s(guess);
        Self::new(seconds, nanoseconds, zone)
    }

    fn offset_s(&self) -> i64 {
        self.zone.offset_s(self.seconds)
    }

    /// Date and second of the day in the zone.
    pub(super) fn civil(&self) -> Civil {
        civil(self.seconds + self.offset_s())
    }

    /// Day of the week from Sunday, which is 0.
    pub(super) fn weekday(&self) -> i64 {
        (self.civil().days + 4).rem_euclid(7)
    }

    /// Day of the year from 1.
    pub(super) fn day_of_year(&self) -> i64 {
        let date = self.civil();
        date.days - days_of(date.year, 1, 1) + 1
    }

    pub(super) fn is_zero(&self) -> bool {
        self.seconds == YEAR_ONE_S && self.nanoseconds == 0
    }

    pub(super) fn is_summer_time(&self) -> bool {
        self.zone.is_summer_time(self.seconds)
    }

    /// The next multiple of `unit` since the year 1, towards the past. With `nearest`, the closer of both neighbours.
    pub(super) fn to_multiple(&self, unit: Duration, nearest: bool) -> Self {
        if unit.0 <= 0 {
            return self.clone();
        }
        let year_one_ns = i128::from(YEAR_ONE_S) * i128::from(SECOND_NS);
        let unit_ns = i128::from(unit.0);
        let rest = (self.ns() - year_one_ns).rem_euclid(unit_ns);
        let up = if nearest && rest * 2 >= unit_ns { unit_ns } else { 0 };
        Self::from_ns(self.ns() - rest + up).in_zone(self.zone.clone())
    }
}

/// Formats a time like Go: `2026-12-18 15:00:10.5 +0000 UTC`.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format("2006-01-02 15:04:05.999999999 -0700 MST"))
    }
}
