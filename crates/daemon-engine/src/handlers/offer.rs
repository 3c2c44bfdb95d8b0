//! `offer.*`.
//! Spec: §11 "Offers"

use messaging_core::code::Code;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::params::offer::{RemoveOffer, SetOffer};
use messaging_ipc::results::Done;
use messaging_ipc::results::offer::{OfferSet, OfferTasks};

use super::worker::refuse_under_host;
use super::{Answer, Call, Handled, not_found};
use crate::agents::offers::{self, Policy};
use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::approvers;
use crate::process::restore::Access;
use crate::store::sessions::{self as rows, SessionRow};
use crate::turn::ctx::{Ctx, Halt};
use crate::turn::input::{Out, Service};

/// Creates an offer, or changes who may use it.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    SetOffer { offer_key, name, devices, agents, max }: SetOffer,
) -> Handled<OfferSet> {
    refuse_under_host(engine)?;
    if !engine.ipc.is_positively_person(call.conn()) {
        let words = "an offer lets other devices run commands here, so the caller needs a terminal or visible parent processes";
        return Err(Halt::refused(Code::Forbidden, words));
    }
    let mut result = OfferSet::default();
    for id in devices.iter() {
        let device = engine.realm.device(id).ok_or_else(|| not_found("unknown device"))?;
        let is_current = engine.is_me(id) || approvers::is_supported(cx.tx, device)?;
        if !is_current {
            result.outdated.push(*id);
        }
    }
    sessions::add_offer(cx, sessions::key_hash(&offer_key)?, name.clone())?;
    Policy { devices: devices.into_vec(), agents, max: max.value() }.store(cx.tx, &name)?;
    Access::Offer(&name).clear_alert(cx.tx)?;
    engine.presence.changed();
    cx.emit(Out::Reload(Service::Offers));
    cx.log(LogEvent::OfferSet { name, action: "add" });
    Ok(Answer::Now(result))
}

/// Ends an offer and its tasks, and stops its workers.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    _: &Call,
    RemoveOffer { name }: RemoveOffer,
) -> Handled<Done> {
    refuse_under_host(engine)?;
    let offer = rows::by_name(cx.tx, &name)?.filter(SessionRow::is_offer);
    let offer = offer.ok_or_else(|| not_found("there is no offer with that name"))?;
    offers::remove(engine, cx, &offer)?;
    cx.emit(Out::Reload(Service::Offers));
    Ok(Answer::Now(Done::OK))
}

/// Ends the tasks that the calling offer does not accept, and lists the others.
pub(super) fn tasks(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    _: KeyOnly,
) -> Handled<OfferTasks> {
    let offer = call.session()?;
    if !offer.is_offer() {
        return Err(Halt::refused(Code::Forbidden, "this session is not an offer"));
    }
    Ok(Answer::Now(offers::screen(engine, cx, offer)?))
}
