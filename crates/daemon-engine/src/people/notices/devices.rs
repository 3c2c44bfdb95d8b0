//! Alerts of changes of the person's devices, told from what this machine verified alone.
//! Spec: §8.2 "Device alerts"
//!
//! A cursor in the store says up to which place of the realm's history the changes were told: what happened while this
//! machine was away is told when it learns of it, and nothing is told twice.

use messaging_core::roster::Role;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{DeviceKind, NoticeChange, NoticeDevice, Via};
use messaging_store::StoreError;

use super::Alert;
use crate::engine::DaemonEngine;
use crate::realm::{Change, Event};
use crate::store::{kv, notices};
use crate::turn::ctx::Ctx;

/// Begins a new home: what is told starts after its own admission.
pub(crate) fn begin(engine: &DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    let Some(own) = engine.home.machine else { return Ok(()) };
    let admitted = engine.realm.admitted(&own).unwrap_or(0);
    kv::set(cx.tx, kv::DEVICE_CURSOR, &admitted.to_string())?;
    tell(engine, cx)
}

/// Tells of every change since the last time. A home that never told begins where its directory admitted it; one of a team, which is
/// then older than these alerts, with its roster as it is.
pub(crate) fn tell(engine: &DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    let Some((own, last)) = engine.home.machine.zip(engine.realm.last_place()) else {
        return Ok(());
    };
    let in_directory = engine.realm.directory().is_some();
    let told = match kv::get(cx.tx, kv::DEVICE_CURSOR)? {
        Some(_) => {
            let told = kv::number(cx.tx, kv::DEVICE_CURSOR)?;
            if told >= last {
                return Ok(());
            }
            told
        }
        None if in_directory => engine.realm.admitted(&own).unwrap_or(last),
        None => last,
    };
    for event in engine.realm.events_after(told, &own) {
        if let Change::Replaced(_, device) = &event.change
            && let Some(bound) = engine.realm.admitted(&device.device)
        {
            // That it came may have been told before anybody knew what for: the person has one thing to see.
            notices::ack(cx.tx, &format!("a_{}", source(bound)), cx.now.wall)?;
        }
        super::alert(engine, cx, alert(event, cx.wall()))?;
    }
    kv::set(cx.tx, kv::DEVICE_CURSOR, &last.to_string())
}

/// What makes the notice's id, which is `a_<source>`.
fn source(place: u64) -> String {
    format!("dev{place}")
}

fn alert(Event { place, change }: Event, now: Ms) -> Alert {
    Alert {
        source: source(place),
        person: None,
        text: text(&change),
        device: match change {
            Change::Device(device) | Change::Replaced(_, device) => Some(device),
            Change::Role(..) => None,
        },
        // When it is told, so that nothing is too old to be seen; the device says when it happened.
        at: now,
    }
}

fn text(change: &Change) -> String {
    match change {
        Change::Role(label, Role::Admin) => format!("'{label}' is an admin of the team now."),
        Change::Role(label, Role::Member) => {
            format!("'{label}' is no admin of the team any more.")
        }
        Change::Replaced(old, device) => {
            format!("'{old}' was replaced by {}, {}", named(device), how(device))
        }
        Change::Device(device) => match device.change {
            NoticeChange::Removed => format!("{} was removed from your account.", named(device)),
            NoticeChange::Vouched => {
                let how =
                    if device.via == Some(Via::Browser) { SIGNED_IN } else { "on a Jelly host." };
                format!("{} on your account is now vouched by Jelly ID: {how}", named(device))
            }
            NoticeChange::Added | NoticeChange::Replaced => {
                format!("New device on your account: {}, {}", named(device), how(device))
            }
        },
    }
}

/// A device by its label, and its kind where the realm says it.
fn named(device: &NoticeDevice) -> String {
    let kind = match device.kind {
        None => return format!("'{}'", device.label),
        Some(DeviceKind::JellyHost) => "jelly-host",
        Some(DeviceKind::Laptop) => "laptop",
        Some(DeviceKind::Server) => "server",
        Some(DeviceKind::Other) => "other",
    };
    format!("'{}' ({kind})", device.label)
}

/// How a device came.
fn how(device: &NoticeDevice) -> String {
    match (device.via, &device.approver) {
        (Some(Via::Browser), _) => SIGNED_IN.to_owned(),
        (Some(Via::Host), _) => "vouched by Jelly ID on a Jelly host.".to_owned(),
        (Some(Via::Link), Some(approver)) => format!("approved on '{approver}'."),
        (Some(Via::Link), None) => "approved on another device.".to_owned(),
        (None, _) => "admitted by the team's admin.".to_owned(),
    }
}

const SIGNED_IN: &str = "signed in through the browser.";
