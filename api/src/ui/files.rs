//! Files of the web UI, which are part of the binary. Each is compressed once, when the first browser asks for it.
use std::io::Write;
use std::sync::LazyLock;

use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, ETAG, IF_NONE_MATCH, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use tokio::sync::OnceCell;

use crate::reply;

const INDEX: &str = "index.html";
/// Names and contents of the files in `ui/dist`.
const BUNDLE: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/ui_files.rs"));

static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
    BUNDLE.iter().filter(|(name, _)| *name != INDEX).map(|(name, content)| File::new(name, content)).collect()
});

/// A script, style sheet or picture.
pub(super) struct File {
    name: &'static str,
    content: &'static [u8],
    /// Hash of the content in quotes.
    tag: String,
    /// The content as gzip; `None` if it could not be compressed.
    compressed: OnceCell<Option<Bytes>>,
}

/// The page of all views.
pub(super) fn index() -> &'static str {
    let content = BUNDLE.iter().find(|(name, _)| *name == INDEX).map(|(_, content)| *content);
    content.and_then(|content| std::str::from_utf8(content).ok()).unwrap_or_default()
}

/// A file other than the page.
pub(super) fn find(name: &str) -> Option<&'static File> {
    FILES.iter().find(|file| file.name == name)
}

impl File {
    fn new(name: &'static str, content: &'static [u8]) -> Self {
        let tag = format!("\"{:016x}\"", xxhash_rust::xxh3::xxh3_64(content));
        Self { name, content, tag, compressed: OnceCell::new() }
    }

    /// The file, or 304 if the browser has it already.
    pub(super) async fn respond(&self, request: &HeaderMap) -> Response {
        let is_known = items(request, IF_NONE_MATCH).any(|tag| tag.trim_start_matches("W/") == self.tag);
        let mut response = if is_known { reply::empty(StatusCode::NOT_MODIFIED) } else { self.body(request).await };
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

    async fn body(&self, request: &HeaderMap) -> Response {
        let content = self.content;
        let compress = || async move { tokio::task::spawn_blocking(move || gzip(content)).await.ok().flatten() };
        let compressed = match items(request, ACCEPT_ENCODING).any(|coding| coding == "gzip") {
            true => self.compressed.get_or_init(compress).await.clone(),
            false => None,
        };
        let Some(compressed) = compressed else { return reply::with_type(StatusCode::OK, self.media_type(), content) };
        let mut response = reply::with_type(StatusCode::OK, self.media_type(), compressed);
        response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response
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

fn gzip(content: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content).ok()?;
    encoder.finish().ok().map(Bytes::from)
}
