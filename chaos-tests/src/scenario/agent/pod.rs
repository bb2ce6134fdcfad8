//! A pod with one container, and its numbered lines. A line's number determines its text, stream and time.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::fact::now_ms;

pub(super) const NODE: &str = "worker-1";
pub(super) const NAMESPACE: &str = "shop";
/// Time between two lines of a pod. Each digit changes, so a rounded time is noticed.
const STEP_NS: i64 = 1_010_101;
/// Age of line 0. All lines of a run lie in the past.
const BACK_MS: i64 = 20 * 60 * 1000;

/// Form of a log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Cri,
    /// Lines without a time. The cluster cannot recognise such a line if the agent reads it twice.
    Plain,
}

#[derive(Clone, Debug)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) format: Format,
    pub(super) log_path: PathBuf,
    /// Time of line 0.
    pub(super) first_ns: i64,
    index: usize,
    /// Mean length of the random part of a line.
    noise_bytes: u64,
}

impl Pod {
    pub(super) fn new(pods_dir: &Path, index: usize, format: Format, noise_bytes: u64) -> Self {
        let name = format!("writer-{index:04}");
        let first_ns = (now_ms() - BACK_MS) * 1_000_000;
        Self { name, format, log_path: PathBuf::new(), first_ns, index, noise_bytes }.with_uid(pods_dir, "new")
    }

    /// Names the pod's folder after the uid that Kubernetes has given it.
    pub(super) fn with_uid(self, pods_dir: &Path, uid: &str) -> Self {
        let folder = pods_dir.join(format!("{NAMESPACE}_{}_{uid}", self.name));
        Self { log_path: folder.join(self.container()).join("0.log"), ..self }
    }

    /// Folder with the log files of the container.
    pub(super) fn container_dir(&self) -> &Path {
        self.log_path.parent().expect("the path has two folders")
    }

    /// Folder that the kubelet removes with the pod.
    pub(super) fn dir(&self) -> &Path {
        self.container_dir().parent().expect("the path has two folders")
    }

    pub(super) fn address(&self) -> String {
        format!("127.9.{}.{}", self.index / 250, self.index % 250 + 1)
    }

    fn container(&self) -> &'static str {
        match self.format {
            Format::Cri => "cri",
            Format::Plain => "plain",
        }
    }

    fn app(&self) -> String {
        format!("app-{}", self.index % 7)
    }

    /// The pod as its owner creates it.
    pub(super) fn object(&self) -> Value {
        let labels = json!({
            "app.kubernetes.io/name": self.app(),
            "app.kubernetes.io/instance": "blue",
            "app.kubernetes.io/component": "worker",
        });
        let containers = json!([{"name": self.container(), "image": "writer"}]);
        json!({
            "metadata": {"name": self.name, "labels": labels},
            "spec": {"automountServiceAccountToken": false, "containers": containers},
        })
    }

    /// Labels that Promtail's chart gives to a line.
    pub(super) fn labels(&self, number: u64) -> BTreeMap<String, String> {
        let mut labels = vec![
            ("namespace", NAMESPACE.to_owned()),
            ("pod", self.name.clone()),
            ("container", self.container().to_owned()),
            ("app", self.app()),
            ("instance", "blue".to_owned()),
            ("component", "worker".to_owned()),
            ("job", format!("{NAMESPACE}/{}", self.app())),
            ("node_name", NODE.to_owned()),
            ("filename", self.log_path.display().to_string()),
        ];
        if self.format == Format::Cri {
            labels.push(("stream", stream(number).to_owned()));
        }
        labels.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Time that the file gives to a line.
    pub(super) fn time_ns(&self, number: u64) -> Option<i64> {
        (self.format == Format::Cri).then(|| self.first_ns + number.cast_signed() * STEP_NS)
    }

    /// A line as it must be stored. Its random part keeps an outbox from compressing it to nothing.
    pub(super) fn text(&self, number: u64) -> String {
        let mut state = number << 16 | self.index as u64;
        let mut next = || {
            // SplitMix64.
            state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb)
        };
        let noise_bytes = (self.noise_bytes / 2 + next() % self.noise_bytes) as usize;
        let noise: String = (0..noise_bytes.div_ceil(16)).map(|_| format!("{:016x}", next())).collect();
        format!("line={number} writer={} noise={}", self.index, &noise[..noise_bytes])
    }

    /// A line as it stands in the file.
    pub(super) fn written(&self, number: u64) -> String {
        let text = self.text(number);
        let Some(time_ns) = self.time_ns(number) else { return text + "\n" };
        let time = jiff::Timestamp::from_nanosecond(time_ns.into()).expect("the time is recent");
        let head = format!("{time:.9} {}", stream(number));
        match self.first_piece(number) {
            Some(first) => format!("{head} P {first}\n{head} F {}\n", &text[first.len()..]),
            None => format!("{head} F {text}\n"),
        }
    }

    /// The first piece of a line that the runtime cuts in two.
    pub(super) fn first_piece(&self, number: u64) -> Option<String> {
        let text = (self.format == Format::Cri && number % 11 == 1).then(|| self.text(number))?;
        Some(text[..text.len() / 2].to_owned())
    }
}

/// Number of a stored line.
pub(super) fn number(text: &str) -> Option<u64> {
    text.strip_prefix("line=")?.split(' ').next()?.parse().ok()
}

fn stream(number: u64) -> &'static str {
    if number % 5 == 2 { "stderr" } else { "stdout" }
}
