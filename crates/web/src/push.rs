//! Sends the daemon's notifications by Web Push: encrypted to the browser (RFC 8291), and signed
//! with this device's push key (RFC 8292).

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use messaging_core::{b64, random, url};
use messaging_egress::{EgressRequest, EgressResponse, TlsTrustStore};
use messaging_ipc::methods::web::Subscription;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::network::NetworkVariables;
use messaging_runtime::{clock, files};
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use ring::{aead, agreement, hkdf, rand};
use serde_json::json;

use crate::settings::WebSettings;

/// How long a push service has to answer.
const WAIT: Duration = Duration::from_secs(10);
/// How long a push service keeps a push for a phone that is offline.
const TTL_SECONDS: &str = "3600";
/// How long a request's signature is valid. RFC 8292 allows a day.
const SIGNED_SECONDS: u64 = 12 * 3_600;
/// The record size. Every payload fits one record.
const RECORD_BYTES: u32 = 4_096;
/// How long a signature is reused. Apple asks for at least an hour.
const REUSED_SECONDS: u64 = SIGNED_SECONDS / 2;
/// The most push services whose signatures are kept.
const SIGNATURES: usize = 64;
/// The contact of a page without a public name. Apple refuses one at `localhost`.
const NO_CONTACT: &str = "mailto:messaging@example.com";

/// Sends pushes.
pub(crate) struct WebPushSender {
    key: EcdsaKeyPair,
    /// The contact that a push service is given. Apple's refuses a request without one.
    subject: String,
    /// Whether endpoints are on loopback instead of the internet.
    is_local: bool,
    trust: TlsTrustStore,
    /// The time and the `Authorization` header of the last signature for each push service.
    signatures: RefCell<HashMap<String, (u64, String)>>,
}

impl WebPushSender {
    /// Reads the push key, which is made at first use.
    pub(crate) fn open(home: &Path, settings: &WebSettings, is_local: bool) -> io::Result<Self> {
        let path = WebSettings::folder(home).join("push.key");
        let invalid_key_error =
            || io::Error::other(format!("{} is not a P-256 key; delete it", path.display()));
        let rng = rand::SystemRandom::new();
        if files::is_gone(&path) {
            let generated_key =
                EcdsaKeyPair::generate_pkcs8(&ES256, &rng).map_err(|_| invalid_key_error())?;
            files::replace(&path, generated_key.as_ref())?;
        }
        let key = EcdsaKeyPair::from_pkcs8(&ES256, &std::fs::read(&path)?, &rng)
            .map_err(|_| invalid_key_error())?;
        let subject = settings
            .origin
            .as_deref()
            .filter(|origin| is_public(origin))
            .unwrap_or(NO_CONTACT)
            .to_owned();
        let (cert_file, cert_folder) = NetworkVariables::in_effect(home)?.certificates();
        Ok(Self {
            key,
            subject,
            is_local,
            trust: TlsTrustStore::of(cert_file, cert_folder),
            signatures: RefCell::default(),
        })
    }

    /// Returns the key that a browser subscribes with.
    pub(crate) fn public_key(&self) -> String {
        b64::encode(self.key.public_key().as_ref())
    }

    /// Sends one push, and yields the push service's reply if there is one.
    pub(crate) fn send(
        &self,
        to: &Subscription,
        payload: &[u8],
    ) -> impl Future<Output = Option<EgressResponse>> + use<> {
        let request = self.build_request(to, payload);
        let is_local = self.is_local;
        let trust = self.trust.clone();
        async move { request?.send_to_untrusted(is_local, &trust, WAIT).await.ok() }
    }

    /// Builds the request for a push. Returns `None` for an invalid key, or an endpoint that is not allowed.
    pub(crate) fn build_request(&self, to: &Subscription, payload: &[u8]) -> Option<EgressRequest> {
        let endpoint = to.endpoint.expose();
        let request = EgressRequest::with_method_and_url("POST", endpoint).ok()?;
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
        Some(
            request
                .with_headers(headers)
                .with_bytes_body(encrypt(to, payload)?)
                .with_response_limit(4_096),
        )
    }

    fn authorization(&self, endpoint: &str) -> Option<String> {
        let now = clock::wall().0 / 1_000;
        let audience = url::origin(endpoint)?;
        let mut signatures = self.signatures.borrow_mut();
        signatures.retain(|_, (at, _)| at.abs_diff(now) < REUSED_SECONDS);
        if let Some((_, header)) = signatures.get(&audience) {
            return Some(header.clone());
        }

        let header = self.sign(&audience, now + SIGNED_SECONDS)?;
        if signatures.len() < SIGNATURES {
            signatures.insert(audience, (now, header.clone()));
        }
        Some(header)
    }

    fn sign(&self, audience: &str, exp: u64) -> Option<String> {
        let header = json!({"typ": "JWT", "alg": "ES256"});
        let claims = json!({"aud": audience, "exp": exp, "sub": self.subject});
        let signing_input =
            [header, claims].map(|part| b64::encode(part.to_string().as_bytes())).join(".");
        let signature = self.key.sign(&rand::SystemRandom::new(), signing_input.as_bytes()).ok()?;
        Some(format!(
            "vapid t={signing_input}.{}, k={}",
            b64::encode(signature.as_ref()),
            self.public_key()
        ))
    }
}

/// Whether an origin's host is a domain name that is not only local.
fn is_public(origin: &str) -> bool {
    let ending = origin.rsplit_once('.').and_then(|(_, rest)| rest.split(':').next());
    ending.is_some_and(|ending| {
        ending.starts_with(char::is_alphabetic) && !matches!(ending, "local" | "localhost")
    })
}

/// Encrypts a payload as one `aes128gcm` record, with its header.
fn encrypt(to: &Subscription, payload: &[u8]) -> Option<Vec<u8>> {
    let browser_public_key = b64::decode(to.p256dh.trim_end_matches('=')).ok()?;
    let auth = b64::decode_array::<16>(to.auth.expose().trim_end_matches('=')).ok()?;
    let private_key =
        agreement::EphemeralPrivateKey::generate(&agreement::ECDH_P256, &rand::SystemRandom::new())
            .ok()?;
    let our_public_key = private_key.compute_public_key().ok()?;
    let peer = agreement::UnparsedPublicKey::new(&agreement::ECDH_P256, &browser_public_key);
    let info =
        [b"WebPush: info\0", browser_public_key.as_slice(), our_public_key.as_ref()].concat();
    let secret =
        agreement::agree_ephemeral(private_key, &peer, |shared| hkdf_sha256(&auth, shared, &info))
            .ok()??;
    let salt = random::bytes::<16>(&mut SystemRandom);
    let key = hkdf_sha256(&salt, &secret, b"Content-Encoding: aes128gcm\0")?;
    let nonce = hkdf_sha256(&salt, &secret, b"Content-Encoding: nonce\0")?;
    let key =
        aead::LessSafeKey::new(aead::UnboundKey::new(&aead::AES_128_GCM, key.get(..16)?).ok()?);
    let nonce = aead::Nonce::try_assume_unique_for_key(nonce.get(..12)?).ok()?;
    // The delimiter 2 marks the last record.
    let mut record = [payload, &[2]].concat();
    key.seal_in_place_append_tag(nonce, aead::Aad::empty(), &mut record).ok()?;
    let key_length = u8::try_from(our_public_key.as_ref().len()).ok()?;
    Some(
        [&salt[..], &RECORD_BYTES.to_be_bytes(), &[key_length], our_public_key.as_ref(), &record]
            .concat(),
    )
}

/// Returns the first 32 bytes of HKDF-SHA-256. A shorter output is a prefix of them.
fn hkdf_sha256(salt: &[u8], secret: &[u8], info: &[u8]) -> Option<[u8; 32]> {
    let mut output = [0; 32];
    let key = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    key.expand(&[info], hkdf::HKDF_SHA256).ok()?.fill(&mut output).ok()?;
    Some(output)
}
