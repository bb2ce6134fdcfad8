//! Before anything is opened: whether what this node has of its cluster's metadata is whole.
//!
//! A node with a damaged copy may have forgotten its votes, so it never opens that copy again. It waits for a living cluster
//! to repair it (`boot::repair`), or does not start if no other node could have a copy. On a disk that takes no writes,
//! nothing is judged, because opening a whole store fails there, too.
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;

use tracing::warn;
use trine_raft::{ReplicaId, check_store};

use crate::config::ClusterConfig;
use crate::error::{Error, io_error};
use crate::host::healing::{Found, Healing, Kind, Reason, State};
use crate::host::identity::{ANY_CLUSTER, Identity};
use crate::meta::{mend_export, read_export};
use crate::reconciler::remains::{OF_A_CLUSTER, Remains};

/// A data directory that cannot be opened as it is.
#[derive(Debug)]
pub(super) struct Damage {
    /// Id on the list of damage.
    pub(super) record: u64,
    /// The cluster that the data belongs to, or [`ANY_CLUSTER`].
    pub(super) cluster: String,
    /// The identity that the node had there, if its files tell.
    pub(super) former: Option<Identity>,
    /// Shard and id of each replica on the disk.
    pub(super) replicas: Vec<(u32, u64)>,
}

/// The part of a data directory that is damaged.
struct Fault {
    what: &'static str,
    reason: Reason,
    detail: String,
}

/// The identity with which the node starts. With damage, that is a new one, which is not on disk yet.
pub(super) fn identity(config: &ClusterConfig, healing: &Healing) -> Result<(Identity, Option<Damage>), Error> {
    let dir = &config.data_dir;
    try_to_write(dir)?;
    Remains::find(dir)?.take_back(healing)?;
    let examined = examine(dir, &config.node_name);
    if !matches!(examined, Ok(Ok(_))) {
        // The last room may have gone, to another process or to the examination itself.
        try_to_write(dir)?;
    }
    let Fault { what, reason, detail } = match examined? {
        Ok(identity) => {
            mend_metadata(dir, healing);
            return Ok((identity, None));
        }
        Err(fault) => fault,
    };
    let remains = Remains::find(dir)?;
    let (export, log) = remains.metadata()?;
    if names_nobody_else(config) && export.state.nodes.values().all(|node| node.name == config.node_name) {
        return Err(Error::OnlyCopy { what, path: dir.display().to_string(), reason: detail });
    }
    let former = remains.former_identity(&export.state, &log)?.filter(|former| former.node_name == config.node_name);
    let known = former.iter().map(|former| &former.cluster).chain([&export.state.cluster, &log.cluster]);
    let cluster = known.map(String::as_str).find(|cluster| !cluster.is_empty()).unwrap_or(ANY_CLUSTER).to_owned();
    let record = healing.found(Found { kind: Kind::Metadata, shard: None, what: what.to_owned(), reason, detail });
    let identity = Identity::draw(&config.node_name, &cluster);
    Ok((identity, Some(Damage { record, cluster, former, replicas: remains.replicas()? })))
}

fn examine(dir: &Path, node_name: &str) -> Result<Result<Identity, Fault>, Error> {
    let found = dir.join("identity").try_exists().map_err(io_error("look for the identity in", dir))?;
    let mut remains = false;
    for name in OF_A_CLUSTER {
        remains |= has_files(&dir.join(name))?;
    }
    if !found && remains {
        let detail = "the identity is missing beside data of a cluster".to_owned();
        return Ok(Err(Fault { what: "identity", reason: Reason::IdentityMissing, detail }));
    }
    let identity = match Identity::load_or_create(dir, node_name) {
        Ok(identity) => identity,
        Err(Error::Identity { reason, .. }) => {
            let detail = format!("the identity does not decode: {reason}");
            return Ok(Err(Fault { what: "identity", reason: Reason::IdentityDamaged, detail }));
        }
        Err(error) => return Err(error),
    };
    let damage = |reason, detail| Ok(Err(Fault { what: "metadata", reason, detail }));
    if identity.cluster.is_empty() {
        return match has_files(&dir.join("meta"))? || has_files(&dir.join("shards"))? {
            true => damage(Reason::NotAMember, "data of a cluster that this node is not a member of".to_owned()),
            false => Ok(Ok(identity)),
        };
    }
    let meta = dir.join("meta");
    let export = match read_export(&meta) {
        Ok(export) => export,
        Err(e) if e.kind() == io::ErrorKind::InvalidData => return damage(Reason::ExportDamaged, e.to_string()),
        Err(e) => return Err(io_error("read the metadata in", &meta)(e)),
    };
    let log = meta.join("log").join("db");
    if identity.meta_opened && !log.try_exists().map_err(io_error("look for", &log))? {
        return damage(Reason::StoreMissing, format!("{} has no log", meta.display()));
    }
    match check_store(&meta.join("log"), &identity.cluster, ReplicaId(identity.meta_replica)) {
        Ok(true) if export.is_none() => damage(Reason::ExportMissing, format!("{} has no export", meta.display())),
        Ok(_) => Ok(Ok(identity)),
        Err(error @ (trine_raft::Error::Broken(_) | trine_raft::Error::WrongIdentity { .. })) => {
            damage(Reason::StoreDamaged, error.to_string())
        }
        Err(error) => Err(Error::Raft { group: 0, source: Box::new(error) }),
    }
}

/// The export is there twice. What is wrong with one of them is put right from the other; a disk that has no room for
/// that now is no reason not to start.
fn mend_metadata(dir: &Path, healing: &Healing) {
    match mend_export(&dir.join("meta")) {
        Ok(None) => {}
        Ok(Some(detail)) => {
            let (kind, what) = (Kind::Metadata, "export".to_owned());
            let found = Found { kind, shard: None, what, reason: Reason::ExportDamaged, detail };
            let id = healing.found(found);
            healing.update(id, State::Healed, "restored from its second copy");
        }
        Err(error) => warn!(%error, "the second copy of the metadata export could not be written"),
    }
}

/// Bytes that a node must be able to write when it starts. A start needs less.
const PROBE_BYTES: usize = 1 << 20;
/// The first release has a probe of another name, which [`crate::host::level`] may have taken from it.
const PROBE: &str = "write.test";

/// Writes a file, syncs it and removes it.
fn try_to_write(dir: &Path) -> Result<(), Error> {
    let path = dir.join(PROBE);
    let write = || -> io::Result<()> {
        let mut file = File::create(&path)?;
        file.write_all(&vec![0x5a; PROBE_BYTES])?;
        file.sync_all()
    };
    let written = write();
    let removed = match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    };
    written.and(removed).map_err(|source| Error::NotWritable { path: dir.display().to_string(), source })
}

fn has_files(dir: &Path) -> Result<bool, Error> {
    match fs::read_dir(dir) {
        Ok(mut entries) => Ok(entries.next().is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(io_error("read", dir)(error)),
    }
}

/// Nobody else is named who could have a copy of anything.
pub(super) fn names_nobody_else(config: &ClusterConfig) -> bool {
    let own = trine_collect::net::host_and_port(&config.advertise_host, config.gossip_listen.port());
    // An IPv6 address has many spellings.
    let numeric = own.parse::<SocketAddr>().ok();
    config.join.iter().all(|seed| *seed == own || numeric.is_some() && seed.parse::<SocketAddr>().ok() == numeric)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::tests::config;

    fn member(dir: &Path) -> Identity {
        let mut identity = Identity::load_or_create(dir, "n1").unwrap();
        (identity.cluster, identity.meta_replica) = ("c".into(), 2);
        identity.save(dir).unwrap();
        for name in OF_A_CLUSTER {
            fs::create_dir_all(dir.join(name)).unwrap();
            fs::write(dir.join(name).join("file"), name).unwrap();
        }
        identity
    }

    #[test]
    fn damaged_metadata_moves_no_file() {
        type Break = fn(&Path);
        let cases: [(&str, Break, &str); 7] = [
            ("not_a_member", |d| Identity::draw("n1", "").save(d).unwrap(), ANY_CLUSTER),
            ("identity_missing", |d| fs::remove_file(d.join("identity")).unwrap(), ANY_CLUSTER),
            ("identity_damaged", |d| fs::write(d.join("identity"), "x").unwrap(), ANY_CLUSTER),
            ("identity_damaged", |d| fs::write(d.join("identity"), b"trine\xff\n").unwrap(), ANY_CLUSTER),
            ("export_damaged", |d| fs::write(d.join("meta/meta.state"), "x").unwrap(), "c"),
            ("store_damaged", |d| fs::create_dir_all(d.join("meta/log/witness")).unwrap(), "c"),
            (
                "store_missing",
                |d| {
                    let mut identity = Identity::load_or_create(d, "n1").unwrap();
                    identity.meta_opened = true;
                    identity.save(d).unwrap();
                },
                "c",
            ),
        ];
        for (reason, damage, rejoin) in cases {
            let dir = tempfile::tempdir().unwrap();
            let before = member(dir.path());
            damage(dir.path());
            let healing = Healing::open(dir.path()).unwrap();
            let with = config(dir.path(), &["127.0.0.1:1", "127.0.0.2:1"]);
            let on_disk = fs::read(dir.path().join("identity")).ok();
            let (after, found) = identity(&with, &healing).unwrap();
            assert_ne!(after.node_id, before.node_id, "{reason}");
            assert_eq!((after.rejoin.as_str(), after.cluster.as_str()), (rejoin, ""), "{reason}");
            assert_eq!(healing.records()[0].reason.words(), reason);
            for name in OF_A_CLUSTER {
                assert!(dir.path().join(name).join("file").exists(), "{reason}");
            }
            assert_eq!(fs::read(dir.path().join("identity")).ok(), on_disk, "{reason}");
            assert_eq!(identity(&with, &healing).unwrap().1.unwrap().record, found.unwrap().record, "a second start");
        }
    }

    /// `/dev/full` takes no byte, as a disk without room does.
    #[cfg(target_os = "linux")]
    #[test]
    fn nothing_is_judged_where_nothing_can_be_written() {
        let dir = tempfile::tempdir().unwrap();
        member(dir.path());
        fs::create_dir_all(dir.path().join("meta/log/witness")).unwrap();
        std::os::unix::fs::symlink("/dev/full", dir.path().join(PROBE)).unwrap();
        let healing = Healing::open(dir.path()).unwrap();
        let with = config(dir.path(), &["127.0.0.1:1", "127.0.0.2:1"]);
        let refused = identity(&with, &healing).unwrap_err();
        assert!(refused.to_string().contains("No space left on device"), "{refused}");
        assert!(matches!(refused, Error::NotWritable { .. }));
        assert!(dir.path().join("wal/file").exists() && healing.records().is_empty());
        // The probe is gone, and with it what was in its way.
        assert_eq!(identity(&with, &healing).unwrap().0.cluster, "");
        assert_eq!(healing.records()[0].reason, Reason::StoreDamaged);
    }

    #[test]
    fn a_damaged_export_is_made_anew_from_its_copy() {
        let dir = tempfile::tempdir().unwrap();
        let before = member(dir.path());
        crate::meta::write_export(&dir.path().join("meta"), &crate::meta::Export::default()).unwrap();
        fs::write(dir.path().join("meta/meta.state"), "x").unwrap();
        let healing = Healing::open(dir.path()).unwrap();
        assert_eq!(identity(&config(dir.path(), &["127.0.0.2:1"]), &healing).unwrap().0, before, "no new node");
        let record = &healing.records()[0];
        assert_eq!((&record.reason, record.state, record.kept.as_str()), (&Reason::ExportDamaged, State::Healed, ""));
        assert!(dir.path().join("shards/file").exists());
        fs::remove_file(dir.path().join("meta/meta.state.copy")).unwrap();
        assert!(read_export(&dir.path().join("meta")).unwrap().is_some());
    }

    #[test]
    fn the_only_copy_is_left_where_it_is() {
        let dir = tempfile::tempdir().unwrap();
        member(dir.path());
        fs::write(dir.path().join("meta/meta.state"), "x").unwrap();
        let healing = Healing::open(dir.path()).unwrap();
        for seeds in [&[][..], &["127.0.0.1:1"]] {
            let refused = identity(&config(dir.path(), seeds), &healing);
            assert!(matches!(refused, Err(Error::OnlyCopy { .. })), "{refused:?}");
        }
        assert!(dir.path().join("wal/file").exists());
    }

    #[test]
    fn a_sound_directory_and_an_empty_one_are_taken_as_they_are() {
        let dir = tempfile::tempdir().unwrap();
        let healing = Healing::open(dir.path()).unwrap();
        let with = config(dir.path(), &["127.0.0.2:1"]);
        let (new, _) = identity(&with, &healing).unwrap();
        assert_eq!(new.rejoin, "");
        let before = member(dir.path());
        assert_eq!(identity(&with, &healing).unwrap().0, before);
        assert_eq!(healing.records(), []);
    }

    #[test]
    fn data_of_another_release_is_refused_and_left_where_it_is() {
        let dir = tempfile::tempdir().unwrap();
        member(dir.path());
        let healing = Healing::open(dir.path()).unwrap();
        let with = config(dir.path(), &["127.0.0.2:1"]);
        let refused = || crate::error::chain(&identity(&with, &healing).unwrap_err());
        let (path, body) = (dir.path().join("meta/meta.state"), [9, 0]);
        fs::write(&path, [b"TRNX".as_slice(), &body, blake3::hash(&body).as_bytes()].concat()).unwrap();
        let said = refused();
        assert!(said.contains("version 9 is not known; this release reads versions 6 to 8"), "{said}");
        let body = "trine-identity 4\nnode_id 5\n";
        fs::write(dir.path().join("identity"), format!("{body}crc {:08x}\n", Identity::checksum(body))).unwrap();
        let said = refused();
        assert!(said.contains("version \"trine-identity 4\" is not known"), "{said}");
        assert!(dir.path().join("wal/file").exists() && healing.records().is_empty());
    }
}
