//! The encoder of write entries.
use super::{ENTRY_VERSION, STAMP_BYTES};
use crate::codec::{put_bytes, put_uvarint};
use crate::model::Signal;
use crate::part::PartRef;

/// Builds one write entry from parts whose definitions have been turned into references.
#[derive(Debug)]
pub struct WriteEntryBuilder {
    table: u64,
    first_ref: u32,
    tenants: Vec<String>,
    defs: Vec<u8>,
    defs_count: u32,
    parts: Vec<u8>,
    parts_count: u32,
}

impl WriteEntryBuilder {
    /// `first_ref` is the number of references in the table before this entry.
    pub fn new(table: u64, first_ref: u32) -> Self {
        let (tenants, defs, parts) = (Vec::new(), Vec::new(), Vec::new());
        Self { table, first_ref, tenants, defs, defs_count: 0, parts, parts_count: 0 }
    }

    fn tenant(&mut self, tenant: &str) -> u64 {
        let at = self.tenants.iter().position(|t| t == tenant).unwrap_or_else(|| {
            self.tenants.push(tenant.to_owned());
            self.tenants.len() - 1
        });
        at as u64
    }

    /// Adds a definition; its reference is `first_ref` plus the number of definitions before it.
    pub fn define(&mut self, signal: Signal, tenant: &str, hash: u64, key: &[u8]) {
        let tenant = self.tenant(tenant);
        self.defs.push(signal as u8);
        put_uvarint(&mut self.defs, tenant);
        self.defs.extend_from_slice(&hash.to_le_bytes());
        put_bytes(&mut self.defs, key);
        self.defs_count += 1;
    }

    /// Adds a part; `refs` stand for its definitions.
    pub fn part(&mut self, part: &PartRef<'_>, refs: &[u32]) {
        let tenant = self.tenant(part.tenant);
        let out = &mut self.parts;
        out.reserve(64 + 3 * refs.len() + part.body.len());
        out.push(part.signal as u8);
        put_uvarint(out, tenant);
        out.extend_from_slice(&part.digest.to_le_bytes());
        out.extend_from_slice(&part.assigned_ns.to_le_bytes());
        out.extend_from_slice(&part.facts_count.to_le_bytes());
        put_uvarint(out, refs.len() as u64);
        for r in refs {
            put_uvarint(out, u64::from(*r));
        }
        put_bytes(out, part.body);
        self.parts_count += 1;
    }

    pub fn parts_count(&self) -> u32 {
        self.parts_count
    }

    /// About how long the encoded entry is.
    pub fn bytes_len(&self) -> usize {
        self.defs.len() + self.parts.len() + 64
    }

    pub fn finish(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.bytes_len() + 16 * self.tenants.len() + STAMP_BYTES);
        out.extend_from_slice(&[ENTRY_VERSION, 1]);
        out.extend_from_slice(&self.table.to_le_bytes());
        put_uvarint(&mut out, u64::from(self.first_ref));
        put_uvarint(&mut out, self.tenants.len() as u64);
        for tenant in &self.tenants {
            put_bytes(&mut out, tenant.as_bytes());
        }
        put_uvarint(&mut out, u64::from(self.defs_count));
        out.extend_from_slice(&self.defs);
        put_uvarint(&mut out, u64::from(self.parts_count));
        out.extend_from_slice(&self.parts);
        out
    }
}
