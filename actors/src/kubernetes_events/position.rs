//! The register that says up to which version the events of Kubernetes are stored.
//!
//! ```text
//! key     0x80, 3, 0 (u64)                                docs/formats/kubernetes-events.md
//! value   format (u8, 1), xxh3-64 of the tenant (u64), resourceVersion (u64); all little-endian
//! ```
use bytes::Bytes;
use trine_store::codec;
use xxhash_rust::xxh3::xxh3_64;

use crate::jobs::cursor::Progress;

const FORMAT: u8 = 1;
/// All tenants share one register, so a change of the tenant leaves none behind.
pub(super) const REGISTER_ID: u64 = 0;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    tenant_hash: u64,
    version: u64,
}

impl Position {
    pub(super) fn new(tenant: &str, version: u64) -> Self {
        Self { tenant_hash: xxh3_64(tenant.as_bytes()), version }
    }

    /// Returns the version up to which a tenant has the events, or 0 if they went to another one.
    pub(super) fn version_for(self, tenant: &str) -> u64 {
        if self == Self::new(tenant, self.version) { self.version } else { 0 }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let ([tenant_hash, version], []) = bytes.strip_prefix(&[FORMAT])?.as_chunks::<8>() else { return None };
        Some(Self { tenant_hash: u64::from_le_bytes(*tenant_hash), version: u64::from_le_bytes(*version) })
    }
}

impl Progress for Position {
    const KIND: u8 = 3;

    fn to_register(self) -> Bytes {
        [&[FORMAT][..], &self.tenant_hash.to_le_bytes(), &self.version.to_le_bytes()].concat().into()
    }

    /// An unreadable position counts as the start, which only repeats work.
    fn from_register(value: &[u8]) -> Result<Self, codec::Error> {
        Ok(Self::decode(value).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_its_format_and_belongs_to_one_tenant() {
        let position = Position::new("a", 258);
        let bytes = *b"\x01\x1f\x4e\x96\x1e\xb6\x32\xc6\xe6\x02\x01\0\0\0\0\0\0";
        assert_eq!((&position.to_register()[..], Position::decode(&bytes)), (&bytes[..], Some(position)));
        assert_eq!(crate::jobs::cursor::key(Position::KIND, REGISTER_ID)[..], *b"\x80\x03\0\0\0\0\0\0\0\0");
        assert_eq!(["a", "b"].map(|tenant| position.version_for(tenant)), [258, 0]);
        for end in 0..bytes.len() {
            assert_eq!(Position::from_register(&bytes[..end]).unwrap().version_for("a"), 0);
        }
    }
}
