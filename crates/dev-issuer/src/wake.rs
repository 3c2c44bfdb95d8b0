//! Wake tickets: bearer tokens that each wake one host once.
//! Spec: §7 "Wake tickets", §15.2

use std::collections::BTreeSet;

use messaging_core::ids::HostId;
use messaging_core::jws::{self, Jws};
use messaging_core::keys::{PublicKey, SigningKey};
use messaging_core::random::{self, Random};
use messaging_core::time::Ms;
use serde_json::{Value, json};

/// A recorded wake request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedWakeRequest {
    /// The host to wake.
    pub host: String,
    /// The response's status. 202 means that the host was woken.
    pub status: u16,
}

/// The hosts' key, and the tickets presented so far.
#[derive(Debug)]
pub(crate) struct WakeTicketRegistry {
    /// One key for all hosts. Each ticket names its host.
    key: SigningKey,
    spent: BTreeSet<String>,
    pub(crate) presented: Vec<RecordedWakeRequest>,
}

impl WakeTicketRegistry {
    pub(crate) fn new(random: &mut impl Random) -> Self {
        let key = SigningKey::from_seed(&random::bytes(random));
        Self { key, spent: BTreeSet::new(), presented: Vec::new() }
    }

    /// Issues a ticket for a host, valid until `exp` in Unix seconds.
    pub(crate) fn ticket(
        &self,
        host: &HostId,
        issuer: &str,
        exp: u64,
        random: &mut impl Random,
    ) -> String {
        let claims = json!({
            "iss": host, "sub": host, "aud": url(issuer, host.as_str()), "exp": exp,
            "jti": messaging_core::b64::encode(&random::bytes::<16>(random)),
        });
        jws::sign(&json!({"alg": "EdDSA", "typ": "jelly-wake+jwt"}), &claims, &self.key)
    }

    /// Validates a ticket presented at a host's route, and returns the HTTP status.
    pub(crate) fn present(
        &mut self,
        host: &str,
        (kind, ticket): (&str, &str),
        issuer: &str,
        now: Ms,
    ) -> u16 {
        if kind != "urn:jelly:wake" {
            return 400;
        }
        let Some(token) = Jws::read(ticket, 4_096) else { return 401 };
        let is = |member: &str, value: &str| {
            token.claims.get(member).and_then(Value::as_str) == Some(value)
        };
        let ends = token.claims.get("exp").and_then(Value::as_u64).unwrap_or(0);
        let signed = PublicKey::of(self.key.machine()).is_some_and(|key| token.is_signed_by(&key));
        let jti = token.claims.get("jti").and_then(Value::as_str).unwrap_or_default();
        let good = signed
            && is("sub", host)
            && is("aud", &url(issuer, host))
            && ends > now.0 / 1_000
            && self.spent.insert(jti.to_owned());
        if good { 202 } else { 401 }
    }
}

/// Returns the URL that wakes a host.
pub(crate) fn url(issuer: &str, host: &str) -> String {
    format!("{issuer}/hosts/{host}/wake")
}
