//! Files of the web UI, which are part of the binary. The build script compresses them.
use std::io::Read;
use std::sync::{LazyLock, OnceLock};

use axum::response::Response;
use flate2::read::GzDecoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, ETAG, IF_NONE_MATCH, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::error::{ApiError, Family};
use crate::request::reply;

/// The page of all views.
pub(super) const INDEX: &str = include_str!("../../ui/dist/index.html");
/// Names of the other files in `ui/dist`, with their contents as gzip.
const BUNDLE: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/ui_files.rs"));

static FILES: LazyLock<Vec<File>> = LazyLock::new(|| BUNDLE.iter().map(|(name, gzip)| File::new(name, gzip)).collect());

/// A script, style sheet or picture.
pub(super) struct File {
    name: &'static str,
    gzip: &'static [u8],
    /// Hash of the content in quotes.
    tag: String,
    /// The content for the few clients that take no gzip; `None` if it does not inflate.
    plain: OnceLock<Option<Vec<u8>>>,
}

/// A file other than the page.
pub(super) fn find(name: &str) -> Option<&'static File> {
    FILES.iter().find(|file| file.name == name)
}

impl File {
    fn new(name: &'static str, gzip: &'static [u8]) -> Self {
        let tag = format!("\"{:016x}\"", xxhash_rust::xxh3::xxh3_64(gzip));
        Self { name, gzip, tag, plain: OnceLock::new() }
    }

    /// The file, or 304 if the browser has it already.
    pub(super) fn respond(&'static self, request: &HeaderMap) -> Response {
        let is_known = items(request, IF_NONE_MATCH).any(|tag| tag.trim_start_matches("W/") == self.tag);
        let mut response = if is_known { reply::empty(StatusCode::NOT_MODIFIED) } else { self.body(request) };
        let headers = response.headers_mut();
        // Weak, because the plain and the compressed form share it.
        if let Ok(tag) = HeaderValue::try_from(format!("W/{}", self.tag)) {
            headers.insert(ETAG, tag);
        }
        // The browser asks each time, because another release has other files under the same names.
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        response
    }

    fn body(&'static self, request: &HeaderMap) -> Response {
        if items(request, ACCEPT_ENCODING).any(|coding| coding == "gzip") {
            let mut response = reply::with_type(StatusCode::OK, self.media_type(), self.gzip);
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            return response;
        }
        match self.plain.get_or_init(|| inflate(self.gzip)) {
            Some(plain) => reply::with_type(StatusCode::OK, self.media_type(), plain.as_slice()),
            None => ApiError::Internal(format!("{} of the web UI is damaged", self.name)).respond(Family::Admin),
        }
    }

    fn media_type(&self) -> &'static str {
        match self.name.rsplit_once('.').map_or("", |(_, extension)| extension) {
            "js" => "text/javascript; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            "svg" => "image/svg+xml",
            "png" => "image/png",
            _ => "text/plain; charset=utf-8",
        }
    }
}

/// Items of a header that is a list.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let texts = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    texts.flat_map(|text| text.split(',')).map(str::trim)
}

fn inflate(gzip: &[u8]) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    GzDecoder::new(gzip).read_to_end(&mut plain).ok().map(|_| plain)
}
