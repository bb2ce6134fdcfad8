//! A follower takes a block only if it has the follower's own rows, and then counts as if it had written the block.
use super::*;

/// Merges, and checks that a follower accepts the result with the same counts.
pub(super) fn merge_and_accept(job: &CompactJob, dir: &Path) -> Compacted {
    let merged = job.run(dir, &mut |_| Ok(())).unwrap();
    if let Some(entry) = merged.output.as_ref().filter(|entry| entry.signal != Signal::Metrics) {
        let accepted = job.accept(dir, &offer(&dir.join(MERGES_DIR), entry), &mut |_| Ok(())).unwrap();
        assert_eq!((&accepted.output, &accepted.facts), (&merged.output, &merged.facts));
    }
    merged
}

fn offer(dir: &Path, entry: &BlockEntry) -> Offer {
    let path = dir.join(format!("copy-{}", entry.file));
    std::fs::copy(dir.join(&entry.file), &path).unwrap();
    Offer { path, entry: entry.clone() }
}

fn lines(tenant: &str, app: &str, lines: &[(i64, &str)]) -> Vec<u8> {
    let key = Labels::from_pairs([("app", app)]).unwrap();
    let mut part = RowsPartBuilder::new(Signal::Logs, tenant);
    let stream = part.stream(key_hash(tenant, key.as_bytes()), key.as_bytes());
    for (time_ns, line) in lines {
        part.row(stream, *time_ns, line.as_bytes(), [].into_iter());
    }
    part.finish()
}

fn job_of(parts: &[Vec<u8>]) -> Box<SealJob> {
    let at = |index| LogPosition { term: 1, leader: 1, index };
    let mut state = ShardState::new(7, ShardConfig::default(), None);
    let mut table = ProposerTable::new(1);
    state.apply(at(1), &encode_raise(Level::THIRD)).unwrap();
    parts.iter().zip(2..).for_each(|(part, index)| write(&mut state, index, &mut table, part));
    let Ok(Applied::Sealed(job)) = state.apply(at(9), &encode_seal(SealReason::Requested)) else { panic!("no seal") };
    job
}

#[test]
fn accepted_blocks_give_the_manifest_of_the_leader() {
    let mut parts = split::parts().to_vec();
    parts.extend([lines("other", "a", &[(1, "twice"), (2, "once")]), lines("other", "a", &[(1, "twice")])]);
    let [leader, follower] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let written = job_of(&parts).run(leader.path(), &Manifest::default()).unwrap().manifest;
    let job = job_of(&parts);
    let accepted = [1, 2].map(|at| job.accept(offer(&leader.path().join(BLOCKS_DIR), &written.blocks[at])).unwrap());
    let taken = job.run_with(follower.path(), &Manifest::default(), &accepted).unwrap().manifest;
    assert_eq!(taken.encode(), written.encode());
    assert_eq!(std::fs::read_dir(leader.path().join(BLOCKS_DIR)).unwrap().count(), 3, "the copies have moved");
}

#[test]
fn a_block_that_differs_is_refused_and_removed() {
    let rows = [(1, "a"), (2, "b"), (4, "c")];
    let own = || lines(TENANT, "shop", &rows);
    let refusal = |part: Vec<u8>, change: fn(&mut Offer)| {
        let leader = tempfile::tempdir().unwrap();
        let manifest = job_of(&[part]).run(leader.path(), &Manifest::default()).unwrap().manifest;
        let mut offer = offer(&leader.path().join(BLOCKS_DIR), &manifest.blocks[0]);
        change(&mut offer);
        let path = offer.path.clone();
        let error = job_of(&[own()]).accept(offer).unwrap_err();
        assert!(!path.exists());
        error.to_string()
    };
    for (found, expected) in [
        (refusal(lines("other", "shop", &rows), |_| {}), "tenants"),
        (refusal(lines(TENANT, "shop", &[rows[0], rows[2]]), |_| {}), "counts"),
        (refusal(lines(TENANT, "other", &rows), |_| {}), "digest"),
        (refusal(lines(TENANT, "shop", &[rows[0], (3, "b"), rows[2]]), |_| {}), "digest"),
        (refusal(lines(TENANT, "shop", &[rows[0], (2, "B"), rows[2]]), |_| {}), "digest"),
        (refusal(own(), |offer| offer.entry.max_time -= 1), "entry"),
        (refusal(own(), |offer| offer.entry.made_at += 1), "entry"),
        // The footer is right, so only decoding finds it.
        (refusal(own(), |offer| flip(&offer.path, 17)), "checksum"),
    ] {
        assert!(found.contains(expected), "{expected}: {found}");
    }
}
