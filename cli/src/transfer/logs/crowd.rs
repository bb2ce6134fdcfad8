//! Lines of one nanosecond that do not fit into a page. No range of time tells them apart.
//!
//! The query gives each line a key that has its text, labels and metadata. Ranges of keys are then halved until each fits.
use serde_json::Value;

use super::page::Page;

/// The label with the key.
const KEY: &str = "trine_export_key";

/// Keys from `from` to before `to`.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    from: String,
    /// `None`: no end.
    to: Option<String>,
}

impl Keys {
    fn contains(&self, key: &str) -> bool {
        key >= self.from.as_str() && self.to.as_deref().is_none_or(|to| key < to)
    }

    /// The keys of a page's lines. `None` if the server has not applied [`Self::query`] to one of them.
    pub(super) fn of<'a>(&self, page: &'a Page) -> Option<Vec<&'a str>> {
        let keys = page.entries().map(|(_, entry)| entry.more.parsed.get(KEY).map(String::as_str));
        keys.map(|key| key.filter(|key| self.contains(key))).collect()
    }

    /// Two ranges that each have some lines of the page. `None` if its lines cannot be told apart.
    pub(super) fn halves(self, page: &Page) -> Option<[Self; 2]> {
        let middle = middle(self.of(page)?)?.to_owned();
        Some([Self { from: self.from, to: Some(middle.clone()) }, Self { from: middle, to: self.to }])
    }

    /// The query for the lines with these keys. It keeps a line whose template fails, so that the caller notices.
    pub(super) fn query(&self, query: &str) -> String {
        // Go and LogQL read the escapes of JSON.
        let quoted = |text: &str| Value::from(text).to_string();
        let behind = self.to.as_deref().map_or_else(|| "false".to_owned(), |to| format!("(ge .{KEY} {})", quoted(to)));
        let is_outside = quoted(&format!("{{{{ or (lt .{KEY} {}) {behind} }}}}", quoted(&self.from)));
        let key = quoted("{{ __line__ }} {{ . }}");
        format!(
            "{query} | label_format {KEY}={key} | label_format {KEY}_outside={is_outside} | {KEY}_outside!=\"true\""
        )
    }
}

/// A short text that has some of the keys before it, and not all; `None` if they are all equal.
fn middle(mut keys: Vec<&str>) -> Option<&str> {
    keys.sort_unstable();
    keys.dedup();
    let half = keys.len() / 2;
    let (before, behind) = (keys.get(half.checked_sub(1)?)?, keys[half]);
    let shared = before.bytes().zip(behind.bytes()).take_while(|(a, b)| a == b).count();
    Some(&behind[..behind.ceil_char_boundary(shared + 1)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_has_keys_on_both_sides() {
        for (keys, expected) in [
            (vec!["dog", "ant", "cat", "bee"], Some("c")),
            (vec!["a", "a", "a", "abc"], Some("ab")),
            (vec!["xäy", "xöy"], Some("xö")),
            (vec!["a", "a"], None),
            (vec![], None),
        ] {
            assert_eq!(middle(keys), expected);
        }
    }
}
