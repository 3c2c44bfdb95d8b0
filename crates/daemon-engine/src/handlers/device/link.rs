//! `device.link` and `device.approve*`: one of a person's devices approves a new one.
//! Spec: §8.2 "Devices", §15.3 "Approving a device by link", §15.9, §8.9

use messaging_core::code::Code;
use messaging_core::directory::LinkRequest;
use messaging_core::limits::TICKET_CHARS;
use messaging_core::ticket::TextForm as _;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::device::{Approve, ApproveAsk, ApprovePreview, Approved, Link, Linked};
use messaging_ipc::scalars::{Sas, Secret};

use super::{refuse_host, to_device_kind};
use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::membership::key_directory::{self, DirectoryJobPurpose, DirectoryOp};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Starts a request for another of the person's devices to approve this one. Returns the link and
/// the values to compare.
pub(in crate::handlers) fn link(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Link,
) -> HandlerResult<Linked> {
    refuse_host(engine)?;
    key_directory::keys::check_bindable(engine)?;
    let directory_op =
        DirectoryOp::Link { label: params.label, kind: Some(to_device_kind(params.kind)) };
    key_directory::begin(engine, cx, directory_op, DirectoryJobPurpose::Link)??;
    let shown =
        engine.realm.directory().and_then(|directory| directory.client.pending_link_offer());
    let link_offer = shown.ok_or(Refusal::code(Code::Internal))?;
    Ok(HandlerResponse::Now(Linked {
        link: Secret::parse(&link_offer.text).map_err(|_| Refusal::code(Code::Internal))?,
        sas: parse_sas(&link_offer.sas)?,
        fingerprint: link_offer.fingerprint,
        expires: link_offer.expires,
    }))
}

/// Returns the device that a link asks to add, and the verification values that the new device also
/// shows. Ignores any verification digits in the call.
pub(in crate::handlers) fn approve_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ApprovePreview,
) -> HandlerResult<ApproveAsk> {
    let new_device = key_directory::preview_link(&engine.realm, &read(&params.link)?, cx.wall())?;
    Ok(HandlerResponse::Now(ApproveAsk {
        device: new_device.device,
        label: new_device.label,
        kind: new_device.kind,
        sas: parse_sas(&new_device.sas)?,
        fingerprint: new_device.fingerprint,
    }))
}

/// Approves a link's device, once the person has compared the values on both devices.
pub(in crate::handlers) fn approve(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Approve,
) -> HandlerResult<Approved> {
    let link = read(&params.link)?;
    let purpose = DirectoryJobPurpose::Approve(call.reply.clone(), link.label.clone());
    let directory_op =
        DirectoryOp::Approve { link: Box::new(link), sas: params.sas.as_str().to_owned() };
    key_directory::begin(engine, cx, directory_op, purpose)??;
    Ok(HandlerResponse::Later)
}

fn read(link: &Secret<TICKET_CHARS>) -> CallResult<LinkRequest> {
    LinkRequest::decode(link.expose())
        .map_err(|_| invalid_field_error("link", "the device link is invalid"))
}

fn parse_sas(text: &str) -> CallResult<Sas> {
    Sas::parse(text).map_err(|_| CallError::Refused(Refusal::code(Code::Internal)))
}
