//! One syslog message: RFC 5424, and RFC 3164 as senders really write it. What is neither is a text without a header.
use std::borrow::Cow;

use crate::decode::time::rfc3339_time_ns;

const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp", "ntp",
    "audit", "alert", "clock", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7",
];
/// The level of each severity.
const LEVELS: [&str; 8] = ["fatal", "critical", "critical", "error", "warn", "info", "info", "debug"];
const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// Longest host, and longest program (RFC 5424 §6).
const HOST_BYTES_MAX: usize = 255;
const PROGRAM_BYTES_MAX: usize = 48;
/// Longest id of an element: twice what RFC 5424 allows. Each name of its parameters repeats it.
const ID_BYTES_MAX: usize = 64;

/// The parts of a message. A part that is missing is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message<'a> {
    /// `None` also for a time of RFC 3164, which has neither year nor zone.
    pub time_ns: Option<i64>,
    pub facility: &'static str,
    pub level: &'static str,
    pub host: &'a str,
    pub program: &'a str,
    pub process_id: &'a str,
    pub message_id: &'a str,
    /// Structured data: id of the element, name and value.
    pub data: Vec<(&'a str, &'a str, Cow<'a, str>)>,
    pub text: &'a str,
}

impl<'a> Message<'a> {
    /// Reads a message without its framing.
    pub fn parse(whole: &'a str) -> Self {
        let whole = whole.trim_end_matches(['\r', '\n', '\0']);
        let Some((priority, rest)) = priority(whole) else { return Self { text: whole, ..Self::default() } };
        let headless =
            Self { facility: FACILITIES[priority / 8], level: LEVELS[priority % 8], text: whole, ..Self::default() };
        let read = match rest.strip_prefix("1 ") {
            Some(rest) => headless.clone().rfc5424(rest),
            None => headless.clone().rfc3164(rest),
        };
        read.filter(|read| read.host.len() <= HOST_BYTES_MAX && read.program.len() <= PROGRAM_BYTES_MAX)
            .unwrap_or(headless)
    }

    fn rfc5424(mut self, mut rest: &'a str) -> Option<Self> {
        let mut time = "";
        for field in [&mut time, &mut self.host, &mut self.program, &mut self.process_id, &mut self.message_id] {
            (*field, rest) = rest.split_once(' ')?;
            *field = if *field == "-" { "" } else { field };
        }
        if !time.is_empty() {
            self.time_ns = Some(rfc3339_time_ns(time)?);
        }
        rest = match rest.strip_prefix('-') {
            Some(rest) => rest,
            None => self.elements(rest)?,
        };
        let text = if rest.is_empty() { rest } else { rest.strip_prefix(' ')? };
        Some(Self { text: text.trim_start_matches('\u{feff}'), ..self })
    }

    /// Reads `[id name="value" …]…`, and returns the rest.
    fn elements(&mut self, mut rest: &'a str) -> Option<&'a str> {
        loop {
            let inner = rest.strip_prefix('[')?;
            let id;
            (id, rest) = inner.split_at(inner.find([' ', ']']).filter(|end| *end <= ID_BYTES_MAX)?);
            while let Some(parameter) = rest.strip_prefix(' ') {
                let (name, quoted) = parameter.split_once("=\"")?;
                let value;
                (value, rest) = unquote(quoted)?;
                self.data.push((id, name, value));
            }
            rest = rest.strip_prefix(']')?;
            if !rest.starts_with('[') {
                return Some(rest);
            }
        }
    }

    /// Reads `time [host] [program[pid]:] text`. rsyslog and others may write the time as RFC 3339.
    fn rfc3164(mut self, rest: &'a str) -> Option<Self> {
        let mut rest = match behind_old_time(rest) {
            Some(rest) => rest,
            None => {
                let (time, rest) = rest.split_once(' ')?;
                self.time_ns = Some(rfc3339_time_ns(time)?);
                rest
            }
        };
        let is_host = |word: &str| {
            word.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_:".contains(&b)) && !word.ends_with(':')
        };
        if let Some((host, behind)) = rest.split_once(' ').filter(|(word, _)| is_host(word)) {
            (self.host, rest) = (host, behind);
        }
        // rsyslog writes no colon behind `program[pid]` when it forwards a message of RFC 5424.
        if let Some((tag, text)) =
            rest.split_once(' ').filter(|(tag, _)| tag.ends_with(']')).or_else(|| rest.split_once(':'))
        {
            let (program, process_id) = tag.strip_suffix(']').and_then(|tag| tag.split_once('[')).unwrap_or((tag, ""));
            if !program.is_empty() && program.bytes().all(|b| b.is_ascii_alphanumeric() || b"./-_@()".contains(&b)) {
                (self.program, self.process_id, rest) = (program, process_id, text.strip_prefix(' ').unwrap_or(text));
            }
        }
        Some(Self { text: rest, ..self })
    }
}

/// The number of `<N>`, and the rest.
pub fn priority(text: &str) -> Option<(usize, &str)> {
    let (digits, rest) = text.strip_prefix('<')?.split_once('>')?;
    let is_number = digits.len() <= 3 && digits.bytes().all(|b| b.is_ascii_digit());
    digits
        .parse()
        .ok()
        .filter(|priority| is_number && *priority < 8 * FACILITIES.len())
        .map(|priority| (priority, rest))
}

/// The text behind `Oct  1 22:14:15 `.
fn behind_old_time(text: &str) -> Option<&str> {
    let (day, rest) = MONTHS.iter().find_map(|month| text.strip_prefix(month))?.trim_start().split_once(' ')?;
    let (time, rest) = rest.split_once(' ')?;
    let is_time = time.split(':').count() == 3 && time.bytes().all(|b| b.is_ascii_digit() || b == b':' || b == b'.');
    (day.parse::<u8>().is_ok() && is_time).then_some(rest)
}

/// The value up to its closing quote, and the rest. Only `"`, `\` and `]` have escapes.
fn unquote(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut value = Cow::Borrowed("");
    let mut rest = text;
    loop {
        let (plain, behind) = rest.split_at(rest.find(['"', '\\'])?);
        value += plain;
        match behind.as_bytes() {
            [b'"', ..] => return Some((value, &behind[1..])),
            [_, b'"' | b'\\' | b']', ..] => (value, rest) = (value + &behind[1..2], &behind[2..]),
            _ => (value, rest) = (value + "\\", &behind[1..]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc5424_has_time_and_structured_data() {
        let text =
            "<165>1 2003-10-11T22:14:15.003Z web-1 shop 42 ID47 [a@1 x=\"1\" y=\"q\\\"\\]\\n\"][b] \u{feff}paid\n";
        let expected = Message {
            time_ns: Some(1_065_910_455_003_000_000),
            facility: "local4",
            level: "info",
            host: "web-1",
            program: "shop",
            process_id: "42",
            message_id: "ID47",
            data: vec![("a@1", "x", "1".into()), ("a@1", "y", "q\"]\\n".into())],
            text: "paid",
        };
        assert_eq!(Message::parse(text), expected);
        assert_eq!(
            Message::parse("<11>1 - - - - - -"),
            Message { facility: "user", level: "error", ..Message::default() }
        );
    }

    #[test]
    fn rfc3164_may_lack_host_or_program() {
        for (text, expected) in [
            ("<34>Oct  1 22:14:15 gw su[7]: failed: twice", ("gw", "su", "7", "failed: twice")),
            ("<34>Oct  1 22:14:15 gw su[7] failed: twice", ("gw", "su", "7", "failed: twice")),
            ("<34>Oct 11 22:14:15 cron: began", ("", "cron", "", "began")),
            ("<34>Oct 11 22:14:15 gw link is down: eth0", ("gw", "", "", "link is down: eth0")),
            ("<34>2003-10-11T22:14:15+02:00 fe80::1 postfix/smtp[9]: sent", ("fe80::1", "postfix/smtp", "9", "sent")),
        ] {
            let Message { host, program, process_id, text, .. } = Message::parse(text);
            assert_eq!((host, program, process_id, text), expected);
        }
    }

    #[test]
    fn a_broken_header_stays_in_the_text() {
        let long_id = format!("<13>1 - h p - - [{} b=\"\"] x", "a".repeat(ID_BYTES_MAX + 1));
        assert_eq!(Message::parse(&long_id).text, long_id);
        for text in
            ["plain", "<192>1 - - - - - - x", "<+1>x", "<13>1 noon h p - - - x", "<13>1 - h p - - [a b=\"", "<13>Oct x"]
        {
            let message = Message::parse(text);
            assert_eq!((message.text, message.host, message.data.len()), (text, "", 0));
        }
    }
}
