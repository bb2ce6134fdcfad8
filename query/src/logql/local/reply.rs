//! Sends frames within the fragment's bounds.
use crate::error::{Error, Result};
use crate::fragment::{FragmentLimits, Sink};
use crate::logql::fragment::{Reply, encode_frame};
use crate::memory::Account;

pub(super) struct Replies<'a, 's> {
    limits: &'a FragmentLimits,
    sink: &'a mut Sink<'s>,
    sent_bytes: u64,
}

impl<'a, 's> Replies<'a, 's> {
    pub(super) fn new(limits: &'a FragmentLimits, sink: &'a mut Sink<'s>) -> Self {
        Self { limits, sink, sent_bytes: 0 }
    }

    /// The query's account on this node.
    pub(super) fn memory(&self) -> &'a Account {
        &self.limits.memory
    }

    pub(super) fn limits(&self) -> &'a FragmentLimits {
        self.limits
    }

    /// Fails with [`Error::Limit`] when the frames have too many bytes.
    pub(super) fn send(&mut self, reply: Reply) -> Result<()> {
        let frame = encode_frame(reply);
        self.sent_bytes += frame.len() as u64;
        let max = self.limits.reply_bytes_max;
        if self.sent_bytes > max {
            return Err(Error::Limit {
                message: format!(
                    "the query would read too many bytes (query: more than {max} bytes of results on a node)"
                ),
            });
        }
        (self.sink)(frame)
    }
}
