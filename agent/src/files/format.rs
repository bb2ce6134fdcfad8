//! The settings `encoding` and `decompression` of a job.
use serde::{Deserialize, Deserializer, de};

use super::charsets;
use super::lines::EBCDIC_NEWLINE;

/// Names of ISO-8859-1. Browsers read it as Windows-1252, and so would `encoding_rs`.
const LATIN1: &str = "iso-8859-1 iso_8859-1 iso_8859-1:1987 iso8859-1 iso-ir-100 latin1 l1 cp819 ibm819 csisolatin1";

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
    /// The characters of all 256 byte values.
    CodePage(&'static [char]),
    /// GB 2312 in seven bits (RFC 1843).
    Hz,
    Other(&'static encoding_rs::Encoding),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("unknown encoding {0:?}, use a name of IANA such as UTF-16LE, ISO-8859-1, IBM437 or Shift_JIS")]
    Encoding(String),
    #[error("decompression needs a `format`, use gz, z or bz2")]
    NoFormat,
    #[error("the agent cannot decompress the format {0:?}, use gz, z or bz2")]
    Format(String),
}

impl Encoding {
    pub fn from_name(name: &str) -> Result<Self, FormatError> {
        let lower = name.trim().to_ascii_lowercase();
        Ok(Self(match charsets::usual_name(&lower) {
            "" => Charset::Bytes,
            "utf-16" => Charset::Utf16,
            "hz-gb-2312" => Charset::Hz,
            usual if LATIN1.split(' ').any(|own| own == usual) => Charset::Latin1,
            usual => encoding_rs::Encoding::for_label_no_replacement(usual.as_bytes())
                .map(Charset::Other)
                .or_else(|| charsets::code_page(usual).map(Charset::CodePage))
                .ok_or_else(|| FormatError::Encoding(name.to_owned()))?,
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
            Charset::CodePage(chars) if chars[usize::from(b'\n')] != '\n' => EBCDIC_NEWLINE,
            _ => b"\n",
        }
    }

    /// Converts a line to UTF-8, in `scratch` if it must. Invalid input becomes U+FFFD.
    pub(super) fn decode<'a>(self, line: &'a [u8], scratch: &'a mut String) -> &'a [u8] {
        scratch.clear();
        match self.0 {
            Charset::Bytes | Charset::Utf16 => return line,
            Charset::Latin1 => scratch.extend(line.iter().map(|&byte| char::from(byte))),
            Charset::CodePage(chars) => scratch.extend(line.iter().map(|&byte| chars[usize::from(byte)])),
            Charset::Hz => decode_hz(line, scratch),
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

/// `~{` begins pairs of GB 2312 without their high bits, and `~}` ends them. Each line begins with ASCII.
fn decode_hz(mut line: &[u8], out: &mut String) {
    let mut has_pairs = false;
    while let Some(&first) = line.first() {
        let mut length = 2;
        match line {
            [b'~', mark @ (b'{' | b'}'), ..] => has_pairs = *mark == b'{',
            [b'~', b'~', ..] => out.push('~'),
            [0x21..=0x7d, second @ 0x21..=0x7e, ..] if has_pairs => {
                let pair = [first | 0x80, *second | 0x80];
                let mut decoder = encoding_rs::GBK.new_decoder_without_bom_handling();
                out.reserve(decoder.max_utf8_buffer_length(pair.len()).unwrap_or(0));
                let (result, _, _) = decoder.decode_to_string(&pair, out, true);
                debug_assert_eq!(result, encoding_rs::CoderResult::InputEmpty);
            }
            _ => {
                out.push(if first.is_ascii() { char::from(first) } else { char::REPLACEMENT_CHARACTER });
                length = 1;
            }
        }
        line = &line[length..];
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
    Bzip2,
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
            "bz2" => Packing::Bzip2,
            "" => return Err(FormatError::NoFormat),
            _ => return Err(FormatError::Format(section.format)),
        };
        Ok(Self { packing: Some(packing), initial_delay: section.initial_delay.unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use trine_query::go::yaml;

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
        assert_eq!(decode("IBM437", b"gr\x81\xe1e \xc9\xff"), "grüße ╔\u{a0}");
        assert_eq!(decode(" cp850", b"\x9d\xd5"), "Øı");
        assert_eq!(decode("IBM00858", b"\x9d\xd5"), "Ø€");
        assert_eq!(decode("IBM037", b"\xc8\x89\x40\xba\xf1\xbb"), "Hi [1]");
        assert_eq!(decode("IBM1047", b"\xc8\x89\x40\xad\xf1\xbd"), "Hi [1]");
        assert_eq!(decode("MS936", b"\xd6\xd0"), "中");
        assert_eq!(decode("HZ-GB-2312", b"a~~~{VPND~}b\xff"), "a~中文b\u{fffd}");
    }

    #[test]
    fn each_encoding_of_promtail_is_known() {
        let families = [
            ("IBM", "037 437 850 852 855 00858 860 862 863 865 866 1047 01140"),
            ("ISO-8859-", "1 2 3 4 5 6 6-E 6-I 7 8 8-E 8-I 9 10 13 14 15 16"),
            ("windows-", "874 1250 1251 1252 1253 1254 1255 1256 1257 1258"),
            ("UTF-", "8 16 16BE 16LE"),
            ("", "US-ASCII KOI8-R KOI8-U macintosh EUC-JP ISO-2022-JP Shift_JIS EUC-KR GB18030 GBK HZ-GB-2312 Big5"),
        ];
        for name in families.iter().flat_map(|(start, ends)| ends.split(' ').map(move |end| format!("{start}{end}"))) {
            if let Charset::CodePage(chars) = Encoding::from_name(&name).unwrap().0 {
                let distinct: std::collections::BTreeSet<_> = chars.iter().collect();
                assert_eq!((chars.len(), distinct.len()), (256, 256), "{name}");
            }
        }
    }

    #[test]
    fn unknown_formats_are_refused_by_name() {
        assert_eq!(Encoding::from_name("klingon"), Err(FormatError::Encoding("klingon".to_owned())));
        let read = yaml::read::<Decompression>;
        let gzip = read("{enabled: true, format: gz, initial_delay: 0.1m4s}").unwrap();
        assert_eq!((gzip.packing, gzip.initial_delay.as_secs()), (Some(Packing::Gzip), 10));
        assert_eq!(read("{enabled: false, format: gz}").unwrap(), Decompression::default());
        assert_eq!(read("{enabled: true, format: bz2}").unwrap().packing, Some(Packing::Bzip2));
        assert!(read("{enabled: true, format: zip}").unwrap_err().message.contains("\"zip\", use gz, z or bz2"));
        assert!(read("{enabled: true}").unwrap_err().message.contains("needs a `format`"));
    }
}
