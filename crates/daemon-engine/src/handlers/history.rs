//! `history.*`: the devices with which this one exchanges its chats.
//! Spec: §6.8 "Linked devices"

use messaging_core::code::Code;
use messaging_ipc::methods::history::{HistoryLink, HistoryLinks, SetLink};
use messaging_ipc::params::Nothing;

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::clients::authorship::require_person;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::history;
use crate::process::restore::RestoredAccess;
use crate::store::history_links::{self, HistoryProgress};
use crate::store::kv;
use crate::store::lines::{self, ChatTable};
use crate::turn::ctx::{CallError, TurnContext};

/// The maximum number of linked devices.
const MAX_LINKS: usize = 16;

/// Lists the person's other devices.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<HistoryLinks> {
    let mut links = HistoryLinks::default();
    for device in history::other_devices(engine) {
        let state = history::link_state(cx.tx, &device.machine)?;
        let copies = lines::usage(cx.tx, ChatTable::Copies, device.machine.as_str())?.messages;
        links.devices.push(HistoryLink::new(device.machine, device.label.clone(), state, copies));
    }
    Ok(HandlerResponse::Now(links))
}

/// Links a device or removes it. Linking it again exchanges everything once more.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    SetLink { device, linked, .. }: SetLink,
) -> HandlerResult<HistoryLinks> {
    refuse_under_host(engine)?;
    super::device::check_is_own(engine, &device)?;
    if linked {
        require_person(engine, call.conn())?;
    }
    let mut others = history_links::linked(cx.tx)?;
    others.retain(|other| *other != device && engine.realm.device(other).is_some());
    if linked && others.len() >= MAX_LINKS {
        return Err(CallError::refused(Code::TooLarge, "a device has at most 16 linked devices"));
    }

    let progress = HistoryProgress {
        complete_until: kv::get_number(cx.tx, kv::CHAT_SEQ)?,
        ..HistoryProgress::default()
    };
    history_links::set(cx.tx, &device, linked.then_some(&progress))?;
    RestoredAccess::HistoryLink(&device).clear_alert(cx.tx)?;
    history::schedule_if_linked(&mut engine.history, cx)?;

    cx.log(LogEvent::HistorySet { device, action: if linked { "add" } else { "remove" } });
    list(engine, cx, call, Nothing {})
}
