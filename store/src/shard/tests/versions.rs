//! The version of a shard's blocks of logs follows its level.
use super::*;

/// Writes one line and seals it. Returns the version of the new block.
fn seal_line(world: &mut World, index: u64) -> u8 {
    let key = Labels::from_pairs([("app", "shop")]).unwrap();
    let mut logs = RowsPartBuilder::new(Signal::Logs, TENANT);
    let stream = logs.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
    logs.row(stream, TIME_MS * 1_000_000, format!("index={index}").as_bytes(), [].into_iter());
    write(&mut world.state, index, &mut ProposerTable::new(index), &logs.finish());
    let position = LogPosition { term: 1, leader: 1, index: index + 1 };
    let Applied::Sealed(job) = world.state.apply(position, &encode_seal(SealReason::Requested)).unwrap() else {
        panic!("a seal seals");
    };
    let Sealed { manifest, added } = job.run(world.dir.path(), &world.manifest).unwrap();
    world.state.sealed(added);
    world.manifest = manifest;
    std::fs::read(world.dir.path().join(BLOCKS_DIR).join(&world.manifest.blocks.last().unwrap().file)).unwrap()[4]
}

#[test]
fn logs_have_a_new_version_after_a_raise_a_seal_and_a_restart() {
    let mut world = World::new();
    assert_eq!(seal_line(&mut world, 4), 1);
    world.state.apply(LogPosition { term: 1, leader: 1, index: 6 }, &encode_raise(Level::SECOND)).unwrap();
    assert_eq!([seal_line(&mut world, 7), seal_line(&mut world, 9)], [2, 2]);
    assert!(world.reopen().is_empty());
    assert_eq!(seal_line(&mut world, 11), 2);
    world.state.apply(LogPosition { term: 1, leader: 1, index: 13 }, &encode_raise(Level::THIRD)).unwrap();
    assert_eq!(seal_line(&mut world, 14), 3);
    assert_eq!(world.lines(i64::MIN).unwrap(), 505);
}
