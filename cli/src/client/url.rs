//! The `--url` of a server.
use reqwest::Url;

use crate::error::Error;

/// Parses a `--url`; the error says what is expected.
pub(crate) fn server_url(text: &str) -> Result<Url, String> {
    url_in("--url", text)
}

/// Parses the URL of a server in any flag. The default scheme is `http`.
pub(crate) fn url_in(flag: &str, text: &str) -> Result<Url, String> {
    let like = "use a URL such as http://127.0.0.1:9090";
    let Some((scheme, _)) = text.split_once("://") else {
        return url_in(flag, &format!("http://{text}"));
    };
    if !["http", "https"].contains(&scheme.to_ascii_lowercase().as_str()) {
        return Err(format!("{flag} {text}: {scheme}:// is not supported; {like}"));
    }
    let parsed = Url::parse(text).map_err(|e| format!("{flag} {text}: {e}; {like}"))?;
    if parsed.has_host() { Ok(parsed) } else { Err(format!("{flag} {text} has no host; {like}")) }
}

/// Checks a `--url`, and adds the default scheme.
pub(crate) fn with_scheme(text: &str) -> Result<String, String> {
    server_url(text).map(|_| if text.contains("://") { text.to_owned() } else { format!("http://{text}") })
}

/// Encodes a name as one segment of a path, with the slash before it.
pub(crate) fn segment(name: &str) -> Result<String, Error> {
    // The request would go to the path above, whose deletion takes everything below it along.
    if matches!(name, "" | "." | "..") {
        return Err(Error::Usage(format!("{name:?} is not a valid name")));
    }
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
            char::from(byte).into()
        } else {
            format!("%{byte:02X}")
        }
    };
    Ok(format!("/{}", name.bytes().map(encode).collect::<String>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_that_cannot_be_asked_say_why() {
        for (text, part) in [
            ("a b", "invalid"),
            ("ftp://trine", "ftp:// is not supported"),
            ("http://", "--url http://: empty host"),
            ("http://a:99999", "invalid port number"),
        ] {
            let said = server_url(text).unwrap_err();
            assert!(said.contains(part) && said.contains(text), "{said}");
        }
        assert_eq!(with_scheme("localhost:9090").unwrap(), "http://localhost:9090");
        assert!(server_url("HTTPS://trine").is_ok());
        assert_eq!(server_url("http://trine:9090/x").unwrap().as_str(), "http://trine:9090/x");
    }

    #[test]
    fn a_name_stays_one_segment() {
        assert_eq!(segment("a/b?é").unwrap(), "/a%2Fb%3F%C3%A9");
        assert!(["", ".", ".."].iter().all(|name| segment(name).is_err()));
    }
}
