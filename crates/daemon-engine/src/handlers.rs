//! Layer 9: the IPC methods, one file per noun, reached through one dispatch.
//! Spec: §8.2
//!
//! A handler checks everything before its first write, because returning an error does not roll
//! back earlier writes. A store failure does roll back the whole input, and the caller gets
//! `internal`. A call that must wait returns [`HandlerResponse::Later`] and leaves its [`ReplyHandle`] with the
//! module that will answer.

mod activity;
mod admit;
mod agents;
mod answer;
mod approval;
mod approver;
mod card;
mod channel;
mod collision;
mod contact;
mod contacts;
mod conv;
mod daemon;
mod deletion;
mod device;
mod directory;
mod dispatch;
mod events;
mod files;
mod folders;
mod grant;
mod group;
mod held;
mod history;
mod idempotency;
mod identity;
mod inbox;
mod item;
mod mail;
mod msg;
mod news;
mod notice;
mod offer;
mod peek;
mod people;
mod person;
mod reminders;
mod request;
mod scope;
mod search;
mod secret_scan;
mod sent;
mod session;
mod share;
pub(crate) mod share_queue;
mod task;
mod tau;
mod team;
#[cfg(test)]
mod tests;
mod wake;
mod web;
mod why;
mod window;
mod worker;

pub(crate) use worker::follow_up::{answer_approver, continue_for_approver};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::secrets::Found;
use messaging_ipc::error::Refusal;
use messaging_ipc::request::Request;
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::realm::host::CallAuthorization;
use crate::store::sessions::SessionRow;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::ConnId;

use dispatch::dispatch;
pub(crate) use dispatch::retry_parked;
pub(crate) use team::current_member_view as one_member;

/// The context of a call, passed to its handler.
pub(crate) struct IpcCallContext {
    pub(crate) reply: ReplyHandle,
    session: Option<SessionRow>,
    /// How much of the method the supervising host's grant allows.
    access: CallAuthorization,
    /// A credential found in the call's parameters, which must not be sent.
    credential: Option<Found>,
    /// Set if this is an agent's held call, which the person has now seen.
    released: Option<held::ReservedIds>,
}

impl IpcCallContext {
    /// Returns the calling connection.
    fn conn(&self) -> ConnId {
        self.reply.conn
    }

    /// Returns the session of a session-scoped call.
    fn session(&self) -> CallResult<&SessionRow> {
        // The method table decides which methods have a session. If its row is wrong, fail as for
        // an unknown key.
        self.session.as_ref().ok_or_else(unknown_session_error)
    }
}

/// A handler's answer.
pub(crate) enum HandlerResponse<R> {
    /// The result is ready.
    Now(R),
    /// The response is sent later, when a flow completes.
    Later,
}

/// The outcome of a handler.
pub(crate) type HandlerResult<R> = CallResult<HandlerResponse<R>>;

/// Builds the error for a parameter that is well-formed but has an invalid value.
fn invalid_field_error(field: &'static str, words: &'static str) -> CallError {
    CallError::Refused(Refusal::field(field, words))
}

/// Builds a `not_found` error.
fn not_found(words: &'static str) -> CallError {
    CallError::refused(Code::NotFound, words)
}

/// Builds a `not_found` error that repeats the name of an agent, share or offer.
fn unknown_name(kind: &str, name: &SessionName) -> CallError {
    CallError::Refused(Refusal::new(Code::NotFound, format!("there is no {kind} \"{name}\"")))
}

/// Builds the error for a session key that this connection has not registered.
fn unknown_session_error() -> CallError {
    CallError::refused(Code::NotFound, "this connection has not registered that session key")
}

/// Handles a client's request.
pub(crate) fn handle_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    conn: ConnId,
    request: Request,
) -> Result<(), StoreError> {
    match engine.ipc.tier(conn) {
        Some(tier) => dispatch(engine, cx, conn, tier, request),
        // The connection has already closed.
        None => Ok(()),
    }
}
