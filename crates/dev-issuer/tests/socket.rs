//! Tests the issuer over a socket, with an independent client.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use messaging_core::keys::SigningKey;
use messaging_dev_issuer::DevIssuer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

async fn http(issuer: &DevIssuer, request: String) -> String {
    let address = issuer.url().strip_prefix("http://").unwrap();
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.unwrap();
    answer
}

fn post(path: &str, headers: &str, form: &str) -> String {
    let size = form.len();
    format!(
        "POST {path} HTTP/1.1\r\nhost: issuer\r\nconnection: close\r\n{headers}content-length: {size}\r\n\r\n{form}"
    )
}

#[tokio::test]
async fn dev_issuer_serves_its_documents_and_forms() {
    let issuer = DevIssuer::start("https://messaging.example").await.unwrap();
    let get = "GET /.well-known/jwks.json HTTP/1.1\r\nhost: issuer\r\nconnection: close\r\n\r\n";
    let answer = http(&issuer, get.to_owned()).await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("\"kid\":\"dev-1\""), "{answer}");
    let device = SigningKey::from_seed(&[1; 32]);
    let form = format!("account=alice&device={}", device.machine());
    let answer = http(&issuer, post("/dev/token", "", &form)).await;
    assert!(answer.contains("access_token"), "{answer}");
    let foreign = post("/dev/token", "origin: https://elsewhere.example\r\n", &form);
    assert!(http(&issuer, foreign).await.starts_with("HTTP/1.1 403"));
}

#[tokio::test]
async fn dev_issuer_fetches_the_feed_readers_published_keys() {
    // Use the issuer's own key set in place of the reader's.
    let issuer = DevIssuer::start("https://messaging.example").await.unwrap();
    issuer.read_client_keys_at(&format!("{}/.well-known/jwks.json", issuer.url()));
    let form = "client_assertion_type=x&client_assertion=y";
    let answer = http(&issuer, post("/account-events", "", form)).await;
    assert!(answer.starts_with("HTTP/1.1 401"), "{answer}");
}
