//! Commands of `trine query` that reproduce a finding, quoted for a POSIX shell.
use trine_protocol::explain::{Query, Signal};
use trine_protocol::text::terminal::printable_lines;

use crate::client::connection::Connection;
use crate::moment::utc;
use crate::words::Quote;

pub(super) struct Commands {
    /// Flags that reach the same node and tenant, each after a space.
    connection: String,
}

impl Commands {
    pub(super) fn new(node: &Connection) -> Self {
        let sign_in = &node.address.sign_in;
        let files = [
            ("token-file", &sign_in.token_file),
            ("cluster-key-file", &sign_in.cluster_key_file),
            ("ca-file", &sign_in.ca_file),
            ("certificate-file", &sign_in.certificate_file),
        ];
        // A URL with a password must not get into a ticket.
        let url = Some(node.address.url.as_str()).filter(|url| !url.contains('@'));
        let files = files.map(|(name, path)| (name, path.as_ref().and_then(|path| path.to_str())));
        let flags = [("tenant", node.tenant()), ("url", url)].into_iter().chain(files);
        let words = flags.filter_map(|(name, value)| Some(format!(" --{name}={}", Quote::None.escape(value?))));
        Self { connection: words.collect() }
    }

    /// The command that shows the spans, lines or series.
    pub(super) fn show(&self, signal: Signal, query: &Query) -> String {
        self.line(signal, query, &range(query.start_ms, query.end_ms))
    }

    /// The command that prints one count.
    pub(super) fn count(&self, signal: Signal, query: &Query) -> String {
        let flags = match signal {
            Signal::Spans => format!("{} --instant", range(query.start_ms, query.end_ms)),
            Signal::Logs => format!("{} --format table", range(query.end_ms, query.end_ms)),
            Signal::Metrics => format!("--time {}", time(query.end_ms)),
        };
        self.line(signal, query, &flags)
    }

    fn line(&self, signal: Signal, query: &Query, flags: &str) -> String {
        let language = match signal {
            Signal::Spans => "traceql",
            Signal::Logs => "logql",
            Signal::Metrics => "promql",
        };
        let query = Quote::Single.escape(&query.query);
        // The strings of all three languages read these escapes back.
        printable_lines(&format!("trine query {language} '{query}' {flags}{}", self.connection))
    }
}

fn range(start_ms: i64, end_ms: i64) -> String {
    format!("--start {} --end {}", time(start_ms), time(end_ms))
}

fn time(ms: i64) -> String {
    utc(ms, "%FT%T%.fZ")
}

#[cfg(test)]
mod tests {
    use super::super::tests::flags;
    use super::*;
    use crate::words::Words;

    #[test]
    fn a_stored_value_stays_one_word_and_a_password_is_left_out() {
        let flags = flags("--service a --tenant a(1) --url http://me:secret@node --token-file t").unwrap();
        let query = Query { query: "up{a=\"it's $(b) `c`\"}".to_owned(), start_ms: 0, end_ms: 60_000 };
        let words = Words::split(&Commands::new(&flags.node).count(Signal::Metrics, &query)).words;
        assert_eq!(words[3], query.query);
        assert_eq!(words[4..], ["--time", "1970-01-01T00:01:00Z", "--tenant=a(1)", "--token-file=t"]);
    }
}
