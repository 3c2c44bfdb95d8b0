//! The accounts of `demo --directory`. Its tokens are signed in this process, with a key that is never stored.
//! Spec: §15.2
//!
//! The listener serves only the public key, so nobody can sign in through it.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::Duration;

use messaging_core::keys::SigningKey;
use messaging_core::{jws, random};
use messaging_runtime::clock;
use messaging_runtime::entropy::SystemRandom;
use serde_json::{Value, json};

/// The audience of the tokens.
pub(super) const RESOURCE: &str = "https://demo.example";
const KEY_ID: &str = "demo";

pub(super) struct DemoAccounts {
    pub(super) url: String,
    key: SigningKey,
}

impl DemoAccounts {
    /// Publishes a new key on a free loopback port, until the process exits.
    pub(super) fn start() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let url = format!("http://{}", listener.local_addr()?);
        let key = SigningKey::from_seed(&random::bytes(&mut SystemRandom));

        let public = json!({"kty": "OKP", "crv": "Ed25519", "x": key.machine(), "kid": KEY_ID, "nbf": 0, "retired_at": null});
        let key_set = json!({"keys": [public]}).to_string();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                drop(respond(&stream, &key_set));
            }
        });
        Ok(Self { url, key })
    }

    /// Signs the token that a sign-in would give a device.
    pub(super) fn sign_token(&self, name: &str, email: &str, device: &Value) -> String {
        let now = clock::wall().0 / 1_000;
        let claims = json!({
            "iss": self.url, "aud": RESOURCE, "sub": format!("acc_{name}"), "name": name, "email": email, "email_verified": true,
            "src": "device", "iat": now, "exp": now + 900, "jti": name,
            "cnf": {"jwk": {"kty": "OKP", "crv": "Ed25519", "x": device}},
        });
        jws::sign(
            &json!({"alg": "EdDSA", "typ": "jelly-resource+jwt", "kid": KEY_ID}),
            &claims,
            &self.key,
        )
    }
}

fn respond(mut stream: &TcpStream, body: &str) -> io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(2)))?;
    for line in BufReader::new(stream.take(8_192)).lines() {
        if line?.is_empty() {
            break;
        }
    }
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
