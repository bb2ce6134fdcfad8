//! `trine man`: one manual page for each command, made from the definitions of the command line.
use std::path::Path;

use clap::{Command, CommandFactory};
use clap_mangen::Man;

use super::out;
use crate::cli::{Cli, ManFlags};
use crate::error::{Error, io};

pub(crate) fn run(flags: &ManFlags) -> Result<(), Error> {
    std::fs::create_dir_all(&flags.dir).map_err(io(format!("create {}", flags.dir.display())))?;
    let mut trine = Cli::command().disable_help_subcommand(true);
    trine.build();
    let pages = write(&trine, &flags.dir)?;
    out::line(format_args!("Wrote {pages} manual pages to {}", flags.dir.display()))
}

/// Writes the pages of a command and of those below it. Returns their number.
fn write(command: &Command, dir: &Path) -> Result<usize, Error> {
    let man = Man::new(command.clone().after_help(None::<&str>))
        .source(concat!("trine ", env!("CARGO_PKG_VERSION")))
        .manual("Trine manual");
    let path = dir.join(man.get_filename());
    // Lines are neither justified nor hyphenated, because flags and addresses must stay whole.
    let mut page = Vec::new();
    man.render(&mut page).map_err(io(format!("make {}", path.display())))?;
    let mut page = String::from_utf8_lossy(&page).replacen("\n.SH NAME", "\n.ad l\n.nh\n.SH NAME", 1);
    page.push_str(&command.get_after_help().map(|text| notes(&text.to_string())).unwrap_or_default());
    std::fs::write(&path, page).map_err(io(format!("write {}", path.display())))?;
    let below = command.get_subcommands().filter(|below| !below.is_hide_set());
    Ok(1 + below.map(|below| write(below, dir)).sum::<Result<usize, Error>>()?)
}

/// The text behind a command's flags in roff. Examples keep their lines, which the library would run together.
fn notes(text: &str) -> String {
    let (heading, text) = text.strip_prefix("Examples:\n").map_or(("NOTES", text), |rest| ("EXAMPLES", rest));
    let mut roff = format!(".SH {heading}\n");
    for (index, paragraph) in text.trim_end().split("\n\n").enumerate() {
        let escaped = |line: &str| line.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq");
        let lines: String = paragraph.lines().map(|line| format!("\\&{}\n", escaped(line))).collect();
        roff.push_str(if index == 0 { "" } else { ".PP\n" });
        let is_example = paragraph.lines().any(|line| line.starts_with("  "));
        roff.push_str(&if is_example { format!(".nf\n{lines}.fi\n") } else { lines });
    }
    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_visible_command_has_a_page_with_its_examples() {
        let dir = tempfile::tempdir().unwrap();
        run(&ManFlags { dir: dir.path().join("man1") }).unwrap();
        let page = |name: &str| std::fs::read_to_string(dir.path().join("man1").join(name));
        assert!(page("trine.1").unwrap().contains("trine\\-dev(1)"));
        let traceql = page("trine-query-traceql.1").unwrap();
        assert!(traceql.contains(".SH EXAMPLES\n.nf\n\\&  trine query traceql \\(aq{ status"), "{traceql}");
        assert!(page("trine-shell-candidates.1").is_err() && page("trine-help.1").is_err());
    }
}
