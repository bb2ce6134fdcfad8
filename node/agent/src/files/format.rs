//! The settings `encoding` and `decompression` of a job.
use serde::{Deserialize, Deserializer, de};

/// Names of ISO-8859-1. Browsers read it as Windows-1252, and so would `encoding_rs`.
const LATIN1: [&str; 7] = ["iso-8859-1", "iso_8859-1", "iso_8859-1:1987", "iso8859-1", "latin1", "l1", "cp819"];

/// The character set of a job's files. The default passes all bytes on unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Encoding(Charset);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Charset {
    #[default]
    Bytes,
    Latin1,
    /// The first two bytes of a file give the byte order.
    Utf16,
    Other(&'static encoding_rs::Encoding),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("unknown encoding {0:?}, use a name of IANA such as UTF-16LE, ISO-8859-1 or Shift_JIS")]
    Encoding(String),
    #[error("decompression needs a `format`, use gz or z")]
    NoFormat,
    #[error("the agent cannot decompress the format {0:?}, use gz or z")]
    Format(String),
}

impl Encoding {
    pub fn from_name(name: &str) -> Result<Self, FormatError> {
        let lower = name.to_ascii_lowercase();
        Ok(Self(match lower.as_str() {
            "" => Charset::Bytes,
            "utf-16" => Charset::Utf16,
            name if LATIN1.contains(&name) => Charset::Latin1,
            _ => match encoding_rs::Encoding::for_label_no_replacement(lower.as_bytes()) {
                Some(encoding) => Charset::Other(encoding),
                None => return Err(FormatError::Encoding(name.to_owned())),
            },
        }))
    }

    /// The encoding of one file. UTF-16 is big-endian unless a mark says otherwise (RFC 2781).
    pub(super) fn with_mark(self, has_little_endian_mark: bool) -> Self {
        match self.0 {
            Charset::Utf16 if has_little_endian_mark => Self(Charset::Other(encoding_rs::UTF_16LE)),
            Charset::Utf16 => Self(Charset::Other(encoding_rs::UTF_16BE)),
            _ => self,
        }
    }

    /// The bytes that end a line. They are also one unit of the encoding.
    pub(super) fn newline(self) -> &'static [u8] {
        match self.0 {
            Charset::Other(encoding) if encoding == encoding_rs::UTF_16LE => b"\n\0",
            Charset::Other(encoding) if encoding == encoding_rs::UTF_16BE => b"\0\n",
            _ => b"\n",
        }
    }

    /// Converts a line to UTF-8, in `scratch` if it must. Invalid input becomes U+FFFD.
    pub(super) fn decode<'a>(self, line: &'a [u8], scratch: &'a mut String) -> &'a [u8] {
        scratch.clear();
        match self.0 {
            Charset::Bytes | Charset::Utf16 => return line,
            Charset::Latin1 => scratch.extend(line.iter().map(|&byte| char::from(byte))),
            Charset::Other(encoding) => {
                let mut decoder = encoding.new_decoder_with_bom_removal();
                scratch.reserve(decoder.max_utf8_buffer_length(line.len()).unwrap_or(0));
                let (result, _, _) = decoder.decode_to_string(line, scratch, true);
                debug_assert_eq!(result, encoding_rs::CoderResult::InputEmpty);
            }
        }
        scratch.as_bytes()
    }
}

impl<'de> Deserialize<'de> for Encoding {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_name(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// The compression of a job's files. By default they are plain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Section")]
pub struct Decompression {
    pub packing: Option<Packing>,
    /// Time between the discovery of a file and its first read.
    pub initial_delay: std::time::Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    Gzip,
    Zlib,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Section {
    enabled: bool,
    #[serde(deserialize_with = "crate::period::read")]
    initial_delay: Option<std::time::Duration>,
    format: String,
}

impl TryFrom<Section> for Decompression {
    type Error = FormatError;

    fn try_from(section: Section) -> Result<Self, FormatError> {
        let packing = match section.format.as_str() {
            _ if !section.enabled => return Ok(Self::default()),
            "gz" | "tar.gz" => Packing::Gzip,
            "z" => Packing::Zlib,
            "" => return Err(FormatError::NoFormat),
            _ => return Err(FormatError::Format(section.format)),
        };
        Ok(Self { packing: Some(packing), initial_delay: section.initial_delay.unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use trine_query::yaml;

    use super::*;

    #[test]
    fn lines_become_utf8() {
        let decode = |name: &str, line: &[u8]| {
            let encoding = Encoding::from_name(name).unwrap().with_mark(line.starts_with(b"\xff\xfe"));
            String::from_utf8(encoding.decode(line, &mut String::new()).to_vec()).unwrap()
        };
        assert_eq!(decode("ISO-8859-1", b"gr\xfc\x80"), "grü\u{80}");
        assert_eq!(decode("windows-1252", b"\x80"), "€");
        assert_eq!(decode("Shift_JIS", b"\x93\xfa"), "日");
        assert_eq!(decode("UTF-16", b"\xff\xfea\0"), "a");
        assert_eq!(decode("UTF-16", b"\0a"), "a");
        assert_eq!(decode("UTF-8", b"a\xff"), "a\u{fffd}");
    }

    #[test]
    fn unknown_formats_are_refused_by_name() {
        assert_eq!(Encoding::from_name("klingon"), Err(FormatError::Encoding("klingon".to_owned())));
        let read = yaml::read::<Decompression>;
        let gzip = read("{enabled: true, format: gz, initial_delay: 0.1m4s}").unwrap();
        assert_eq!((gzip.packing, gzip.initial_delay.as_secs()), (Some(Packing::Gzip), 10));
        assert_eq!(read("{enabled: false, format: gz}").unwrap(), Decompression::default());
        assert!(read("{enabled: true, format: bz2}").unwrap_err().message.contains("\"bz2\""));
        assert!(read("{enabled: true}").unwrap_err().message.contains("needs a `format`"));
    }
}
