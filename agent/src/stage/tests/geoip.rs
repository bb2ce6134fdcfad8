//! `geoip` with a database of one record, written by <https://maxmind.github.io/MaxMind-DB/>.
use serde_json::{Value, json};

use super::*;

/// Type and size of a field.
fn head(kind: u8, size: usize, out: &mut Vec<u8>) {
    out.push(if kind < 8 { kind << 5 } else { 0 } | size.min(29) as u8);
    out.extend(kind.checked_sub(7).filter(|_| kind >= 8));
    out.extend(size.checked_sub(29).map(|more| more as u8));
}

fn encode(key: &str, value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::String(text) => {
            head(2, text.len(), out);
            out.extend(text.bytes());
        }
        Value::Number(number) if number.is_f64() => {
            head(3, 8, out);
            out.extend(number.as_f64().unwrap().to_be_bytes());
        }
        Value::Number(number) => {
            let (kind, size) = match key {
                "build_epoch" => (9, 8),
                "node_count" | "autonomous_system_number" => (6, 4),
                _ => (5, 2),
            };
            head(kind, size, out);
            out.extend(&number.as_u64().unwrap().to_be_bytes()[8 - size..]);
        }
        Value::Array(items) => {
            head(11, items.len(), out);
            items.iter().for_each(|item| encode("", item, out));
        }
        Value::Object(members) => {
            head(7, members.len(), out);
            for (key, member) in members {
                encode("", &key.as_str().into(), out);
                encode(key, member, out);
            }
        }
        other => panic!("{other} is not needed here"),
    }
}

/// A database in which 128.0.0.0/1 has the record, and the other half has none.
fn database(record: &Value) -> Vec<u8> {
    // One node of two 24-bit pointers. The number of nodes means "none", and 16 more is the start of the data.
    let mut out = vec![0, 0, 1, 0, 0, 17];
    out.extend([0; 16]);
    encode("", record, &mut out);
    out.extend(b"\xab\xcd\xefMaxMind.com");
    let metadata = json!({
        "binary_format_major_version": 2, "binary_format_minor_version": 0, "build_epoch": 1_767_366_245,
        "database_type": "Test", "description": {"en": "Test"}, "ip_version": 4, "languages": ["en"],
        "node_count": 1, "record_size": 24,
    });
    encode("", &metadata, &mut out);
    out
}

#[test]
fn an_address_gets_the_labels_of_its_city_or_network() {
    let record = json!({
        "city": {"names": {"de": "Köln", "en": "Cologne"}},
        "continent": {"code": "EU", "names": {"en": "Europe"}},
        "country": {"names": {"en": "Germany"}},
        "location": {"latitude": 50.94, "longitude": 6.96, "time_zone": "Europe/Berlin"},
        "postal": {"code": "50667"},
        "subdivisions": [{"iso_code": "NW"}, {"iso_code": "K", "names": {"en": "District"}}],
        "autonomous_system_number": 64_500,
        "autonomous_system_organization": "Example",
    });
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("test.mmdb");
    std::fs::write(&path, database(&record)).unwrap();
    for (kind, expected) in [
        (
            "city",
            "geoip_city_name=Cologne,geoip_continent_code=EU,geoip_continent_name=Europe,geoip_country_name=Germany,\
             geoip_location_latitude=50.94,geoip_location_longitude=6.96,geoip_postal_code=50667,\
             geoip_subdivision_code=K,geoip_subdivision_name=District,geoip_timezone=Europe/Berlin,job=shop",
        ),
        ("asn", "geoip_autonomous_system_number=64500,geoip_autonomous_system_organization=Example,job=shop"),
    ] {
        let geoip = format!("geoip: {{db: {path:?}, source: ip, db_type: {kind}}}");
        let mut bench = Bench::new(&format!("[logfmt: {{mapping: {{ip: }}}}, {geoip}]"));
        bench.feed(["ip=192.0.2.7", "ip=::ffff:192.0.2.7", "ip=10.0.0.1", "ip=unknown", "none"]);
        assert_eq!(bench.streams(), [expected, expected, "job=shop", "job=shop", "job=shop"]);
        assert_eq!(bench.board.status().problems, [""; 0]);
        // This database has no addresses of version 6.
        assert_eq!(bench.feed(["ip=2001:db8::1"]).streams()[5], "job=shop");
        assert!(bench.board.status().problems[0].contains("MaxMind"));
    }
}
