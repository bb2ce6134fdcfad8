//! The `--url` of a server.
use reqwest::Url;

/// Parses a `--url`; the error says what is expected.
pub(crate) fn server_url(text: &str) -> Result<Url, String> {
    url_in("--url", text)
}

/// Parses the URL of a server in any flag.
pub(crate) fn url_in(flag: &str, text: &str) -> Result<Url, String> {
    let like = "use a URL such as http://127.0.0.1:9090";
    let Some((scheme, _)) = text.split_once("://") else {
        return Err(format!("{flag} {text} must begin with http:// or https://; {like}"));
    };
    if !["http", "https"].contains(&scheme.to_ascii_lowercase().as_str()) {
        return Err(format!("{flag} {text}: {scheme}:// is not supported; {like}"));
    }
    let parsed = Url::parse(text).map_err(|e| format!("{flag} {text}: {e}; {like}"))?;
    if parsed.has_host() { Ok(parsed) } else { Err(format!("{flag} {text} has no host; {like}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_that_cannot_be_asked_say_why() {
        for (text, part) in [
            ("foo", "must begin with http://"),
            ("127.0.0.1:9090", "must begin with http://"),
            ("ftp://trine", "ftp:// is not supported"),
            ("http://", "--url http://: empty host"),
            ("http://a:99999", "invalid port number"),
        ] {
            let said = server_url(text).unwrap_err();
            assert!(said.contains(part) && said.contains(text), "{said}");
        }
        assert!(server_url("HTTPS://trine").is_ok());
        assert_eq!(server_url("http://trine:9090/x").unwrap().as_str(), "http://trine:9090/x");
    }
}
