//! Small files of numbers in the data directory (`docs/formats/notes.md`). Earlier releases ignore them.
//!
//! ```text
//! trine-NAME 1
//! numbers in decimal, with spaces between them
//! crc CRC-32 of the lines above, 8 hexadecimal digits
//! ```
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// Returns `None` for a note that is missing, damaged or of a later release.
pub(crate) fn load<const N: usize>(data_dir: &Path, name: &str) -> Option<[u64; N]> {
    decode(name, &fs::read_to_string(data_dir.join(name)).ok()?)
}

/// Replaces a note. A power cut leaves the old one or the new one.
pub(crate) async fn save(data_dir: &Path, name: &str, numbers: &[u64]) -> io::Result<()> {
    let text = encode(name, numbers);
    let (dir, path) = (data_dir.to_owned(), data_dir.join(name));
    let write = move || {
        let temporary = path.with_extension("new");
        let mut file = File::create(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(temporary, path)?;
        File::open(dir)?.sync_all()
    };
    tokio::task::spawn_blocking(write).await?
}

fn encode(name: &str, numbers: &[u64]) -> String {
    let body = format!("trine-{name} 1\n{}\n", Vec::from_iter(numbers.iter().map(u64::to_string)).join(" "));
    format!("{body}crc {:08x}\n", crc32fast::hash(body.as_bytes()))
}

pub(crate) fn decode<const N: usize>(name: &str, text: &str) -> Option<[u64; N]> {
    let numbers: Vec<u64> = text.lines().nth(1)?.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
    (encode(name, &numbers) == text).then_some(numbers)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_has_its_format_and_damage_is_noticed() {
        let text = "trine-clock 1\n1 2 3 4 5\ncrc 96aa52e0\n";
        assert_eq!(decode("clock", text), Some([1, 2, 3, 4, 5]));
        assert_eq!(decode::<4>("clock", text), None);
        assert_eq!(decode::<5>("clock", &text.replace(" 3 ", " 7 ")), None);
        assert!((0..text.len()).all(|end| decode::<5>("clock", &text[..end]).is_none()));
    }
}
