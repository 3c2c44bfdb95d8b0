//! Signed requests to the relay's file routes, and the interpretation of their responses.
//!
//! Spec: §6.10

use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::file::{FileId, Layout, Token, size_text};
use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::keys::SigningKey;
use messaging_core::url;
use messaging_daemon_engine::config::RelayAccess;
use messaging_egress::{EgressRequest, EgressResponse, HttpRequestError, WAIT};
use messaging_ipc::files::Error;
use messaging_runtime::clock;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};

use crate::connector::OutboundConnector;

/// The limit on concurrent segment transfers, in each direction.
pub(super) const IN_FLIGHT: usize = 4;
/// Why a request that got no answer must wait.
pub(super) const UNREACHABLE: &str = "the relay cannot be reached";
/// How long one segment may take.
const SEGMENT_TIME: Duration = Duration::from_secs(300);

/// The relay address and credentials that the engine provides for requests.
#[derive(Clone, Debug)]
pub(crate) struct RelayFileCredentials {
    pub(crate) url: RelayUrl,
    pub(crate) relay_access: RelayAccess,
    pub(crate) realm: Hash,
    pub(crate) key: SigningKey,
    /// Whether the relay connection is up. A change makes every paused upload retry.
    pub(crate) is_connected: bool,
}

/// The client for the relay's file routes.
pub(crate) struct RelayFileClient {
    connector: OutboundConnector,
    pub(super) access: watch::Receiver<Option<RelayFileCredentials>>,
    /// Shared by all uploads, so that they take turns.
    pub(super) uploads: Semaphore,
    downloads: Semaphore,
}

/// Why a request did not succeed.
#[derive(Clone, Debug)]
pub(super) enum RelayFileError {
    /// A retry may succeed.
    Later(&'static str),
    /// The relay does not know the file.
    Unknown,
    /// A permanent failure.
    Final(Error),
}

impl RelayFileClient {
    pub(crate) fn new(
        connector: OutboundConnector,
        access: watch::Receiver<Option<RelayFileCredentials>>,
    ) -> Self {
        Self {
            connector,
            access,
            uploads: Semaphore::new(IN_FLIGHT),
            downloads: Semaphore::new(IN_FLIGHT),
        }
    }

    /// Reserves room for a file, unless that was done before. Returns the first segment that the relay lacks.
    pub(super) async fn reserve(&self, id: FileId, size: u64) -> Result<u32, RelayFileError> {
        let reply = self
            .send_request("PUT", &format!("{id}?size={size}"), size, WAIT, |request| request)
            .await?;
        let next_segment = serde_json::from_slice::<Value>(&reply.body)
            .ok()
            .and_then(|body| body["next"].as_u64()?.try_into().ok());
        next_segment.ok_or_else(unsupported_error)
    }

    pub(super) async fn put_segment(
        &self,
        id: FileId,
        segment: u32,
        bytes: Vec<u8>,
    ) -> Result<(), RelayFileError> {
        self.send_request("PUT", &format!("{id}/{segment}"), 0, SEGMENT_TIME, |request| {
            request.with_bytes_body(bytes)
        })
        .await
        .map(drop)
    }

    pub(super) async fn get(
        &self,
        id: FileId,
        layout: Layout,
        segment: u32,
    ) -> Result<Vec<u8>, RelayFileError> {
        let _turn = self.downloads.acquire().await;
        let limit = layout.sealed_length(segment).max(65_536);
        Ok(self
            .send_request("GET", &format!("{id}/{segment}"), 0, SEGMENT_TIME, |request| {
                request.with_response_limit(limit)
            })
            .await?
            .body)
    }

    pub(super) async fn delete(&self, id: FileId) {
        let _ = self.send_request("DELETE", &id.to_string(), 0, WAIT, |request| request).await;
    }

    async fn send_request(
        &self,
        method: &str,
        target: &str,
        size: u64,
        wait: Duration,
        finish: impl FnOnce(EgressRequest) -> EgressRequest,
    ) -> Result<EgressResponse, RelayFileError> {
        let access = self.access.borrow().clone().ok_or(RelayFileError::Unknown)?;
        let request =
            finish(signed_request(&access, method, target).ok_or_else(unsupported_error)?);
        let connector = self.connector.for_relay(&access.relay_access);
        let connecting = tokio::time::timeout(
            WAIT,
            connector.connect(request.host(), request.port(), request.is_secure()),
        );
        let stream = async {
            connecting.await.ok().and_then(Result::ok).ok_or(HttpRequestError::Unreachable)
        };
        match request
            .send(stream, &self.connector.trust.with_optional_pin(access.relay_access.key), wait)
            .await
        {
            Ok(reply) if (200..300).contains(&reply.status) => Ok(reply),
            Ok(reply) => Err(classify_error(&reply, size)),
            Err(HttpRequestError::TooLarge) => Err(RelayFileError::Final(altered_file_error())),
            Err(_) => Err(RelayFileError::Later(UNREACHABLE)),
        }
    }
}

/// Builds a signed request. The file routes are beside the relay's `connect` route, so a shard's
/// path prefix is kept.
fn signed_request(
    access: &RelayFileCredentials,
    method: &str,
    target: &str,
) -> Option<EgressRequest> {
    let connect_url = access.url.as_str().split('?').next()?;
    let relay = url::origin(access.url.as_str())?;
    let base = connect_url.strip_suffix("/v1/connect").unwrap_or(&relay).strip_prefix("ws")?;
    let request = EgressRequest::with_method_and_url(
        method,
        &format!("http{base}{}{target}", messaging_core::file::PATH),
    )
    .ok()?;
    let token = Token {
        relay,
        realm: access.realm,
        device: *access.key.machine(),
        ts: clock::wall(),
        request: format!("{method} {target}"),
    };
    request.with_bearer_token(&token.sign(&access.key).ok()?).ok()
}

/// Turns an error response into a `RelayFileError`. Only numbers from the response are shown, never its
/// text.
fn classify_error(reply: &EgressResponse, size: u64) -> RelayFileError {
    let body: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
    let [limit, used] = ["limit", "used"].map(|name| body[name].as_u64().unwrap_or(0));
    let final_error =
        |code, message: String, next: &str| RelayFileError::Final(Error::new(code, message, next));
    let over_quota_message = |what: &str| {
        format!(
            "it has {}, and {what} {} of a quota of {}",
            size_text(size),
            size_text(used),
            size_text(limit)
        )
    };
    let expiry_remedy = "wait until older files expire, or ask the relay's operator.";

    match (reply.status, body["error"].as_str().unwrap_or_default()) {
        (_, "not_found") => RelayFileError::Unknown,
        (_, "incomplete") => RelayFileError::Later("the sender has not finished the upload"),
        (_, "expired") => RelayFileError::Later("this device's clock differs from the relay's"),
        (_, "busy") if body["cause"] == "paused" => {
            RelayFileError::Later("this device is suspended, or its sign-in has lapsed")
        }
        (_, "busy") if body["cause"] == "uploads" => {
            RelayFileError::Later("this device has too many unfinished uploads")
        }
        (_, "storage") if body["cause"] == "full" => {
            RelayFileError::Later("the relay's storage is full")
        }
        (_, "storage") => RelayFileError::Later("the relay's storage is failing or full"),
        (_, "too_large") => RelayFileError::Final(too_large_error(
            size,
            limit,
            "the relay's",
            "compress or split the file, or ask the relay's operator.",
        )),
        (_, "device_quota") => final_error(
            Code::TooLarge,
            over_quota_message("this device's files at the relay use"),
            expiry_remedy,
        ),
        (_, "total_quota") => {
            let quota_subject = match body["quota"].as_str() {
                Some("team_quota") => "your team's files at the relay use",
                Some("person_quota") => "your files at the relay use",
                _ => "all files at the relay use",
            };
            final_error(Code::TooLarge, over_quota_message(quota_subject), expiry_remedy)
        }
        (_, "no_space") => final_error(
            Code::TooLarge,
            format!(
                "it has {}, and the relay's disk has room for {}",
                size_text(size),
                size_text(limit)
            ),
            expiry_remedy,
        ),
        (_, "disabled") => final_error(
            Code::Refused,
            "the relay is set up to store no files".to_owned(),
            "ask its operator to set --files.",
        ),
        (_, "not_member") => final_error(
            Code::NotMember,
            "the relay does not know this device as a member".to_owned(),
            "run `messaging doctor`.",
        ),
        (413, _) => final_error(
            Code::TooLarge,
            "the relay's proxy refuses requests of 2 MiB".to_owned(),
            "ask its operator to raise the proxy's limit.",
        ),
        (408 | 429 | 500.., _) => RelayFileError::Later("the relay is busy or unavailable"),
        _ => unsupported_error(),
    }
}

fn unsupported_error() -> RelayFileError {
    let message =
        "the relay does not store files: it is too old, or its proxy does not forward /v1/files/";
    RelayFileError::Final(Error::new(
        Code::Refused,
        message,
        "ask its operator to upgrade it. Files of up to 383 KiB still reach agents.",
    ))
}

pub(super) fn too_large_error(size: u64, limit: u64, whose: &str, next: &str) -> Error {
    Error::new(
        Code::TooLarge,
        format!(
            "it has {size} bytes ({}), and {whose} limit is {limit} bytes ({})",
            size_text(size),
            size_text(limit)
        ),
        next,
    )
}

pub(super) fn altered_file_error() -> Error {
    Error::new(
        Code::BadSignature,
        "the stored file was altered, so it was not saved",
        "ask the sender to send it again.",
    )
}
