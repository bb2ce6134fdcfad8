//! Characters that an editor does not show. Text that is copied from a web page or a chat often has them.

/// The end of an error's message that names the first invisible character of a line. Empty if it has none.
pub fn invisible_in(line: &str) -> String {
    first(line).map(|(_, found)| hint("the line", found)).unwrap_or_default()
}

/// The same for an error at a line of YAML, from 1. The parser may notice a broken key only in the next line.
pub(super) fn invisible_near(text: &str, line: u64) -> String {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let above = |count: u64| text.lines().nth(usize::try_from(line.checked_sub(count + 1)?).ok()?);
    let in_key = |line: &str| first(line).filter(|(offset, _)| !line[..*offset].contains(": ") && !line.contains('#'));
    let own = above(0).and_then(first).map(|(_, found)| hint("the line", found));
    own.or_else(|| above(1).and_then(in_key).map(|(_, found)| hint("the line before", found))).unwrap_or_default()
}

fn hint(place: &str, found: char) -> String {
    let (name, code) = (name(found).unwrap_or_default(), u32::from(found));
    format!("; {place} has an invisible {name} (U+{code:04X}), so delete that character or type a plain space")
}

/// The first invisible character with its offset.
fn first(line: &str) -> Option<(usize, char)> {
    // Emoji and some scripts need joiners.
    let joins = |offset: usize, c: char| {
        matches!(c, '\u{200c}' | '\u{200d}') && line[..offset].ends_with(|before: char| !before.is_ascii())
    };
    line.char_indices().find(|(offset, c)| name(*c).is_some() && !joins(*offset, *c))
}

fn name(c: char) -> Option<&'static str> {
    Some(match c {
        ' ' | '\t' | '\r' | '\n' => return None,
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "no-break space",
        '\u{ad}' => "soft hyphen",
        '\u{200b}' | '\u{180e}' => "zero-width space",
        '\u{200c}' => "zero-width non-joiner",
        '\u{200d}' => "zero-width joiner",
        '\u{2060}' => "word joiner",
        '\u{feff}' => "byte order mark",
        '\u{85}' | '\u{2028}' | '\u{2029}' => "line separator",
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => "direction mark",
        '\u{34f}' | '\u{2061}'..='\u{2064}' | '\u{3164}' => "formatting character",
        _ if c.is_control() => "control character",
        _ if c.is_whitespace() => "Unicode space",
        _ => return None,
    })
}
