//! Zones: UTC, offsets, and those of the time zone database that the binary brings along.
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// Rules by which clocks differ from UTC.
#[derive(Clone, Debug)]
pub struct Zone(Option<Arc<Rules>>);

#[derive(Debug)]
enum Rules {
    Named(TimeZone),
    /// An offset that a text had, maybe with a name.
    Fixed {
        offset_s: i64,
        name: String,
    },
}

impl Zone {
    pub const UTC: Self = Self(None);

    /// A zone of the database, such as `Europe/Berlin`. The empty name is UTC.
    pub fn named(name: &str) -> Option<Self> {
        if matches!(name, "" | "UTC") {
            return Some(Self::UTC);
        }
        let zone = TimeZoneDatabase::bundled().get(name).ok()?;
        Some(Self(Some(Arc::new(Rules::Named(zone)))))
    }

    /// The same, and `local` for the name `Local`.
    pub fn named_or_local(name: &str, local: &Self) -> Option<Self> {
        if name == "Local" { Some(local.clone()) } else { Self::named(name) }
    }

    /// The local zone of a machine, from the bytes of a file such as `/etc/localtime`.
    pub fn from_file(bytes: &[u8]) -> Option<Self> {
        let zone = TimeZone::tzif("Local", bytes).ok()?;
        Some(Self(Some(Arc::new(Rules::Named(zone)))))
    }

    /// Clocks that always differ by `offset_s`. The name may be empty.
    pub(super) fn fixed(offset_s: i64, name: &str) -> Self {
        if offset_s == 0 && matches!(name, "" | "UTC") {
            return Self::UTC;
        }
        Self(Some(Arc::new(Rules::Fixed { offset_s, name: name.to_owned() })))
    }

    /// Seconds by which the zone's clocks are ahead of UTC at a Unix time.
    pub(super) fn offset_s(&self, unix_s: i64) -> i64 {
        match self.0.as_deref() {
            None => 0,
            Some(Rules::Fixed { offset_s, .. }) => *offset_s,
            Some(Rules::Named(zone)) => {
                Timestamp::from_second(unix_s).map_or(0, |time| i64::from(zone.to_offset(time).seconds()))
            }
        }
    }

    /// Short name of the zone at a Unix time, such as `CET`. Empty if it has only an offset.
    pub(super) fn short_name(&self, unix_s: i64) -> String {
        match self.0.as_deref() {
            None => "UTC".to_owned(),
            Some(Rules::Fixed { name, .. }) => name.clone(),
            Some(Rules::Named(zone)) => Timestamp::from_second(unix_s)
                .map_or_else(|_| String::new(), |time| zone.to_offset_info(time).abbreviation().to_owned()),
        }
    }

    /// The offset that a short name such as `CET` has in this zone around a Unix time, be it summer or winter.
    pub(super) fn offset_of_name_s(&self, name: &str, unix_s: i64) -> Option<i64> {
        let Some(Rules::Named(zone)) = self.0.as_deref() else { return None };
        let time = Timestamp::from_second(unix_s).ok()?;
        let current = zone.to_offset_info(time);
        let offset = if current.abbreviation() == name {
            current.offset()
        } else {
            let mut changes = zone.preceding(time).take(2).chain(zone.following(time).take(2));
            changes.find(|change| change.abbreviation() == name)?.offset()
        };
        Some(i64::from(offset.seconds()))
    }

    /// Name of the zone as a whole, such as `Europe/Berlin`.
    pub(in super::super) fn name(&self) -> &str {
        match self.0.as_deref() {
            None => "UTC",
            Some(Rules::Fixed { name, .. }) => name,
            Some(Rules::Named(zone)) => zone.iana_name().unwrap_or_default(),
        }
    }

    pub(super) fn is_summer_time(&self, unix_s: i64) -> bool {
        match self.0.as_deref() {
            Some(Rules::Named(zone)) => {
                Timestamp::from_second(unix_s).is_ok_and(|time| zone.to_offset_info(time).dst().is_dst())
            }
            _ => false,
        }
    }
}
