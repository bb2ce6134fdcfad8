//! Reading a whole block again, to see that it is what its digest says.
use std::io;
use std::sync::Arc;

use super::digest::Digest;
use super::{Block, Section};
use crate::facts::SealedFacts;
use crate::rows::error::Result;
use crate::rows::write::scan_everything;

/// Reads a whole block: decodes every row and compares with the digest in its footer. Filters hold no content and are not
/// read.
pub fn verify(block: &Arc<Block>) -> io::Result<()> {
    recount(block).map(drop)
}

/// As [`verify`]; the rows of each tenant, counted.
pub fn recount(block: &Arc<Block>) -> io::Result<Vec<SealedFacts>> {
    let (digest, counts) = digest_of(block)?;
    let rows: u64 = counts.iter().map(|c| c.facts).sum();
    let expected = block.summary();
    if (digest, rows) == (expected.digest, expected.facts) {
        return Ok(counts);
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, format!("row block {} does not match its digest", block.name())))
}

/// The digest over the decoded content, and the rows.
fn digest_of(block: &Arc<Block>) -> Result<(u128, Vec<SealedFacts>)> {
    let mut digest = Digest::new(block.version);
    let mut counts = Vec::new();
    for tenant in block.tenants() {
        let Some(source) = block.source(tenant)? else { continue };
        source.section.iter().try_for_each(Section::check_labels)?;
        let mut facts = 0;
        let mut scan = scan_everything(block.signal(), block.version, tenant, i64::MIN, vec![source])?;
        while let Some(batch) = scan.next_batch()? {
            for row in batch.rows() {
                digest.add(tenant, row)?;
                facts += 1;
            }
        }
        digest.end_tenant();
        counts.push(SealedFacts { tenant: tenant.into(), facts, folded: 0 });
    }
    Ok((digest.finish(), counts))
}
