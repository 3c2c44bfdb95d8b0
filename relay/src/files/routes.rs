//! The routes below `/v1/files/`. No body is read until its sender is authenticated as a current
//! device.
//! Spec: §6.10

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CACHE_CONTROL, HeaderValue};
use hyper::{Method, Request, StatusCode};
use messaging_core::code::Code;
use messaging_core::file::{FileId, Layout, PATH, Token};
use messaging_relay_engine::DeviceMembership;
use messaging_runtime::clock::wall;
use serde_json::json;
use tokio::time::timeout;

use super::caps::{FileLimitDemand, FileLimitKind};
use super::index::{StoredFileIndex, StoredFileKey};
use super::{FileObjectStore, RelayFileService, StoredFileOwner};
use crate::http::{self, RelayHttpResponse};

/// The timeout for uploading or downloading a segment.
pub(crate) const SEGMENT_TIME: Duration = Duration::from_secs(300);

/// A request extension that is set after authentication, to extend the socket's timeout to
/// [`SEGMENT_TIME`].
#[derive(Clone, Debug, Default)]
pub(crate) struct TransferActiveFlag(pub(crate) Arc<AtomicBool>);

/// An HTTP status and the code for the `error` field.
struct FileRouteError(StatusCode, &'static str);

const NOT_FOUND: FileRouteError = FileRouteError(StatusCode::NOT_FOUND, "not_found");
const INVALID: FileRouteError = FileRouteError(StatusCode::BAD_REQUEST, "invalid_request");
const BUSY: FileRouteError = FileRouteError(StatusCode::SERVICE_UNAVAILABLE, "busy");
const STORAGE: FileRouteError = FileRouteError(StatusCode::SERVICE_UNAVAILABLE, "storage");
const FULL: FileRouteError = FileRouteError(StatusCode::SERVICE_UNAVAILABLE, "full");
const PAUSED: FileRouteError = FileRouteError(StatusCode::SERVICE_UNAVAILABLE, "paused");
const UPLOADS: FileRouteError = FileRouteError(StatusCode::SERVICE_UNAVAILABLE, "uploads");

/// A segment in memory, which counts against the transfer limits until it is dropped.
struct SegmentTransfer {
    files: Arc<RelayFileService>,
    by: StoredFileOwner,
    bytes: Bytes,
    /// The space that is claimed for writing the segment.
    claimed: u64,
}

impl RelayFileService {
    /// Answers a request whose path starts with [`PATH`].
    pub(crate) async fn handle_request(
        self: &Arc<Self>,
        request: Request<Incoming>,
    ) -> RelayHttpResponse {
        let mut reply =
            self.route(request).await.unwrap_or_else(|FileRouteError(status, error)| {
                // The protocol has the broader word in `error`, and the detail in `cause`.
                let body = match error {
                    "paused" | "uploads" => json!({"error": BUSY.1, "cause": error}),
                    "full" => json!({"error": STORAGE.1, "cause": error}),
                    _ => json!({"error": error}),
                };
                http::json_response(status, body.to_string())
            });
        reply.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        reply
    }

    async fn route(
        self: &Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<RelayHttpResponse, FileRouteError> {
        let (head, body) = request.into_parts();
        let target = head
            .uri
            .path_and_query()
            .and_then(|whole| whole.as_str().strip_prefix(PATH))
            .ok_or(INVALID)?;
        let token = head
            .headers
            .get(AUTHORIZATION)
            .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
        let caller = self
            .authenticate(token.unwrap_or_default(), &format!("{} {target}", head.method))
            .await?;

        let objects =
            self.objects.as_ref().ok_or(FileRouteError(StatusCode::NOT_IMPLEMENTED, "disabled"))?;
        if let Some(TransferActiveFlag(flag)) = head.extensions.get() {
            flag.store(true, Ordering::Relaxed);
        }
        timeout(
            Duration::from_secs(2),
            self.is_loaded.subscribe().wait_for(|is_loaded| *is_loaded),
        )
        .await
        .map(drop)
        .map_err(|_| STORAGE)?;

        let (id, rest) = target
            .split_at_checked(32)
            .and_then(|(id, rest)| Some((FileId::parse(id)?, rest)))
            .ok_or(INVALID)?;
        let size = rest.strip_prefix("?size=").and_then(|digits| digits.parse().ok());
        let segment = rest.strip_prefix('/').and_then(|digits| digits.parse().ok());
        match (head.method, size, segment) {
            (Method::PUT, Some(size), _) => {
                self.reserve(objects, StoredFileKey { id, layout: Layout(size), owner: caller })
                    .await
            }
            (Method::PUT, _, Some(segment)) => self.put(objects, caller, id, segment, body).await,
            (Method::GET, _, Some(segment)) => self.get(objects, caller, id, segment).await,
            (Method::DELETE, ..) if rest.is_empty() => {
                let (name, _) = self.find_visible_file(id, 0, |name| name.owner == caller)?;
                self.index().expire(|other| other.id == id);
                self.delete(objects, id, &name).await;
                Ok(http::empty_response(StatusCode::NO_CONTENT))
            }
            _ => Err(INVALID),
        }
    }

    async fn authenticate(
        &self,
        token: &str,
        request: &str,
    ) -> Result<StoredFileOwner, FileRouteError> {
        let auth_error = |status, error| {
            self.counts.unauthorized.fetch_add(1, Ordering::Relaxed);
            FileRouteError(status, error)
        };
        let token = Token::verify(token, &self.relay_id, request, wall())
            .map_err(|failure| auth_error(StatusCode::UNAUTHORIZED, failure.code.as_str()))?;
        let caller = (token.realm, token.device);
        match self.inbox.memberships(vec![caller]).await.ok_or(BUSY)?[..] {
            [DeviceMembership::Current] => Ok(caller),
            // Answer with a temporary error, so that the device tries again later and its upload is
            // not lost.
            [DeviceMembership::Paused] => Err(PAUSED),
            _ => Err(auth_error(StatusCode::FORBIDDEN, Code::NotMember.as_str())),
        }
    }

    async fn reserve(
        &self,
        objects: &FileObjectStore,
        name: StoredFileKey,
    ) -> Result<RelayHttpResponse, FileRouteError> {
        let siblings = self.inbox.same_person_devices(name.owner.1).await.map_err(|_| BUSY)?;
        let now = wall();
        let reserve =
            |index: &mut StoredFileIndex, free| index.reserve(name, siblings.as_deref(), free, now);
        match self.claim_space(objects, reserve).await? {
            Ok(demands) => {
                for demand in demands {
                    self.warnings.warn_if_near(demand, &self.log);
                }
            }
            Err(over) => return limit_response(over),
        }

        let index = self.index();
        let entry = index.get(name.id, now).filter(|entry| entry.name == name).ok_or(NOT_FOUND)?;
        Ok(http::json_response(
            StatusCode::OK,
            json!({"next": entry.first_missing_segment()}).to_string(),
        ))
    }

    /// Claims space, if necessary after deleting idle uploads. Counts and logs a refusal.
    async fn claim_space<T>(
        &self,
        objects: &FileObjectStore,
        claim: impl Fn(&mut StoredFileIndex, Option<u64>) -> Result<T, FileLimitDemand>,
    ) -> Result<Result<T, FileLimitDemand>, FileRouteError> {
        let attempt = || {
            let free_bytes = self.ok_or_log(objects.available_space()).ok_or(STORAGE)?;
            Ok(claim(&mut self.index(), free_bytes))
        };
        let mut claim_result = attempt()?;
        if claim_result.as_ref().is_err_and(|over| over.cap != FileLimitKind::Size) {
            self.index().expire_idle(wall());
            self.delete_expired(objects).await;
            claim_result = attempt()?;
        }

        Ok(claim_result.inspect_err(|over| {
            self.counts.over_limit.fetch_add(1, Ordering::Relaxed);
            self.warnings.warn_if_near(*over, &self.log);
        }))
    }

    /// Stores a segment. A stored segment is never replaced, so a captured token cannot alter a
    /// file.
    async fn put(
        self: &Arc<Self>,
        objects: &FileObjectStore,
        by: StoredFileOwner,
        id: FileId,
        segment: u32,
        body: Incoming,
    ) -> Result<RelayHttpResponse, FileRouteError> {
        let (name, is_stored) = self.find_visible_file(id, segment, |name| name.owner == by)?;
        let mut transfer = self.begin_transfer(by)?;
        let bytes = timeout(SEGMENT_TIME, read_exactly(body, name.layout.sealed_length(segment)))
            .await
            .map_err(|_| BUSY)?
            .ok_or(INVALID)?;
        self.counts.bytes_in.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if !is_stored {
            let begin_write =
                |index: &mut StoredFileIndex, free| index.begin_write(&name, segment, free);
            transfer.claimed = self.claim_space(objects, begin_write).await?.map_err(|_| FULL)?;
            self.ok_or_log(objects.put(&name, segment, bytes).await).ok_or(STORAGE)?;
            self.index().record_stored(name, segment, wall());
            // A file that was deleted meanwhile must not use the quota until the next sweep.
            if self.index().get(id, wall()).is_none() {
                self.delete(objects, id, &name).await;
                return Err(NOT_FOUND);
            }
        }
        Ok(http::empty_response(StatusCode::NO_CONTENT))
    }

    async fn get(
        self: &Arc<Self>,
        objects: &FileObjectStore,
        by: StoredFileOwner,
        id: FileId,
        segment: u32,
    ) -> Result<RelayHttpResponse, FileRouteError> {
        let lookup_result = self.find_visible_file(id, segment, |name| name.owner.0 == by.0);
        let (name, true) = lookup_result.inspect_err(|_| self.log_missing())? else {
            return Err(FileRouteError(StatusCode::CONFLICT, "incomplete"));
        };
        let mut transfer = self.begin_transfer(by)?;
        let Some(bytes) = self.ok_or_log(objects.get(&name, segment).await).ok_or(STORAGE)? else {
            self.log_missing();
            return Err(NOT_FOUND);
        };
        transfer.bytes = bytes;
        self.counts.bytes_out.fetch_add(transfer.bytes.len() as u64, Ordering::Relaxed);
        Ok(RelayHttpResponse::new(Bytes::from_owner(transfer).into()))
    }

    /// Returns a file that is visible to the caller, and whether `segment` is stored.
    fn find_visible_file(
        &self,
        id: FileId,
        segment: u32,
        may_know: impl Fn(&StoredFileKey) -> bool,
    ) -> Result<(StoredFileKey, bool), FileRouteError> {
        let index = self.index();
        let entry = index
            .get(id, wall())
            .filter(|entry| may_know(&entry.name) && segment < entry.name.layout.segments());
        entry.map(|entry| (entry.name, entry.segments.contains(&segment))).ok_or(NOT_FOUND)
    }

    fn begin_transfer(
        self: &Arc<Self>,
        by: StoredFileOwner,
    ) -> Result<SegmentTransfer, FileRouteError> {
        let demand = self.index().transfer_demand();
        self.warnings.warn_if_near(demand, &self.log);

        let has_room = self.index().begin_transfer(by);
        has_room
            .then(|| SegmentTransfer {
                files: Arc::clone(self),
                by,
                bytes: Bytes::new(),
                claimed: 0,
            })
            .ok_or(BUSY)
    }
}

/// Tells a sender which limit refuses a reservation.
fn limit_response(
    FileLimitDemand { cap, limit, used, .. }: FileLimitDemand,
) -> Result<RelayHttpResponse, FileRouteError> {
    let limit_name = cap.as_str();
    let body = match cap {
        FileLimitKind::Uploads => return Err(UPLOADS),
        // The protocol has one code for both, and `quota` says which.
        FileLimitKind::Team | FileLimitKind::Person => {
            json!({"error": "total_quota", "quota": limit_name, "limit": limit, "used": used})
        }
        FileLimitKind::Disk => {
            json!({"error": limit_name, "limit": limit.saturating_sub(used), "used": 0})
        }
        _ => json!({"error": limit_name, "limit": limit, "used": used}),
    };
    Ok(http::json_response(StatusCode::PAYLOAD_TOO_LARGE, body.to_string()))
}

async fn read_exactly(mut body: Incoming, length: usize) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    while let Some(frame) = body.frame().await {
        let data = frame.ok()?.into_data().unwrap_or_default();
        bytes.extend_from_slice(Some(&data).filter(|data| data.len() <= length - bytes.len())?);
    }
    (bytes.len() == length).then_some(bytes)
}

impl AsRef<[u8]> for SegmentTransfer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for SegmentTransfer {
    fn drop(&mut self) {
        self.files.index().end_transfer(self.by, self.claimed);
    }
}
