//! Times of log lines that came without one. Each line gets its own, because equal lines of one time count as one line.
//!
//! The receiver gives each part a range of times, and the leader writes them into the lines. No digest depends on these
//! times, so a retry is recognised (P3).
use hashbrown::HashMap;

use super::{PartHead, PartRef, RowsBody, RowsPartBuilder, STAMPS_BYTES};
use crate::codec::{Error, Reader};
use crate::model::Signal;

/// Keeps the parts of one request apart.
#[derive(Debug, Default)]
pub struct Stamps {
    next_ns: i64,
    /// Number of parts with each digest.
    seen: HashMap<u128, u32>,
}

impl Stamps {
    /// Returns the request's next part with times and a digest that no earlier one has. `None` if it needs no times.
    pub fn stamp(&mut self, part: &[u8]) -> Option<Vec<u8>> {
        let mut reader = Reader::new(part);
        let head = PartHead::read(&mut reader).ok().filter(|head| head.assigned_ns != 0)?;
        let first_ns = head.assigned_ns.max(self.next_ns);
        self.next_ns = first_ns.saturating_add(head.facts_count.into());
        let earlier = self.seen.entry(head.digest).and_modify(|count| *count += 1).or_default();
        let mut stamped = part.to_vec();
        let stamps = &mut stamped[reader.position() - STAMPS_BYTES..];
        stamps[..16].copy_from_slice(&head.digest.wrapping_add(u128::from(*earlier)).to_le_bytes());
        stamps[16..24].copy_from_slice(&first_ns.to_le_bytes());
        Some(stamped)
    }
}

impl PartRef<'_> {
    /// Returns the body with a time for each log line, 1 ns apart from the assigned time on. `None` if all lines have one.
    pub fn body_with_times(&self) -> Result<Option<Vec<u8>>, Error> {
        if self.signal != Signal::Logs || self.assigned_ns == 0 {
            return Ok(None);
        }
        let mut builder = RowsPartBuilder::new(self.signal, self.tenant);
        let mut rows = RowsBody::new(self.body, self.defs.len() as u32)?;
        let mut next_ns = self.assigned_ns;
        while let Some(row) = rows.next_row()? {
            let attrs = row.attrs(&rows.shapes[row.shape as usize])?;
            let columns = attrs.iter().map(|attr| (attr.scope, attr.key.as_str(), &attr.value));
            builder.row(row.stream, if row.time_ns == 0 { next_ns } else { row.time_ns }, row.body, columns);
            next_ns = next_ns.saturating_add(1);
        }
        Ok(Some(PartRef::decode(&builder.finish())?.body.to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lines_get_their_own_times_and_a_retry_has_the_same_digests() {
        let request = |now_ns| {
            let mut builder = RowsPartBuilder::new(Signal::Logs, "t");
            let stream = builder.stream(1, &[1, b'a', 1, b'b']);
            builder.assign_time(now_ns);
            for time_ns in [0, 0, 7] {
                builder.row(stream, time_ns, b"same", std::iter::empty());
            }
            let part = builder.finish();
            let mut stamps = Stamps::default();
            let (mut digests, mut times) = (Vec::new(), Vec::new());
            for _ in 0..2 {
                let stamped = stamps.stamp(&part).unwrap();
                let stamped = PartRef::decode(&stamped).unwrap();
                digests.push(stamped.digest);
                let body = stamped.body_with_times().unwrap().unwrap();
                let mut rows = RowsBody::new(&body, 1).unwrap();
                times.extend(std::iter::from_fn(|| rows.next_row().unwrap()).map(|row| row.time_ns));
            }
            assert_eq!(digests[0], PartHead::decode(&part).unwrap().digest, "older nodes make the same digest");
            (digests, times)
        };
        let (digests, times) = request(100);
        assert_eq!(times, [100, 101, 7, 103, 104, 7]);
        assert_ne!(digests[0], digests[1]);
        assert_eq!(request(900).0, digests);
    }
}
