//! `trine check`. The checks of a trine.toml and of a prometheus.yml are here, and need no node.
use std::fmt::Write;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use trine_cli::admin::AdminFlags;
use trine_cli::rules::check::CheckRulesFlags;
use trine_cli::{NodeAddress, out};
use trine_collect::config::http::TlsConfig;
use trine_collect::config::{self, Loaded};
use trine_collect::http::HttpClient;
use trine_protocol::text::plural::counted;

use crate::config::Config;
use crate::config::flags::NodeFlags;
use crate::error::{Error, chain};
use crate::tls::{self, Ends};

/// Start of a file that tells its format.
const HEAD_BYTES: u64 = 64 << 10;
/// Prefixes that turn one route into another: `/loki` makes Prometheus' `/api/v1/query` that of Loki.
const SHADOWED_PATHS: [&str; 3] = ["loki", "ui", "api/prom"];

#[derive(Debug, Args)]
pub(crate) struct CheckFlags {
    #[command(subcommand)]
    pub(crate) what: CheckWhat,
}

const CONFIG_EXAMPLES: &str = "Examples:
  trine check config /etc/prometheus/prometheus.yml
  trine check config --syntax-only prometheus.yml
  # a node's own file, and the prometheus.yml that it names
  trine check config /etc/trine/trine.toml

The exit status is 1 if the file has an error, or an entry that would do \
nothing, such as a job that Trine cannot run or a wrong entry of remote_write.";

#[derive(Debug, Subcommand)]
pub(crate) enum CheckWhat {
    /// Check a trine.toml, or a prometheus.yml and its rule files. Starts no node.
    #[command(after_help = CONFIG_EXAMPLES)]
    Config {
        /// Configuration file of Trine or of Prometheus.
        file: PathBuf,
        /// Ignore missing files, such as certificates and passwords.
        #[arg(long)]
        syntax_only: bool,
    },
    /// Check files of recording and alerting rules. Needs no node.
    Rules(CheckRulesFlags),
    /// Check the flags and files of an agent. Starts nothing.
    Agent(Box<trine_agent::config::Options>),
    /// List weak points of all nodes: listeners without TLS, a weak cluster key, unused tokens, alerts that go nowhere.
    ///
    /// The exit status is 1 if a receiver of remote_write fails.
    Cluster(NodeAddress),
}

pub(crate) fn run(flags: CheckFlags) -> Result<(), Error> {
    match flags.what {
        CheckWhat::Config { file, syntax_only } if is_toml(&file) => check_own(&file, syntax_only),
        CheckWhat::Config { file, syntax_only } => check_prometheus(&file, syntax_only),
        CheckWhat::Rules(flags) => Ok(trine_cli::rules::check::run(&flags)?),
        CheckWhat::Agent(options) => trine_agent::main(trine_agent::Flags::checking(*options)).map_err(Error::Agent),
        CheckWhat::Cluster(node) => Ok(trine_cli::admin::run(AdminFlags::check(node), &super::admin::Files)?),
    }
}

/// Whether a file is TOML by its name, or by the `[section]` that it begins with.
fn is_toml(file: &Path) -> bool {
    // A pipe can be read only once.
    let head = Some(file).filter(|file| file.is_file()).and_then(|file| std::fs::File::open(file).ok());
    let mut lines =
        head.into_iter().flat_map(|head| BufReader::new(head.take(HEAD_BYTES)).lines().map_while(Result::ok));
    let first = lines.find(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'));
    file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
        || first.is_some_and(|line| line.starts_with('[') && line.parse::<toml::Table>().is_ok())
}

/// Checks a file as a node would that starts with it in this environment.
fn check_own(file: &Path, syntax_only: bool) -> Result<(), Error> {
    let flags = NodeFlags { config: Some(file.to_owned()), ..NodeFlags::default() };
    let refused = |error: Error| failed(file, &[chain(&error)]);
    let config = Config::load(&flags).map_err(|error| {
        let text = file.is_file().then(|| std::fs::read_to_string(file).ok()).flatten();
        let problems = text.map(|text| Config::problems(&text)).unwrap_or_default();
        if problems.is_empty() { refused(error) } else { failed(file, &problems) }
    })?;
    if !syntax_only {
        let inputs = config.input_files().filter(|(_, path)| !path.as_os_str().is_empty() && !path.exists());
        let missing: Vec<_> = inputs
            .map(|(key, path)| format!("{key}: {} does not exist", crate::config::shown_file(&key, path)))
            .collect();
        if !missing.is_empty() {
            return Err(failed(file, &missing));
        }
        config.object_store.check_files().map_err(|error| refused(error.into()))?;
        config.own_tokens().map_err(refused)?;
        crate::backend::issuers::load(&config.access).map_err(refused)?;
        config.cluster.certificate().map_err(refused)?;
        tls::load(&config.tls, &Ends::default()).map_err(refused)?;
    }
    out::line(format_args!("{}: no errors", file.display()))?;
    if let Some(notice) = about_external_url(&config.prometheus.external_url) {
        out::line(format_args!("notice: prometheus.external_url {notice}"))?;
    }
    let prometheus = Path::new(&config.prometheus.config_file);
    if prometheus.exists() { check_prometheus(prometheus, syntax_only) } else { Ok(()) }
}

/// Returns the fault of an external URL, with which a node still starts.
fn about_external_url(url: &str) -> Option<String> {
    let Some(rest) = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")) else {
        return (!url.is_empty()).then(|| "lacks http:// or https://, so the links of alerts do not work".to_owned());
    };
    let path = rest.split_once('/')?.1.trim_end_matches('/');
    SHADOWED_PATHS.contains(&path).then(|| {
        format!("has the path /{path}, below which some routes have another meaning; choose one such as /trine")
    })
}

/// Reads a prometheus.yml. The error lists all of its problems.
pub(super) fn load_prometheus(file: &Path) -> Result<Loaded, Error> {
    config::load(file).map_err(|error| {
        let errors: Vec<String> = error.errors.iter().map(ToString::to_string).collect();
        failed(file, &errors)
    })
}

fn check_prometheus(file: &Path, syntax_only: bool) -> Result<(), Error> {
    let loaded = load_prometheus(file)?;
    out::print(summary(file, &loaded))?;
    let mut problems: Vec<String> =
        loaded.unsupported.iter().map(|(job, reason)| format!("{job} does not run: {reason}")).collect();
    problems.extend(loaded.idle_entries.iter().cloned());
    problems.extend(loaded.config.jobs_without_targets());
    if !syntax_only {
        // Files with targets may be written later.
        let (later, missing): (Vec<_>, Vec<_>) =
            loaded.missing_files().into_iter().partition(|file| file.setting == "file_sd_configs");
        for file in later {
            out::line(format_args!("notice: file_sd_configs: {} does not exist yet, so it has no targets", file.path))?;
        }
        let missing: Vec<_> =
            missing.iter().map(|file| format!("{}: {} does not exist", file.setting, file.path)).collect();
        problems.extend(if missing.is_empty() { unusable_clients(&loaded) } else { missing });
    }
    if problems.is_empty() { Ok(()) } else { Err(failed(file, &problems)) }
}

/// A sentence for each entry whose certificates or credentials a node would refuse. Opens no connection.
fn unusable_clients(loaded: &Loaded) -> Vec<String> {
    let jobs = loaded.config.scrape_configs.iter().map(|job| ("the job", &job.http));
    let alertmanagers = loaded.config.alerting.alertmanagers.iter().map(|section| ("alerting", &section.http));
    let receivers = loaded.remote_write.entries.iter().map(|entry| ("remote_write", &entry.http));
    let errors = jobs.chain(alertmanagers).chain(receivers).filter_map(|(entry, http)| {
        let cause = match HttpClient::new(http) {
            Ok(_) => unusable_file(http.tls_config.as_ref()?)?,
            Err(error) => chain(&error),
        };
        Some(format!("{entry} at line {} cannot connect: {cause}", http.place.line))
    });
    errors.collect()
}

/// Names a file that lacks its certificate or key. A client reads these files only for a request.
fn unusable_file(tls: &TlsConfig) -> Option<String> {
    for (setting, path) in [("ca_file", &tls.ca_file), ("cert_file", &tls.cert_file)] {
        if !path.is_empty() && !CertificateDer::pem_file_iter(path).is_ok_and(|mut all| all.any(|one| one.is_ok())) {
            return Some(format!("{setting}: {path} has no readable certificate in PEM"));
        }
    }
    let lacks_key = !tls.key_file.is_empty() && PrivateKeyDer::from_pem_file(&tls.key_file).is_err();
    lacks_key.then(|| format!("key_file: {} has no readable private key in PEM", tls.key_file))
}

fn failed(file: &Path, problems: &[String]) -> Error {
    let list: String = problems.iter().map(|problem| format!("\n  {problem}")).collect();
    Error::Check(format!("{} in {}{list}", counted(problems.len(), "problem[s]"), file.display()))
}

/// Contents of the configuration, and the parts without an effect.
fn summary(file: &Path, loaded: &Loaded) -> String {
    let Loaded { config, rule_files, notices, .. } = loaded;
    let mut text = format!("{}\n", file.display());
    let rules =
        |groups: &[trine_query::rules::group::Group]| groups.iter().map(|group| group.rules.len()).sum::<usize>();
    let rules_count: usize = rule_files.iter().map(|file| rules(&file.groups)).sum();
    for (noun, count) in [
        ("scrape job[s]", config.scrape_configs.len()),
        ("group[s] of Alertmanagers", config.alerting.alertmanagers.len()),
        ("rule file[s]", rule_files.len()),
        ("rule[s]", rules_count),
    ] {
        line(&mut text, format_args!("  {}", counted(count, noun)));
    }
    for entry in &loaded.remote_write.entries {
        line(&mut text, format_args!("  remote_write to {}", entry.shown_url()));
    }
    for file in rule_files {
        let (path, groups) = (file.path.display(), file.groups.len());
        line(
            &mut text,
            format_args!("{path}: {} in {}", counted(rules(&file.groups), "rule[s]"), counted(groups, "group[s]")),
        );
    }
    // The error lists the idle entries.
    let notices = notices.iter().filter(|notice| !loaded.idle_entries.contains(notice));
    let more = [config.loopback_addresses(), config.alertmanagers_without_targets(), loaded.unmatched_patterns()];
    for notice in notices.chain(more.iter().flatten()) {
        line(&mut text, format_args!("notice: {notice}"));
    }
    text
}

fn line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a String cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, syntax_only: bool) -> Result<(), String> {
        check_named("prometheus.yml", text, syntax_only)
    }

    /// `DIR` in the text is the folder of the file, which also has a `bad.yml`.
    fn check_named(name: &str, text: &str, syntax_only: bool) -> Result<(), String> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(name);
        std::fs::write(&file, text.replace("DIR", directory.path().to_str().unwrap())).unwrap();
        std::fs::write(directory.path().join("bad.yml"), "globe: {}").unwrap();
        let result = run(CheckFlags { what: CheckWhat::Config { file, syntax_only } });
        result.map_err(|error| error.to_string().replace(&format!("{}/", directory.path().display()), ""))
    }

    #[test]
    fn an_external_url_that_cannot_work_gets_a_notice() {
        for (url, words) in [("example.com/trine", "lacks http://"), ("https://example.com/loki/", "the path /loki")] {
            assert!(about_external_url(url).unwrap().contains(words), "{url}");
        }
        for url in ["", "http://example.com", "http://example.com/", "http://example.com/trine"] {
            assert_eq!(about_external_url(url), None);
        }
    }

    #[test]
    fn no_error_quotes_a_secret() {
        let dir = tempfile::tempdir().unwrap();
        let own = [
            "[cluster]\nkey = x987654",
            "[cluster]\nkey = 987654",
            "[cluster]\nkey = \"x987654",
            "[cluster]\nkey = \"x987654\"\nkey = \"x987654\"",
            "[cluster]\nsecond_key = 987654.5",
            "[cluster]\nkey_file = \"x987654\"",
            "cluster = { key = \"x987654\", shards = }",
            "cluster = \"x987654\"",
            "[access]\ntoken_file = \"x987654\"",
            "[tls]\ncertificate_file = \"a\"\nkey_file = \"x987654\"",
            "[prometheus]\nalertmanagers = \"http://a:x987654@127.0.0.1\"",
        ];
        let jobs = [
            "basic_auth: {username: a, password:x987654}",
            "basic_auth: {username: a, password: ab,x987654}",
            "static_configs: [{targets: ['http://a:x987654@127.0.0.1']}]",
            "static_configs: [{targets: ['http://a:x/987654@127.0.0.1']}]",
        ];
        let jobs = jobs.map(|line| ("a.yml", format!("scrape_configs:\n- job_name: a\n  {line}")));
        let mut errors = Vec::new();
        for (name, text) in own.map(|text| ("a.toml", text.to_owned())).into_iter().chain(jobs) {
            let file = dir.path().join(name);
            std::fs::write(&file, &text).unwrap();
            errors.push(run(CheckFlags { what: CheckWhat::Config { file, syntax_only: false } }).expect_err(&text));
        }
        for pair in ["cluster.key:x987654", "cluster.key x987654==", "cluster.key_file=x987654"] {
            let flags = NodeFlags { set: vec![pair.to_owned()], ..NodeFlags::default() };
            errors.push(Config::load(&flags).and_then(|config| config.own_tokens()).expect_err(pair));
        }
        let texts: Vec<String> = errors.iter().map(|error| chain(error)).collect();
        assert!(texts[0].contains("line 2, column 7") && !texts.concat().contains("987654"), "{texts:#?}");
    }

    #[test]
    fn errors_name_invisible_characters() {
        for (c, name) in [('\u{a0}', "no-break space (U+00A0)"), ('\u{200b}', "zero-width space (U+200B)")] {
            for (file, text) in [
                ("a.toml", "[node]\nname§= \"a\"\n"),
                ("a.toml", "\u{feff}[node]\r\nname =§\"a\"\r\n"),
                ("a.toml", "[node]\n\"name§\" = \"a\"\n"),
                ("a.toml", "[listen]\nhttp = \"127.0.0.1:§9090\"\n"),
                ("a.yml", "global:§\n  scrape_interval: 15s\n"),
                ("a.yml", "global:\n  scrape_interval:§15s\n  scrape_timeout: 1s\n"),
                ("a.yml", "global:\n  scrape_timeout: 1s\n  scrape_interval:§15s\n  evaluation_interval: 1s\n"),
                ("a.yml", "global:\n§§scrape_interval: 15s\n"),
                ("a.yml", "global:\n  scrape_interval: 15s§\n"),
            ] {
                let why = check_named(file, &text.replace('§', &c.to_string()), true).expect_err(text);
                assert_eq!(why.matches(name).count(), 1, "{text}: {why}");
            }
        }
        assert_eq!(check_named("a.toml", "# a\u{a0}b\n[node]\nzone = \"a\u{a0}b\"\n", true), Ok(()));
        let why = check("\u{feff}# a\u{a0}b\nglobl: {}\n", true).unwrap_err();
        assert!(!why.contains("invisible"), "{why}");
    }

    #[test]
    fn errors_unsupported_jobs_and_missing_files_fail() {
        assert_eq!(check("scrape_configs: [{job_name: a, static_configs: [{targets: [a]}]}]", false), Ok(()));
        let why = check("scrape_config: []\nglobal: {scrape_interval: 5}\n", false).unwrap_err();
        let expected = "2 problems in prometheus.yml
  prometheus.yml: line 1, column 1: unknown field \"scrape_config\", did you mean \"scrape_configs\"?
  prometheus.yml: line 2, column 27: not a valid duration string: \"5\", did you mean \"5s\"?";
        assert_eq!(why, expected);
        let why = check("scrape_configs: [{job_name: a, ec2_sd_configs: [{}]}]", false).unwrap_err();
        assert!(
            why.starts_with("1 problem in prometheus.yml\n  a does not run: service discovery of kind ec2"),
            "{why}"
        );
        let why = check("rule_files: [a.yml]", false).unwrap_err();
        assert!(why.ends_with("rule_files: a.yml does not exist"), "{why}");
        assert_eq!(check("rule_files: [a.yml]", true), Ok(()));
    }

    #[test]
    fn an_entry_that_would_do_nothing_fails_although_a_node_starts_with_it() {
        let entry = |fields: &str| format!("remote_write: [{{url: 'http://a'}}, {{url: 'http://b', {fields}}}]");
        for (text, words) in [
            (entry("write_relabel_configs: [{action: dorp}]"), "entry 2 of remote_write sends nothing"),
            (entry("queue_config: {max_shards: '5'}"), "without quotes"),
            (entry("key_of_tomorrow: 1"), "unknown field"),
            (entry("google_iam: {}"), "google_iam is not supported"),
            (entry("basic_auth: {username: u, password_file: p}"), "password_file: p does not exist"),
            (entry("tls_config: {ca_file: bad.yml}"), "remote_write at line 1 cannot connect"),
            ("remote_write: {url: 'http://a'}".to_owned(), "remote_write sends nothing"),
            ("remote_read: [{url: 'http://a'}]".to_owned(), "remote_read has no effect"),
            ("scrape_configs: [{job_name: a, static_configs: [{targets: []}]}]".to_owned(), "has no targets"),
            ("global: {}\n---\nrule_files: []".to_owned(), "the document that begins at line 2"),
        ] {
            let why = check(&text, false).expect_err(&text);
            assert!(why.starts_with("1 problem") && why.contains(words), "{text}: {why}");
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, &text).unwrap();
            assert!(config::load(file.path()).is_ok(), "{text}");
        }
        for text in [
            entry("failed_request_logging: true").as_str(),
            "remote_write: []\nremote_read: []\nstorage: {tsdb: {}}\nrule_files: ['rules/*.yml']",
            "alerting: {alertmanagers: [{static_configs: [{targets: []}]}]}",
        ] {
            assert_eq!(check(text, false), Ok(()), "{text}");
        }
    }

    #[test]
    fn a_file_of_trine_is_checked_with_the_files_that_it_names() {
        for name in ["trine.toml", "trine.conf"] {
            assert_eq!(check_named(name, "# ours\n[cluster]\nshards = 8\n", false), Ok(()));
            let why = check_named(name, "[cluster]\nshard = 8\n", false).unwrap_err();
            assert!(why.starts_with("1 problem") && why.contains("`cluster.shard`"), "{why}");
        }
        let why = check_named("trine.toml", "[cluster]\nreplication_factor = 2\n", false).unwrap_err();
        assert!(why.contains("2 must be 1, 3 or 5"), "{why}");
        let secret = "[access]\ntoken_file = \"DIR/token\"\n";
        let why = check_named("trine.toml", secret, false).unwrap_err();
        assert!(why.ends_with("access.token_file: the file does not exist"), "{why}");
        assert_eq!(check_named("trine.toml", secret, true), Ok(()));
        let why = check_named("trine.toml", &secret.replace("DIR/token", "DIR/bad.yml"), false).unwrap_err();
        assert!(why.contains("it can be guessed"), "{why}");
        let why = check_named("trine.toml", "[prometheus]\nconfig_file = \"DIR/bad.yml\"\n", true).unwrap_err();
        assert!(why.contains("bad.yml: line 1, column 1: unknown field \"globe\""), "{why}");
    }

    #[test]
    fn a_file_of_a_collector_gets_one_error_that_names_the_page() {
        for (name, text) in [("config.alloy", "logging {\n}\n"), ("otel.yaml", "exporters: {}\nservice: {}\n")] {
            let why = check_named(name, text, false).unwrap_err();
            assert!(why.starts_with("1 problem") && why.contains("docs/start/collectors.md"), "{why}");
        }
    }

    #[test]
    fn each_error_of_a_file_of_trine_has_its_line() {
        let text =
            "[cluster]\nshards = 0\nshard = 8\njoin = [[1]]\n\n[retention]\ntenants_s = { \"a.b\" = true }\n[nod]\n";
        let why = check_named("trine.toml", text, true).unwrap_err();
        let keys = [
            (2, "cluster.shards`: 0"),
            (3, "cluster.shard`: unknown"),
            (4, "cluster.join"),
            (7, "retention."),
            (8, "nod`"),
        ];
        assert!(why.starts_with("5 problems"), "{why}");
        for (said, (line, key)) in why.lines().skip(1).zip(keys) {
            assert!(said.starts_with(&format!("  line {line}: configuration key `{key}")), "{why}");
        }
        assert!(check_named("trine.toml", "\n[node\n", true).unwrap_err().contains("line 2"));
    }
}
