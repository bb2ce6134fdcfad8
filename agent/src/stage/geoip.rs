//! The stage `geoip`: labels for an IP address, from a database in MaxMind's format.
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::SystemTime;

use maxminddb::PathElement::{IndexFromEnd, Key};
use maxminddb::{MaxMindDbError, PathElement, Reader};
use serde::Deserialize;

use super::entry::Entry;
use super::error::Reason;
use super::options::required;
use super::pairs::LabelSet;
use super::registry::{Trouble, lock};
use super::step::{Context, Stage, Verdict};

type Database = Reader<Vec<u8>>;
/// Labels with the paths of their texts in a record.
type Texts = &'static [(&'static str, &'static [PathElement<'static>])];

const CITY: Texts = &[
    ("geoip_city_name", &[Key("city"), Key("names"), Key("en")]),
    ("geoip_country_name", &[Key("country"), Key("names"), Key("en")]),
    ("geoip_continent_name", &[Key("continent"), Key("names"), Key("en")]),
    ("geoip_continent_code", &[Key("continent"), Key("code")]),
    ("geoip_postal_code", &[Key("postal"), Key("code")]),
    ("geoip_timezone", &[Key("location"), Key("time_zone")]),
    // The last subdivision is the smallest.
    ("geoip_subdivision_name", &[Key("subdivisions"), IndexFromEnd(0), Key("names"), Key("en")]),
    ("geoip_subdivision_code", &[Key("subdivisions"), IndexFromEnd(0), Key("iso_code")]),
];
const ASN: Texts = &[("geoip_autonomous_system_organization", &[Key("autonomous_system_organization")])];

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Config {
    db: Option<String>,
    source: Option<String>,
    db_type: Option<String>,
}

pub(super) struct Geoip {
    database: Arc<Database>,
    source: String,
    has_cities: bool,
}

impl Geoip {
    pub(super) fn new(config: &Config) -> Result<Self, Reason> {
        let source = required("source", &config.source)?;
        let has_cities = match required("db_type", &config.db_type)?.as_str() {
            "city" => true,
            "asn" => false,
            other => return Err(Reason::invalid("db_type", other, "city or asn")),
        };
        let path = PathBuf::from(required("db", &config.db)?);
        let database = open(&path).map_err(|error| Reason::Database { path, source: Box::new(error) })?;
        Ok(Self { database, source, has_cities })
    }

    fn look_up(&self, address: IpAddr, labels: &mut LabelSet) -> Result<(), MaxMindDbError> {
        let record = self.database.lookup(address)?;
        for (name, path) in if self.has_cities { CITY } else { ASN } {
            if let Some(text) = record.decode_path::<&str>(path)?.filter(|text| !text.is_empty()) {
                labels.set(name, text);
            }
        }
        if self.has_cities {
            for (name, key) in [("geoip_location_latitude", "latitude"), ("geoip_location_longitude", "longitude")] {
                if let Some(degrees) = record.decode_path::<f64>(&[Key("location"), Key(key)])? {
                    labels.set(name, &degrees.to_string());
                }
            }
        } else if let Some(number) = record.decode_path::<u32>(&[Key("autonomous_system_number")])? {
            labels.set("geoip_autonomous_system_number", &number.to_string());
        }
        Ok(())
    }
}

impl Stage for Geoip {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        if let Some(address) = entry.extracted.get(&self.source).and_then(|text| text.parse::<IpAddr>().ok())
            && let Err(error) = self.look_up(address.to_canonical(), &mut entry.labels)
        {
            context.reporter.note(Trouble::Database, &entry.labels, &error);
        }
        Verdict::Keep
    }
}

impl fmt::Debug for Geoip {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Geoip").field("source", &self.source).finish_non_exhaustive()
    }
}

/// Reads a database, unless a stage has this state of the file already.
fn open(path: &Path) -> Result<Arc<Database>, MaxMindDbError> {
    type Version = (PathBuf, u64, SystemTime);
    // The list belongs to the process: a database of cities takes tens of MiB, which no job, lane or reload may double.
    static OPEN: Mutex<Vec<(Version, Weak<Database>)>> = Mutex::new(Vec::new());
    let file = std::fs::metadata(path)?;
    let version = (path.to_owned(), file.len(), file.modified()?);
    let mut open = lock(&OPEN);
    open.retain(|(_, database)| database.strong_count() > 0);
    if let Some(database) = open.iter().find(|(other, _)| *other == version).and_then(|(_, weak)| weak.upgrade()) {
        return Ok(database);
    }
    let database = Arc::new(Reader::open_readfile(path)?);
    open.push((version, Arc::downgrade(&database)));
    Ok(database)
}
