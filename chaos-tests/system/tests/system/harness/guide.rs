//! The blocks of `docs/start/switch.md`, for the tests that follow it.
use std::collections::VecDeque;
use std::path::Path;
use std::process::Command;

use trine_test_kit::{binary, output_of};

const PAGE: &str = include_str!("../../../../../docs/start/switch.md");

/// The blocks of some sections that a test has not followed yet, each with its language. Output is left out.
pub(crate) struct Guide(VecDeque<(&'static str, String)>);

impl Guide {
    /// Takes the blocks below these headings, in the order of the page. A lower heading begins a new section, too.
    pub(crate) fn sections(headings: &[&str]) -> Self {
        let mut blocks = VecDeque::new();
        let mut heading = "";
        let mut lines = PAGE.lines().map(str::trim_end);
        while let Some(line) = lines.next() {
            if line.starts_with("##") {
                heading = line.trim_start_matches(['#', ' ']);
            }
            let Some((indent, language)) = line.split_once("```") else { continue };
            let inside = lines.by_ref().take_while(|line| line.trim() != "```");
            let text = inside.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]).collect();
            if language != "text" && headings.contains(&heading) {
                blocks.push_back((language, text));
            }
        }
        Self(blocks)
    }

    /// Takes the next block, which must have this language.
    pub(crate) fn take(&mut self, language: &str) -> String {
        let (found, text) = self.0.pop_front().expect("the page has another block");
        assert_eq!(found, language, "{text}");
        text
    }

    pub(crate) fn assert_followed(&self) {
        assert_eq!(self.0, [], "the test has left out blocks of the page");
    }
}

/// Runs a block in a shell whose `trine` is the program under test and asks the node at `url`.
pub(crate) fn shell(block: &str, home: &Path, url: &str) -> String {
    assert_eq!(block.matches("://").count(), block.matches("://127.").count(), "the test must own each address");
    let mut command = Command::new("sh");
    command.arg("-ec").arg(format!("trine() {{ \"$TRINE_BIN\" \"$@\"; }}; {block}")).current_dir(home);
    command.env("TRINE_BIN", binary()).env("TRINE_URL", url).env("XDG_STATE_HOME", home).env("NO_PROXY", "*");
    let output = output_of(&mut command);
    println!("{block}{output}");
    output
}
