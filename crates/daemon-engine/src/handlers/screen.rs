//! Scans a call's outgoing content for credentials. A finding is reported by field and kind, never
//! by value.
//! Spec: §8.7, §8.2

use messaging_core::code::Failure;
use messaging_core::secrets::{Found, scan};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::Method;
use serde_json::Value;

use super::Call;
use crate::events::LogEvent;
use crate::turn::ctx::{CallResult, Ctx};

/// The methods that send what their caller wrote.
const SENDING: [Method; 8] = [
    Method::SessionNote,
    Method::WorkerSpawn,
    Method::MsgSend,
    Method::TaskUpdate,
    Method::TaskCancel,
    Method::AgentsCancelTask,
    Method::PersonSend,
    Method::ContactRequest,
];

/// Returns a credential found in a call's parameters. Session keys are skipped, because they are
/// never sent.
///
/// Errors: `invalid_request` for a bytes value that cannot be decoded. Parameter validation rejects
/// those earlier.
pub(super) fn screen(method: Method, params: Option<&Value>) -> Result<Option<Found>, Failure> {
    match params {
        Some(params) if SENDING.contains(&method) => {
            scan(params, &["key", "workerKey", "keeperKey"])
        }
        _ => Ok(None),
    }
}

impl Call {
    /// Refuses a call that would send a credential. Handlers call this after authorization, and
    /// before any lookup or permanent write.
    ///
    /// Errors: `secret_refused`.
    pub(super) fn refuse_secrets(&self, cx: &mut Ctx<'_, '_>) -> CallResult<()> {
        let Some(found) = &self.credential else { return Ok(()) };
        let kind = found.kind.as_str();
        cx.log(LogEvent::SecretRefused { method: self.reply.method, kind });
        Err(Refusal::secret(found.field.clone(), kind, found.to_string()).into())
    }
}
