//! The time zone of the agent's machine, which stages call `Local`. It is found once, in Go's way.
use std::io::Read;
use std::path::Path;
use std::sync::LazyLock;

use trine_query::go::template::Zone;

/// Most bytes that are read of a zone's file. The largest of the database has 4 KiB.
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(super) fn get() -> &'static Zone {
    static LOCAL: LazyLock<Zone> = LazyLock::new(|| {
        let variable = std::env::var("TZ").ok();
        find(variable.as_deref(), Path::new("/etc/localtime")).unwrap_or_else(|| {
            tracing::warn!(tz = ?variable, "TZ names no zone such as Europe/Berlin, so stages take UTC as local time");
            Zone::UTC
        })
    });
    &LOCAL
}

/// The zone that the variable `TZ` names, or else the machine's file. `None` if the variable names none.
fn find(variable: Option<&str>, machine_file: &Path) -> Option<Zone> {
    match variable.map(|name| name.strip_prefix(':').unwrap_or(name)) {
        None => Some(read(machine_file).unwrap_or(Zone::UTC)),
        Some(path) if path.starts_with('/') => read(Path::new(path)),
        Some(name) => Zone::named(name),
    }
}

fn read(path: &Path) -> Option<Zone> {
    let mut bytes = Vec::new();
    std::fs::File::open(path).ok()?.take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Zone::from_file(&bytes)
}

#[cfg(test)]
mod tests {
    use trine_query::go::template::TimeLayout;

    use super::*;

    /// A file by RFC 8536 for clocks that are always two hours ahead.
    fn file_bytes() -> Vec<u8> {
        let counts = [0u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes).concat();
        let block = [&b"TZif2"[..], &[0; 15], &counts, &7200i32.to_be_bytes(), &[0, 0], b"EET\0"].concat();
        [&block[..], &block, b"\nEET-2\n"].concat()
    }

    #[test]
    fn the_variable_comes_before_the_file_of_the_machine() {
        let folder = tempfile::tempdir().unwrap();
        let [file, junk, missing] = ["localtime", "junk", "missing"].map(|name| folder.path().join(name));
        std::fs::write(&file, file_bytes()).unwrap();
        std::fs::write(&junk, "TZif").unwrap();
        let hours_ahead = |variable: Option<&str>, machine_file: &Path| {
            let zone = find(variable, machine_file)?;
            Some(-TimeLayout::new("2006", Some(&zone), &zone).read_ns("1970", 0)? / 3_600_000_000_000)
        };
        assert_eq!(hours_ahead(Some("Asia/Tokyo"), &file), Some(9));
        assert_eq!(hours_ahead(Some(":Asia/Tokyo"), &file), Some(9));
        assert_eq!(hours_ahead(Some(""), &file), Some(0));
        assert_eq!(hours_ahead(None, &file), Some(2));
        assert_eq!(hours_ahead(file.to_str(), &missing), Some(2));
        assert_eq!(hours_ahead(None, &missing), Some(0));
        assert_eq!(hours_ahead(Some("Nowhere"), &file), None);
        assert_eq!(hours_ahead(junk.to_str(), &file), None);
    }
}
