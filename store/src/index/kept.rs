//! Compiled patterns of earlier selectors. Dashboards and rules send the same ones again and again, and compiling a regex costs
//! more than most queries.
use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use super::pattern::Pattern;

/// Patterns of a generation. Two generations are kept.
const PATTERNS_MAX: usize = 128;
/// Longest text of a pattern that is kept.
const TEXT_BYTES_MAX: usize = 512;

static KEPT: LazyLock<Mutex<Kept>> = LazyLock::new(Mutex::default);

/// Patterns by their text. One that is not used while a whole generation fills up is dropped.
#[derive(Debug, Default)]
struct Kept {
    young: HashMap<String, Arc<Pattern>>,
    old: HashMap<String, Arc<Pattern>>,
}

impl Kept {
    fn get(&mut self, text: &str) -> Option<Arc<Pattern>> {
        if let Some(pattern) = self.young.get(text) {
            return Some(pattern.clone());
        }
        let (text, pattern) = self.old.remove_entry(text)?;
        self.put(text, pattern.clone());
        Some(pattern)
    }

    fn put(&mut self, text: String, pattern: Arc<Pattern>) {
        if self.young.len() >= PATTERNS_MAX {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(text, pattern);
    }
}

/// The compiled pattern; see [`Pattern::new`].
pub(super) fn pattern(text: &str) -> Result<Arc<Pattern>, String> {
    find_or_compile(&KEPT, text)
}

fn find_or_compile(kept: &Mutex<Kept>, text: &str) -> Result<Arc<Pattern>, String> {
    if text.len() > TEXT_BYTES_MAX {
        return Pattern::new(text).map(Arc::new);
    }
    let kept = || kept.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(pattern) = kept().get(text) {
        return Ok(pattern);
    }
    // A small text may describe a large program. Only small programs are kept.
    let Some(small) = Pattern::small(text)? else { return Pattern::new(text).map(Arc::new) };
    let pattern = Arc::new(small);
    kept().put(text.to_owned(), pattern.clone());
    Ok(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_in_use_outlives_the_others() {
        let mut kept = Kept::default();
        let pattern = |text: &str| Arc::new(Pattern::new(text).unwrap());
        kept.put("used".to_owned(), pattern("used"));
        for n in 0..PATTERNS_MAX * 4 {
            kept.put(n.to_string(), pattern(&n.to_string()));
            assert!(kept.get("used").is_some(), "{n}");
        }
        assert!(kept.get("0").is_none());
        assert!(kept.young.len() + kept.old.len() <= 2 * PATTERNS_MAX);
    }

    #[test]
    fn large_programs_and_errors_are_not_kept() {
        let kept = Mutex::default();
        let pattern = |text| find_or_compile(&kept, text);
        assert!(Arc::ptr_eq(&pattern("a[0-9]+").unwrap(), &pattern("a[0-9]+").unwrap()));
        let large = r"(\pL{3}x){3}";
        assert!(!Arc::ptr_eq(&pattern(large).unwrap(), &pattern(large).unwrap()));
        assert!(pattern("(").is_err());
    }
}
