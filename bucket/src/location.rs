//! The URL of a folder in a bucket.
use std::fmt;
use std::str::FromStr;

/// Longest folder. Stores take keys of 1,024 bytes, and the names below the folder need room.
const FOLDER_BYTES_MAX: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    S3,
    Gcs,
    Azure,
}

impl Service {
    pub(crate) fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Gcs => "gs",
            Self::Azure => "az",
        }
    }
}

/// A folder in a bucket, such as `s3://telemetry/trine`. It never names a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub(crate) service: Service,
    pub(crate) bucket: String,
    /// Has no slash at either end. Empty: the whole bucket.
    pub(crate) folder: String,
}

/// A fault of a URL. The texts do not quote the URL, because it may hold a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("the URL must begin with s3://, gs:// or az://; the server's address belongs in object_store.endpoint")]
    Scheme,
    #[error("the URL must have no `@`, `?` or `#`; keys and options belong in the section [object_store]")]
    Options,
    #[error(
        "the URL must name a bucket of 3 to 63 lower-case letters, digits, `-`, `_` and `.`, as in s3://telemetry/trine; \
         the server's address belongs in object_store.endpoint"
    )]
    Bucket,
    #[error(
        "the folder in the URL must have at most {FOLDER_BYTES_MAX} bytes, no part `.` or `..`, and no backslash or \
         control character"
    )]
    Folder,
}

impl FromStr for Location {
    type Err = UrlError;

    fn from_str(url: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = url.trim().split_once("://").ok_or(UrlError::Scheme)?;
        let is_named = |service: &Service| service.scheme().eq_ignore_ascii_case(scheme);
        let service = [Service::S3, Service::Gcs, Service::Azure].into_iter().find(is_named).ok_or(UrlError::Scheme)?;
        if rest.contains(['@', '?', '#']) {
            return Err(UrlError::Options);
        }
        let (bucket, folder) = rest.split_once('/').unwrap_or((rest, ""));
        if !(3..=63).contains(&bucket.len()) || !is_label(bucket) || bucket.contains(char::is_uppercase) {
            return Err(UrlError::Bucket);
        }
        let parts: Vec<&str> = folder.split('/').map(str::trim).filter(|part| !part.is_empty()).collect();
        let is_odd = |part: &&str| matches!(*part, "." | "..") || part.contains(|c: char| c.is_control() || c == '\\');
        if folder.len() > FOLDER_BYTES_MAX || parts.iter().any(is_odd) {
            return Err(UrlError::Folder);
        }
        Ok(Self { service, bucket: bucket.to_owned(), folder: parts.join("/") })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.folder.is_empty() { "" } else { "/" };
        write!(f, "{}://{}{slash}{}", self.service.scheme(), self.bucket, self.folder)
    }
}

/// Whether a text can stand in a host name or a message without changing the rest of it.
pub(crate) fn is_label(text: &str) -> bool {
    text.len() <= 64
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_one_spelling_and_names_no_host() {
        for (url, expected) in [
            ("s3://abc", Ok("s3://abc")),
            (" S3://a.b-c//x y/é/\n", Ok("s3://a.b-c/x y/é")),
            ("gs://a_b/", Ok("gs://a_b")),
            ("https://minio/abc", Err(UrlError::Scheme)),
            ("s3://key:se/cret@region/abc", Err(UrlError::Options)),
            ("az://abc/x?sig=secret", Err(UrlError::Options)),
            ("s3://minio:9000/abc", Err(UrlError::Bucket)),
            ("s3:///abc", Err(UrlError::Bucket)),
            ("s3://abc/../other", Err(UrlError::Folder)),
            ("s3://abc/\x1b[2J", Err(UrlError::Folder)),
        ] {
            assert_eq!(url.parse::<Location>().map(|found| found.to_string()), expected.map(str::to_owned), "{url}");
        }
    }
}
