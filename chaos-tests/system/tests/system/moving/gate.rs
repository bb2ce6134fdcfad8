//! A proxy in front of a node. It holds one request back, so that a test can kill a command at a known place. It also
//! refuses requests, as a node does when they ask for too much.
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::Notify;

pub(crate) struct Gate {
    pub(crate) url: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// The start of the requests that are counted, and the number of those that may still pass.
    rule: Mutex<(&'static str, u64)>,
    is_holding: Notify,
    /// Number of the next such requests that are refused.
    refusals: AtomicU64,
}

impl Gate {
    pub(crate) async fn before(node_url: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gate = Self { url: format!("http://{}", listener.local_addr().unwrap()), shared: Arc::default() };
        let (shared, node) = (gate.shared.clone(), node_url.trim_start_matches("http://").to_owned());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, TcpStream::connect(&node).await.unwrap(), shared.clone()));
            }
        });
        gate
    }

    /// Lets `count` requests that begin with `start` pass, and kills the command at the next one.
    pub(crate) async fn kill_after(&self, mut command: Command, count: u64, start: &'static str) {
        *self.shared.rule.lock().unwrap() = (start, count);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        tokio::select! {
            () = self.shared.is_holding.notified() => child.kill().await.unwrap(),
            status = child.wait() => panic!("the command ended with {status:?} before {count} times {start}"),
        }
    }

    /// Refuses the next requests that are counted.
    pub(crate) fn refuse(&self, count: u64) {
        self.shared.refusals.store(count, Ordering::SeqCst);
    }

    /// Runs a command to its end. Returns its output, and the number of its requests that begin with `start`.
    pub(crate) async fn count(&self, command: Command, start: &'static str) -> (String, u64) {
        *self.shared.rule.lock().unwrap() = (start, u64::MAX);
        let text = super::run(command, 0).await;
        (text, u64::MAX - self.shared.rule.lock().unwrap().1)
    }
}

impl Shared {
    fn refuses(&self, bytes: &[u8]) -> bool {
        bytes.starts_with(self.rule.lock().unwrap().0.as_bytes())
            && self.refusals.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok()
    }

    fn lets_pass(&self, bytes: &[u8]) -> bool {
        let (start, left) = &mut *self.rule.lock().unwrap();
        if !bytes.starts_with(start.as_bytes()) {
            return true;
        }
        // Requests that run beside the held one pass, because the count wraps.
        let is_held = *left == 0;
        *left = left.wrapping_sub(1);
        !is_held
    }
}

/// A client waits for each answer, so a request begins with a read of its own.
async fn forward(client: TcpStream, node: TcpStream, shared: Arc<Shared>) -> std::io::Result<()> {
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_node, mut to_node)) = (client.into_split(), node.into_split());
    let mut buffer = vec![0; 64 << 10];
    let until_refusal = async {
        loop {
            match from_client.read(&mut buffer).await? {
                0 => return Err::<(), std::io::Error>(std::io::ErrorKind::UnexpectedEof.into()),
                count if shared.refuses(&buffer[..count]) => return Ok(()),
                count if shared.lets_pass(&buffer[..count]) => to_node.write_all(&buffer[..count]).await?,
                _ => shared.is_holding.notify_one(),
            }
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut from_node, &mut to_client) => return copied.map(drop),
        refusal = until_refusal => refusal?,
    }
    to_client.write_all(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").await?;
    tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await.map(drop)
}
