//! Runs a browser sign-in, and answers the calls that wait for its code or its result.
//! Spec: §8.2 `device.login`, §15.9 "Signing in through the browser"
//!
//! The sign-in lives in the client's memory. Its code appears only in results, never in events or
//! logs.

use messaging_core::code::Code;
use messaging_core::directory::DeviceKind;
use messaging_core::ids::{HostedPerson, Label, MachineId};
use messaging_core::keys::fingerprint;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Mono;
use messaging_directory_client::{
    DirectoryOp, DirectoryOpOutput, LoginPurpose, LoginState, PostLoginAction, ReplacementProgress,
    SignInPrompt,
};
use messaging_ipc::error::Refusal;
use messaging_ipc::event::{Event, LoginWord};
use messaging_ipc::methods::identity::{Erased, Replaced};
use messaging_ipc::shapes::{self, LoginStart};
use messaging_store::StoreError;

use super::{drive_client, error_text, operations};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory::DirectoryFlows;
use crate::realm::RealmState;
use crate::realm::home::HomeIdentity;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// The caller of a sign-in, who gets its code once there is one.
#[derive(Debug)]
pub(crate) enum LoginCaller {
    /// `device.login`.
    Login(ReplyHandle),
    /// `identity.replace`, for these new keys.
    Replace(ReplyHandle, MachineId),
    /// `directory.erase`.
    Erase(ReplyHandle),
}

impl LoginCaller {
    pub(super) fn reply(&self) -> &ReplyHandle {
        match self {
            Self::Login(reply) | Self::Replace(reply, _) | Self::Erase(reply) => reply,
        }
    }

    fn reply_with_login_start(&self, cx: &mut TurnContext<'_, '_>, login: LoginStart) {
        match self {
            Self::Login(reply) => reply.send_result(cx, &login),
            Self::Replace(reply, device) => {
                reply.send_result(cx, &Replaced::SignIn { device: *device, login });
            }
            Self::Erase(reply) => reply.send_result(cx, &Erased::SignIn { login }),
        }
    }
}

/// The calls that wait for a change of the sign-in, each with its deadline.
#[derive(Debug, Default)]
pub(super) struct LoginWaiters(Vec<(ReplyHandle, Mono)>);

impl LoginWaiters {
    pub(super) fn drop_failed_call(&mut self, call: &CallKey) {
        self.0.retain(|(reply, _)| !reply.is_for_call(call));
    }
}

/// Starts a sign-in. The caller gets the code or an error.
///
/// Errors: refusals before the account service is contacted.
pub(crate) fn begin(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    purpose: PostLoginAction,
    (label, kind): (Option<Label>, Option<DeviceKind>),
    asker: LoginCaller,
) -> Result<Result<(), Refusal>, StoreError> {
    let directory_op = DirectoryOp::Login { purpose, label, kind };
    operations::begin(engine, cx, directory_op, operations::DirectoryJobPurpose::Login(Some(asker)))
}

/// Cancels a sign-in that is waiting for the person. One that is already approved runs to
/// completion.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for job in engine.key_directory.acts.logins() {
        drive_client(engine, cx, |client, step| client.cancel(step, job))?;
    }
    Ok(())
}

/// Returns the state of the last sign-in; `None` if the call waits for a change.
///
/// A call waits only while the person has not approved the sign-in.
pub(crate) fn status_or_wait(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    reply: &ReplyHandle,
    wait_ms: u64,
) -> Option<shapes::LoginState> {
    let client = &engine.realm.directory()?.client;
    let is_in_progress =
        matches!(client.login_state(), LoginState::Starting { .. } | LoginState::Pending { .. });
    if is_in_progress && wait_ms > 0 {
        let deadline = cx.mono().plus(wait_ms);
        engine.key_directory.logins.0.push((reply.clone(), deadline));
        return None;
    }
    Some(view(&engine.home, &engine.realm, client.login_state()))
}

/// Handles a change in the sign-in's state.
pub(super) fn on_state_changed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    state: &LoginState,
) {
    let (word, code) = match state {
        LoginState::Idle | LoginState::Starting { .. } => return,
        LoginState::Pending { .. } => (LoginWord::Pending, None),
        LoginState::Done { .. } => (LoginWord::Done, None),
        LoginState::Failed { failure, .. } => (LoginWord::Failed, Some(failure.code)),
        LoginState::Cancelled { .. } => (LoginWord::Cancelled, None),
    };
    if matches!(state, LoginState::Done { .. }) {
        engine.link.forget_error();
    }
    let purpose = state.purpose().map(wire_purpose);
    cx.log(LogEvent::LoginState {
        state: state_name(word),
        purpose: state.purpose().map(purpose_name),
        code,
    });
    let event = Event::Login { state: word, purpose, code };
    for conn in engine.ipc.followers() {
        cx.emit(DaemonEffect::IpcSend { conn, line: event.line(), answers: false });
    }
    if let LoginState::Pending { purpose, shown } = state
        && let Some(asker) = engine.key_directory.acts.take_login_caller()
        && let Some(start) = build_login_start(&engine.home, *purpose, shown)
    {
        asker.reply_with_login_start(cx, start);
    }
    let view = view(&engine.home, &engine.realm, state);
    for (reply, _) in std::mem::take(&mut engine.key_directory.logins.0) {
        reply.send_result(cx, &view);
    }
}

/// Answers the calls whose wait has timed out.
pub(super) fn run_due(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let now = cx.mono();
    let Some(client) = engine.realm.directory().map(|directory| &directory.client) else { return };
    if engine.key_directory.logins.0.iter().all(|(_, until)| *until > now) {
        return;
    }
    let view = view(&engine.home, &engine.realm, client.login_state());
    let has_timed_out = |(_, until): &mut (ReplyHandle, Mono)| *until <= now;
    for (reply, _) in engine.key_directory.logins.0.extract_if(.., has_timed_out) {
        reply.send_result(cx, &view);
    }
}

/// Returns when the next waiting call times out.
pub(super) fn deadline(key_directory: &DirectoryFlows) -> Option<Mono> {
    key_directory.logins.0.iter().map(|(_, until)| *until).min()
}

/// Converts a sign-in's state to its IPC form. A sign-in without a code yet is reported as idle.
fn view(home: &HomeIdentity, realm: &RealmState, state: &LoginState) -> shapes::LoginState {
    match state {
        LoginState::Idle | LoginState::Starting { .. } => shapes::LoginState::Idle,
        LoginState::Pending { purpose, shown } => build_login_start(home, *purpose, shown)
            .map_or(shapes::LoginState::Idle, shapes::LoginState::Pending),
        LoginState::Done { purpose, done } => {
            let purpose = wire_purpose(*purpose);
            match resulting_log_entry(home, done) {
                Some((person, device, seq)) => {
                    shapes::LoginState::Done { purpose, person: person.into(), device, seq }
                }
                None => failed_state(purpose, Code::Internal, Code::Internal.meaning()),
            }
        }
        LoginState::Failed { purpose, failure } => failed_state(
            wire_purpose(*purpose),
            failure.code,
            &error_text::name_issuer(realm, error_text::describe_failure(failure)),
        ),
        LoginState::Cancelled { purpose } => {
            shapes::LoginState::Cancelled { purpose: wire_purpose(*purpose) }
        }
    }
}

fn failed_state(purpose: shapes::LoginPurpose, code: Code, words: &str) -> shapes::LoginState {
    shapes::LoginState::Failed { purpose, code, message: words.to_owned() }
}

/// Returns the log entry that a directory operation produced: its person, its device and its
/// sequence number.
pub(super) fn resulting_log_entry(
    home: &HomeIdentity,
    done: &DirectoryOpOutput,
) -> Option<(HostedPerson, MachineId, u64)> {
    match done {
        DirectoryOpOutput::Entry { person, device, seq }
        | DirectoryOpOutput::Replacing(ReplacementProgress::Done { person, device, seq, .. }) => {
            Some((person.clone(), *device, seq.0))
        }
        DirectoryOpOutput::Erased { person, seq, .. } => {
            Some((person.clone(), home.machine?, seq.0))
        }
        _ => None,
    }
}

fn build_login_start(
    home: &HomeIdentity,
    purpose: LoginPurpose,
    shown: &SignInPrompt,
) -> Option<LoginStart> {
    Some(LoginStart {
        purpose: wire_purpose(purpose),
        verification_uri: PeerText::new(shown.verification_uri.as_str()),
        user_code: PeerText::new(shown.user_code.as_str()),
        fingerprint: fingerprint(home.machine.as_ref()?),
        expires: shown.expires,
        interval: shown.interval_s,
    })
}

const fn wire_purpose(purpose: LoginPurpose) -> shapes::LoginPurpose {
    match purpose {
        LoginPurpose::Bind => shapes::LoginPurpose::Bind,
        LoginPurpose::Attest => shapes::LoginPurpose::Attest,
        LoginPurpose::Remove => shapes::LoginPurpose::Remove,
        LoginPurpose::Replace => shapes::LoginPurpose::Replace,
        LoginPurpose::Erase => shapes::LoginPurpose::Erase,
    }
}

const fn purpose_name(purpose: LoginPurpose) -> &'static str {
    match purpose {
        LoginPurpose::Bind => "bind",
        LoginPurpose::Attest => "attest",
        LoginPurpose::Remove => "remove",
        LoginPurpose::Replace => "replace",
        LoginPurpose::Erase => "erase",
    }
}

const fn state_name(state: LoginWord) -> &'static str {
    match state {
        LoginWord::Idle => "idle",
        LoginWord::Pending => "pending",
        LoginWord::Done => "done",
        LoginWord::Failed => "failed",
        LoginWord::Cancelled => "cancelled",
    }
}
