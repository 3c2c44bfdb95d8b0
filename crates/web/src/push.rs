//! Sends the daemon's notifications by Web Push: encrypted to the browser (RFC 8291), and signed
//! with this device's push key (RFC 8292).

use std::io;
use std::path::Path;
use std::time::Duration;

use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use messaging_client::Client;
use messaging_core::peer_text::one_line;
use messaging_core::{b64, random, url};
use messaging_egress::{Request, Trust};
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::web::{SetPush, Subscription};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{Level, Logger};
use messaging_runtime::{clock, files};
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use ring::{aead, agreement, hkdf, rand};
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::task::JoinSet;

use crate::settings::Settings;

/// How long a push service has to answer.
const WAIT: Duration = Duration::from_secs(10);
/// How long a push service keeps a push for a phone that is offline.
const TTL_SECONDS: &str = "3600";
/// How long a request's signature is valid. RFC 8292 allows a day.
const SIGNED_SECONDS: u64 = 12 * 3_600;
/// The record size. Every payload fits one record.
const RECORD_BYTES: u32 = 4_096;

/// The members of the daemon's notification line that a push uses.
#[derive(Deserialize)]
struct Notification {
    kind: String,
    id: String,
    title: String,
    text: Option<String>,
}

/// Sends pushes.
pub(crate) struct Pusher {
    key: EcdsaKeyPair,
    /// The contact that a push service is given. Apple's refuses a request without one.
    subject: String,
    /// Whether endpoints are on loopback instead of the internet.
    is_local: bool,
    trust: Trust,
    log: Logger,
}

impl Pusher {
    /// Reads the push key, which is made at first use.
    pub(crate) fn open(home: &Path, settings: &Settings, is_local: bool) -> io::Result<Self> {
        let path = Settings::folder(home).join("push.key");
        let invalid =
            || io::Error::other(format!("{} is not a P-256 key; delete it", path.display()));
        let rng = rand::SystemRandom::new();
        if files::is_gone(&path) {
            let made = EcdsaKeyPair::generate_pkcs8(&ES256, &rng).map_err(|_| invalid())?;
            files::replace(&path, made.as_ref())?;
        }
        let key = EcdsaKeyPair::from_pkcs8(&ES256, &std::fs::read(&path)?, &rng)
            .map_err(|_| invalid())?;
        let subject = settings.origin.clone().unwrap_or_else(|| "https://localhost".to_owned());
        let log = Logger::file(Level::Info, &home.join("logs/web.log"))
            .unwrap_or_else(|_| Logger::stderr(Level::Info));
        Ok(Self { key, subject, is_local, trust: Trust::default(), log })
    }

    /// Returns the key that a browser subscribes with.
    pub(crate) fn public_key(&self) -> String {
        b64::encode(self.key.public_key().as_ref())
    }

    /// Pushes each line of `input` to every subscription, until `input` ends.
    pub(crate) async fn forward(&self, client: &Client, input: impl AsyncRead + Unpin) {
        let mut lines = BufReader::new(input).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            let Ok(Notification { kind, id, title, text }) = serde_json::from_str(&line) else {
                continue;
            };
            let text = text.map(|text| one_line(&text, 300));
            let payload =
                json!({"kind": kind, "id": id, "title": one_line(&title, 200), "text": text});
            self.send(client, payload.to_string().as_bytes()).await;
        }
    }

    /// Sends one push, without retrying: the page still lists everything.
    async fn send(&self, client: &Client, payload: &[u8]) {
        let Ok(all) = client.call::<call::WebSubscriptions>(&Nothing {}).await else { return };
        let mut requests = JoinSet::new();
        for (name, subscription) in all.subscriptions {
            let Some(request) = self.request(&subscription, payload) else { continue };
            let is_local = self.is_local;
            let trust = self.trust.clone();
            requests
                .spawn(async move { (name, request.ask_stranger(is_local, &trust, WAIT).await) });
        }
        while let Some(Ok((name, reply))) = requests.join_next().await {
            let outcome = match &reply {
                Ok(reply) if (200..300).contains(&reply.status) => continue,
                Ok(_) => "refused",
                Err(_) => "unreachable",
            };
            let fields = [("name", name.as_str().into()), ("outcome", outcome.into())];
            self.log.write(Level::Warn, "push.failed", &fields);
            if reply.is_ok_and(|reply| matches!(reply.status, 404 | 410)) {
                // If this fails, the next push tries again.
                let _ =
                    client.call::<call::WebSetPush>(&SetPush { name, subscription: None }).await;
            }
        }
    }

    /// Builds the request for a push. Returns `None` for an invalid key, or an endpoint that is not allowed.
    pub(crate) fn request(&self, to: &Subscription, payload: &[u8]) -> Option<Request> {
        let endpoint = to.endpoint.expose();
        let request = Request::to("POST", endpoint).ok()?;
        if !self.is_local && (!request.is_secure() || request.port() != 443) {
            return None;
        }
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("authorization", self.authorization(endpoint)?.as_str()),
            ("content-encoding", "aes128gcm"),
            ("content-type", "application/octet-stream"),
            ("ttl", TTL_SECONDS),
            ("urgency", "high"),
        ] {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_str(value).ok()?);
        }
        Some(request.headers(headers).bytes(encrypt(to, payload)?).limit(4_096))
    }

    fn authorization(&self, endpoint: &str) -> Option<String> {
        let exp = clock::wall().0 / 1_000 + SIGNED_SECONDS;
        let header = json!({"typ": "JWT", "alg": "ES256"});
        let claims = json!({"aud": url::origin(endpoint)?, "exp": exp, "sub": self.subject});
        let signed =
            [header, claims].map(|part| b64::encode(part.to_string().as_bytes())).join(".");
        let signature = self.key.sign(&rand::SystemRandom::new(), signed.as_bytes()).ok()?;
        Some(format!(
            "vapid t={signed}.{}, k={}",
            b64::encode(signature.as_ref()),
            self.public_key()
        ))
    }
}

/// Encrypts a payload as one `aes128gcm` record, with its header.
fn encrypt(to: &Subscription, payload: &[u8]) -> Option<Vec<u8>> {
    let theirs = b64::decode(to.p256dh.trim_end_matches('=')).ok()?;
    let auth = b64::decode_array::<16>(to.auth.expose().trim_end_matches('=')).ok()?;
    let private =
        agreement::EphemeralPrivateKey::generate(&agreement::ECDH_P256, &rand::SystemRandom::new())
            .ok()?;
    let ours = private.compute_public_key().ok()?;
    let peer = agreement::UnparsedPublicKey::new(&agreement::ECDH_P256, &theirs);
    let info = [b"WebPush: info\0", theirs.as_slice(), ours.as_ref()].concat();
    let secret = agreement::agree_ephemeral(private, &peer, |shared| derive(&auth, shared, &info))
        .ok()??;
    let salt = random::bytes::<16>(&mut SystemRandom);
    let key = derive(&salt, &secret, b"Content-Encoding: aes128gcm\0")?;
    let nonce = derive(&salt, &secret, b"Content-Encoding: nonce\0")?;
    let key =
        aead::LessSafeKey::new(aead::UnboundKey::new(&aead::AES_128_GCM, key.get(..16)?).ok()?);
    let nonce = aead::Nonce::try_assume_unique_for_key(nonce.get(..12)?).ok()?;
    // The delimiter 2 marks the last record.
    let mut record = [payload, &[2]].concat();
    key.seal_in_place_append_tag(nonce, aead::Aad::empty(), &mut record).ok()?;
    let key_length = u8::try_from(ours.as_ref().len()).ok()?;
    Some([&salt[..], &RECORD_BYTES.to_be_bytes(), &[key_length], ours.as_ref(), &record].concat())
}

/// Returns the first 32 bytes of HKDF-SHA-256. A shorter output is a prefix of them.
fn derive(salt: &[u8], secret: &[u8], info: &[u8]) -> Option<[u8; 32]> {
    let mut output = [0; 32];
    let key = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    key.expand(&[info], hkdf::HKDF_SHA256).ok()?.fill(&mut output).ok()?;
    Some(output)
}
