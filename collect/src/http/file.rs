//! Files that the settings of a client name.
use std::io;

use tokio::io::AsyncReadExt;

use super::HttpError;

/// Largest file. Bundles with the authorities of a whole system have about 250 KB.
const BYTES_MAX: u64 = 4 << 20;

/// Reads a file of credentials or certificates.
pub(super) async fn read(path: &str) -> Result<Vec<u8>, HttpError> {
    let read = async {
        let mut bytes = Vec::new();
        tokio::fs::File::open(path).await?.take(BYTES_MAX + 1).read_to_end(&mut bytes).await?;
        if bytes.len() as u64 > BYTES_MAX { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(bytes) }
    };
    read.await.map_err(|source| HttpError::File { path: path.to_owned(), source })
}

/// The text, or that of the file if one is named, without spaces around it.
pub(super) async fn text_or_file(text: &str, path: &str) -> Result<String, HttpError> {
    if path.is_empty() {
        return Ok(text.to_owned());
    }
    Ok(String::from_utf8_lossy(&read(path).await?).trim().to_owned())
}
