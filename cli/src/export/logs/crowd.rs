//! Lines of one nanosecond that do not fit into a page. No range of time tells them apart.
//!
//! The query gives each line a key that has its text, labels and metadata. Ranges of keys are then halved until each fits.
use serde_json::Value;

use super::Reader;
use super::page::Page;
use crate::error::Error;

/// The label with the key.
const KEY: &str = "trine_export_key";

/// Keys from `from` to before `to`.
#[derive(Clone, Debug, Default)]
struct Keys {
    from: String,
    /// `None`: no end.
    to: Option<String>,
}

impl Keys {
    fn contains(&self, key: &str) -> bool {
        key >= self.from.as_str() && self.to.as_deref().is_none_or(|to| key < to)
    }

    /// The query for the lines with these keys. It keeps a line whose template fails, so that the caller notices.
    fn query(&self, query: &str) -> String {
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

impl Reader<'_> {
    /// Exports all lines of one time.
    pub(super) async fn crowd(&mut self, query: &str, time_ns: i64) -> Result<(), Error> {
        let mut left = vec![Keys::default()];
        while let Some(keys) = left.pop() {
            let page =
                match Page::read(self.source, &keys.query(query), (time_ns, time_ns + 1), self.page_lines).await? {
                    Ok(page) => page,
                    Err(refused) => {
                        self.shrink(refused)?;
                        left.push(keys);
                        continue;
                    }
                };
            let stuck = || {
                let lines = page.len();
                Error::Export(format!(
                    "{lines} or more lines of the time {time_ns} cannot be told apart; raise the limit logs.max_entries_limit_per_query"
                ))
            };
            let found = page.entries().map(|(_, entry)| entry.more.parsed.get(KEY).map(String::as_str));
            let found: Option<Vec<&str>> = found.map(|key| key.filter(|key| keys.contains(key))).collect();
            let found = found.ok_or_else(stuck)?;
            if found.len() < self.page_lines {
                self.write(&page).await?;
                continue;
            }
            let middle = middle(found).ok_or_else(stuck)?.to_owned();
            left.push(Keys { from: middle.clone(), to: keys.to });
            left.push(Keys { from: keys.from, to: Some(middle) });
        }
        Ok(())
    }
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
