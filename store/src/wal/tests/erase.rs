//! The erasure of dropped entries from the files.
use super::*;

const SECRET: &[u8] = b"a password";

fn unheard() -> Done {
    Box::new(drop::<io::Result<()>>)
}

fn files_with_secret(disk: &MemDisk) -> Vec<String> {
    let mut names = disk.names();
    names.retain(|name| {
        let mut bytes = vec![0; disk.len(name)];
        disk.open(name).unwrap().read_exact_at(&mut bytes, 0).unwrap();
        bytes.windows(SECRET.len()).any(|window| window == SECRET)
    });
    names
}

/// Stream 1 has purged the secret. Spares still have it, and so has the segment with the only entry of stream 2.
fn with_purged_secret(disk: &MemDisk) -> (Wal, sim::Stepper) {
    let (wal, mut writer, _) = sim::open(disk, small()).unwrap();
    wal.append(1, 1, vec![Bytes::from(SECRET.repeat(300)); 50], unheard());
    wal.append(2, 1, vec![payload(10, 2)], unheard());
    wal.purge_through(1, 50, Bytes::new(), unheard());
    assert!(writer.step());
    let found = files_with_secret(disk);
    assert!(["spare-", "wal-"].iter().all(|kind| found.iter().any(|name| name.starts_with(*kind))), "{found:?}");
    (wal, writer)
}

#[test]
fn old_files_go_once_no_stream_needs_them() {
    let disk = MemDisk::default();
    let (wal, mut writer) = with_purged_secret(&disk);
    wal.erase(unheard());
    wal.append(2, 2, vec![payload(10, 3)], unheard());
    assert!(writer.step() && wal.is_erasing());
    assert_eq!(files_with_secret(&disk).len(), 1);

    wal.purge_through(2, 1, Bytes::new(), unheard());
    assert!(writer.step() && !wal.is_erasing());
    let disk = disk.power_cut(1);
    assert_eq!(files_with_secret(&disk), Vec::<String>::new());
    assert_eq!(open(&disk).0.read(2, 2..3, 0).unwrap(), [payload(10, 3)]);
}

#[test]
fn a_power_cut_at_any_step_of_an_erasure_loses_no_entry() {
    for lives in 0..16 {
        let disk = MemDisk::default();
        let (wal, mut writer) = with_purged_secret(&disk);
        disk.die_after(lives);
        wal.erase(unheard());
        writer.step();
        let (wal, report) = open(&disk.power_cut(lives));
        assert!(report.corrupt.is_empty() && report.damage.is_empty(), "{lives}: {report:?}");
        assert_eq!(wal.read(2, 1..2, 0).unwrap(), [payload(10, 2)]);
    }
}

#[test]
fn a_full_disk_refuses_an_erasure_and_the_log_goes_on() {
    let disk = MemDisk::default();
    let (wal, _) = open(&disk);
    disk.set_full(true);
    assert_eq!(wait(|done| wal.erase(done)).unwrap_err().kind(), io::ErrorKind::StorageFull);
    wait(|done| wal.append(1, 1, vec![payload(10, 1)], done)).unwrap();
}
