//! Writes an object with one request, or in parts.
use std::io::{self, Write};
use std::sync::Arc;

use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt};
use tokio::sync::OwnedSemaphorePermit;

use crate::client::{Client, TRANSFER_BYTES};
use crate::connect::Store;
use crate::error::Error;

/// An object of this size waits for no other transfer.
const SMALL_BYTES: usize = 2 << 20;

/// An object that exists only after [`Self::finish`]. The errors of its writes hold an [`Error`], and end the upload.
pub struct Upload {
    client: Client,
    store: Arc<dyn Store>,
    path: Path,
    buffer: Vec<u8>,
    parts: Option<Box<dyn MultipartUpload>>,
    transfer: Option<OwnedSemaphorePermit>,
}

impl Upload {
    pub(crate) fn new(client: Client, store: Arc<dyn Store>, path: Path) -> Self {
        Self { client, store, path, buffer: Vec::new(), parts: None, transfer: None }
    }

    /// Returns once the store has the whole object.
    pub fn finish(mut self) -> Result<(), Error> {
        let rest = std::mem::take(&mut self.buffer).into();
        if let Some(parts) = &mut self.parts {
            self.client.wait(parts.put_part(rest))?;
            self.client.wait(parts.complete())?;
        } else {
            self.client.wait(self.store.put(&self.path, rest))?;
        }
        self.parts = None;
        Ok(())
    }

    fn send_part(&mut self) -> Result<(), Error> {
        let parts = match &mut self.parts {
            Some(parts) => parts,
            none => none.insert(self.client.wait(self.store.put_multipart(&self.path))?),
        };
        Ok(self.client.wait(parts.put_part(std::mem::take(&mut self.buffer).into()))?)
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Some stores demand that all parts but the last have one size, and that none is empty.
        if self.buffer.len() == TRANSFER_BYTES && !bytes.is_empty() {
            self.send_part().map_err(io::Error::other)?;
            // It queues again for each part, so that a large object holds up no other transfer.
            self.transfer = None;
        }
        let room = TRANSFER_BYTES - self.buffer.len();
        let bytes = &bytes[..bytes.len().min(room)];
        if self.buffer.len() + bytes.len() > SMALL_BYTES {
            self.transfer = self.transfer.take().or_else(|| self.client.begin_transfer());
            self.buffer.reserve_exact(room);
        }
        self.buffer.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(parts) = &mut self.parts {
            // Parts that stay go by the bucket's lifecycle rule.
            drop(self.client.wait(parts.abort()));
        }
    }
}
