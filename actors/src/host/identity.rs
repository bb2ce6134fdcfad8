//! Identity of this node: an id drawn once and kept beside the data, so that a wiped node comes back as a new one.
use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::error::{Error, IdentityError, io_error};

const FILE: &str = "identity";
pub(crate) const HEADER: &str = "trine-identity 2";
/// The same fields from level 4 on. Releases up to 0.3.0 refuse this version before they judge any other file.
const CLOSED_HEADER: &str = "trine-identity 3";
/// The version and the fields have different writers, and each one keeps what the other has written.
static WRITING: Mutex<()> = Mutex::new(());
/// [`Identity::rejoin`] when it is not known which cluster it was.
pub const ANY_CLUSTER: &str = "any";

/// The identity file: text, one `key value` a line, closed by a checksum line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Random; never reused.
    pub node_id: u64,
    pub node_name: String,
    /// Empty until the node belongs to a cluster.
    pub cluster: String,
    /// Replica id in the metadata group; 0 until the node belongs to a cluster.
    pub meta_replica: u64,
    /// The replica of the metadata group exists on this disk: if it is not there any more, it is lost.
    pub meta_opened: bool,
    /// Not empty when this node has lost what it had of a cluster: it joins that one ([`ANY_CLUSTER`]: whichever there
    /// is) and never founds one.
    pub rejoin: String,
}

impl Identity {
    /// Reads the identity in a data directory; `None` where there is none.
    pub fn load(dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => Self::decode(&bytes, &path).map(Some),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(io_error("read", &path)(e)),
        }
    }

    /// Reads the identity, or draws one and makes it durable. A directory of another node name is refused.
    pub fn load_or_create(dir: &Path, node_name: &str) -> Result<Self, Error> {
        fs::create_dir_all(dir).map_err(io_error("create directory", dir))?;
        match Self::load(dir)? {
            Some(found) if found.node_name != node_name => {
                let (found, expected) = (found.node_name, node_name.to_owned());
                Err(Error::NodeName { path: dir.display().to_string(), found, expected })
            }
            Some(found) => Ok(found),
            None => {
                let new = Self::draw(node_name, "");
                new.save(dir)?;
                Ok(new)
            }
        }
    }

    /// The identity in a data directory, whatever the node's name.
    pub fn read(dir: &Path) -> Result<Self, Error> {
        let path = dir.join(FILE);
        Self::decode(&fs::read(&path).map_err(io_error("read", &path))?, &path)
    }

    /// Decodes the file. Bytes that are not text are damage, not a failure of the disk.
    fn decode(bytes: &[u8], path: &Path) -> Result<Self, Error> {
        let text = std::str::from_utf8(bytes).map_err(IdentityError::NotText);
        text.and_then(Self::parse).map_err(|reason| {
            let path = path.display().to_string();
            match matches!(reason, IdentityError::Version { .. }) {
                true => Error::IdentityVersion { path, source: reason },
                false => Error::Identity { path, reason },
            }
        })
    }

    /// A new identity, not yet written.
    pub fn draw(node_name: &str, rejoin: &str) -> Self {
        // 63 bits, not zero: zero means "unknown" on the wire.
        let node_id = (rand::random::<u64>() >> 1).max(1);
        let (node_name, rejoin) = (node_name.to_owned(), rejoin.to_owned());
        Self { node_id, node_name, cluster: String::new(), meta_replica: 0, meta_opened: false, rejoin }
    }

    /// Writes the identity durably, in the version that the file has.
    pub fn save(&self, dir: &Path) -> Result<(), Error> {
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        self.write(dir, Self::is_closed(dir))
    }

    /// Whether releases up to 0.3.0 refuse the data directory.
    pub(crate) fn is_closed(dir: &Path) -> bool {
        fs::read(dir.join(FILE)).is_ok_and(|bytes| bytes.starts_with(CLOSED_HEADER.as_bytes()))
    }

    /// Changes the version of the file. One that is missing or damaged gets it once it is replaced.
    pub(super) fn set_closed(dir: &Path, is_closed: bool) -> Result<(), Error> {
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        match Self::load(dir) {
            Ok(Some(identity)) if Self::is_closed(dir) != is_closed => identity.write(dir, is_closed),
            Ok(_) | Err(Error::Identity { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn write(&self, dir: &Path, is_closed: bool) -> Result<(), Error> {
        let header = if is_closed { CLOSED_HEADER } else { HEADER };
        let body = format!(
            "{header}\nnode_id {}\nnode_name {}\ncluster {}\nmeta_replica {}\nmeta_opened {}\nrejoin {}\n",
            self.node_id,
            self.node_name,
            self.cluster,
            self.meta_replica,
            u8::from(self.meta_opened),
            self.rejoin
        );
        let text = format!("{body}crc {:08x}\n", Self::checksum(&body));
        let (temporary, path) = (dir.join("identity.new"), dir.join(FILE));
        let mut file = fs::File::create(&temporary).map_err(io_error("create", &temporary))?;
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(io_error("write", &temporary))?;
        fs::rename(&temporary, &path).map_err(io_error("rename", &path))?;
        fs::File::open(dir).and_then(|d| d.sync_all()).map_err(io_error("sync directory", dir))
    }

    /// First four bytes of the BLAKE3 hash: guards against damage, not against people.
    pub(crate) fn checksum(body: &str) -> u32 {
        let hash = blake3::hash(body.as_bytes());
        let [a, b, c, d, ..] = *hash.as_bytes();
        u32::from_be_bytes([a, b, c, d])
    }

    pub(crate) fn parse(text: &str) -> Result<Self, IdentityError> {
        let (body, last) = text.trim_end().rsplit_once('\n').ok_or(IdentityError::TooShort)?;
        let body = format!("{body}\n");
        if last != format!("crc {:08x}", Self::checksum(&body)) {
            return Err(IdentityError::Checksum);
        }
        let mut lines = body.lines();
        let header = lines.next().unwrap_or_default();
        if header != HEADER && header != CLOSED_HEADER {
            return Err(IdentityError::Version { found: header.to_owned() });
        }
        let mut field = |name: &'static str| {
            let value = lines.next().and_then(|line| line.strip_prefix(name)?.strip_prefix(' '));
            value.ok_or(IdentityError::Missing { field: name })
        };
        let number = |text: &str| text.parse().map_err(IdentityError::Number);
        Ok(Self {
            node_id: number(field("node_id")?)?,
            node_name: field("node_name")?.to_owned(),
            cluster: field("cluster")?.to_owned(),
            meta_replica: number(field("meta_replica")?)?,
            meta_opened: field("meta_opened")? == "1",
            rejoin: field("rejoin")?.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_drawn_once_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Identity::load(dir.path()).unwrap(), None);
        let mut first = Identity::load_or_create(dir.path(), "n1").unwrap();
        first.cluster = "c".into();
        first.meta_replica = 3;
        first.meta_opened = true;
        first.rejoin = ANY_CLUSTER.into();
        first.save(dir.path()).unwrap();
        assert_eq!(Identity::load_or_create(dir.path(), "n1").unwrap(), first);
        assert!(matches!(Identity::load_or_create(dir.path(), "n2"), Err(Error::NodeName { .. })));
    }

    #[test]
    fn version_3_differs_only_in_its_number_and_can_be_undone() {
        let dir = tempfile::tempdir().unwrap();
        let identity = Identity { node_id: 5, cluster: "c".into(), meta_replica: 2, ..Identity::draw("n1", "") };
        identity.save(dir.path()).unwrap();
        for (is_closed, version) in [(true, 3), (false, 2)] {
            Identity::set_closed(dir.path(), is_closed).unwrap();
            identity.save(dir.path()).unwrap();
            let body = format!(
                "trine-identity {version}\nnode_id 5\nnode_name n1\ncluster c\nmeta_replica 2\nmeta_opened 0\nrejoin \n"
            );
            let expected = format!("{body}crc {:08x}\n", Identity::checksum(&body));
            assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), expected);
            assert_eq!(Identity::read(dir.path()).unwrap(), identity);
        }
    }

    #[test]
    fn another_version_is_named() {
        let body = "trine-identity 1\nnode_id 5\nnode_name n1\ncluster c\nmeta_replica 2\n";
        let refused = Identity::parse(&format!("{body}crc {:08x}\n", Identity::checksum(body))).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "version \"trine-identity 1\" is not known; this release reads versions 2 and 3"
        );
    }

    #[test]
    fn damage_is_named() {
        let dir = tempfile::tempdir().unwrap();
        Identity::load_or_create(dir.path(), "n1").unwrap();
        let path = dir.path().join(FILE);
        let sound = fs::read(&path).unwrap();
        for at in 0..sound.len() - 1 {
            for flip in [0x01, 0x80] {
                let mut bytes = sound.clone();
                bytes[at] ^= flip;
                fs::write(&path, bytes).unwrap();
                for read in [Identity::load_or_create(dir.path(), "n1"), Identity::read(dir.path())] {
                    assert!(matches!(read, Err(Error::Identity { .. })), "byte {at} ^ {flip}: {read:?}");
                }
            }
        }
    }
}
