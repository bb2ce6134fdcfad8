//! Request headers that came more than once. Equal values are one header.
//!
//! Grafana 13.0 and 13.1 repeat each header of a data source, and some proxies join the repeats with commas.
use http::{HeaderMap, HeaderValue};

/// Leaves one value of each header whose values are all equal. Different values stay, and their reader judges them.
pub fn merge_equal(headers: &mut HeaderMap) {
    let merged: Vec<_> =
        headers.keys().filter_map(|name| Some((name.clone(), repeated(headers.get_all(name).iter())?))).collect();
    for (name, value) in merged {
        headers.insert(name, value);
    }
}

/// Returns the only value of a header, if it came more than once.
fn repeated<'h>(values: impl Iterator<Item = &'h HeaderValue>) -> Option<HeaderValue> {
    let mut items = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
    let (first, second) = (items.next()?, items.next()?);
    if first != second || items.any(|item| item != first) {
        return None;
    }
    HeaderValue::from_bytes(first).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_values_become_one() {
        for (values, expected) in [
            (&["a"][..], &["a"][..]),
            (&["a", "a", "a"], &["a"]),
            (&["a|b", "a|b"], &["a|b"]),
            (&["Bearer x, Bearer x", "Bearer x"], &["Bearer x"]),
            (&["a,a"], &["a"]),
            (&["", ""], &[""]),
            (&["a", "A"], &["a", "A"]),
            (&["a", "a", "b"], &["a", "a", "b"]),
            (&["", "a"], &["", "a"]),
            (&["a, b"], &["a, b"]),
        ] {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append("name", HeaderValue::from_static(value));
            }
            merge_equal(&mut headers);
            assert_eq!(headers.get_all("name").iter().collect::<Vec<_>>(), expected, "{values:?}");
        }
    }
}
