//! Answers that a real API server cannot be made to give: a failure, a silence or half an event at a chosen moment.
//!
//! The mock keeps no objects. The test takes each request, and writes its answer.
use std::net::Ipv4Addr;
use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::TIMEOUT;
use super::accounts::kubeconfig;

/// A listener on loopback, without TLS.
#[derive(Debug)]
pub struct ScriptedApi {
    pub kubeconfig: PathBuf,
    listener: TcpListener,
    _dir: TempDir,
}

/// A request that waits for its answer.
#[derive(Debug)]
pub struct Call {
    /// Path and parameters.
    pub target: String,
    stream: TcpStream,
}

/// An open watch. Dropping it breaks the connection.
#[derive(Debug)]
pub struct Events(Call);

impl ScriptedApi {
    pub async fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port on loopback is free");
        let url = format!("http://{}", listener.local_addr().expect("a listener has an address"));
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let path = dir.path().join("kubeconfig");
        let text = kubeconfig(&json!({"server": url}), "default", &json!({"token": "unread"}));
        std::fs::write(&path, text).expect("a temporary file can be written");
        Self { kubeconfig: path, listener, _dir: dir }
    }

    /// Waits for the next request, whose target must contain `part`.
    pub async fn expect(&self, part: &str) -> Call {
        let accepted = tokio::time::timeout(TIMEOUT, self.listener.accept()).await;
        let (stream, _) = accepted.unwrap_or_else(|_| panic!("no request with {part}")).expect("a client connects");
        stream.set_nodelay(true).expect("the socket is open");
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).await.is_ok_and(|bytes| bytes > 0), "half a request: {head}");
        }
        let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
        assert!(target.contains(part), "expected a request with {part}, not {target}");
        Call { target, stream: stream.into_inner() }
    }

    /// Waits for the next request, which must be a watch from this version.
    pub async fn expect_watch(&self, version: u64) -> Call {
        let call = self.expect(&format!("resourceVersion={version}&")).await;
        assert!(call.target.contains("watch=true"), "expected a watch, not {}", call.target);
        call
    }

    /// Answers a list with these objects, and opens the watch that follows it.
    pub async fn list_and_watch(&self, version: u64, objects: &[Value]) -> Events {
        let list = self.expect("?").await;
        assert!(!list.target.contains("watch=true"), "expected a list, not {}", list.target);
        list.answer(200, &json!({"metadata": {"resourceVersion": version.to_string()}, "items": objects})).await;
        self.expect_watch(version).await.open().await
    }
}

impl Call {
    pub async fn answer(mut self, status: u16, body: &Value) {
        self.write(&format!("HTTP/1.1 {status} \r\nconnection: close\r\n\r\n{body}")).await;
    }

    pub async fn refuse(self, status: u16) {
        self.answer(status, &json!({"kind": "Status", "message": "refused by the test"})).await;
    }

    /// Begins the answer to a watch.
    pub async fn open(mut self) -> Events {
        self.write("HTTP/1.1 200 \r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n").await;
        Events(self)
    }

    async fn write(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.expect("the client waits for its answer");
    }
}

impl Events {
    /// Sends an event in two pieces, because a client must not rely on their borders.
    pub async fn send(&mut self, kind: &str, version: u64, mut object: Value) {
        object["metadata"]["resourceVersion"] = version.to_string().into();
        let line = format!("{}\n", json!({"type": kind, "object": object}));
        self.send_piece(&line[..5]).await;
        self.send_piece(&line[5..]).await;
    }

    pub async fn send_piece(&mut self, text: &str) {
        self.0.write(&format!("{:x}\r\n{text}\r\n", text.len())).await;
    }

    /// Ends the answer, as at the end of its time.
    pub async fn end(mut self) {
        self.send_piece("").await;
    }
}
