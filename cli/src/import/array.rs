//! The items of a JSON array, one at a time. Only their borders are found here, so a damaged item spares the others.
use std::io::{self, BufRead, ErrorKind};

/// Takes the opening bracket, if the text begins with an array of objects.
pub(super) fn enter(reader: &mut impl BufRead) -> io::Result<bool> {
    let start = reader.fill_buf()?;
    let text = start.strip_prefix("\u{feff}".as_bytes()).unwrap_or(start).trim_ascii_start();
    let Some(items) = text.strip_prefix(b"[").filter(|items| items.trim_ascii_start().starts_with(b"{")) else {
        return Ok(false);
    };
    let count = start.len() - items.len();
    reader.consume(count);
    Ok(true)
}

/// Reads one item, and keeps up to `bytes_max` of it. Returns whether another one follows.
pub(super) fn read_item(reader: &mut impl BufRead, item: &mut Vec<u8>, bytes_max: usize) -> io::Result<bool> {
    let mut nesting = Nesting::default();
    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the JSON array has no end"));
        }
        let count = bytes.iter().position(|byte| nesting.ends_at(*byte)).unwrap_or(bytes.len());
        item.extend_from_slice(&bytes[..count.min(bytes_max - item.len())]);
        let border = bytes.get(count).copied();
        reader.consume(count + usize::from(border.is_some()));
        if let Some(border) = border {
            return Ok(border == b',');
        }
    }
}

#[derive(Default)]
struct Nesting {
    depth: u64,
    is_in_text: bool,
    is_escaped: bool,
}

impl Nesting {
    /// Takes the next byte. Returns whether it is the border behind the item.
    fn ends_at(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'"' => self.is_in_text = !self.is_in_text,
            _ if self.is_in_text => self.is_escaped = byte == b'\\',
            b',' | b']' if self.depth == 0 => return true,
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        false
    }
}
