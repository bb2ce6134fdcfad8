//! `trine compare`: asks an old system and a cluster the same queries, and reports the differences. It only reads.
//!
//! ```text
//! input dashboard sheet             files, and the queries in them
//! variables template interval       Grafana's variables: their values and menus, their syntax, and those of time
//! question side answer              a request; a system that is asked; its answer in a form that can be compared
//! difference cause purpose          the first difference; its cause and flag; differences that are documented
//! judge                             the verdict, for which the data of each selector is compared, too
//! report                            table, JSON and HTML
//! ```
mod answer;
mod cause;
mod dashboard;
mod difference;
mod input;
mod interval;
mod judge;
mod purpose;
mod question;
mod report;
mod sheet;
mod side;
mod template;
mod variables;

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use clap::{ArgGroup, Args};

use self::input::Input;
use self::interval::Timing;
use self::judge::Judge;
use self::question::Language;
use self::report::{Entry, Html, Outcome, Report, Source};
use self::sheet::{Sheet, Target};
use self::side::{Side, Sides};
use self::template::Values;
use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::remote::{Access, Remote};
use crate::error::{Error, io};
use crate::moment::{Moment, now_ms, seconds};
use crate::transfer::Range;
use crate::transfer::bar::{Bar, Done};
use crate::{out, share};

const OLD: &str = "Old system";
const HOUR_MS: i64 = 3_600_000;
/// Time for which a request to a busy system is retried.
const RETRY_FOR: Duration = Duration::from_secs(15);

const EXAMPLES: &str = "Examples:
  trine compare --from-prometheus http://prometheus:9090 --rules ./rules
  trine compare --from-loki http://loki:3100 --dashboards ./dashboards \\
    --var namespace=shop --html report.html

The exit status is 1 if answers, the values of variables or the data of selectors differ, a file or an answer cannot be read, or no query finds data.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("inputs").required(true).multiple(true)))]
#[command(group(ArgGroup::new("systems").required(true).multiple(true)))]
pub struct CompareFlags {
    /// Files or folders with Grafana's dashboards.
    #[arg(long, value_name = "PATH", num_args = 1.., group = "inputs")]
    dashboards: Vec<PathBuf>,
    /// Files or folders with rules.
    #[arg(long, value_name = "PATH", num_args = 1.., group = "inputs")]
    rules: Vec<PathBuf>,
    /// Files with one query a line.
    #[arg(long, value_name = "FILE", num_args = 1.., group = "inputs")]
    queries: Vec<PathBuf>,
    /// Value of a variable, whose other values are then not compared. Repeatable.
    #[arg(long = "var", value_name = "NAME=VALUE", value_parser = assignment)]
    variables: Vec<(String, String)>,
    /// Start of the range [default: an hour before its end].
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    start: Option<Moment>,
    /// End of the range.
    #[arg(long, allow_hyphen_values = true, default_value = "-5m")]
    end: Moment,
    /// Scrape interval of Grafana's data source.
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = seconds)]
    scrape_interval: f64,
    /// Share by which numbers may differ, such as 5% [default: one in a billion].
    #[arg(long, value_name = "PERCENT", default_value = "1e-9", hide_default_value = true, value_parser = tolerance)]
    tolerance: f64,
    /// Label to leave out of both answers. Repeatable.
    #[arg(long = "ignore-label", value_name = "NAME")]
    ignored_labels: Vec<String>,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
    /// Also write the report as one web page.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// URL of Prometheus, Mimir or Thanos.
    #[arg(long, value_name = "URL", group = "systems", help_heading = OLD)]
    #[arg(alias = "old-prometheus")]
    from_prometheus: Option<String>,
    /// URL of Loki.
    #[arg(long, value_name = "URL", group = "systems", help_heading = OLD)]
    #[arg(alias = "old-loki")]
    from_loki: Option<String>,
    /// URL of Tempo.
    #[arg(long, value_name = "URL", group = "systems", help_heading = OLD)]
    #[arg(alias = "old-tempo")]
    from_tempo: Option<String>,
    /// Tenant in the old system.
    #[arg(long, value_name = "TENANT", help_heading = OLD)]
    #[arg(alias = "old-tenant")]
    from_tenant: Option<String>,
    /// Header, as `Name: value`. Repeatable.
    #[arg(long, value_name = "HEADER", help_heading = OLD)]
    #[arg(alias = "old-header")]
    from_header: Vec<String>,
    /// File with a token, or the password of --from-user.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-token-file")]
    from_token_file: Option<PathBuf>,
    /// User for basic authentication.
    #[arg(long, value_name = "NAME", requires = "from_token_file", help_heading = OLD)]
    #[arg(alias = "old-user")]
    from_user: Option<String>,
    /// PEM file with the certificate authority.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-ca-file")]
    from_ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its key.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-certificate-file")]
    from_certificate_file: Option<PathBuf>,
    #[command(flatten)]
    node: Connection,
}

pub fn run(flags: &CompareFlags) -> Result<(), Error> {
    let timing = flags.timing(now_ms())?;
    let sides = flags.sides()?;
    let input = Input::read(&flags.dashboards, &flags.rules, &flags.queries)?;
    input.check_variables(&flags.variables)?;
    // A wrong path must show before the long work.
    let create = |path: &PathBuf| File::create(path).map_err(io(format!("create {}", path.display())));
    let page = flags.html.as_ref().map(create).transpose()?;
    let report = block_on(async {
        sides.trine.remote.check_is_trine().await?;
        Ok(compare(flags, input, &sides, timing).await)
    })?;
    if let Some(mut page) = page.map(BufWriter::new) {
        write!(page, "{}", Html(&report)).and_then(|()| page.flush()).map_err(io("write the file of --html"))?;
    }
    out::document(flags.json, &report, || report.table())?;
    let Some(objection) = report.objection() else { return Ok(()) };
    // A system that was given up gets no further request.
    let hint = if report.has_failures() { String::new() } else { Node::new(&flags.node)?.empty_tenant()? };
    Err(Error::Query(objection + &hint))
}

/// Asks one query at a time, which spares the old system and keeps the latencies free of queueing.
async fn compare(flags: &CompareFlags, input: Input, sides: &Sides, timing: Timing) -> Report {
    let bar = Bar::new("comparing", Done::default());
    let targets_count: usize = input.sheets.iter().map(|sheet| sheet.targets.len()).sum();
    let mut report = Report::new(timing.range, flags.tolerance, flags.ignored_labels.clone(), input.problems);
    let external_labels = sides.external_labels(timing.range).await;
    let mut judge = Judge::new(sides, flags.tolerance, &flags.ignored_labels, &external_labels);
    let mut done = 0;
    for Sheet { file, title, variables, targets } in input.sheets {
        let (values, menus) = variables::resolve(&variables, &flags.variables, sides, timing).await;
        let mut queries = Vec::new();
        let mut equal_variables = Vec::new();
        for menu in menus {
            match menu.compare(&mut judge, timing).await {
                Some(entry) => queries.push(entry),
                None => equal_variables.push(menu.name),
            }
        }
        for target in &targets {
            for values in values.repeated(&target.repeats) {
                queries.push(entry(target, &values, timing, &mut judge).await);
            }
            done += 1;
            bar.show(Done { share: done as f64 / targets_count as f64, facts: done }, "queries");
        }
        report.add(Source { file, title, variables: values.shown(), equal_variables, queries });
    }
    report.finish(sides.systems().await);
    report
}

async fn entry(target: &Target, values: &Values, timing: Timing, judge: &mut Judge<'_>) -> Entry {
    let name = values.fill_plain(&target.name);
    match target.question(values, timing) {
        Ok(question) => Entry::asked(name, &question, judge.outcome(&question, target.is_alert).await),
        Err(skip) => Entry::unasked(name, &target.text, Rc::new(Outcome::from(skip))),
    }
}

impl CompareFlags {
    /// The range has whole seconds, because Tempo's searches take no others.
    fn timing(&self, now_ms: i64) -> Result<Timing, Error> {
        let end_ms = self.end.resolve(now_ms) / 1000 * 1000;
        let start_ms = self.start.map_or(end_ms.saturating_sub(HOUR_MS), |start| start.resolve(now_ms) / 1000 * 1000);
        if end_ms > now_ms {
            return Err(Error::Usage("--end is in the future; use a time such as -5m".into()));
        }
        if !(0..end_ms).contains(&start_ms) {
            return Err(Error::Usage("--start must lie between 1970 and --end, whose default is -5m".into()));
        }
        Ok(Timing { range: Range { start_ms, end_ms }, scrape_ms: interval::bounded_ms(self.scrape_interval) })
    }

    fn sides(&self) -> Result<Sides, Error> {
        let access = Access {
            prefix: "--from",
            headers: self.from_header.clone(),
            token_file: self.from_token_file.clone(),
            user: self.from_user.clone(),
            tenant: self.from_tenant.clone(),
            ca_file: self.from_ca_file.clone(),
            certificate_file: self.from_certificate_file.clone(),
        };
        let address = &self.node.address;
        let trine = Remote::trine(&address.url, &address.sign_in, self.node.tenant(), RETRY_FOR)?;
        let mut old = Vec::new();
        for (language, url) in Language::ALL.into_iter().zip([&self.from_prometheus, &self.from_loki, &self.from_tempo])
        {
            let Some(url) = url else { continue };
            let remote = Remote::old(language.flag(), url, &access, RETRY_FOR)?;
            remote.check_differs_from(&trine)?;
            old.push((language, Side::new(remote)));
        }
        Ok(Sides { old, trine: Side::new(trine) })
    }
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("use a form such as namespace=shop")?;
    Ok((name.trim_start_matches('$').to_owned(), value.to_owned()))
}

/// Reads `5%`, or `0.05` as release 0.3.0 did.
fn tolerance(text: &str) -> Result<f64, &'static str> {
    let share = share::parse(text).ok().or_else(|| text.parse().ok());
    share.filter(|share| (0.0..1.0).contains(share)).ok_or("write a percentage below 100 with its sign, such as 5%")
}
