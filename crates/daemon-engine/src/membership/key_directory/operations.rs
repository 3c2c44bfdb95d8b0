//! Runs this device's directory operations, and reports their outcomes.
//! Spec: §8.2 "Devices", §15.9

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_core::time::Mono;
use messaging_directory_client::{
    AlarmKind, DirectoryOp, DirectoryOpError, DirectoryOpOutput, JobId,
};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::device::{Approved, Bound, Removed};
use messaging_ipc::methods::identity::Erased;
use messaging_store::StoreError;

use super::error_text::{name_issuer, to_refusal};
use super::login::{LoginCaller, resulting_log_entry};
use super::parked::{self, ParkedCall};
use super::replacing::{self, KeyReplacementCaller};
use super::{apply_effects, drive_client, init_client, run_client_step, waking};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::membership::key_directory::DirectoryFlows;
use crate::membership::rotation;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;

/// The purpose of a directory operation.
#[derive(Debug)]
pub(crate) enum DirectoryJobPurpose {
    /// Binds this device, or has it vouched for again.
    Bind(ReplyHandle),
    /// Publishes the new encryption key; the outcome goes to [`rotation`].
    Rotate,
    /// Requests a link. The caller follows the progress in `device.status`.
    Link,
    /// Approves another device under this label.
    Approve(ReplyHandle, Label),
    /// Removes a device, possibly this one.
    Remove(ReplyHandle),
    /// Signs the person in. The caller gets the code, and follows the progress in
    /// `device.login.status`.
    Login(Option<LoginCaller>),
    /// Replaces this device's keys.
    Replace(KeyReplacementCaller),
    /// Erases this device's person.
    Erase(ReplyHandle),
    /// Runs a search on behalf of a parked call, which has waited since the given time.
    Find(ParkedCall, Mono),
    /// Updates the host's wake ticket at the relay.
    Wake(waking::WakeTicketRequest),
}

impl DirectoryJobPurpose {
    fn reply(&self) -> Option<&ReplyHandle> {
        match self {
            Self::Bind(reply)
            | Self::Approve(reply, _)
            | Self::Remove(reply)
            | Self::Erase(reply)
            | Self::Replace(KeyReplacementCaller { reply, .. })
            | Self::Find(ParkedCall { reply, .. }, _) => Some(reply),
            Self::Login(asker) => asker.as_ref().map(LoginCaller::reply),
            Self::Wake(word) => word.reply(),
            Self::Rotate | Self::Link => None,
        }
    }
}

/// The directory operations in progress.
#[derive(Debug, Default)]
pub(super) struct PendingDirectoryJobs(BTreeMap<JobId, DirectoryJobPurpose>);

impl PendingDirectoryJobs {
    pub(super) fn drop_failed_call(&mut self, call: &CallKey) {
        self.0.retain(|_, purpose| !purpose.reply().is_some_and(|reply| reply.is_for_call(call)));
    }

    /// Returns the sign-in jobs.
    pub(super) fn logins(&self) -> Vec<JobId> {
        let logins =
            self.0.iter().filter(|(_, purpose)| matches!(purpose, DirectoryJobPurpose::Login(_)));
        logins.map(|(job, _)| *job).collect()
    }

    /// Takes the caller that is waiting for a sign-in code, so that the code is shown only once.
    pub(super) fn take_login_caller(&mut self) -> Option<LoginCaller> {
        self.0.values_mut().find_map(|purpose| match purpose {
            DirectoryJobPurpose::Login(asker) => asker.take(),
            _ => None,
        })
    }
}

/// Starts a directory operation. Its purpose determines who gets the outcome.
///
/// Errors: the client's immediate refusals.
pub(crate) fn begin(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    act: DirectoryOp,
    purpose: DirectoryJobPurpose,
) -> Result<Result<(), Refusal>, StoreError> {
    // Fail an account change at once if the relay is down, instead of queuing it.
    let is_change = matches!(
        purpose,
        DirectoryJobPurpose::Approve(..)
            | DirectoryJobPurpose::Remove(_)
            | DirectoryJobPurpose::Erase(_)
    );
    if is_change && parked::wait_deadline(&engine.link, cx.mono()) <= cx.mono() {
        return Ok(Err(to_refusal(parked::timeout_failure(&engine.link).into())));
    }
    init_client(engine, cx)?;
    let mut effects = Vec::new();
    let begun =
        run_client_step(engine, cx, &mut effects, |client, step| client.begin_job(step, act));
    let begun = match begun {
        Some(Ok(job)) => {
            // Record the job before carrying out the effects, because it may have ended within this
            // step.
            engine.key_directory.acts.0.insert(job, purpose);
            Ok(())
        }
        Some(Err(refused)) => Err(to_refusal(refused)),
        None => Err(Refusal::new(Code::InvalidState, "this device is not in a key directory")),
    };
    apply_effects(engine, cx, effects)?;
    Ok(begun)
}

/// Lists the searches, each with its caller's deadline.
fn search_deadlines(engine: &DaemonEngine) -> impl Iterator<Item = (JobId, Mono)> {
    engine.key_directory.acts.0.iter().filter_map(|(job, purpose)| match purpose {
        DirectoryJobPurpose::Find(_, since) => {
            Some((*job, parked::wait_deadline(&engine.link, *since)))
        }
        _ => None,
    })
}

/// Returns when the next search times out.
pub(super) fn deadline(engine: &DaemonEngine) -> Option<Mono> {
    search_deadlines(engine).map(|(_, by)| by).min()
}

/// Refuses the searches that the directory did not answer in time.
pub(super) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let overdue_searches: Vec<_> =
        search_deadlines(engine).filter(|(_, by)| *by <= cx.mono()).collect();
    for (job, _) in overdue_searches {
        on_job_ended(engine, cx, job, Err(parked::timeout_failure(&engine.link).into()))?;
        drive_client(engine, cx, |client, step| client.cancel(step, job))?;
    }
    Ok(())
}

/// Handles the outcome of a directory operation.
pub(super) fn on_job_ended(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    job: JobId,
    outcome: Result<DirectoryOpOutput, DirectoryOpError>,
) -> Result<(), StoreError> {
    let Some(purpose) = engine.key_directory.acts.0.remove(&job) else {
        // The caller was already answered with an error after a failed write.
        return outcome
            .map_or(Ok(()), |done| replacing::store_unreported_result(cx.tx, &done, cx.now.wall));
    };
    if let DirectoryJobPurpose::Wake(word) = purpose {
        return waking::on_request_ended(engine, cx, word, outcome.map(drop).map_err(to_refusal));
    }
    match outcome {
        Ok(result) => on_job_succeeded(engine, cx, purpose, result),
        Err(refused) => {
            match &purpose {
                DirectoryJobPurpose::Rotate => {
                    rotation::on_publish_failed(engine, cx, refused.failure)
                }
                _ => {
                    let mut refusal = to_refusal(refused);
                    if let Refusal::Call { message, .. } = &mut refusal {
                        *message = name_issuer(&engine.realm, message).into();
                    }
                    if let Some(reply) = purpose.reply() {
                        reply.refuse(cx, refusal);
                    }
                }
            }
            Ok(())
        }
    }
}

fn on_job_succeeded(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    purpose: DirectoryJobPurpose,
    done: DirectoryOpOutput,
) -> Result<(), StoreError> {
    let log_entry = resulting_log_entry(&engine.home, &done);
    match (purpose, log_entry) {
        (DirectoryJobPurpose::Find(call, _), _) => {
            let DirectoryOpOutput::Found(found) = done else {
                call.reply.refuse(cx, Refusal::code(Code::Internal));
                return Ok(());
            };
            let found = found.into_iter().map(|found| (&found.person).into()).collect();
            return parked::on_search_done(engine, cx, call, found);
        }
        (DirectoryJobPurpose::Replace(asked), _) => {
            return replacing::on_progress(engine, cx, asked, done);
        }
        (DirectoryJobPurpose::Bind(reply), Some((person, device, seq))) => {
            reply.send_result(cx, &Bound { person: person.into(), device, seq });
            replacing::store_unreported_result(cx.tx, &done, cx.now.wall)?;
        }
        (DirectoryJobPurpose::Login(_), _) => {
            replacing::store_unreported_result(cx.tx, &done, cx.now.wall)?
        }
        (DirectoryJobPurpose::Approve(reply, label), Some((person, device, seq))) => {
            reply.send_result(cx, &Approved { person: person.into(), device, label, seq });
        }
        (DirectoryJobPurpose::Remove(reply), Some((_, device, seq))) => {
            reply.send_result(cx, &Removed { device, seq });
        }
        (DirectoryJobPurpose::Erase(reply), Some((person, ..))) => {
            let erased_device_count =
                if let DirectoryOpOutput::Erased { devices, .. } = done { devices } else { 0 };
            reply.send_result(
                cx,
                &Erased::Done { person: person.into(), devices: erased_device_count as u64 },
            );
        }
        // No caller to answer. A rotation continues when it sees its key in the realm.
        (
            DirectoryJobPurpose::Rotate | DirectoryJobPurpose::Link | DirectoryJobPurpose::Wake(_),
            _,
        ) => {}
        // The replacement keys have no token yet, and the caller's token was for other keys.
        (DirectoryJobPurpose::Bind(reply), None) => {
            let error_message =
                "this device's keys are being replaced, and the token is not for the new keys";
            reply.refuse(cx, Refusal::new(Code::BindingInvalid, error_message));
        }
        (
            DirectoryJobPurpose::Approve(reply, _)
            | DirectoryJobPurpose::Remove(reply)
            | DirectoryJobPurpose::Erase(reply),
            None,
        ) => {
            reply.refuse(cx, Refusal::code(Code::Internal));
        }
    }
    Ok(())
}

/// Whether a directory operation for this device's key rotation is in progress.
pub(crate) fn is_rotation_pending(key_directory: &DirectoryFlows) -> bool {
    key_directory.acts.0.values().any(|purpose| matches!(purpose, DirectoryJobPurpose::Rotate))
}

/// Returns an alarm's name for the log.
pub(super) const fn alarm_name(kind: AlarmKind) -> &'static str {
    match kind {
        AlarmKind::Directory => "directory",
        AlarmKind::Restored => "restored",
    }
}
