//! Clients that give a node far more than it can take.
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use trine_test_kit::Cluster;

/// Clients that stop within their bodies, over and over: together they want more than the node has for requests.
pub(crate) struct Crowd {
    is_over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl Crowd {
    const CLIENTS: usize = 24;
    const BYTES: usize = 700 << 10;

    pub(crate) fn start(node: &Cluster) -> Self {
        let (is_over, address) = (Arc::new(AtomicBool::new(false)), node.address());
        let client = || {
            let is_over = Arc::clone(&is_over);
            std::thread::spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    // The node may refuse the body, or close the connection.
                    drop(stop_within_a_body(address, Self::BYTES, &is_over));
                }
            })
        };
        let clients = (0..Self::CLIENTS).map(|_| client()).collect();
        Self { is_over, clients }
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            client.join().unwrap();
        }
    }
}

/// Sends `bytes` of a longer push, and no more. Returns once the node has closed the connection, or `is_over`.
fn stop_within_a_body(address: SocketAddr, bytes: usize, is_over: &AtomicBool) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    let head = "POST /loki/api/v1/push HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 8000000\r\n\r\n";
    stream.write_all(head.as_bytes())?;
    stream.set_write_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(&vec![b' '; bytes])?;
    stream.set_read_timeout(Some(Duration::from_millis(100)))?;
    while !is_over.load(Ordering::Relaxed) {
        match stream.read(&mut [0; 512]) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            // An answer is a refusal.
            _ => break,
        }
    }
    Ok(())
}
