//! Writers rotate their logs while the reader runs, waits and crashes at random. No line is lost, and none comes twice.
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::disk::Disk;
use super::kubelet::{Style, Writer};
use super::rig::Rig;

const WRITERS: usize = 2;

fn check(style: Style) {
    let seeds = std::env::var("TRINE_FILES_SEEDS").map_or(8, |count| count.parse().unwrap());
    let reused_count: usize = (0..seeds).map(|seed| round(style, seed, false).0).sum();
    assert!(reused_count > 0, "no round has reused the inode of a known file");
    let idle_count: usize = (0..seeds / 2).map(|seed| round(style, seed, true).1).sum();
    assert!(idle_count > 0, "no round has had an idle log");
}

#[test]
fn the_kubelets_rotation_loses_and_repeats_nothing() {
    check(Style::Kubelet);
}

#[test]
fn numbered_rotation_loses_and_repeats_nothing() {
    check(Style::Numbered);
}

#[test]
fn copy_and_truncate_loses_and_repeats_nothing() {
    check(Style::Copied);
}

/// The numbered lines of a writer that are durable.
fn stored<'a>(rig: &'a Rig, writer: &Writer) -> impl Iterator<Item = &'a str> {
    let filename = writer.live.to_str().unwrap().to_owned();
    let lines =
        rig.stored.iter().filter(move |(labels, text)| labels["filename"] == filename && !text.starts_with('#'));
    lines.map(|(_, text)| text.as_str())
}

/// Returns the number of known files whose inode was reused, and that of the moments at which a log was idle.
fn round(style: Style, seed: u64, has_pauses: bool) -> (usize, usize) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut rig = Rig::new("*/*.log");
    rig.stages = "[{cri: {}}]";
    rig.batch_bytes = random.random_range(20..400);
    // The banner is longer than the first bytes by which a file is known.
    let has_banner = seed % 2 == 1;
    let writer = |number: usize| {
        let banner = format!("2026-01-02T15:04:05Z stderr F {}\n", format!("#{number}").repeat(550));
        Writer::new(&rig.path(&number.to_string()), style, if has_banner { &banner } else { "" })
    };
    let mut writers: Vec<Writer> = (0..WRITERS).map(writer).collect();
    let mut is_blocked = false;
    let mut idle_count = 0;
    if has_pauses {
        // Two logs with unfinished lines fill the part of the table in which idle logs may stay.
        (rig.bounds.logs, rig.targets[0].pod) = (8, None);
        (0..2).for_each(|number| rig.write(&format!("other/{number}.log"), "unfinished"));
    }
    let mut disk = Disk::new();
    disk.look(&rig);
    for _ in 0..700 {
        idle_count += rig.metric("trine_agent_files_idle");
        let writer = &mut writers[random.random_range(0..WRITERS)];
        match (random.random_range(0..100), rig.reader.is_some()) {
            (0..25, _) => {
                writer.write(random.random_ratio(1, 4));
                disk.look(&rig);
            }
            (25..65, _) if stored(&rig, writer).count() >= writer.lines_at_risk() => {
                if !writer.is_rotating() {
                    writer.write(false);
                    disk.look(&rig);
                }
                writer.rotate();
                disk.look(&rig);
            }
            (65..68, false) => {
                disk.reuse_inodes(&mut rig);
                if seed % 4 > 1 {
                    rig.forget_births();
                }
                rig.boot();
                rig.block(is_blocked);
            }
            (65..68, true) => rig.kill(),
            (68..70, true) => {
                is_blocked = random.random_ratio(1, 3);
                rig.block(is_blocked);
            }
            (70..78, true) => rig.sync(random.random_range(1..6)),
            (78..100, true) => {
                rig.sweep();
                for _ in 0..random.random_range(1..8) {
                    rig.pass(Duration::from_millis(random.random_range(0..20)));
                    rig.step();
                }
            }
            // Much time may pass, but not while a writer or a `.gz` waits for the next step of a rotation.
            (25..65, true) if writers.iter().all(|writer| !writer.is_rotating()) => rig.pass(Duration::from_secs(40)),
            _ => {}
        }
        if has_pauses && rig.reader.is_some() && !writers.iter().any(Writer::is_rotating) && random.random_ratio(1, 4) {
            (0..2).for_each(|_| rig.run_after(301));
        }
    }
    rig.kill();
    for writer in &mut writers {
        while writer.is_rotating() {
            writer.rotate();
            disk.look(&rig);
        }
        writer.finish();
        disk.look(&rig);
    }
    disk.reuse_inodes(&mut rig);
    rig.start();
    for writer in &writers {
        let expected: Vec<String> = (0..writer.lines).map(Writer::text).collect();
        let lines: Vec<&str> = stored(&rig, writer).collect();
        let same = lines.iter().zip(&expected).take_while(|(line, expected)| line == expected).count();
        assert_eq!(lines[same..], expected[same..], "{style:?}, seed {seed}");
    }
    let banners = rig.stored.iter().filter(|(_, text)| text.starts_with('#')).count();
    let files: usize = writers.iter().map(|writer| writer.rotations + 1).sum();
    assert_eq!(banners, if has_banner { files } else { 0 }, "{style:?}, seed {seed}");
    assert_eq!(rig.losses(), [], "{style:?}, seed {seed}");
    (disk.reused_count, idle_count)
}
