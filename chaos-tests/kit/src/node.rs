//! The command line of `trine node`. Every test that starts a node builds it here.
use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::address::Addresses;
use crate::http::Http;
use crate::process::Program;
use crate::until::until;

/// Longest start. A debug build on two busy cores is slow.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// A node that can be started any number of times, on the same data and addresses.
///
/// It has 4 shards and no stop delay, and listens only on [`Self::addresses`]. Later settings override earlier ones.
#[derive(Clone, Debug)]
pub struct NodeCommand {
    pub binary: PathBuf,
    pub name: String,
    pub data_dir: PathBuf,
    pub addresses: Addresses,
    /// Address that other nodes are told, if it is not that of [`Self::addresses`].
    pub advertised: Option<IpAddr>,
    /// Arguments after those of the kit.
    pub arguments: Vec<String>,
    pub environment: Vec<(String, OsString)>,
    /// A program with its arguments, such as `prlimit --nofile=200`, that executes the binary.
    pub wrapper: Vec<String>,
    /// Whether the node has the product's number of shards and its stop delay, in place of the kit's.
    pub has_shipped_defaults: bool,
}

impl NodeCommand {
    /// Describes a node on an address of its own. It forms a cluster alone, unless [`Self::join`] is called.
    pub fn new(binary: impl Into<PathBuf>, name: &str, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            binary: binary.into(),
            name: name.to_owned(),
            data_dir: data_dir.into(),
            addresses: Addresses::own(),
            advertised: None,
            arguments: Vec::new(),
            // A `sigv4` without keys would otherwise ask the metadata address.
            environment: vec![("AWS_EC2_METADATA_DISABLED".into(), "true".into())],
            wrapper: Vec::new(),
            has_shipped_defaults: false,
        }
    }

    /// Listens on these addresses.
    pub fn at(mut self, addresses: Addresses) -> Self {
        self.addresses = addresses;
        self
    }

    /// Adds settings of the form `section.key=value`.
    pub fn settings(mut self, settings: &[&str]) -> Self {
        self.set(settings);
        self
    }

    /// Adds settings for later starts.
    pub fn set(&mut self, settings: &[&str]) {
        self.arguments.extend(settings.iter().flat_map(|pair| ["--set", pair]).map(str::to_owned));
    }

    /// Adds arguments of `trine node`.
    pub fn args(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    /// Adds a variable.
    pub fn env(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.environment.push((name.to_owned(), value.into()));
        self
    }

    /// Starts the binary through a program with its arguments.
    pub fn below(mut self, wrapper: &[&str]) -> Self {
        self.wrapper = wrapper.iter().map(ToString::to_string).collect();
        self
    }

    /// Joins the nodes with these gossip addresses. A new cluster forms once `expected_count` nodes are there.
    pub fn join(self, seeds: &[SocketAddr], expected_count: usize) -> Self {
        let seeds: Vec<String> = seeds.iter().map(ToString::to_string).collect();
        self.args(&["--join", &seeds.join(","), "--bootstrap-expect", &expected_count.to_string()])
    }

    /// Returns the base URL of every HTTP and gRPC API.
    pub fn url(&self) -> String {
        format!("http://{}", self.addresses.http)
    }

    /// Returns a new client of [`Self::url`].
    pub fn http(&self) -> Http {
        Http::new(&self.url())
    }

    /// Returns the command, for a test that runs it by itself.
    pub fn command(&self) -> Command {
        let mut words = self.wrapper.iter().map(Path::new).chain([self.binary.as_path()]);
        let mut command = Command::new(words.next().expect("the binary is among the words"));
        command.args(words).envs(self.environment.iter().cloned());
        let Addresses { http, rpc, gossip } = self.addresses;
        let advertised = self.advertised.unwrap_or(rpc.ip());
        command.args(["node", "--node-name", &self.name, "--advertise", &advertised.to_string()]);
        command.arg("--data-dir").arg(&self.data_dir);
        command.args(["--http", &http.to_string(), "--rpc", &rpc.to_string(), "--gossip", &gossip.to_string()]);
        for listener in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"] {
            command.args(["--set", &format!("listen.{listener}=\"\"")]);
        }
        if !self.has_shipped_defaults {
            command.args(["--set", "cluster.shards=4"]);
            if !self.is_first_release() {
                command.args(["--set", "node.stop_delay_s=0"]);
            }
        }
        command.args(&self.arguments);
        command
    }

    /// Starts the process with its log in `log_dir/<name>.log`, and does not wait.
    pub fn spawn(&self, log_dir: &Path) -> Program {
        Program::start(&self.name, &mut self.command(), log_dir)
    }

    /// Starts the process like [`Self::spawn`], and waits until the node is ready.
    pub async fn start(&self, log_dir: &Path) -> Program {
        let mut program = self.spawn(log_dir);
        wait_ready(&self.http(), || program.ended()).await;
        program
    }

    /// Whether the binary is release 0.1.0, which refuses the settings of later releases.
    pub(crate) fn is_first_release(&self) -> bool {
        let version = Command::new(&self.binary).arg("--version").output();
        version.is_ok_and(|output| output.stdout.starts_with(b"trine 0.1."))
    }
}

/// Waits until a node is ready. Panics as soon as `ended` reports the end of a process.
pub(crate) async fn wait_ready(http: &Http, mut ended: impl FnMut() -> Option<String>) {
    until(&format!("{}/ready", http.base()), START_TIMEOUT, || {
        if let Some(reason) = ended() {
            panic!("while waiting for {}: {reason}", http.base());
        }
        async { http.try_get("/ready", &[]).await?.success().map(drop) }
    })
    .await;
}
