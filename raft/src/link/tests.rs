//! Handshakes between nodes with the same, changing and different credentials.
use futures::StreamExt;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::io::AsyncReadExt;

use super::*;

fn link(keys: &[&str], own: Option<&OwnCertificate>) -> Arc<Link> {
    let link = Link::default();
    link.set(Credentials::new(keys, own).unwrap(), false);
    Arc::new(link)
}

/// Sends a byte from one node to the other. Returns whether it arrived.
async fn talk(server: &Arc<Link>, client: &Link, allows_plain: bool) -> bool {
    talk_over(PeerPath::Unknown, server, client, allows_plain).await
}

async fn talk_over(path: PeerPath, server: &Arc<Link>, client: &Link, allows_plain: bool) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let mut incoming = server.incoming(listener, move || allows_plain);
    let send = async {
        let stream = TcpStream::connect(at).await?;
        let mut wire = client.connect(stream, true, path).await?;
        wire.write_all(b"x").await?;
        wire.flush().await?;
        let mut answer = [0];
        wire.read_exact(&mut answer).await?;
        io::Result::Ok(answer == *b"y")
    };
    let take = async {
        let mut wire = incoming.next().await.unwrap().unwrap();
        let mut byte = [0];
        wire.read_exact(&mut byte).await.unwrap();
        wire.write_all(b"y").await.unwrap();
        wire.flush().await.unwrap();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        sent = send => sent.unwrap_or(false),
        () = take => unreachable!("it waits for the client"),
    }
}

#[tokio::test]
async fn nodes_talk_if_they_share_a_key() {
    let (old, new, other) = (link(&["old"], None), link(&["new"], None), link(&["other"], None));
    assert!(talk(&old, &old, false).await);
    assert!(!talk(&old, &other, false).await);
    assert!(!talk(&other, &old, true).await);
    // The steps of a change: every node accepts the new key, then shows it, and then forgets the old one.
    let steps = [old, link(&["old", "new"], None), link(&["new", "old"], None), new];
    for pair in steps.windows(2) {
        assert!(talk(&pair[0], &pair[1], false).await && talk(&pair[1], &pair[0], false).await);
    }
}

#[tokio::test]
async fn a_node_without_encryption_is_refused_unless_it_is_of_an_old_release() {
    let (keyed, plain) = (link(&["key"], None), Arc::new(Link::default()));
    assert!(!talk(&keyed, &plain, false).await);
    assert!(talk(&keyed, &plain, true).await);
    assert!(talk(&plain, &plain, false).await);
}

#[tokio::test]
async fn certificates_of_the_operators_authority_need_the_name_of_nodes() {
    let authority_key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = params.self_signed(&authority_key).unwrap().pem();
    let issuer = Issuer::new(params, authority_key);
    let own = |name: &str| {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![name.to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
        OwnCertificate {
            certificate: certificate.pem().into(),
            key: key.serialize_pem().into(),
            authority: authority.clone().into(),
            name: name.to_owned(),
        }
    };
    let (node, stranger) = (link(&["key"], Some(&own("nodes.example"))), link(&["x"], Some(&own("shop.example"))));
    assert!(talk(&node, &node, false).await);
    assert!(!talk(&node, &stranger, false).await);
    assert!(!talk(&stranger, &node, false).await, "the client refuses the server");
    // While certificates are introduced, some nodes still show what the key proves.
    let next = link(&["key"], Some(&OwnCertificate { certificate: Vec::new(), ..own("nodes.example") }));
    assert!(talk(&node, &next, false).await && talk(&next, &node, false).await);
    assert!(talk(&next, &link(&["key"], None), false).await);
    let refused = |own: OwnCertificate| Credentials::new(&["key"], Some(&own)).unwrap_err().to_string();
    let misnamed = OwnCertificate { name: "nodes.example".to_owned(), ..own("shop.example") };
    assert_eq!(refused(misnamed), "the other nodes would refuse this node's certificate");
    let encrypted = b"-----BEGIN ENCRYPTED PRIVATE KEY-----\nAA==\n-----END ENCRYPTED PRIVATE KEY-----\n".to_vec();
    let encrypted = refused(OwnCertificate { key: encrypted, ..own("nodes.example") });
    assert!(encrypted.contains("openssl pkey"), "{encrypted}");
}

#[tokio::test]
async fn a_cluster_without_a_key_gets_one_in_steps() {
    let accepting = Arc::new(Link::default());
    accepting.set(Credentials::new(&["new"], None).unwrap(), true);
    let (plain, keyed) = (Arc::new(Link::default()), link(&["new"], None));
    assert!(talk(&plain, &accepting, false).await && talk(&accepting, &plain, true).await);
    assert!(talk(&accepting, &keyed, true).await && talk(&keyed, &accepting, true).await);
}

#[tokio::test]
async fn both_ends_count_their_bytes_for_the_zone_of_the_path() {
    for path in [PeerPath::Unknown, PeerPath::SameZone, PeerPath::OtherZone, PeerPath::Compressed] {
        for [server, client] in [[(); 2].map(|()| link(&["key"], None)), Default::default()] {
            client.limit_compression(u64::MAX);
            assert!(talk_over(path, &server, &client, false).await, "{path:?}");
            for traffic in [server.traffic(), client.traffic()] {
                let plain = PeerZone::ALL.map(|zone| traffic.sent_bytes(Layer::Plain, zone));
                assert_eq!(plain, PeerZone::ALL.map(|zone| u64::from(zone == path.zone())), "{path:?}");
                assert!(traffic.sent_bytes(Layer::Socket, path.zone()) >= 1);
            }
        }
    }
}

#[tokio::test]
async fn connections_beyond_the_memory_for_compression_are_plain() {
    let client = Link::default();
    client.limit_compression(4_000_000);
    let (mut wires, mut prefaces) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        let (near, mut far) = tokio::io::duplex(100);
        wires.push(client.connect(near, false, PeerPath::Compressed).await.unwrap());
        prefaces.push(far.read_u64().await.unwrap().to_be_bytes());
    }
    assert_eq!((prefaces, client.uncompressed_count()), (vec![*b"TRINEZ1\n", *b"TRINEZ1\n", *b"TRINEO1\n"], 1));
    wires.clear();
    assert_eq!((client.room.bytes(), client.uncompressed_count()), (0, 0));
}

#[tokio::test]
async fn an_unknown_preface_closes_the_connection_and_is_counted() {
    let (server, listener) = (Arc::<Link>::default(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let mut stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let _incoming = server.incoming(listener, || true);
    stream.write_all(b"TRINEZ2\n").await.unwrap();
    assert_eq!((stream.read(&mut [0]).await.unwrap(), server.traffic().broken_count()), (0, 1));
}
