//! The report as one web page. It has no script and loads nothing, so it also works as an attachment.
use std::fmt::{Display, Formatter, Result, Write};

use trine_protocol::text::plural::counted;
use trine_protocol::text::terminal::printable_lines;

use super::{Entry, Report, Source, Verdict, latencies_ms, ms_text, plot};
use crate::compare::question::Language;

const HEAD: &str = concat!(
    "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>",
    "<meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'\">",
    "<title>Trine and the old system</title><style>",
    include_str!("page.css"),
    "</style><main>"
);

pub(in crate::compare) struct Html<'a>(pub(in crate::compare) &'a Report);

impl Display for Html<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let Self(report) = self;
        f.write_str(HEAD)?;
        summary(f, report)?;
        causes(f, report)?;
        latencies(f, report)?;
        for verdict in [Verdict::Different, Verdict::DifferentOnPurpose] {
            if report.counts[&verdict] > 0 {
                write!(f, "<h2 id={verdict:?}>{}</h2>", verdict.text())?;
            }
            report.with_verdict(verdict).try_for_each(|(source, entry)| card(f, source, entry))?;
        }
        skips(f, report)?;
        f.write_str("<h2 id=all>All queries</h2>")?;
        report.sources.iter().try_for_each(|source| queries(f, source))?;
        f.write_str("</main></html>\n")
    }
}

fn summary(f: &mut Formatter<'_>, report: &Report) -> Result {
    let headline = report.objection().unwrap_or_else(|| "No unexpected difference".into());
    write!(f, "<p class=quiet>Trine and the old system</p><h1>{}</h1>", Text(&headline))?;
    let count = counted(report.entries().count(), "quer[y|ies]");
    write!(f, "<p class=quiet>{count} from {} to {}. ", report.start, report.end)?;
    write!(f, "Numbers may differ by {:?} of their value.", report.tolerance)?;
    if !report.ignored_labels.is_empty() {
        write!(f, " Ignored labels: {}.", Text(&report.ignored_labels.join(", ")))?;
    }
    for system in &report.systems {
        let version = system.version.as_deref().unwrap_or_default();
        write!(f, "<br>{} {} at {}", system.name, Text(version), Text(&system.url))?;
    }
    f.write_str("</p><nav>")?;
    for (verdict, count) in &report.counts {
        let section = if *count > 0 && *verdict > Verdict::Empty { format!("{verdict:?}") } else { "all".into() };
        write!(f, "<a class={verdict:?} href=#{section}><b>{count}</b>{}</a>", verdict.text())?;
    }
    f.write_str("</nav>")?;
    report.problems.iter().try_for_each(|problem| write!(f, "<pre class=problem>Not read: {}</pre>", Text(problem)))
}

fn causes(f: &mut Formatter<'_>, report: &Report) -> Result {
    if report.causes.is_empty() {
        return Ok(());
    }
    f.write_str("<h2>Causes</h2><table><tr><th>Cause<th>Flag that removes it<th class=number>Queries")?;
    for group in &report.causes {
        let flag = group.cause.flag.as_deref().unwrap_or_default();
        write!(
            f,
            "<tr><td>{}<td><code>{}</code><td class=number>{}",
            Text(&group.cause.text),
            Text(flag),
            group.queries
        )?;
    }
    f.write_str("</table>")
}

fn latencies(f: &mut Formatter<'_>, report: &Report) -> Result {
    f.write_str("<h2>Latency in ms</h2><table><tr><th>Language")?;
    for head in ["Median", "95th percentile"] {
        write!(f, "<th class=number>{head}, old<th class=number>{head}, Trine")?;
    }
    for language in Language::ALL {
        let entries = || report.entries().map(|(_, entry)| entry).filter(|entry| entry.language == Some(language));
        let cells = [0.5, 0.95].map(|quantile| latencies_ms(entries(), quantile)).concat();
        if cells[0].is_some() {
            write!(f, "<tr><td>{}", language.name())?;
            cells.into_iter().try_for_each(|cell| write!(f, "<td class=number>{}", ms_text(cell)))?;
        }
    }
    f.write_str("</table>")
}

fn card(f: &mut Formatter<'_>, source: &Source, entry: &Entry) -> Result {
    let outcome = &entry.outcome;
    let Some(difference) = &outcome.difference else { return Ok(()) };
    write!(f, "<article class={:?}><h3><span class=quiet>{} ›</span> ", outcome.verdict, Text(&source.title))?;
    write!(f, "{}</h3><pre>{}</pre>", Text(&entry.name), Text(&entry.query))?;
    outcome.causes.iter().try_for_each(|cause| write!(f, "<p>{}.</p>", Text(&cause.worded().text)))?;
    outcome.note.iter().try_for_each(|note| write!(f, "<p>{}.</p>", Text(note)))?;
    write!(f, "<div><dl><dt>Extent<dd>{}", Text(&difference.extent))?;
    if let (Some(subject), Some(time)) = (&difference.subject, &difference.time) {
        write!(f, "<dt>First<dd><code>{}</code><dt>Time<dd>{time}", Text(subject))?;
    }
    f.write_str("<dt class=old>Old<dd>")?;
    value(f, difference.old.as_deref(), difference.trine.as_deref())?;
    f.write_str("<dt class=trine>Trine<dd>")?;
    value(f, difference.trine.as_deref(), difference.old.as_deref())?;
    if let (Some(old_ms), Some(trine_ms)) = (outcome.old_ms, outcome.trine_ms) {
        write!(f, "<dt>Latency<dd>old {old_ms:.1} ms, Trine {trine_ms:.1} ms")?;
    }
    f.write_str("</dl>")?;
    difference.plot.iter().try_for_each(|points| plot::draw(f, points, entry.step_ms))?;
    f.write_str("</div></article>\n")
}

/// Writes a value, and marks the part that the other one lacks.
fn value(f: &mut Formatter<'_>, text: Option<&str>, other: Option<&str>) -> Result {
    fn shared_bytes(pairs: impl Iterator<Item = (char, char)>) -> usize {
        pairs.take_while(|(a, b)| a == b).map(|(a, _)| a.len_utf8()).sum()
    }
    let Some(text) = text else { return f.write_str("<i>missing</i>") };
    let other = other.unwrap_or(text);
    let (start, rest) = text.split_at(shared_bytes(text.chars().zip(other.chars())));
    let end_bytes = shared_bytes(rest.chars().rev().zip(other[start.len()..].chars().rev()));
    let (middle, end) = rest.split_at(rest.len() - end_bytes);
    write!(f, "<code>{}<mark>{}</mark>{}</code>", Text(start), Text(middle), Text(end))
}

fn skips(f: &mut Formatter<'_>, report: &Report) -> Result {
    if report.counts[&Verdict::Skipped] == 0 {
        return Ok(());
    }
    f.write_str("<h2 id=Skipped>Skipped</h2><table><tr><th>Reason<th>First query<th class=number>Queries")?;
    for (reason, count, place) in report.skips() {
        write!(f, "<tr><td>{}<td>{}<td class=number>{count}", Text(reason), Text(&place))?;
    }
    f.write_str("</table>")
}

fn queries(f: &mut Formatter<'_>, source: &Source) -> Result {
    write!(f, "<details><summary>{}<span>", Text(&source.title))?;
    for verdict in Verdict::ALL.into_iter().rev().filter(|verdict| source.count(*verdict) > 0) {
        write!(f, " <span class='tag {verdict:?}'>{} {}</span>", source.count(verdict), verdict.head())?;
    }
    write!(f, "</span></summary><p class=quiet>{}", Text(&source.file))?;
    source
        .variables
        .iter()
        .try_for_each(|(name, value)| write!(f, " · <code>${}={}</code>", Text(name), Text(value)))?;
    f.write_str("</p><table><tr><th>Verdict<th>Query<th class=number>Old, ms<th class=number>Trine, ms")?;
    for Entry { name, query, outcome, .. } in &source.queries {
        write!(f, "<tr><td><span class='tag {:?}'>{}</span>", outcome.verdict, outcome.verdict.head())?;
        write!(f, "<td>{}<br><code class=quiet>{}</code>", Text(name), Text(query))?;
        outcome.note.iter().try_for_each(|note| write!(f, "<br><i>{}</i>", Text(note)))?;
        writeln!(f, "<td class=number>{}<td class=number>{}", ms_text(outcome.old_ms), ms_text(outcome.trine_ms))?;
    }
    f.write_str("</table></details>")
}

/// Text of users or servers between tags. No attribute has such text.
struct Text<'a>(&'a str);

impl Display for Text<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        printable_lines(self.0).chars().try_for_each(|c| match c {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            c => f.write_char(c),
        })
    }
}
