//! `POST /net/inbox`: checks an envelope in the protocol's order, the cheap checks first, and queues it.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::header::CONTENT_TYPE;
use messaging_core::time::Mono;
use messaging_core::window::Windows;
use messaging_egress::ClientAddress;
use messaging_runtime::clock::SystemClock;
use messaging_tau::{
    Address, CARD_BYTES, CARD_PATH, ENVELOPE_BYTES, TauCard, TauEnvelope, TauPublicKey,
};
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::config::TauSpineConfig;
use crate::http::{self, TauSpineHttpError, TauSpineHttpRequest, TauSpineHttpResult};
use crate::mailbox::{self, TauSpineEnqueueOutcome};
use crate::serve::TauSpineServer;

/// The most card fetches at once.
pub(crate) const FETCHES: usize = 32;
/// Clients are hashed into this many lanes. Each lane may use a quarter of the concurrent fetches,
/// so one client cannot take them all.
const LANES: usize = 256;
/// How long fetching a card may take, including the wait for a free slot.
const FETCH_TIME: Duration = Duration::from_secs(5);
const CARD_MS: u64 = 3_600_000;
/// The maximum number of cached cards, and of keys in a per-minute counter. A full counter is
/// reset.
const REMEMBERED: usize = 10_000;
/// How far `ts` may be from the clock, in seconds.
const SKEW: u64 = 300;
const RATE_LIMITED: TauSpineHttpError = TauSpineHttpError::Code(429, "rate_limited");

/// The state for the inbox checks: rate limits and cached cards.
pub(crate) struct TauSpineInboxChecks {
    clock: SystemClock,
    by_ip: PerMinuteRateLimiter,
    by_sender: PerMinuteRateLimiter,
    /// Each sender's key, and when it has to be fetched again.
    cards: Mutex<HashMap<Address, (TauPublicKey, Mono)>>,
    fetches: Semaphore,
    lanes: [Semaphore; LANES],
}

/// Counts envelopes per minute for each key, in bounded memory.
struct PerMinuteRateLimiter {
    limit: usize,
    hasher: RandomState,
    windows: Mutex<Windows<u64>>,
}

impl TauSpineInboxChecks {
    pub(crate) fn new(config: &TauSpineConfig) -> Self {
        Self {
            clock: SystemClock::start(),
            by_ip: PerMinuteRateLimiter::new(config.ip_limit),
            by_sender: PerMinuteRateLimiter::new(config.sender_limit),
            cards: Mutex::default(),
            fetches: Semaphore::new(FETCHES),
            lanes: std::array::from_fn(|_| Semaphore::new(FETCHES / 4)),
        }
    }
}

impl PerMinuteRateLimiter {
    fn new(limit: usize) -> Self {
        Self { limit, hasher: RandomState::new(), windows: Mutex::new(Windows::new(limit, 60_000)) }
    }

    fn count(&self, key: impl Hash, now: Mono) -> Result<(), TauSpineHttpError> {
        if self.limit == 0 {
            return Ok(());
        }
        let mut windows = lock(&self.windows);
        if windows.keys() >= REMEMBERED {
            *windows = Windows::new(self.limit, 60_000);
        }
        windows.take(self.hasher.hash_one(key), now).map_err(|_| RATE_LIMITED)
    }
}

/// Locks a table, ignoring poisoning. Every table is consistent between statements, so a panic
/// cannot have corrupted it.
pub(crate) fn lock<T>(table: &Mutex<T>) -> MutexGuard<'_, T> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) async fn post(
    spine: &Arc<TauSpineServer>,
    peer: IpAddr,
    request: &mut TauSpineHttpRequest,
) -> TauSpineHttpResult {
    http::require_method(request.method(), "POST")?;
    let media_type = http::header(request, CONTENT_TYPE).and_then(|value| value.split(';').next());
    if !media_type.is_some_and(|name| name.trim().eq_ignore_ascii_case("application/json")) {
        return Err(TauSpineHttpError::Code(415, "unsupported_media_type"));
    }
    let envelope = TauEnvelope::parse(&http::json_body(request, ENVELOPE_BYTES).await?)
        .map_err(|wrong| TauSpineHttpError::BadRequest(wrong.0))?;

    let header = &envelope.header;
    let own_address = spine.address(request)?;
    let now = spine.gate.clock.now();
    if header.to != own_address.as_str() {
        return Err(TauSpineHttpError::Code(400, "wrong_recipient"));
    }
    if header.ts.abs_diff(now.wall.seconds()) > SKEW {
        return Err(TauSpineHttpError::Code(400, "stale"));
    }

    let client = ClientAddress::from_proxy_header(
        peer,
        request.headers(),
        &spine.config.client_ip_header,
        &spine.config.trusted_proxies,
    );
    if let Some(client) = client {
        spine.gate.by_ip.count(client, now.mono)?;
    }

    let key = if header.from == own_address {
        spine.db.run(|tx| mailbox::card(tx)).await?.map(|card| card.sign_key)
    } else {
        sender_key(spine, &header.from, client, now.mono).await
    };
    if !envelope.is_signed_by(&key.ok_or(TauSpineHttpError::Code(502, "sender_card_unavailable"))?)
    {
        return Err(TauSpineHttpError::Code(403, "bad_signature"));
    }
    // This check is later than the protocol specifies, so that forgeries do not use up the real
    // sender's limit.
    spine.gate.by_sender.count(&header.from, now.mono)?;

    let spine = Arc::clone(spine);
    let from = header.from.clone();
    let id = header.id.clone();
    let envelope_json = envelope.wire_json().to_string();
    // Use a separate task, so that the hub is notified even if the sender disconnects during the
    // commit.
    let enqueue_task = tokio::spawn(async move {
        let enqueue_outcome = spine
            .db
            .run(move |tx| {
                mailbox::queue(tx, (from.as_str(), id.as_str()), &envelope_json, now.wall.seconds())
            })
            .await;
        if let Ok(TauSpineEnqueueOutcome::Queued(depth)) = enqueue_outcome {
            spine.doorbells.announce_envelope(depth);
        }
        enqueue_outcome
    });

    match enqueue_task.await.map_err(|_| crate::store::TauSpineCommitError)?? {
        TauSpineEnqueueOutcome::Queued(_) => {
            Ok(http::json_response(202, &json!({"status": "queued", "id": header.id})))
        }
        TauSpineEnqueueOutcome::Duplicate => {
            Ok(http::json_response(200, &json!({"status": "duplicate", "id": header.id})))
        }
        TauSpineEnqueueOutcome::SenderLimit => Err(RATE_LIMITED),
        TauSpineEnqueueOutcome::Full => Err(TauSpineHttpError::Code(503, "mailbox_full")),
    }
}

/// Returns a sender's signing key from the cache or from their card. A failure is not cached.
async fn sender_key(
    spine: &TauSpineServer,
    sender: &Address,
    client: Option<ClientAddress>,
    now: Mono,
) -> Option<TauPublicKey> {
    let cached =
        lock(&spine.gate.cards).get(sender).filter(|(_, until)| now < *until).map(|(key, _)| *key);
    if cached.is_some() {
        return cached;
    }
    let insecure = spine.config.insecure;
    let request = messaging_egress::EgressRequest::with_method_and_url(
        "GET",
        &(sender.base_url(insecure) + CARD_PATH),
    )
    .ok()?
    .with_response_limit(CARD_BYTES);
    let fetch = async {
        let fetch_slot = spine.gate.by_ip.hasher.hash_one(client) % LANES as u64;
        let _lane =
            spine.gate.lanes.get(usize::try_from(fetch_slot).ok()?)?.acquire().await.ok()?;
        let _turn = spine.gate.fetches.acquire().await.ok()?;
        request
            .send_to_untrusted(insecure && sender.is_local(), &spine.trust, FETCH_TIME)
            .await
            .ok()
    };
    let reply = timeout(FETCH_TIME, fetch).await.ok()?.filter(|reply| reply.status == 200)?;
    let key = TauCard::parse(&reply.body, sender).ok()?.sign_key;
    let mut cards = lock(&spine.gate.cards);
    if cards.len() >= REMEMBERED {
        cards.retain(|_, (_, until)| now < *until);
    }
    // When the cache is full, do not evict, so that a flood of new senders cannot push out a known
    // one.
    if cards.len() < REMEMBERED {
        cards.insert(sender.clone(), (key, now.plus(CARD_MS)));
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_forgets_after_a_minute_and_stays_small() {
        let counter = PerMinuteRateLimiter::new(2);
        let passes = |key: usize, ms| counter.count(key, Mono(ms)).is_ok();
        assert_eq!(
            [passes(0, 0), passes(0, 1), passes(0, 59_999), passes(1, 59_999), passes(0, 60_000)],
            [true, true, false, true, true]
        );
        assert!((2..3 * REMEMBERED).all(|key| passes(key, 60_000)));
        assert!(lock(&counter.windows).keys() <= REMEMBERED);
    }
}
