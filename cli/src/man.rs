//! `trine man`: one manual page for each command, made from the definitions of the command line.
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_mangen::Man;

use super::out;
use crate::error::{Error, io};

const MAN_EXAMPLES: &str = "Examples:
  trine man ~/.local/share/man/man1  # then: man trine-query-promql";

#[derive(Debug, Args)]
#[command(after_help = MAN_EXAMPLES)]
pub struct ManFlags {
    /// Directory for the pages. Pages of the same names are replaced.
    pub dir: PathBuf,
}

pub fn run(flags: &ManFlags, trine: Command) -> Result<(), Error> {
    std::fs::create_dir_all(&flags.dir).map_err(io(format!("create {}", flags.dir.display())))?;
    let mut trine = trine.disable_help_subcommand(true);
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
    let aliases = Vec::from_iter(command.get_visible_aliases());
    page.extend((!aliases.is_empty()).then(|| format!(".SH ALIASES\n{}\n", aliases.join(", "))));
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
