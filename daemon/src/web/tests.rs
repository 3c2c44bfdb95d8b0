//! Tests requests against scripted account services.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::connector::doubles::{MockProxy, MockProxyBehavior, TestCertAuthority, test_connector};
use crate::engine_thread::EngineInboxItem;

const TOKEN: &str = "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\ntoken";

/// A mock account service that gives a fixed response and records its requests.
struct MockAccountService {
    port: u16,
    asked: Arc<Mutex<Vec<String>>>,
}

impl MockAccountService {
    async fn new(response: &str, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&asked);
        let response = response.to_owned();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let request = match &tls {
                    None => serve(stream, &response).await,
                    Some(tls) => match tls.accept(stream).await {
                        Ok(stream) => serve(stream, &response).await,
                        Err(_) => continue,
                    },
                };
                seen.lock().unwrap().push(request);
            }
        });
        Self { port, asked }
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

/// Reads one request and answers it.
async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, response: &str) -> String {
    let mut request = String::new();
    while !is_whole(&request) {
        request.push(char::from(stream.read_u8().await.unwrap()));
    }
    // Ignore errors, because the client disconnects once it has read enough.
    let _ = stream.write_all(response.as_bytes()).await;
    let _ = stream.shutdown().await;
    request
}

fn is_whole(request: &str) -> bool {
    let Some((head, body)) = request.split_once("\r\n\r\n") else { return false };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    body.len() == length.map_or(0, |length| length.parse().unwrap())
}

fn get(url: String) -> IssuerHttpRequest {
    IssuerHttpRequest { url, form: None }
}

/// Sends one request as the owner does.
async fn carried_out(
    ask: IssuerHttpRequest,
    connector: OutboundConnector,
) -> Option<IssuerHttpResponse> {
    let (inbox, mut arrivals) = EngineInbox::new();
    WebRequestRunner::new(Handle::current(), inbox, connector).begin(WebRequestId(7), ask);
    match arrivals.recv().await.unwrap() {
        EngineInboxItem::Input {
            input: DaemonInput::Answered { id: WebRequestId(7), answer },
            ..
        } => answer,
        _ => panic!("something else arrived"),
    }
}

#[tokio::test]
async fn a_form_goes_to_the_account_service_and_its_answer_to_the_engine() {
    let authority = TestCertAuthority::new();
    let response = "HTTP/1.1 429 Wait\r\nretry-after: 7\r\ncontent-length: 2\r\n\r\n{}";
    let service =
        MockAccountService::new(response, Some(authority.acceptor(&["localhost"], |_| {}))).await;
    let url = format!("https://localhost:{}/device/token", service.port);
    let form = vec![("device_code", "a+b&c".to_owned()), ("client_id", "m".to_owned())];
    let answer = carried_out(
        IssuerHttpRequest { url, form: Some(form) },
        test_connector(None, &authority.file()),
    )
    .await;
    let expected =
        IssuerHttpResponse { status: 429, retry_after_ms: Some(7_000), body: b"{}".to_vec() };
    assert_eq!(answer, Some(expected));
    let asked = service.asked();
    assert!(asked[0].starts_with("POST /device/token HTTP/1.1\r\n"), "{asked:?}");
    assert!(asked[0].ends_with("\r\n\r\ndevice_code=a%2Bb%26c&client_id=m"), "{asked:?}");
}

#[tokio::test]
async fn an_account_service_is_reached_past_the_relay_links_proxy() {
    let authority = TestCertAuthority::new();
    let service =
        MockAccountService::new(TOKEN, Some(authority.acceptor(&["id.test"], |_| {}))).await;
    let proxy = MockProxy::new(MockProxyBehavior::Leads(service.port)).await;
    let out = test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
    let answer = carried_out(get("https://id.test/keys".to_owned()), out).await;
    assert_eq!(answer.map(|answer| answer.body), Some(b"token".to_vec()));
    let asked = proxy.received_requests();
    assert!(asked[0].starts_with("CONNECT id.test:443 HTTP/1.1\r\n"), "{asked:?}");
    assert!(service.asked()[0].starts_with("GET /keys HTTP/1.1\r\n"));
}

#[tokio::test]
async fn loopback_account_service_is_reached_over_http_without_the_proxy() {
    let authority = TestCertAuthority::new();
    let service = MockAccountService::new(TOKEN, None).await;
    let proxy = MockProxy::new(MockProxyBehavior::Responds("")).await;
    let out = test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
    let answer = carried_out(get(format!("http://127.0.0.1:{}", service.port)), out).await;
    assert_eq!(answer.map(|answer| answer.status), Some(200));
    assert!(proxy.received_requests().is_empty());
}

#[tokio::test]
async fn a_redirect_is_an_answer_and_is_not_followed() {
    let authority = TestCertAuthority::new();
    let elsewhere = MockAccountService::new(TOKEN, None).await;
    let response = format!(
        "HTTP/1.1 302 There\r\nlocation: http://127.0.0.1:{}/\r\ncontent-length: 0\r\n\r\n",
        elsewhere.port
    );
    let service = MockAccountService::new(&response, None).await;
    let url = format!("http://127.0.0.1:{}", service.port);
    let answer = carried_out(get(url), test_connector(None, &authority.file())).await;
    assert_eq!(answer.map(|answer| answer.status), Some(302));
    assert!(elsewhere.asked().is_empty());
}

#[tokio::test]
async fn untrusted_certificate_or_disallowed_url_gets_no_request() {
    let authority = TestCertAuthority::new();
    let other = TestCertAuthority::new();
    let service =
        MockAccountService::new(TOKEN, Some(authority.acceptor(&["localhost"], |_| {}))).await;
    let url = format!("https://localhost:{}", service.port);
    assert_eq!(carried_out(get(url.clone()), test_connector(None, &other.file())).await, None);
    let out = || test_connector(None, &authority.file());
    assert_eq!(carried_out(get(url.replace("localhost", "127.0.0.1")), out()).await, None);
    for address in [format!("{url}/?code=1"), format!("{url}/#1"), "http://id.test/".to_owned()] {
        assert_eq!(carried_out(get(address.clone()), out()).await, None, "{address}");
    }
    assert!(service.asked().is_empty());
    assert!(carried_out(get(url), out()).await.is_some(), "and otherwise it answers");
}

#[tokio::test]
async fn response_over_the_body_limit_is_discarded() {
    let authority = TestCertAuthority::new();
    for (bytes, comes) in [(262_144, true), (262_145, false)] {
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {bytes}\r\n\r\n");
        let service = MockAccountService::new(&(head + &"x".repeat(bytes)), None).await;
        let url = format!("http://127.0.0.1:{}", service.port);
        let answer = carried_out(get(url), test_connector(None, &authority.file())).await;
        assert_eq!(answer.is_some(), comes, "{bytes}");
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_request_times_out_after_ten_seconds() {
    let authority = TestCertAuthority::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let began = tokio::time::Instant::now();
    assert_eq!(carried_out(get(url), test_connector(None, &authority.file())).await, None);
    assert_eq!(began.elapsed().as_secs(), 10);
}
