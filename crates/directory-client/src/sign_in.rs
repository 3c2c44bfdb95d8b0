//! Signing in through the browser: this device shows a code, a person types it at the account service, and the device
//! collects a token that is bound to its key.
//! Spec: §15.9 "Signing in through the browser"
//!
//! ```text
//! begin ─▶ metadata ─▶ code ─▶ Shown ─┬─ every `interval` ─▶ Token
//!             └─ Failed ─┘            └─ until it expires ─▶ Failed
//! ```
//!
//! A refusal before the code is shown ends the sign-in at once. Afterwards a person may be typing, so only a clear word
//! ends it: whatever else goes wrong is tried again until the code expires.

mod answers;
#[cfg(test)]
mod tests;

use std::fmt;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{DeviceKind, DirectoryRealm};
use messaging_core::ids::{Label, MachineId};
use messaging_core::json;
use messaging_core::time::{Mono, Ms, Now};
use serde_json::json;

use crate::{WebAnswer, WebAsk};
use answers::{Offer, Poll, Routes};

/// One sign-in. It lives in memory only.
///
/// Each [`WebAsk`] that it gives is answered by [`answered`](Self::answered), with nothing when nothing came.
#[derive(Debug)]
pub(crate) struct SignIn {
    issuer: String,
    resource: String,
    device: MachineId,
    label: Label,
    kind: DeviceKind,
    stage: Stage,
}

/// What a person needs to approve a sign-in. There is no address with the code in it: the person types the code.
#[derive(Clone, PartialEq, Eq)]
pub struct Shown {
    /// The account service's page, on its own origin: printable ASCII.
    pub verification_uri: String,
    /// What the person types there: printable ASCII, 1 to 32 characters. It belongs into no event and no log.
    pub user_code: String,
    /// When the code expires.
    pub expires: Ms,
    /// How often the account service is asked, seconds, unless it asks for patience.
    pub interval_s: u64,
}

/// What follows from an answer.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Next {
    /// Ask this.
    Ask(WebAsk),
    /// The code is there: [`SignIn::shown`].
    Shown,
    /// Nothing until [`SignIn::deadline`].
    Wait,
    /// The token, unverified. It is good for one act, and belongs into no event, log or file but the log entry that it
    /// vouches for. The sign-in is over.
    Token(String),
    /// The sign-in is over: `login_unsupported`, `jelly_unavailable` and `rate_limited` before the code is there,
    /// `login_denied` and `expired` afterwards.
    Failed(Failure),
}

#[derive(Debug)]
enum Stage {
    /// The metadata was asked for.
    Metadata,
    /// A code was asked for.
    Code(Routes),
    /// The code waits for its person.
    Shown(Pending),
    Over,
}

#[derive(Debug)]
struct Pending {
    shown: Shown,
    /// What collects the token. It holds the device code.
    poll: WebAsk,
    interval_ms: u64,
    ends: Mono,
    /// When to poll next; none while an answer is awaited.
    next: Option<Mono>,
}

impl SignIn {
    /// Begins a sign-in at the realm's issuer for this device's key, label and kind, and asks for the metadata.
    #[must_use]
    pub(crate) fn begin(
        realm: &DirectoryRealm,
        device: &MachineId,
        label: Label,
        kind: DeviceKind,
    ) -> (Self, WebAsk) {
        let base = realm.issuer.strip_suffix('/').unwrap_or(&realm.issuer);
        let url = format!("{base}/.well-known/oauth-authorization-server");
        let sign_in = Self {
            issuer: realm.issuer.clone(),
            resource: realm.resource.clone(),
            device: *device,
            label,
            kind,
            stage: Stage::Metadata,
        };
        (sign_in, WebAsk { url, form: None })
    }

    /// Takes the answer to the last [`WebAsk`]; `None` when nothing came back. One that nobody waits for changes nothing.
    pub(crate) fn answered(&mut self, answer: Option<WebAnswer>, now: Now) -> Next {
        let moved = match std::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Metadata => self.offered(answer.as_ref()),
            Stage::Code(routes) => self.begun(routes, answer.as_ref(), now),
            Stage::Shown(pending) => pending.polled(answer.as_ref(), now),
            Stage::Over => Ok((Stage::Over, Next::Wait)),
        };
        match moved {
            Ok((stage, next)) => {
                self.stage = stage;
                next
            }
            Err(failure) => Next::Failed(failure),
        }
    }

    /// Polls when it is time to. The last poll is due when the code expires, and its answer ends the sign-in.
    pub(crate) fn tick(&mut self, now: Now) -> Option<WebAsk> {
        let Stage::Shown(pending) = &mut self.stage else { return None };
        pending.next.take_if(|at| *at <= now.mono).map(|_| pending.poll.clone())
    }

    /// When to call [`tick`](Self::tick); none while an answer is awaited, and once the sign-in is over.
    #[must_use]
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.pending()?.next
    }

    /// What the person is shown, while the code waits.
    #[must_use]
    pub(crate) fn shown(&self) -> Option<&Shown> {
        self.pending().map(|pending| &pending.shown)
    }

    fn pending(&self) -> Option<&Pending> {
        match &self.stage {
            Stage::Shown(pending) => Some(pending),
            Stage::Metadata | Stage::Code(_) | Stage::Over => None,
        }
    }

    fn offered(&self, answer: Option<&WebAnswer>) -> Result<(Stage, Next), Failure> {
        let routes = answers::routes(answer, &self.issuer, &self.resource)?;
        let key = json!({"crv": "Ed25519", "kty": "OKP", "x": self.device});
        // A kind is a word wherever it is written.
        let kind = json!(self.kind).as_str().unwrap_or_default().to_owned();
        let form = vec![
            ("client_id", routes.client.clone()),
            ("cnf_jwk", json::print(&key)),
            ("device_label", self.label.as_str().to_owned()),
            ("device_kind", kind),
        ];
        let ask = WebAsk { url: routes.authorize.clone(), form: Some(form) };
        Ok((Stage::Code(routes), Next::Ask(ask)))
    }

    fn begun(
        &self,
        routes: Routes,
        answer: Option<&WebAnswer>,
        now: Now,
    ) -> Result<(Stage, Next), Failure> {
        let Offer { device_code, user_code, verification_uri, life_s, interval_s } =
            answers::offer(answer, &self.issuer)?;
        let life_ms = life_s.saturating_mul(1_000);
        let interval_ms = interval_s.saturating_mul(1_000);
        let form = vec![
            ("grant_type", GRANT_TYPE.to_owned()),
            ("device_code", device_code),
            ("client_id", routes.client),
        ];
        let expires = now.wall.plus(life_ms);
        let mut pending = Pending {
            shown: Shown { verification_uri, user_code, expires, interval_s },
            poll: WebAsk { url: routes.token, form: Some(form) },
            interval_ms,
            ends: now.mono.plus(life_ms),
            next: None,
        };
        pending.poll_after(interval_ms, now);
        Ok((Stage::Shown(pending), Next::Shown))
    }
}

impl Pending {
    fn polled(mut self, answer: Option<&WebAnswer>, now: Now) -> Result<(Stage, Next), Failure> {
        if self.next.is_some() {
            return Ok((Stage::Shown(self), Next::Wait));
        }
        let mut wait_ms = 0;
        match answers::poll(answer) {
            Poll::Token(token) => return Ok((Stage::Over, Next::Token(token))),
            Poll::Denied => return Err(Failure::new(Code::LoginDenied, DENIED)),
            Poll::Expired => return Err(Failure::new(Code::Expired, EXPIRED)),
            Poll::SlowDown => self.interval_ms = self.interval_ms.saturating_add(SLOWER_MS),
            Poll::Later { after_ms } => wait_ms = after_ms,
        }
        if now.mono >= self.ends {
            return Err(Failure::new(Code::Expired, EXPIRED));
        }
        self.poll_after(self.interval_ms.max(wait_ms), now);
        Ok((Stage::Shown(self), Next::Wait))
    }

    /// The wait begins with the last answer, so that two polls are never nearer to each other than they left here.
    fn poll_after(&mut self, wait_ms: u64, now: Now) {
        self.next = Some(now.mono.plus(wait_ms).min(self.ends));
    }
}

impl fmt::Debug for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shown").field("expires", &self.expires).finish_non_exhaustive()
    }
}

impl fmt::Debug for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ask(ask) => f.debug_tuple("Ask").field(ask).finish(),
            Self::Shown => f.write_str("Shown"),
            Self::Wait => f.write_str("Wait"),
            Self::Token(_) => f.write_str("Token(..)"),
            Self::Failed(failure) => f.debug_tuple("Failed").field(failure).finish(),
        }
    }
}

const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// How much longer to wait between two polls after each `slow_down`, ms.
const SLOWER_MS: u64 = 5_000;
const DENIED: &str = "the sign-in was denied at Jelly ID";
const EXPIRED: &str = "the code expired before the sign-in was approved";
