//! Sprig's functions that need the machine: its environment, and random numbers.
use super::super::encoding;
use crate::go::template::{Called, Value, check_length, functions, text_of};

/// Longest random text, in characters or bytes.
const RANDOM_MAX: usize = 4096;

/// The machine of the agent. This crate has no implementation, so no query or rule can read a node's environment.
pub trait Host {
    /// A variable of the environment; empty if it is not set.
    fn variable(&self, name: &str) -> String;

    fn random(&self) -> u64;
}

functions! {
    /// Functions that need the machine.
    HostFunction {
        Variable = "env", [Text];
        Expand = "expandenv", [Text];
        Uuid = "uuidv4", [];
        Int = "randInt", [Int, Int];
        Letters = "randAlpha", [Int];
        Digits = "randNumeric", [Int];
        LettersAndDigits = "randAlphaNum", [Int];
        Ascii = "randAscii", [Int];
        Bytes = "randBytes", [Int];
        Shuffle = "shuffle", [Text];
    }
}

impl HostFunction {
    pub(crate) fn apply(self, arguments: &[Value], host: &dyn Host) -> Called<Value> {
        let int = |at: usize| arguments[at].to_int();
        let below = |end: usize| (host.random() % end as u64) as usize;
        let count = || match usize::try_from(int(0)).unwrap_or(0) {
            count @ ..=RANDOM_MAX => Ok(count),
            _ => Err(format!("the count may be {RANDOM_MAX} at most")),
        };
        let drawn = |is_wanted: fn(&u8) -> bool| -> Called<String> {
            let choices: Vec<u8> = (b' '..=b'~').filter(is_wanted).collect();
            Ok((0..count()?).map(|_| char::from(choices[below(choices.len())])).collect())
        };
        Ok(Value::Text(match self {
            Self::Variable => host.variable(text_of(arguments, 0)?),
            Self::Expand => expand(text_of(arguments, 0)?, host)?,
            Self::Uuid => {
                // RFC 9562 fixes the four bits of the version and the two of the variant.
                let high = (host.random() & !0xf000) | 0x4000;
                let low = host.random() >> 2 | 1 << 63;
                let hex = format!("{high:016x}{low:016x}");
                [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
            }
            Self::Int if int(0) >= int(1) => return Err("invalid argument to Intn".to_owned()),
            Self::Int => return Ok(Value::Int(int(0).wrapping_add_unsigned(host.random() % int(1).abs_diff(int(0))))),
            Self::Letters => drawn(u8::is_ascii_alphabetic)?,
            Self::Digits => drawn(u8::is_ascii_digit)?,
            Self::LettersAndDigits => drawn(u8::is_ascii_alphanumeric)?,
            Self::Ascii => drawn(|_| true)?,
            Self::Bytes => encoding::to_base64(&(0..count()?).map(|_| host.random() as u8).collect::<Vec<_>>()),
            Self::Shuffle => {
                let mut characters: Vec<char> = text_of(arguments, 0)?.chars().collect();
                (1..characters.len()).for_each(|last| characters.swap(last, below(last + 1)));
                characters.into_iter().collect()
            }
        }))
    }
}

/// The text with values in the place of `$NAME` and `${NAME}`, as Go's `os.ExpandEnv` gives it.
fn expand(text: &str, host: &dyn Host) -> Called<String> {
    let mut out = String::new();
    let mut rest = text;
    let last_brace_len = text.rfind('}').map_or(usize::MAX, |at| text.len() - at);
    while let Some((plain, after)) = rest.split_once('$') {
        out.push_str(plain);
        let (name, behind) = match after.as_bytes().first() {
            Some(b'{') if after.len() < last_brace_len => ("", &after[1..]),
            Some(b'{') => after[1..].split_once('}').unwrap_or_default(),
            Some(b'*' | b'#' | b'$' | b'@' | b'!' | b'?' | b'-' | b'0'..=b'9') => after.split_at(1),
            _ => after.split_at(after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(after.len())),
        };
        if !name.is_empty() {
            out.push_str(&host.variable(name));
        } else if behind.len() == after.len() {
            out.push('$');
        }
        check_length(out.len())?;
        rest = behind;
    }
    Ok(out + rest)
}
