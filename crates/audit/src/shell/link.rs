//! An unauthenticated client of a relay's WebSocket, limited to a few requests per connection and a
//! few connections per minute.
//! Spec: §7 "Before `hello`"

use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::keys::SigningKey;
use messaging_core::limits::{FRAME_BYTES, HELLO_TIMEOUT_MS, PRE_AUTH_FRAMES};
use messaging_core::relay_auth::{Challenge, DirReadProof};
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};
use url::Url;

use super::dial::{self, AsyncByteStream};
use super::error::AuditError;
use crate::auditor::{AuditRequest, AuditResponse};
use crate::frames::{self, AuditReplyFrame};

type AuditWebSocket = WebSocketStream<Box<dyn AsyncByteStream>>;

/// A client for one relay, which reconnects as needed.
pub(super) struct AuditRelayClient {
    url: RelayUrl,
    /// Whether TLS leaves out the post-quantum key exchange.
    is_classical: bool,
    open: Option<AuditConnection>,
    asked: u64,
    /// The realm, and the key that may read its change feed.
    pub(super) reader: Option<(Hash, SigningKey)>,
}

/// A connection that the relay still accepts requests on.
struct AuditConnection {
    socket: AuditWebSocket,
    challenge: Challenge,
    /// The number of requests still allowed.
    left: u32,
    until: Instant,
}

impl AuditRelayClient {
    pub(super) fn new(url: &RelayUrl, is_classical: bool) -> Self {
        Self { url: url.clone(), is_classical, open: None, asked: 0, reader: None }
    }

    /// Sends a request until it is answered, waiting as long as the relay asks when rate-limited.
    pub(super) async fn request_with_retry(
        &mut self,
        ask: &AuditRequest,
    ) -> Result<AuditResponse, AuditError> {
        for _ in 0..MAX_ATTEMPTS {
            let mut connection = match self.open.take() {
                Some(open) if open.left > 0 && Instant::now() < open.until => open,
                _ => timeout(REQUEST_TIMEOUT, connect(&self.url, self.is_classical))
                    .await
                    .map_err(|_| LATE)??,
            };
            self.asked = self.asked.saturating_add(1);
            let request_id = format!("a{}", self.asked);
            connection.left = connection.left.saturating_sub(1);

            let proof = self.reader.as_ref().and_then(|(realm, key)| {
                DirReadProof::sign(&connection.challenge, realm, key).ok()
            });
            let frame = frames::encode_request(ask, &request_id, proof.as_ref());
            match timeout(REQUEST_TIMEOUT, exchange(&mut connection.socket, frame, &request_id))
                .await
            {
                Ok(Ok(AuditReplyFrame::Answer(answer))) => {
                    self.open = Some(connection);
                    return Ok(*answer);
                }
                Ok(Ok(AuditReplyFrame::Later(ms))) => {
                    sleep(Duration::from_millis(ms.clamp(1, MAX_RETRY_DELAY_MS))).await
                }
                // The relay closed the connection between two requests, so reconnect.
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(error),
                Err(_) => return Err(LATE),
            }
        }
        Err(AuditError::Unreachable("the server closes every connection"))
    }
}

const LATE: AuditError = AuditError::Unreachable("the request timed out");
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum retry delay that a relay can impose, in ms.
const MAX_RETRY_DELAY_MS: u64 = 60_000;
/// Maximum attempts per request, after which the relay is assumed never to answer.
const MAX_ATTEMPTS: u32 = 8;

async fn connect(url: &RelayUrl, is_classical: bool) -> Result<AuditConnection, AuditError> {
    const NO_RELAY: AuditError = AuditError::Unreachable("there is no relay at this URL");
    let parsed = Url::parse(url.as_str()).map_err(|_| AuditError::Unreachable("the URL"))?;
    let mut request = url.as_str().into_client_request().map_err(|_| NO_RELAY)?;
    request.headers_mut().insert("Sec-WebSocket-Protocol", HeaderValue::from_static(SUB_PROTOCOL));
    let limits = WebSocketConfig::default()
        .max_frame_size(Some(FRAME_BYTES))
        .max_message_size(Some(FRAME_BYTES));
    let stream = dial::open(&parsed, is_classical).await?;
    let (mut socket, _) =
        client_async_with_config(request, stream, Some(limits)).await.map_err(|_| NO_RELAY)?;
    let deadline = Instant::now() + Duration::from_millis(HELLO_TIMEOUT_MS / 2);
    match next_reply_frame(&mut socket, "").await? {
        AuditReplyFrame::Challenge(challenge) => Ok(AuditConnection {
            socket,
            challenge,
            left: PRE_AUTH_FRAMES.saturating_sub(1),
            until: deadline,
        }),
        _ => Err(NO_RELAY),
    }
}

async fn exchange(
    socket: &mut AuditWebSocket,
    frame: String,
    req: &str,
) -> Result<AuditReplyFrame, AuditError> {
    if socket.send(Message::text(frame)).await.is_err() {
        return Ok(AuditReplyFrame::Other);
    }
    next_reply_frame(socket, req).await
}

/// Returns the next relevant frame, or [`AuditReplyFrame::Other`] when the connection closes.
async fn next_reply_frame(
    socket: &mut AuditWebSocket,
    req: &str,
) -> Result<AuditReplyFrame, AuditError> {
    while let Some(Ok(message)) = socket.next().await {
        let Message::Text(text) = message else { continue };
        match frames::parse_reply(text.as_bytes(), req) {
            Ok(AuditReplyFrame::Other) => {}
            Ok(reply) => return Ok(reply),
            Err(_) => return Err(AuditError::MalformedAnswer),
        }
    }
    Ok(AuditReplyFrame::Other)
}

/// The relay's sub-protocol. Spec: §7
const SUB_PROTOCOL: &str = "messaging.relay.v1";
