//! Matches patterns with lookahead and lookbehind, such as `^(?!kube-).*`, which the crate `regex` refuses.
//!
//! Each lookaround is parsed as a named group. The search backtracks as JavaScript does, within a budget for each text.
use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

/// Steps for one text. A saved alternative costs a step for each of its words, so this also bounds the memory.
const STEPS_MAX: usize = 1_000_000;

/// The opening of a lookaround, and the escapes and classes in which such a text has no meaning.
static OPENING: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?s)\\.|\[(?:\\.|[^\]\\])*\]|\(\?(<?)([=!])").expect("the pattern is valid"));

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Error {
    #[error("has an unknown syntax, such as a backreference")]
    Syntax,
    #[error("needs too many steps")]
    Steps,
}

pub(super) struct Pattern {
    tree: Hir,
    /// Lookarounds by the names of their groups.
    arounds: BTreeMap<String, Around>,
}

#[derive(Clone, Copy)]
struct Around {
    is_behind: bool,
    is_negated: bool,
}

/// One way through the pattern.
#[derive(Clone)]
struct Thread<'p> {
    /// The next task is last.
    tasks: Vec<Task<'p>>,
    offset: usize,
    /// Start and end of the groups that have matched. The group `value` has the index 0.
    groups: BTreeMap<u32, (usize, usize)>,
}

#[derive(Clone, Copy)]
enum Task<'p> {
    Match(&'p Hir),
    /// `count` rounds are done, of which the last began at `start`.
    Repeat {
        repetition: &'p Repetition,
        count: u32,
        start: usize,
    },
    Close {
        index: u32,
        start: usize,
    },
    /// A lookbehind must end here.
    EndAt(usize),
}

struct Search<'p, 't> {
    pattern: &'p Pattern,
    text: &'t str,
    steps_left: usize,
}

impl Pattern {
    pub(super) fn new(written: &str) -> Result<Self, Error> {
        let mut arounds = BTreeMap::new();
        let plain = OPENING.replace_all(written, |found: &Captures<'_>| {
            let Some(sign) = found.get(2) else { return found[0].to_owned() };
            let name = format!("trine_around_{}", arounds.len());
            arounds.insert(name.clone(), Around { is_behind: !found[1].is_empty(), is_negated: sign.as_str() == "!" });
            format!("(?<{name}>")
        });
        let tree = regex_syntax::parse(&plain).map_err(|_| Error::Syntax)?;
        Ok(Self { tree, arounds })
    }

    /// If the text has a match, returns its group `value`, or its first group, or else the whole text.
    pub(super) fn part<'t>(&self, text: &'t str) -> Result<Option<&'t str>, Error> {
        let mut search = Search { pattern: self, text, steps_left: STEPS_MAX };
        let found = search.run_from(vec![Task::Match(&self.tree)], 0..=text.len())?;
        Ok(found.map(|thread| thread.groups.values().next().map_or(text, |&(start, end)| &text[start..end])))
    }
}

impl<'p> Search<'p, '_> {
    /// Returns the first thread that completes the tasks from one of the offsets.
    fn run_from(
        &mut self,
        tasks: Vec<Task<'p>>,
        offsets: impl Iterator<Item = usize>,
    ) -> Result<Option<Thread<'p>>, Error> {
        let text = self.text;
        for offset in offsets.filter(|offset| text.is_char_boundary(*offset)) {
            let mut saved = vec![Thread { tasks: tasks.clone(), offset, groups: BTreeMap::new() }];
            while let Some(mut thread) = saved.pop() {
                loop {
                    let Some(task) = thread.tasks.pop() else { return Ok(Some(thread)) };
                    if !self.step(task, &mut thread, &mut saved)? {
                        break;
                    }
                }
            }
        }
        Ok(None)
    }

    fn charge(&mut self, steps: usize) -> Result<(), Error> {
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(Error::Steps)?;
        Ok(())
    }

    /// A copy of the thread with further tasks.
    fn fork(&mut self, thread: &Thread<'p>, tasks: &[Task<'p>]) -> Result<Thread<'p>, Error> {
        self.charge(8 + 3 * (thread.tasks.len() + thread.groups.len()))?;
        Ok(Thread {
            tasks: [thread.tasks.as_slice(), tasks].concat(),
            offset: thread.offset,
            groups: thread.groups.clone(),
        })
    }

    /// Does one task, and saves its alternatives. Returns whether the thread goes on.
    fn step(&mut self, task: Task<'p>, thread: &mut Thread<'p>, saved: &mut Vec<Thread<'p>>) -> Result<bool, Error> {
        self.charge(1)?;
        match task {
            Task::Match(node) => return self.enter(node, thread, saved),
            Task::EndAt(offset) => return Ok(thread.offset == offset),
            Task::Close { index, start } => {
                thread.groups.insert(index, (start, thread.offset));
            }
            // A round that is optional and empty would repeat for ever.
            Task::Repeat { repetition, count, start } if count > repetition.min && start == thread.offset => {
                return Ok(false);
            }
            Task::Repeat { repetition, count, .. } if repetition.max == Some(count) => {}
            Task::Repeat { repetition, count, .. } => {
                let again = Task::Repeat { repetition, count: count + 1, start: thread.offset };
                let round = [again, Task::Match(&repetition.sub)];
                if count < repetition.min {
                    thread.tasks.extend(round);
                } else if repetition.greedy {
                    saved.push(self.fork(thread, &[])?);
                    thread.tasks.extend(round);
                } else {
                    saved.push(self.fork(thread, &round)?);
                }
            }
        }
        Ok(true)
    }

    fn enter(&mut self, node: &'p Hir, thread: &mut Thread<'p>, saved: &mut Vec<Thread<'p>>) -> Result<bool, Error> {
        let (before, rest) = self.text.split_at(thread.offset);
        match node.kind() {
            HirKind::Empty => {}
            HirKind::Literal(literal) if rest.as_bytes().starts_with(&literal.0) => thread.offset += literal.0.len(),
            HirKind::Literal(_) => return Ok(false),
            HirKind::Class(class) => match rest.chars().next().filter(|next| contains(class, *next)) {
                Some(next) => thread.offset += next.len_utf8(),
                None => return Ok(false),
            },
            HirKind::Look(look) => return holds(*look, before, rest),
            HirKind::Repetition(repetition) => {
                thread.tasks.push(Task::Repeat { repetition, count: 0, start: thread.offset })
            }
            HirKind::Concat(parts) => {
                self.charge(parts.len())?;
                thread.tasks.extend(parts.iter().rev().map(Task::Match));
            }
            HirKind::Alternation(choices) => {
                for choice in choices.iter().rev() {
                    saved.push(self.fork(thread, &[Task::Match(choice)])?);
                }
                return Ok(false);
            }
            HirKind::Capture(group) => {
                let name = group.name.as_deref().unwrap_or_default();
                if let Some(&around) = self.pattern.arounds.get(name) {
                    return self.look_around(around, &group.sub, thread);
                }
                let index = if name == "value" { 0 } else { group.index };
                thread.tasks.extend([Task::Close { index, start: thread.offset }, Task::Match(&group.sub)]);
            }
        }
        Ok(true)
    }

    /// The parser bounds the nesting of groups, and so this recursion.
    fn look_around(&mut self, around: Around, inner: &'p Hir, thread: &mut Thread<'p>) -> Result<bool, Error> {
        let offset = thread.offset;
        let found = if around.is_behind {
            self.run_from(vec![Task::EndAt(offset), Task::Match(inner)], 0..=offset)?
        } else {
            self.run_from(vec![Task::Match(inner)], offset..=offset)?
        };
        let is_met = found.is_some() != around.is_negated;
        thread.groups.extend(found.into_iter().flat_map(|found| found.groups));
        Ok(is_met)
    }
}

fn contains(class: &Class, next: char) -> bool {
    match class {
        Class::Unicode(class) => class.iter().any(|range| (range.start()..=range.end()).contains(&next)),
        Class::Bytes(class) => {
            u8::try_from(next).is_ok_and(|byte| class.iter().any(|range| (range.start()..=range.end()).contains(&byte)))
        }
    }
}

fn holds(look: Look, before: &str, rest: &str) -> Result<bool, Error> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_boundary = before.ends_with(is_word) != rest.starts_with(is_word);
    match look {
        Look::Start => Ok(before.is_empty()),
        Look::End => Ok(rest.is_empty()),
        Look::WordUnicode => Ok(is_boundary),
        Look::WordUnicodeNegate => Ok(!is_boundary),
        _ => Err(Error::Syntax),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::mutation::mutations;

    fn part(pattern: &str, text: &'static str) -> Result<Option<&'static str>, Error> {
        Pattern::new(pattern)?.part(text)
    }

    #[test]
    fn patterns_match_as_in_javascript() {
        for (pattern, text, expected) in [
            ("^(?!kube-).*", "kube-system", None),
            ("^(?!kube-).*", "my-kube-app", Some("my-kube-app")),
            ("(?i)^(?!a$|b$)", "B", None),
            ("^(?:(?!tést).)*$", "a-tést-b", None),
            ("^(?:(?!tést).)*$", "a-tét-b", Some("a-tét-b")),
            // The last round of a group counts.
            ("^((?!x).)*$", "abc", Some("c")),
            ("^(?!.*(dev|qa))(.+?):", "eu:1:2", Some("eu")),
            (r#"(?<=pod=")([^"]+)"#, r#"up{job="a",pod="b"}"#, Some("b")),
            (".+(?<!-canary)$", "web-canary", None),
            (r"(\w)(?<value>\d{2,3})(?=s\b)", "a1234s", Some("234")),
            (r"[(?!]\(?!(?=a)", "?!a", Some("?!a")),
            ("(?:a*)*(?=b)", "aac", None),
        ] {
            assert_eq!(part(pattern, text), Ok(expected), "{pattern} on {text}");
        }
        assert_eq!(part(r"(a)\1", "aa"), Err(Error::Syntax));
        assert_eq!(part("(a|aa)+(?=b)", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"), Err(Error::Steps));
    }

    #[test]
    fn mutated_patterns_match_where_the_crate_regex_does() {
        let mut compared = 0;
        for bytes in mutations(b"^(a|bc)*?[^d]{1,2}(?:e+|f)?g$") {
            let written = String::from_utf8_lossy(&bytes);
            for text in ["abcxxeeg", "ag", "bcdfg", "aéfg"] {
                if let (Ok(found), Ok(regex)) = (part(&written, text), Regex::new(&written)) {
                    assert_eq!(found.is_some(), regex.is_match(text), "{written} on {text}");
                    compared += 1;
                }
            }
        }
        assert!(compared > 100, "{compared}");
    }
}
