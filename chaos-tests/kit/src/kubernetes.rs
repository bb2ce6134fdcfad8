//! A real etcd and kube-apiserver, from `chaos-tests/kubernetes/api-server`. A test that uses them belongs in a slice.
//!
//! No controller and no kubelet runs, so objects change only when the test changes them.
mod accounts;
mod audit;
mod objects;
mod scripted;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use reqwest::{Certificate, Identity, Method};
use tempfile::TempDir;
use tokio::sync::Mutex;

pub use self::audit::ApiRequest;
pub use self::scripted::{Call, Events, ScriptedApi};
use crate::environment::{binary, workspace};
use crate::http::Http;
use crate::process::output_of;
use crate::turn::Turn;
use crate::until::{until, until_blocking};

/// Address and port of the server within its namespaces.
const HOST: &str = "10.77.0.1";
const PORT: u16 = 6443;
/// Longer than the script's own wait, whose message says more.
const START_TIMEOUT: Duration = Duration::from_secs(150);
const TIMEOUT: Duration = Duration::from_secs(60);

/// A new cluster without nodes, and the client of its administrator.
#[derive(Debug)]
pub struct ApiServer {
    url: String,
    state: PathBuf,
    client: RwLock<reqwest::Client>,
    /// Namespaces that are ready for pods.
    namespaces: Mutex<BTreeSet<String>>,
    /// `None` if the test runs within the namespaces of the server.
    script: Option<Script>,
}

/// The running script. The server ends with it.
#[derive(Debug)]
struct Script {
    child: Child,
    state: TempDir,
}

impl ApiServer {
    /// Runs the calling test again within the namespaces of a new server. That run gets the server, and this one gets `None`
    /// once that run has passed. So a test begins with `let Some(api) = ApiServer::around_test() else { return };`.
    ///
    /// The test has the variables of a pod, and can listen on all of 10.77.0.0/16. Endpoints need such addresses, because
    /// the server refuses those of loopback.
    pub fn around_test() -> Option<Self> {
        if let Some(state) = std::env::var_os("TRINE_API_SERVER") {
            let server = Self::connect(format!("https://{HOST}:{PORT}"), state.into(), None);
            server.write("entered", "");
            return Some(server);
        }
        let thread = std::thread::current();
        let test = thread.name().expect("the thread of a test has its name");
        let state = tempfile::tempdir().expect("a temporary directory can be made");
        let mut command = script(state.path());
        command.env("TRINE_BIN", binary()).arg("env");
        command.args([format!("KUBERNETES_SERVICE_HOST={HOST}"), format!("KUBERNETES_SERVICE_PORT={PORT}")]);
        command.arg(std::env::current_exe().expect("a test has a program")).args(["--exact", test, "--nocapture"]);
        // Turns are not seen across network namespaces.
        let _turn = Turn::take_blocking(3);
        let status = command.status().expect("the script can be run");
        assert!(status.success(), "the run beside the API server has failed: {status}");
        assert!(state.path().join("entered").exists(), "there is no test {test}");
        None
    }

    /// Starts a server that the caller reaches on loopback. It ends when it is dropped, or with the calling thread.
    pub async fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port on loopback is free");
        let url = format!("https://{}", listener.local_addr().expect("a listener has an address"));
        let state = tempfile::tempdir().expect("a temporary directory can be made");
        let relay = workspace().join("chaos-tests/kubernetes/relay.py");
        let child = script(state.path()).arg("python3").arg(relay).stdin(OwnedFd::from(listener)).spawn();
        let mut script = Script { child: child.expect("the script can be run"), state };
        until("the API server", START_TIMEOUT, || {
            let status = script.child.try_wait().expect("a child can be watched");
            assert!(status.is_none(), "the API server has ended: {status:?}");
            std::future::ready(is_ready(script.state.path()))
        })
        .await;
        Self::connect(url, script.state.path().to_owned(), Some(script))
    }

    fn connect(url: String, state: PathBuf, script: Option<Script>) -> Self {
        // This installs the provider of cryptography.
        drop(Http::new(&url));
        let client = RwLock::new(admin_client(&state));
        Self { url, state, client, namespaces: Mutex::default(), script }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the folder with `ca.crt`, `ca.key` and the other files of the script. A test may add its own.
    pub fn dir(&self) -> &Path {
        &self.state
    }

    /// Kills the server, and blocks until it is back. It has lost its history, so a watch from before meets status 410.
    pub fn restart(&self) {
        std::fs::remove_file(self.state.join("ready")).expect("the server was ready");
        self.write("restart", "\n");
        until_blocking("the API server", START_TIMEOUT, || is_ready(&self.state));
        // The old client has connections whose end it may not have seen yet.
        *self.client.write().unwrap_or_else(PoisonError::into_inner) = admin_client(&self.state);
    }

    fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        self.client.read().unwrap_or_else(PoisonError::into_inner).request(method, format!("{}{path}", self.url))
    }

    /// Runs kubectl as the administrator, and returns its output.
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        output_of(self.tool("kubernetes/bin/kubectl").args(["--server", &self.url]).args(arguments))
    }

    /// Returns the command of a program of `.ci/setup`. It sees no settings of the user.
    fn tool(&self, path: &str) -> Command {
        let mut command = Command::new(workspace().join("target/tools").join(path));
        command.env_clear().env("HOME", &self.state).env("KUBECONFIG", self.state.join("admin.conf"));
        command
    }

    /// Writes a file in [`Self::dir`], and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.state.join(name);
        std::fs::write(&path, text).unwrap_or_else(|e| panic!("write {}: {e}", path.display()));
        path
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            eprintln!("end the API server: {error}");
        }
    }
}

fn script(state: &Path) -> Command {
    let mut command = Command::new(workspace().join("chaos-tests/kubernetes/api-server"));
    command.arg("--state").arg(state);
    command
}

fn admin_client(state: &Path) -> reqwest::Client {
    let read = |name| std::fs::read(state.join(name)).expect("the script has made the keys");
    let authority = Certificate::from_pem(&read("ca.crt")).expect("the certificate is valid");
    let admin = Identity::from_pem(&["admin.crt", "admin.key"].map(read).concat()).expect("the key is valid");
    let client = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).tls_certs_only([authority]).identity(admin);
    client.build().expect("an HTTP client can be built")
}

fn is_ready(state: &Path) -> Result<(), String> {
    if state.join("ready").exists() { Ok(()) } else { Err("it is not ready".to_owned()) }
}
