//! Go's layouts, which show how the time 2006-01-02 15:04:05 would look, and times printed by them.
use std::fmt::{self, Write};

use super::{MONTHS, Time, WEEKDAYS};
use crate::go::calendar::Civil;

/// A part of a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Year,
    YearOfTwoDigits,
    /// Digits at least; 0 for names.
    Month(usize),
    MonthName,
    MonthNameOfThree,
    Day(usize),
    /// Two characters, the first a blank if need be.
    DayWithBlank,
    /// With blanks instead of zeros if the flag is set.
    DayOfYear(bool),
    Weekday,
    WeekdayOfThree,
    Hour,
    HourOfTwelve(usize),
    Minute(usize),
    Second(usize),
    /// Digits behind a dot or comma, and whether zeros at the end go.
    Fraction(usize, bool),
    Noon(bool),
    /// An offset from UTC; with `Z`, UTC itself is `Z`.
    Zone(&'static str),
    ZoneName,
}

/// Layouts by the example that stands for them. Longer ones come before those that they begin with.
const PARTS: [(&str, Part); 37] = [
    ("2006", Part::Year),
    ("January", Part::MonthName),
    ("Jan", Part::MonthNameOfThree),
    ("Monday", Part::Weekday),
    ("Mon", Part::WeekdayOfThree),
    ("MST", Part::ZoneName),
    ("002", Part::DayOfYear(false)),
    ("__2", Part::DayOfYear(true)),
    ("01", Part::Month(2)),
    ("02", Part::Day(2)),
    ("03", Part::HourOfTwelve(2)),
    ("04", Part::Minute(2)),
    ("05", Part::Second(2)),
    ("06", Part::YearOfTwoDigits),
    ("15", Part::Hour),
    ("_2", Part::DayWithBlank),
    ("PM", Part::Noon(true)),
    ("pm", Part::Noon(false)),
    ("Z07:00:00", Part::Zone("Z07:00:00")),
    ("Z070000", Part::Zone("Z070000")),
    ("Z07:00", Part::Zone("Z07:00")),
    ("Z0700", Part::Zone("Z0700")),
    ("Z07", Part::Zone("Z07")),
    ("-07:00:00", Part::Zone("-07:00:00")),
    ("-070000", Part::Zone("-070000")),
    ("-07:00", Part::Zone("-07:00")),
    ("-0700", Part::Zone("-0700")),
    ("-07", Part::Zone("-07")),
    ("1", Part::Month(1)),
    ("2", Part::Day(1)),
    ("3", Part::HourOfTwelve(1)),
    ("4", Part::Minute(1)),
    ("5", Part::Second(1)),
    // Fractions of the common lengths are found by their first character, see `part`.
    (".0", Part::Fraction(0, false)),
    (".9", Part::Fraction(0, true)),
    (",0", Part::Fraction(0, false)),
    (",9", Part::Fraction(0, true)),
];

/// The part at the start of `layout` and its length.
pub(super) fn part(layout: &str) -> Option<(Part, usize)> {
    let (example, part) = PARTS.iter().find(|(example, _)| layout.starts_with(example))?;
    match part {
        Part::Fraction(_, trims) => {
            let digit = if *trims { '9' } else { '0' };
            let digits = layout[1..].chars().take_while(|c| *c == digit).count();
            let is_whole = !layout[1 + digits..].starts_with(|c: char| c.is_ascii_digit());
            is_whole.then_some((Part::Fraction(digits, *trims), 1 + digits))
        }
        // `Jan` begins no longer word.
        Part::MonthNameOfThree | Part::WeekdayOfThree => {
            let is_word = layout[3..].starts_with(|c: char| c.is_ascii_lowercase());
            (!is_word).then_some((*part, 3))
        }
        // `_2006` is an underscore and a year.
        Part::DayWithBlank if layout.starts_with("_2006") => None,
        part => Some((*part, example.len())),
    }
}

impl Time {
    pub(crate) fn format(&self, layout: &str) -> String {
        let mut out = String::with_capacity(layout.len());
        let date = self.civil();
        let mut rest = layout;
        while let Some(c) = rest.chars().next() {
            match part(rest) {
                Some((part, len)) => {
                    let written = self.push(part, &date, rest, &mut out);
                    debug_assert!(written.is_ok(), "a text takes everything");
                    rest = &rest[len..];
                }
                None => {
                    out.push(c);
                    rest = &rest[c.len_utf8()..];
                }
            }
        }
        out
    }

    fn push(&self, part: Part, date: &Civil, layout: &str, out: &mut String) -> fmt::Result {
        let (hour, minute, second) = (date.second_of_day / 3600, date.second_of_day / 60 % 60, date.second_of_day % 60);
        let month_name = MONTHS[date.month as usize - 1];
        let weekday = || WEEKDAYS[self.weekday() as usize];
        match part {
            Part::Year => write!(out, "{:04}", date.year),
            Part::YearOfTwoDigits => write!(out, "{:02}", date.year.rem_euclid(100)),
            Part::Month(digits) => write!(out, "{:0digits$}", date.month),
            Part::MonthName => out.write_str(month_name),
            Part::MonthNameOfThree => out.write_str(&month_name[..3]),
            Part::Day(digits) => write!(out, "{:0digits$}", date.day),
            Part::DayWithBlank => write!(out, "{:2}", date.day),
            Part::DayOfYear(false) => write!(out, "{:03}", self.day_of_year()),
            Part::DayOfYear(true) => write!(out, "{:3}", self.day_of_year()),
            Part::Weekday => out.write_str(weekday()),
            Part::WeekdayOfThree => out.write_str(&weekday()[..3]),
            Part::Hour => write!(out, "{hour:02}"),
            Part::HourOfTwelve(digits) => write!(out, "{:0digits$}", (hour + 11) % 12 + 1),
            Part::Minute(digits) => write!(out, "{minute:0digits$}"),
            Part::Second(digits) => write!(out, "{second:0digits$}"),
            Part::Fraction(digits, trims) => self.push_fraction(digits, trims, &layout[..1], out),
            Part::Noon(upper) => out.write_str(match (hour >= 12, upper) {
                (false, true) => "AM",
                (false, false) => "am",
                (true, true) => "PM",
                (true, false) => "pm",
            }),
            Part::Zone(zone) => self.push_offset(zone, out),
            Part::ZoneName => match self.zone.short_name(self.seconds).as_str() {
                "" => self.push_offset("-0700", out),
                name => out.write_str(name),
            },
        }
    }

    /// Writes the offset from UTC in the form of the layout's `zone`.
    fn push_offset(&self, zone: &str, out: &mut String) -> fmt::Result {
        let offset_s = self.offset_s();
        if offset_s == 0 && zone.starts_with('Z') {
            return out.write_char('Z');
        }
        let sign = if offset_s < 0 { '-' } else { '+' };
        let size = offset_s.abs();
        let colon = if zone.contains(':') { ":" } else { "" };
        write!(out, "{sign}{:02}", size / 3600)?;
        let digits = zone.bytes().filter(u8::is_ascii_digit).count();
        if digits >= 4 {
            write!(out, "{colon}{:02}", size / 60 % 60)?;
        }
        if digits >= 6 {
            write!(out, "{colon}{:02}", size % 60)?;
        }
        Ok(())
    }

    fn push_fraction(&self, digits: usize, trims: bool, separator: &str, out: &mut String) -> fmt::Result {
        let ns = format!("{:09}", self.nanoseconds);
        let shown = if digits <= 9 { ns[..digits].to_owned() } else { ns + &"0".repeat(digits - 9) };
        let shown = if trims { shown.trim_end_matches('0') } else { &shown };
        if shown.is_empty() { Ok(()) } else { write!(out, "{separator}{shown}") }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Zone;
    use super::*;

    #[test]
    fn layouts_print() {
        // 2023-11-14 22:13:20.0605 UTC, a Tuesday.
        let time = Time::from_ns(1_700_000_000_060_500_000);
        for (layout, expected) in [
            ("2006-01-02T15:04:05Z07:00", "2023-11-14T22:13:20Z"),
            ("Mon Jan _2 3:04:05.000 PM 06", "Tue Nov 14 10:13:20.060 PM 23"),
            ("Monday, 2 January 2006 at 15h", "Tuesday, 14 November 2023 at 22h"),
            ("1/2 002 05.999999 -0700 MST", "11/14 318 20.0605 +0000 UTC"),
            ("15:04:05,000000", "22:13:20,060500"),
            ("app_2006_01", "app_2023_11"),
            ("", ""),
        ] {
            assert_eq!(time.format(layout), expected, "{layout}");
        }
        assert_eq!(time.to_string(), "2023-11-14 22:13:20.0605 +0000 UTC");
        assert_eq!(Time::from_ns(-1).to_string(), "1969-12-31 23:59:59.999999999 +0000 UTC");
        assert_eq!(Time::from_ns(951_782_400_000_000_000).format("2006-01-02"), "2000-02-29");
    }

    #[test]
    fn zones_print() {
        let shown = |ns: i128, zone: &str| Time::from_ns(ns).in_zone(Zone::named(zone).unwrap()).to_string();
        assert_eq!(shown(1_700_000_000_000_000_000, "Europe/Berlin"), "2023-11-14 23:13:20 +0100 CET");
        assert_eq!(shown(1_690_000_000_000_000_000, "Europe/Berlin"), "2023-07-22 06:26:40 +0200 CEST");
        assert_eq!(shown(1_690_000_000_000_000_000, "Asia/Kolkata"), "2023-07-22 09:56:40 +0530 IST");
        assert!(Zone::named("Europe/Nowhere").is_none());
    }
}
