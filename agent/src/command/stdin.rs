//! `--stdin`: the standard input as the only source, with the stages and static labels of the first job.
use std::io::{self, BufRead, Read, Write};
use std::time::Duration;

use futures::future::join_all;
use tracing::warn;

use super::lines::shown;
use super::output_error;
use super::scratch::Scratch;
use crate::config::{Job, Plan};
use crate::error::Error;
use crate::line::{Labels, Line, Sink, now_ns};
use crate::outbox::{Batch, Outbox, Receipt};
use crate::run::Agent;
use crate::stage::{Registry, Session};
use crate::status::StatusBoard;

/// A longer line is cut into several. Trine and Loki refuse longer ones unless they are told otherwise.
const LINE_BYTES_MAX: u64 = 256 << 10;

/// Prints the lines that the stages make of the input.
pub(super) fn show(plan: &Plan, inspects: bool) -> Result<(), Error> {
    show_lines(plan, inspects, io::stdin().lock(), io::stdout().lock())
}

fn show_lines(plan: &Plan, inspects: bool, mut input: impl BufRead, mut output: impl Write) -> Result<(), Error> {
    let mut session = session(plan)?;
    if inspects {
        session.inspect();
    }
    let external = plan.clients.first().map(|client| client.config.external_labels.clone()).unwrap_or_default();
    let mut text = Vec::new();
    loop {
        let has_more = read_line(&mut input, &mut text)?;
        let mut lines = String::new();
        step(&mut session, has_more.then_some(&text), &mut |line| lines += &shown(line, &external));
        let changes = session.take_inspection();
        let gap = if changes.is_empty() { "" } else { "\n" };
        write!(output, "{changes}{lines}{gap}").map_err(output_error)?;
        if !has_more {
            return Ok(());
        }
    }
}

/// Sends the input to all clients, and returns once they have acknowledged all of it.
pub(super) async fn send(
    mut plan: Plan,
    input: impl Read + Send + 'static,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let session = session(&plan)?;
    plan.jobs.clear();
    let _scratch = Scratch::isolate(&mut plan)?;
    let agent = Agent::start(plan).await?;
    let outboxes = agent.outboxes();
    let sent = async {
        let reader = tokio::task::spawn_blocking(move || append_lines(session, io::BufReader::new(input), &outboxes));
        let receipts = reader.await.map_err(Error::part("the reader of the standard input"))??;
        let answers = join_all(receipts.iter().map(Receipt::acknowledged)).await;
        if answers.contains(&false) { Err(Error::Unacknowledged) } else { Ok(()) }
    };
    let result = tokio::select! {
        result = sent => result,
        () = stop => Err(Error::Unacknowledged),
    };
    let losses = agent.board().status().losses;
    agent.stop().await;
    result?;
    // The file of refused lines goes with the temporary folder, so the caller must keep the input.
    let lines = losses.iter().filter_map(|loss| loss.lines).sum();
    losses
        .into_iter()
        .next()
        .map_or(Ok(()), |loss| Err(Error::Refused { lines, detail: loss.detail.unwrap_or(loss.reason) }))
}

/// Appends each line at once, because the next may be long in coming. Returns the last receipt of each outbox.
fn append_lines(mut session: Session, mut input: impl BufRead, outboxes: &[Outbox]) -> Result<Vec<Receipt>, Error> {
    let mut batches: Vec<Batch> = outboxes.iter().map(Outbox::batch).collect();
    let mut text = Vec::new();
    loop {
        let has_more = read_line(&mut input, &mut text)?;
        let mut push = |line: Line<'_>| batches.iter_mut().for_each(|batch| batch.push(line));
        step(&mut session, has_more.then_some(&text), &mut push);
        let receipts = outboxes.iter().zip(&mut batches).map(|(outbox, batch)| append(outbox, batch)).collect();
        if !has_more {
            return Ok(receipts);
        }
        if let Some(until_ns) = session.pause_until_ns() {
            std::thread::sleep(Duration::from_nanos(u64::try_from(until_ns.saturating_sub(now_ns())).unwrap_or(0)));
        }
    }
}

fn append(outbox: &Outbox, batch: &mut Batch) -> Receipt {
    loop {
        match outbox.try_append(batch) {
            Ok(receipt) => return receipt,
            Err(_) => outbox.wait_for_room(Duration::from_secs(1)),
        };
    }
}

/// Feeds a line, or ends the input.
fn step(session: &mut Session, text: Option<&[u8]>, sink: &mut impl FnMut(Line<'_>)) {
    let now_ns = now_ns();
    match text {
        Some(text) => session.feed(text, now_ns, now_ns, sink),
        None => session.finish(sink),
    }
}

/// Reads a line without its end. Returns `false` at the end of the input.
fn read_line(input: &mut impl BufRead, text: &mut Vec<u8>) -> Result<bool, Error> {
    text.clear();
    let len = input.take(LINE_BYTES_MAX).read_until(b'\n', text).map_err(Error::io("read the standard input"))?;
    if text.pop_if(|last| *last == b'\n').is_some() {
        text.pop_if(|last| *last == b'\r');
    }
    Ok(len > 0)
}

fn session(plan: &Plan) -> Result<Session, Error> {
    // The default jobs are for the formats of containers and the journal.
    let jobs = if plan.options.config_file.is_some() { plan.jobs.as_slice() } else { &[] };
    let plain = Job::default();
    let job = jobs.first().unwrap_or(&plain);
    if jobs.len() > 1 {
        warn!(job = job.name, "only the first job reads the standard input");
    }
    let named = job.discovery.static_configs.first().map(|group| group.labels.clone());
    let mut labels: Labels = named.unwrap_or_default();
    labels.retain(|name, _| !name.starts_with("__") || name == "__tenant_id__");
    if labels.is_empty() {
        labels.extend([("job".to_owned(), "stdin".to_owned()), ("hostname".to_owned(), plan.host.node_name.clone())]);
    }
    // A registry with a board logs the errors of stages.
    Ok(plan.pipeline(job, &Registry::new(&StatusBoard::default()))?.session(&labels))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Options;
    use crate::outbox::mock::{Mock, PATIENCE, Reply};

    const CONFIG: &str = "
scrape_configs:
  - job_name: app
    static_configs: [{labels: {job: app, __path__: /nowhere}}]
    pipeline_stages:
      - logfmt: {mapping: {at: , level: }}
      - timestamp: {source: at, format: Unix}
      - labels: {level: }
      - drop: {source: level, value: debug}
";

    #[tokio::test]
    async fn the_input_is_acknowledged_before_the_command_ends() {
        let receiver = Mock::start();
        let options = Options { url: vec![receiver.url()], node_name: Some("host".into()), ..Options::default() };
        send(Plan::load(&options).unwrap(), &b"same\nsame\nlast"[..], tokio::time::sleep(PATIENCE)).await.unwrap();
        assert_eq!(receiver.texts(), ["same", "same", "last"]);
        assert_eq!(receiver.lines()[0].labels.values().collect::<Vec<_>>(), ["host", "stdin"]);
    }

    #[tokio::test]
    async fn refused_lines_make_the_command_fail() {
        let receiver = Mock::start();
        receiver.answer_with(|_| Reply::new(400, "Max entry size '1' bytes exceeded for stream '{}'"));
        let plan = Plan::load(&Options { url: vec![receiver.url()], ..Options::default() }).unwrap();
        let result = send(plan, &b"one\ntwo\n"[..], tokio::time::sleep(PATIENCE)).await;
        assert!(matches!(result, Err(Error::Refused { lines: 2, .. })), "{result:?}");
    }

    #[test]
    fn a_dry_run_shows_each_stage_and_the_finished_line() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("config.yml");
        std::fs::write(&file, CONFIG).unwrap();
        let plan = Plan::load(&Options { config_file: Some(file), ..Options::default() }).unwrap();
        let run = |inspects| {
            let mut output = Vec::new();
            show_lines(&plan, inspects, &b"at=1 level=debug\r\nat=2 level=info \x1b"[..], &mut output).unwrap();
            String::from_utf8(output).unwrap()
        };
        let line = "1970-01-01T00:00:02Z\t{job=\"app\", level=\"info\"}\tat=2 level=info \\u{1b}\n";
        assert_eq!(run(false), line);
        let inspected = run(true);
        for part in ["labels (line 8):\n  label level: \"debug\"\ndrop (line 9): dropped\n\n", line] {
            assert!(inspected.contains(part), "{inspected}");
        }
    }
}
