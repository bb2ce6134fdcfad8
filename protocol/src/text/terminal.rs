//! Users' text at a terminal. No character of it may steer the terminal or reorder a line.
use std::io::{self, IsTerminal, Write};

/// Whether a terminal obeys the character: a control character, a line separator, or a mark of the writing direction.
pub fn is_obeyed(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes a value that must stay in one line, such as a label.
pub fn printable(text: &str) -> String {
    escape(text, |c| c.escape_default().collect())
}

/// Escapes a whole output. Line breaks and tabs stay, and JSON keeps its meaning.
pub fn printable_lines(text: &str) -> String {
    escape(text, |c| if matches!(c, '\n' | '\t') { c.into() } else { format!("\\u{:04x}", u32::from(c)) })
}

fn escape(text: &str, spell: fn(char) -> String) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_obeyed(c) { out.push_str(&spell(c)) } else { out.push(c) }
    }
    out
}

/// Standard output for text. A terminal gets [`printable_lines`], and a file or a pipe gets the bytes unchanged.
pub fn output() -> Box<dyn Write> {
    let out = io::stdout();
    if out.is_terminal() { Box::new(Escaping { out, unfinished: Vec::new() }) } else { Box::new(out) }
}

struct Escaping<W> {
    out: W,
    /// First bytes of a character that the next write completes.
    unfinished: Vec<u8>,
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut text = [&self.unfinished, bytes].concat();
        let rest_bytes = text.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
        self.unfinished = text.split_off(text.len() - rest_bytes);
        self.out.write_all(printable_lines(&String::from_utf8_lossy(&text)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "é\u{1b}[2J\u{9b}\u{202e}שלום\r\n";

    #[test]
    fn a_value_stays_in_its_line_and_keeps_its_letters() {
        assert_eq!(printable(TEXT), r"é\u{1b}[2J\u{9b}\u{202e}שלום\r\n");
    }

    #[test]
    fn a_write_may_end_inside_a_character() {
        for size in 1..=TEXT.len() {
            let mut terminal = Escaping { out: Vec::new(), unfinished: Vec::new() };
            TEXT.as_bytes().chunks(size).for_each(|bytes| terminal.write_all(bytes).unwrap());
            assert_eq!(String::from_utf8(terminal.out).unwrap(), "é\\u001b[2J\\u009b\\u202eשלום\\u000d\n");
        }
    }
}
