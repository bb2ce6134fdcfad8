//! Times read by layouts.
use super::layout::{Part, part};
use super::{DAY_S, MONTHS, Time, WEEKDAYS, Zone, days_of};
use crate::go::calendar::civil;

/// A layout of Go with the zones that it reads times in.
#[derive(Clone, Debug)]
pub struct TimeLayout {
    layout: String,
    /// Zone of times that name none.
    zone: Zone,
    /// Zone that gives short names such as `CET` their offsets.
    names: Zone,
    has_year: bool,
}

impl TimeLayout {
    /// Without a `location`, times are in UTC, and short names are those of the `local` zone, as for Go's `time.Parse`.
    pub fn new(layout: &str, location: Option<&Zone>, local: &Zone) -> Self {
        let zone = location.cloned().unwrap_or(Zone::UTC);
        let names = location.unwrap_or(local).clone();
        // Both forms of the year end in these digits, and no other part has them.
        Self { layout: layout.to_owned(), zone, names, has_year: layout.contains("06") }
    }

    /// Unix ns of a text; `None` if it does not fit the layout, or 64 bits.
    ///
    /// A time without a year is in the year of `now_ns`, or in its neighbour around New Year.
    pub fn read_ns(&self, text: &str, now_ns: i64) -> Option<i64> {
        let read = |year: i64| Time::parse_in_year(&self.layout, text, &self.zone, &self.names, year);
        let time = if self.has_year {
            read(0)?
        } else {
            let now = civil(now_ns.div_euclid(1_000_000_000));
            let time = read(now.year)?;
            match (now.month, time.civil().month) {
                (1, 12) => read(now.year - 1)?,
                (12, 1) => read(now.year + 1)?,
                _ => time,
            }
        };
        i64::try_from(time.ns()).ok()
    }
}

impl Time {
    /// Reads a text by a layout; `None` if it does not fit. Without an offset, the clock of `zone` shows the time.
    pub(crate) fn parse(layout: &str, text: &str, zone: &Zone) -> Option<Self> {
        Self::parse_in_year(layout, text, zone, zone, 0)
    }

    /// The same with the zone of short names, and with the year of a text that names none.
    fn parse_in_year(layout: &str, text: &str, zone: &Zone, names: &Zone, year: i64) -> Option<Self> {
        let mut read = Read {
            text,
            year,
            month: 1,
            day: 1,
            seconds: 0,
            ns: 0,
            hour: 0,
            noon: None,
            offset_s: None,
            zone_name: "",
        };
        let mut rest = layout;
        while let Some(c) = rest.chars().next() {
            match part(rest) {
                Some((found, len)) => {
                    read.part(found)?;
                    rest = &rest[len..];
                    // A fraction may follow the seconds although the layout has none.
                    if matches!(found, Part::Second(_))
                        && read.has_fraction()
                        && !matches!(part(rest), Some((Part::Fraction(..), _)))
                    {
                        read.fraction(None)?;
                    }
                }
                // Blanks stand for any number of blanks.
                None if c == ' ' && read.text.starts_with(' ') => {
                    read.text = read.text.trim_start_matches(' ');
                    rest = rest.trim_start_matches(' ');
                }
                None => {
                    read.text = read.text.strip_prefix(c)?;
                    rest = &rest[c.len_utf8()..];
                }
            }
        }
        read.finish(zone, names)
    }
}

/// A text that is being read.
struct Read<'t> {
    text: &'t str,
    year: i64,
    month: i64,
    day: i64,
    /// Digits of minutes and seconds.
    seconds: i64,
    ns: i64,
    hour: i64,
    /// Whether `PM` was read, or `AM`.
    noon: Option<bool>,
    offset_s: Option<i64>,
    /// Short name of a zone, such as `CET`.
    zone_name: &'t str,
}

impl<'t> Read<'t> {
    /// A number of `min` to `max` digits.
    fn number(&mut self, min: usize, max: usize) -> Option<i64> {
        let digits = self.text.bytes().take(max).take_while(u8::is_ascii_digit).count();
        let (number, rest) = self.text.split_at(digits);
        self.text = rest;
        if digits < min { None } else { number.parse().ok() }
    }

    /// Position of the name that the text begins with, or of its first three letters.
    fn name(&mut self, names: &[&str], whole: bool) -> Option<i64> {
        let shown = |name: &str| if whole { name.to_owned() } else { name[..3].to_owned() };
        let begins = |name: &str| self.text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
        let at = names.iter().position(|name| begins(&shown(name)))?;
        self.text = &self.text[shown(names[at]).len()..];
        Some(at as i64)
    }

    fn has_fraction(&self) -> bool {
        matches!(self.text.as_bytes(), [b'.' | b',', b'0'..=b'9', ..])
    }

    /// A fraction of `exact` digits, or of all that are there.
    fn fraction(&mut self, exact: Option<usize>) -> Option<()> {
        let digits = self.text.strip_prefix(['.', ','])?;
        let found = digits.bytes().take_while(u8::is_ascii_digit).count();
        let count = Some(exact.unwrap_or(found)).filter(|count| *count <= found)?;
        let nine = digits.bytes().take(count).chain(std::iter::repeat(b'0')).take(9);
        self.ns = nine.fold(0, |ns, digit| ns * 10 + i64::from(digit - b'0'));
        self.text = &digits[count..];
        Some(())
    }

    fn part(&mut self, part: Part) -> Option<()> {
        match part {
            Part::Year => self.year = self.number(4, 4)?,
            Part::YearOfTwoDigits => {
                let year = self.number(2, 2)?;
                self.year = year + if year >= 69 { 1900 } else { 2000 };
            }
            Part::Month(digits) => self.month = self.number(digits, 2)?,
            Part::MonthName => self.month = self.name(&MONTHS, true)? + 1,
            Part::MonthNameOfThree => self.month = self.name(&MONTHS, false)? + 1,
            Part::Day(digits) => self.day = self.number(digits, 2)?,
            Part::DayWithBlank => {
                self.text = self.text.trim_start_matches(' ');
                self.day = self.number(1, 2)?;
            }
            Part::DayOfYear(has_blanks) => {
                let blanks = self.text.bytes().take_while(|b| has_blanks && *b == b' ').count().min(2);
                self.text = &self.text[blanks..];
                self.month = 1;
                self.day = self.number(3 - blanks, 3 - blanks)?;
            }
            Part::Weekday => drop(self.name(&WEEKDAYS, true)?),
            Part::WeekdayOfThree => drop(self.name(&WEEKDAYS, false)?),
            Part::Hour => self.hour = self.number(1, 2).filter(|hour| *hour < 24)?,
            Part::HourOfTwelve(digits) => self.hour = self.number(digits, 2).filter(|hour| *hour <= 12)?,
            Part::Minute(digits) => self.seconds += 60 * self.number(digits, 2).filter(|minute| *minute < 60)?,
            Part::Second(digits) => self.seconds += self.number(digits, 2).filter(|second| *second < 60)?,
            Part::Fraction(_, true) if !self.has_fraction() => {}
            Part::Fraction(digits, trims) => self.fraction((!trims).then_some(digits))?,
            Part::Noon(_) => self.noon = Some(self.name(&["AM", "PM"], true)? == 1),
            Part::Zone(zone) => self.zone(zone)?,
            Part::ZoneName => (self.zone_name, self.text) = self.text.split_at(zone_name_len(self.text)?),
        }
        Some(())
    }

    /// `Z`, `+0100` or `+01:00`, as long as the layout's.
    fn zone(&mut self, zone: &str) -> Option<()> {
        if let (true, Some(rest)) = (zone.starts_with('Z'), self.text.strip_prefix('Z')) {
            (self.text, self.offset_s) = (rest, Some(0));
            return Some(());
        }
        let (offset, rest) = (self.text.get(..zone.len())?, self.text.get(zone.len()..)?);
        let sign = match offset.chars().next()? {
            '+' => 1,
            '-' => -1,
            _ => return None,
        };
        let digits: String = offset[1..].chars().filter(|c| *c != ':').collect();
        let part = |from: usize| digits.get(from..from + 2).map_or(Some(0), |two| two.parse::<i64>().ok());
        self.offset_s = Some(sign * (part(0)? * 3600 + part(2)? * 60 + part(4)?));
        self.text = rest;
        Some(())
    }

    fn finish(mut self, zone: &Zone, names: &Zone) -> Option<Time> {
        match self.noon {
            Some(true) if self.hour < 12 => self.hour += 12,
            Some(false) if self.hour == 12 => self.hour = 0,
            _ => {}
        }
        if !self.text.is_empty() || !(1..=12).contains(&self.month) {
            return None;
        }
        let days = days_of(self.year, self.month, self.day);
        // A day that the month does not have would be one of the next month.
        if self.day < 1 || (self.day <= 31 && civil(days * DAY_S).day != self.day) {
            return None;
        }
        let shown_s = days * DAY_S + self.hour * 3600 + self.seconds;
        let ns = u32::try_from(self.ns).ok()?;
        Some(match self.offset_s {
            // An offset that the zone has at that time is the zone's.
            Some(offset_s) if zone.offset_s(shown_s - offset_s) == offset_s => {
                Time::new(shown_s - offset_s, ns, zone.clone())
            }
            Some(offset_s) => Time::new(shown_s - offset_s, ns, Zone::fixed(offset_s, self.zone_name)),
            None if self.zone_name.is_empty() => Time::from_civil(shown_s, ns, zone.clone()),
            None => match names.offset_of_name_s(self.zone_name, shown_s) {
                Some(offset_s) => Time::new(shown_s - offset_s, ns, names.clone()),
                // Go takes the clock of another zone for one of UTC, even for `+03`. It only shows `GMT+3` with its offset.
                None => {
                    let hours = self.zone_name.strip_prefix("GMT").and_then(|hours| hours.parse::<i64>().ok());
                    Time::new(shown_s, ns, Zone::fixed(hours.unwrap_or(0) * 3600, self.zone_name))
                }
            },
        })
    }
}

/// Length of the short name of a zone at the start of a text: `CET`, `+03` or `GMT+3`.
fn zone_name_len(text: &str) -> Option<usize> {
    let hours_len = |text: &str| {
        let unsigned = text.strip_prefix(['+', '-'])?;
        let digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
        unsigned[..digits].parse::<u8>().ok().filter(|hours| *hours <= 23).map(|_| 1 + digits)
    };
    match text.bytes().take_while(u8::is_ascii_alphabetic).count() {
        0 => hours_len(text),
        3 if text.starts_with("GMT") => Some(3 + hours_len(&text[3..]).unwrap_or(0)),
        letters @ 3..=5 => Some(letters),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layouts_read() {
        for (layout, text, expected) in [
            ("2006-01-02", "2021-11-02", Some("2021-11-02 00:00:00 +0000 UTC")),
            ("2006-01-02T15:04:05Z07:00", "2021-11-02T01:30:00+02:00", Some("2021-11-02 01:30:00 +0200 +0200")),
            ("2006-01-02T15:04:05Z07:00", "2021-11-02T01:30:00Z", Some("2021-11-02 01:30:00 +0000 UTC")),
            ("2006-01-02 15:04:05", "2021-11-02 01:30:00.25", Some("2021-11-02 01:30:00.25 +0000 UTC")),
            ("02/Jan/2006:15:04:05 -0700", "10/Oct/2000:13:55:36 -0700", Some("2000-10-10 13:55:36 -0700 -0700")),
            ("3:04 PM Jan 2 2006", "12:05 AM Feb 3 2024", Some("2024-02-03 00:05:00 +0000 UTC")),
            ("2006-01-02 MST", "2024-02-03 PST", Some("2024-02-03 00:00:00 +0000 PST")),
            ("2006-01-02 15:04:05", "2021-11-02  1:30:00,25", Some("2021-11-02 01:30:00.25 +0000 UTC")),
            ("2006-01-02 15:04:05.000", "2021-11-02 01:30:00.5", None),
            ("2006-01-02 15:04 MST", "2024-02-03 09:00 +03", Some("2024-02-03 09:00:00 +0000 +03")),
            ("2006-01-02 15:04 -0700 MST", "2024-02-03 09:00 -0300 -03", Some("2024-02-03 09:00:00 -0300 -03")),
            ("2006-01-02 15:04 MST", "2024-02-03 09:00 GMT+3", Some("2024-02-03 12:00:00 +0300 GMT+3")),
            ("2006-01-02 MST", "2024-02-03 +24", None),
            ("2006-01-02", "2021-02-30", None),
            ("2006-01-02", "2021-11-02x", None),
            ("2006-01-02", "", None),
        ] {
            assert_eq!(Time::parse(layout, text, &Zone::UTC).map(|t| t.to_string()).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn clocks_of_zones_are_read() {
        let berlin = Zone::named("Europe/Berlin").unwrap();
        for (text, expected) in [
            ("2024-01-01 12:00", "2024-01-01 12:00:00 +0100 CET"),
            ("2024-07-01 12:00", "2024-07-01 12:00:00 +0200 CEST"),
            ("2024-03-31 01:59", "2024-03-31 01:59:00 +0100 CET"),
            ("2024-03-31 03:00", "2024-03-31 03:00:00 +0200 CEST"),
        ] {
            assert_eq!(Time::parse("2006-01-02 15:04", text, &berlin).unwrap().to_string(), expected);
        }
        let read = Time::parse("2006-01-02 MST", "2024-07-01 CEST", &berlin).unwrap();
        assert_eq!(read.format("15:04 -07"), "00:00 +02");
        // The name decides in the hour that comes twice, and in the wrong season.
        for (text, expected) in
            [("2024-10-27 02:30 CEST", "00:30"), ("2024-10-27 02:30 CET", "01:30"), ("2024-07-01 12:00 CET", "11:00")]
        {
            let read = Time::parse("2006-01-02 15:04 MST", text, &berlin).unwrap();
            assert_eq!(read.in_zone(Zone::UTC).format("15:04"), expected, "{text}");
        }
    }
}
