//! Clients that send twice a minute over a slow network.
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use trine_test_kit::{Cluster, now_ns};

const CLIENTS: usize = 100;
const PAUSE: Duration = Duration::from_secs(30);
/// Time that bytes need in each direction.
const DELAY: Duration = Duration::from_millis(10);

/// Passes bytes on, and then their end, each after [`DELAY`].
async fn pass(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut bytes = vec![0; 4 << 10];
    loop {
        let count = from.read(&mut bytes).await?;
        tokio::time::sleep(DELAY).await;
        if count == 0 {
            return to.shutdown().await;
        }
        to.write_all(&bytes[..count]).await?;
    }
}

/// Relays connections to the node until the test ends.
async fn relay(listener: TcpListener, node: std::net::SocketAddr) {
    loop {
        let (client, _) = listener.accept().await.unwrap();
        tokio::spawn(async move {
            let (read, write) = client.into_split();
            let (from_node, to_node) = TcpStream::connect(node).await.unwrap().into_split();
            // A side that is gone ends the connection.
            drop(futures::future::join(pass(read, to_node), pass(from_node, write)).await);
        });
    }
}

/// Sends two requests on one connection, with a pause, as an agent does that never repeats one.
async fn client(address: std::net::SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    for turn in 0..2 {
        if turn > 0 {
            tokio::time::sleep(PAUSE).await;
        }
        let time_ns = now_ns();
        let body =
            format!("{{\"streams\":[{{\"stream\":{{\"job\":\"idle\"}},\"values\":[[\"{time_ns}\",\"{turn}\"]]}}]}}");
        let head = format!(
            "POST /loki/api/v1/push HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).await?;
        let mut answer = vec![0; 4 << 10];
        let count = stream.read(&mut answer).await?;
        let answer = String::from_utf8_lossy(&answer[..count]);
        assert!(answer.starts_with("HTTP/1.1 204"), "request {turn}: {answer:?}");
    }
    Ok(())
}

#[tokio::test]
async fn connections_outlive_pauses_of_half_a_minute() {
    let node = Cluster::one(&[]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let relay = tokio::spawn(relay(listener, node.address()));
    for answers in futures::future::join_all((0..CLIENTS).map(|_| client(address))).await {
        answers.unwrap();
    }
    relay.abort();
}
