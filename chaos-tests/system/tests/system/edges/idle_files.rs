//! Many old files keep no new line from a real node, and cost the agent almost nothing.
//!
//! `TRINE_IDLE_FILES` sets their number. The test prints the delays, and the CPU and the memory of the idle agent.
use std::fs::{self, File};
use std::io::Write;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::json;
use trine_test_kit::{Cluster, Program, judges_time, now_ms, until};

use super::{PATIENCE, stored};
use crate::harness::Agent;

/// More than one pattern has places for.
const FILES: usize = 2100;
const AGE: Duration = Duration::from_hours(240);
/// Idle files that a pattern keeps open.
const OPEN_MAX: usize = 16;
const DELAY_MAX: Duration = Duration::from_secs(2);
/// Time over which the CPU is measured.
const QUIET: Duration = Duration::from_secs(5);

/// The lines share one stream, so that the node's limit of streams plays no part.
const CONFIG: &str = "scrape_configs:
- job_name: tasks
  static_configs: [{labels: {job: tasks, __path__: 'logs/*.log'}}]
  pipeline_stages: [{labeldrop: [filename]}]
";

struct Host {
    node: Cluster,
    agent: Agent,
    /// Lines that were written.
    lines: u64,
}

impl Host {
    fn write(&mut self, name: &str) -> File {
        let path = self.agent.dir().join("logs").join(name);
        let mut file = File::options().create(true).append(true).open(path).unwrap();
        self.lines += 1;
        file.write_all(format!("line {} of {name}\n", self.lines).as_bytes()).unwrap();
        file
    }

    /// Waits until the node has each line. The patience is for each advance.
    async fn wait_stored(&self) {
        let mut count = 0;
        while count < self.lines {
            count = until("more lines", PATIENCE, || async {
                let now = stored(&self.node.http, "logs").await;
                if now > count { Ok(now) } else { Err(format!("{now} of {}", self.lines)) }
            })
            .await;
        }
        assert_eq!(count, self.lines, "lines came twice");
    }

    async fn measure_delay(&mut self, what: &str, name: &str) {
        let start = Instant::now();
        self.write(name);
        self.wait_stored().await;
        let delay = start.elapsed();
        println!("a line of {what} arrived after {delay:.2?}");
        assert!(!judges_time() || delay <= DELAY_MAX, "a line of {what} took {delay:?}");
    }

    async fn metric(&self, name: &str) -> usize {
        let page = self.agent.http().get("/metrics", &[]).await.text();
        let line = page.lines().find(|line| line.starts_with(&format!("{name}{{")));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).unwrap_or(0.0) as usize
    }

    async fn wait_metric(&self, name: &str, holds: impl Fn(usize) -> bool) {
        until(name, 4 * PATIENCE, || async {
            let value = self.metric(name).await;
            holds(value).then_some(()).ok_or_else(|| value.to_string())
        })
        .await;
    }
}

fn open_logs(program: &Program) -> usize {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", program.pid())).unwrap();
    let paths = descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    paths.filter(|path| path.parent().is_some_and(|folder| folder.ends_with("logs"))).count()
}

/// The number behind a name in a file of `/proc`.
fn figure(program: &Program, file: &str, name: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{}/{file}", program.pid())).unwrap();
    text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok()).unwrap()
}

/// The CPU time of all threads. Linux counts it in hundredths of a second.
fn cpu(program: &Program) -> Duration {
    let text = fs::read_to_string(format!("/proc/{}/stat", program.pid())).unwrap();
    let fields = text.rsplit_once(')').unwrap().1.split_whitespace().skip(11).take(2);
    Duration::from_millis(10 * fields.map(|ticks| ticks.parse::<u64>().unwrap()).sum::<u64>())
}

fn print_memory(when: &str, program: &Program) {
    let [own, peak] = ["RssAnon:", "VmHWM:"].map(|name| figure(program, "status", name) >> 10);
    println!("{when}: {own} MiB without the program's code, at most {peak} MiB with it");
}

#[tokio::test]
async fn idle_files_delay_no_line_and_cost_almost_nothing() {
    let files = std::env::var("TRINE_IDLE_FILES").map_or(FILES, |count| count.parse().unwrap());
    let mut host = Host { node: Cluster::one(&["cluster.shards=2"]).await, agent: Agent::new(), lines: 0 };
    host.agent.write("config.yml", CONFIG);
    fs::create_dir(host.agent.dir().join("logs")).unwrap();
    let old = UNIX_EPOCH + Duration::from_millis(now_ms() as u64) - AGE;
    // Only files that were written last stay open, so the first ones become idle.
    let task = |number: usize| format!("task-{number}.log");
    for number in 0..files {
        host.write(&task(number)).set_modified(old + Duration::from_millis(number as u64)).unwrap();
    }
    host.write("live.log");

    let (url, start) = (host.node.url.clone(), Instant::now());
    let mut program = host.agent.start(&["--url", &url]).await;
    host.wait_stored().await;
    println!("{files} files were read in {:.1?}, with {:.1?} of CPU", start.elapsed(), cpu(&program));
    host.wait_metric("trine_agent_files_idle", |idle| idle + OPEN_MAX > files).await;
    assert!(open_logs(&program) <= OPEN_MAX, "{} files are open", open_logs(&program));

    host.measure_delay("an open file", "live.log").await;
    host.measure_delay("an idle file", &task(0)).await;
    host.measure_delay("a new file", "new.log").await;
    host.measure_delay("a second new file", "newer.log").await;
    print_memory("after the first read", &program);

    assert!(program.stop().await.success());
    host.write(&task(1));
    let start = Instant::now();
    let program = host.agent.start(&["--url", &url]).await;
    host.wait_stored().await;
    println!("a line from the time of a stop arrived {:.2?} after the start", start.elapsed());
    host.measure_delay("an open file after a restart", "live.log").await;
    host.measure_delay("an idle file after a restart", &task(2)).await;

    // The long form includes the first sweep over all files, which comes a minute after the start.
    let quiet = if files > FILES { Duration::from_secs(65) } else { QUIET };
    let (cpu_before, written_before) = (cpu(&program), figure(&program, "io", "wchar:"));
    tokio::time::sleep(quiet).await;
    let (spent, written) = (cpu(&program) - cpu_before, figure(&program, "io", "wchar:") - written_before);
    println!("idle for {quiet:?}: {spent:?} of CPU, {written} bytes written");
    print_memory("after the restart", &program);
    assert!(!judges_time() || spent < quiet / 20, "the idle agent took {spent:?} of CPU");
    assert!(written < 1 << 20, "the idle agent wrote {written} bytes");

    let followed = host.metric("trine_agent_files").await;
    assert_eq!(followed, files + 3);
    (files / 2..files).for_each(|number| fs::remove_file(host.agent.dir().join("logs").join(task(number))).unwrap());
    host.measure_delay("an open file after a cleanup", "live.log").await;
    host.wait_metric("trine_agent_files", |followed| followed == files / 2 + 3).await;
    let status = host.agent.status("an empty outbox", |status| status["clients"][0]["waiting_bytes"] == 0).await;
    assert_eq!((&status["losses"], &status["problems"]), (&json!([]), &json!([])));
    assert_eq!(status["clients"][0]["acknowledged_lines"], 4);
    host.wait_stored().await;
}
