//! Tests of the client against servers on this machine.
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use http::header::{AUTHORIZATION, LOCATION};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::mock::{Mock, status};
use super::*;
use crate::config::Secret;
use crate::config::http::{Authorization, BasicAuth, Header, OAuth2, ProxyConfig};

const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(20), answer_bytes_max: 1000 };

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

async fn ask(config: &HttpClientConfig, url: &str) -> Result<Response<Bytes>, HttpError> {
    HttpClient::new(config).unwrap().send(get(url), LIMITS).await
}

#[tokio::test]
async fn credentials_come_from_texts_and_from_files_that_may_change() {
    let mut server = Mock::accepting().await;
    let url = format!("http://{}/metrics?a=b", server.address);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret").display().to_string();
    std::fs::write(&path, " first\n").unwrap();

    let basic_auth = BasicAuth { username: "user".into(), password_file: path.clone(), ..BasicAuth::default() };
    let config = HttpClientConfig { basic_auth: Some(basic_auth), ..HttpClientConfig::default() };
    ask(&config, &url).await.unwrap();
    let seen = server.next().await;
    assert_eq!(seen.headers()[AUTHORIZATION], "Basic dXNlcjpmaXJzdA==");
    assert_eq!(seen.uri(), "/metrics?a=b");

    let authorization = Authorization { credentials_file: path.clone(), ..Authorization::default() };
    let header = Header {
        values: vec!["a".into()],
        secrets: vec![Secret::new("b")],
        files: vec![path.clone()],
        ..Header::default()
    };
    let config = HttpClientConfig {
        authorization: Some(authorization),
        http_headers: [("X-Team".to_owned(), header)].into(),
        ..HttpClientConfig::default()
    };
    let client = HttpClient::new(&config).unwrap();
    for word in ["first", "second"] {
        std::fs::write(&path, word).unwrap();
        client.send(get(&url), LIMITS).await.unwrap();
        let seen = server.next().await;
        assert_eq!(seen.headers()[AUTHORIZATION], format!("Bearer {word}"));
        assert_eq!(seen.headers().get_all("x-team").iter().collect::<Vec<_>>(), ["a", "b", word]);
    }
    std::fs::remove_file(&path).unwrap();
    let error = client.send(get(&url), LIMITS).await.unwrap_err();
    assert!(
        matches!(error, HttpError::File { .. }) && !server.has_more(),
        "no request goes out without its credentials"
    );
}

#[tokio::test]
async fn a_token_is_fetched_once_and_again_after_a_refusal() {
    let fetched = AtomicUsize::new(0);
    let mut tokens = Mock::start(move |request| {
        // This server reads the credentials only from the form.
        let is_known = !request.headers().contains_key(AUTHORIZATION);
        let token = format!(r#"{{"access_token": "t{}", "expires_in": "3600"}}"#, fetched.fetch_add(1, Relaxed));
        async move { if is_known { Response::new(token.into()) } else { status(StatusCode::UNAUTHORIZED) } }
    })
    .await;
    let mut server = Mock::start(async |request| {
        let is_old = request.headers()[AUTHORIZATION] == "Bearer t1" && request.uri() == "/last";
        if is_old { status(StatusCode::UNAUTHORIZED) } else { Response::default() }
    })
    .await;
    let oauth2 = OAuth2 {
        client_id: "trine".into(),
        client_secret: Secret::new("s&cret"),
        scopes: vec!["read".into(), "write".into()],
        token_url: format!("http://{}/token", tokens.address),
        ..OAuth2::default()
    };
    let config = HttpClientConfig { oauth2: Some(oauth2), ..HttpClientConfig::default() };
    let client = HttpClient::new(&config).unwrap();
    for (path, token) in [("first", "t1"), ("last", "t1"), ("last", "t3")] {
        client.send(get(&format!("http://{}/{path}", server.address)), LIMITS).await.unwrap();
        assert_eq!(server.next().await.headers()[AUTHORIZATION], format!("Bearer {token}"));
    }
    assert_eq!(tokens.next().await.headers()[AUTHORIZATION], "Basic dHJpbmU6cyUyNmNyZXQ=");
    let form = "grant_type=client_credentials&scope=read+write&client_id=trine&client_secret=s%26cret";
    assert_eq!(tokens.next().await.body(), form);
}

fn redirect(code: StatusCode, to: &str) -> Response<Bytes> {
    let mut answer = status(code);
    answer.headers_mut().insert(LOCATION, to.parse().unwrap());
    answer
}

#[tokio::test]
async fn redirects_are_followed_unless_they_drop_a_body() {
    let mut server = Mock::start(async |request| match request.uri().path() {
        "/a/start" => redirect(StatusCode::FOUND, "./next?x=http://y/z"),
        "/a/next" => redirect(StatusCode::TEMPORARY_REDIRECT, "../x/../end"),
        "/loop" => redirect(StatusCode::FOUND, "/loop"),
        _ => Response::default(),
    })
    .await;
    let config = HttpClientConfig::default();
    let [start, again] = ["/a/start", "/loop"].map(|path| format!("http://{}{path}", server.address));
    assert_eq!(ask(&config, &start).await.unwrap().status(), StatusCode::OK);
    for uri in ["/a/start", "/a/next?x=http://y/z", "/end"] {
        assert_eq!(server.next().await.uri(), uri);
    }
    assert!(matches!(ask(&config, &again).await, Err(HttpError::Redirects)));
    let post = Request::post(&start).body(Bytes::from("x")).unwrap();
    let answer = HttpClient::new(&config).unwrap().send(post, LIMITS).await.unwrap();
    assert_eq!(answer.status(), StatusCode::FOUND, "a request with a body does not become another one");
    let stays = HttpClientConfig { follow_redirects: false, ..config };
    assert_eq!(ask(&stays, &start).await.unwrap().status(), StatusCode::FOUND);
}

#[tokio::test]
async fn no_secret_follows_a_redirect_to_another_host_or_back() {
    // The path says where the request goes next.
    let forward = async |request: Request<Bytes>| match request.uri().path().strip_prefix("/to/") {
        Some(to) => redirect(StatusCode::TEMPORARY_REDIRECT, &format!("http://{to}")),
        None if request.uri() == "/locked" => status(StatusCode::FORBIDDEN),
        None => Response::default(),
    };
    let mut first = Mock::start(forward).await;
    let mut other = Mock::serve(TcpListener::bind("127.0.0.2:0").await.unwrap(), None, forward);
    let header = || Header { values: vec!["v".into()], ..Header::default() };
    let config = HttpClientConfig {
        authorization: Some(Authorization { credentials: Secret::new("word"), ..Authorization::default() }),
        http_headers: [("X-Vault-Token".to_owned(), header()), ("X-Scope-OrgID".to_owned(), header())].into(),
        ..HttpClientConfig::default()
    };
    let (here, there) = (first.address.clone(), other.address.clone());
    let post = Request::post(format!("http://{here}/to/{here}/to/{there}/to/{here}/end")).body(Bytes::from("lines"));
    let answer = HttpClient::new(&config).unwrap().send(post.unwrap(), LIMITS).await.unwrap();
    assert_eq!(answer.status(), StatusCode::OK);
    let seen = [first.next().await, first.next().await, other.next().await, first.next().await];
    for (request, has_secrets) in seen.iter().zip([true, true, false, false]) {
        let has = ["authorization", "x-vault-token", "x-scope-orgid"].map(|name| request.headers().contains_key(name));
        assert_eq!((has, &request.body()[..]), ([has_secrets, has_secrets, true], &b"lines"[..]), "{request:?}");
    }
    let error = ask(&config, &format!("http://{here}/to/{there}/locked")).await.unwrap_err();
    assert!(error.to_string().starts_with(&format!("a redirect led to http://{there}, which answered 403")), "{error}");
}

#[tokio::test]
async fn a_url_may_have_a_user_or_lack_its_host() {
    let mut server = Mock::accepting().await;
    let config = HttpClientConfig::default();
    ask(&config, &format!("http://user:w%40+rd@{}/", server.address)).await.unwrap();
    assert_eq!(server.next().await.headers()[AUTHORIZATION], credentials::basic("user", "w@+rd"));
    let port = server.address.rsplit_once(':').unwrap().1;
    assert_eq!(ask(&config, &format!("http://:{port}/")).await.unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn the_zone_of_an_address_stays_on_this_machine() {
    // This form of 127.0.0.1 also works where loopback has no address of IPv6.
    let mut server = Mock::accepting().await;
    let port = server.address.rsplit_once(':').unwrap().1.to_owned();
    if tokio::net::TcpSocket::new_v6().is_err() {
        return trine_test_kit::skip("an address with a zone", "the kernel has no IPv6");
    }
    ask(&HttpClientConfig::default(), &format!("http://[::ffff:127.0.0.1%25lo]:{port}/")).await.unwrap();
    assert_eq!(server.next().await.headers()["host"], format!("[::ffff:127.0.0.1]:{port}"));
}

pub(super) async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

/// Asks a server that writes `answer` in pieces and closes. Returns the head of the request, and the outcome.
async fn ask_raw(answer: &str, piece_bytes: usize) -> (String, Result<Response<Bytes>, HttpError>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, config) = (format!("http://{}/", listener.local_addr().unwrap()), HttpClientConfig::default());
    let serve = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        let head = read_head(&mut stream).await;
        for piece in answer.as_bytes().chunks(piece_bytes) {
            // The client leaves as soon as an answer is bad.
            stream.write_all(piece).await.ok();
            tokio::task::yield_now().await;
        }
        head
    };
    tokio::join!(serve, ask(&config, &url))
}

#[tokio::test]
async fn odd_answers_are_read_as_in_go() {
    let many: String = (0..120).map(|n| format!("X-{n}: a\r\n")).collect();
    for head in [
        "HTTP/1.1 200 OK\r\nServer : x\r\n\r\n",
        "HTTP/1.1 200 OK\r\nMy Header: x\r\nContent-Length: 5\r\n\r\n",
        "HTTP/1.1 200 OK\r\nServer: x\r\n\tand more\r\n\r\n",
        &format!("HTTP/1.1 200 OK\r\n{many}\r\n"),
        "HTTP/1.1  200  OK\r\n\r\n",
        "HTTP/1.1 200\nServer: x\n\n",
        "HTTP/1.2 200 \x01\r\n\r\n",
        "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
        "HTTP/1.0 200 OK\r\ntransfer-encoding: identity\r\nContent-Length: 5\r\n\r\n",
        "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\n",
    ] {
        for piece_bytes in [1, 7, usize::MAX] {
            let (request, answer) = ask_raw(&format!("{head}up 1\n"), piece_bytes).await;
            let answer = answer.unwrap_or_else(|error| panic!("{head:?}: {error:?}"));
            assert_eq!((answer.status(), &answer.body()[..]), (StatusCode::OK, &b"up 1\n"[..]), "{head:?}");
            assert!(request.contains("\r\nHost: ") && request.contains("\r\nUser-Agent: "), "{request}");
        }
    }
    for bad in ["", "up 1\n", "HTTP/1.1 200 OK\r\n", "HTTP/1.1 OK\r\n\r\n", "HTTP/1.1 200\nContent-Length: 9\n\nup"] {
        assert!(ask_raw(bad, 7).await.1.is_err(), "{bad:?}");
    }
}

#[tokio::test]
async fn a_read_is_retried_if_the_server_closes_a_used_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    // Each connection answers one request, and ends at the next.
    let server = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                read_head(&mut stream).await;
                stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
                stream.read_u8().await.ok();
            });
        }
    });
    let client = HttpClient::new(&HttpClientConfig::default()).unwrap();
    for _ in 0..3 {
        assert_eq!(client.send(get(&url), LIMITS).await.unwrap().status(), StatusCode::NO_CONTENT);
    }
    server.abort();
}

#[tokio::test]
async fn long_and_late_answers_are_errors() {
    let server = Mock::start(async |request| match request.uri().path() {
        "/late" => std::future::pending().await,
        _ => Response::new(vec![b'x'; 1001].into()),
    })
    .await;
    let config = HttpClientConfig::default();
    let error = ask(&config, &format!("http://{}/long", server.address)).await.unwrap_err();
    assert!(matches!(error, HttpError::Answer { bytes_max: 1000, .. }), "{error}");
    let limits = HttpLimits { timeout: Duration::from_millis(50), ..LIMITS };
    let late = get(&format!("http://{}/late", server.address));
    assert!(matches!(HttpClient::new(&config).unwrap().send(late, limits).await, Err(HttpError::Timeout(_))));
}

#[tokio::test]
async fn a_proxy_reads_requests_unless_the_server_is_an_exception() {
    let mut proxy = Mock::accepting().await;
    let mut server = Mock::accepting().await;
    let proxy_config = ProxyConfig {
        proxy_url: format!("http://user:word@{}", proxy.address),
        no_proxy: "10.0.0.0/8,127.0.0.1".into(),
        ..ProxyConfig::default()
    };
    let config = HttpClientConfig { proxy: proxy_config, ..HttpClientConfig::default() };
    ask(&config, "http://target.invalid:9100/metrics").await.unwrap();
    let seen = proxy.next().await;
    assert_eq!(seen.uri(), "http://target.invalid:9100/metrics");
    assert_eq!(seen.headers()["proxy-authorization"], "Basic dXNlcjp3b3Jk");
    ask(&config, &format!("http://{}/direct", server.address)).await.unwrap();
    let seen = server.next().await;
    assert!(seen.uri() == "/direct" && !seen.headers().contains_key("proxy-authorization"));
    assert!(!proxy.has_more());
}

/// Takes one `CONNECT` request and returns its head. Leads the connection to `to`, wherever the client wants to go.
pub(super) async fn tunnel(listener: TcpListener, to: String) -> String {
    let (mut client, _) = listener.accept().await.unwrap();
    let head = read_head(&mut client).await;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    let mut server = TcpStream::connect(to).await.unwrap();
    // The client closes the connection without a farewell.
    tokio::io::copy_bidirectional(&mut client, &mut server).await.ok();
    head
}

#[test]
fn settings_that_no_request_could_use_are_refused() {
    let proxied = |url: &str| {
        let proxy = ProxyConfig { proxy_url: url.into(), ..ProxyConfig::default() };
        HttpClient::new(&HttpClientConfig { proxy, ..HttpClientConfig::default() }).err()
    };
    assert!(matches!(proxied("ftp://a:1"), Some(HttpError::Proxy)));
    assert!(matches!(proxied("not a url"), Some(HttpError::Proxy)));
    assert!(proxied("socks5://a:1").is_none());
    let http_headers = [("a b".to_owned(), Header::default())].into();
    let config = HttpClientConfig { http_headers, ..HttpClientConfig::default() };
    assert!(matches!(HttpClient::new(&config).err(), Some(HttpError::Header(_))));
}
