//! `share.*`.
//! Spec: §11 "Shares"

use messaging_core::code::Code;
use messaging_core::consent::Relation;
use messaging_ipc::methods::share::{RemoveShare, SetShare, ShareView, Shares};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Done;

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext, unknown_name};
use crate::access::share_list::{is_listed, last_departure, relation};
use crate::clients;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::process::restore::RestoredAccess;
use crate::store::inbox;
use crate::store::sessions::{self, SessionRow};
use crate::store::shares::{self, ShareAskers, SharePolicy};
use crate::turn::ctx::{CallError, TurnContext};
use crate::turn::input::DaemonEffect;

const MAX_SHARES: usize = 16;

/// Creates a share, or replaces its settings.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SetShare,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    key_directory::check_records_fresh(engine, cx, params.people.iter())?;
    if params
        .people
        .iter()
        .any(|person| !matches!(relation(&engine.rules(cx), person), Relation::Own | Relation::Org))
    {
        return Err(CallError::refused(
            Code::Refused,
            "a share can list only people in your team or organisation",
        ));
    }
    let is_other_share = |row: &SessionRow| row.is_share() && row.name != params.name;
    if sessions::open(cx.tx)?.into_iter().filter(is_other_share).count() >= MAX_SHARES {
        return Err(CallError::refused(Code::TooLarge, "a device has at most 16 shares"));
    }

    let share = clients::sessions::shares::find_or_add(cx, &params.name)?;
    let people =
        params.people.iter().map(|person| (person.clone(), last_departure(&engine.realm, person)));
    let askers = ShareAskers {
        people: people.collect(),
        team: params.team,
        per_day: params.per_day.value(),
    };
    shares::set_policy(cx.tx, share, &SharePolicy { settings: params.settings, askers })?;
    sessions::set_about(cx.tx, share, params.about.as_deref())?;
    RestoredAccess::Share(&params.name).clear_alert(cx.tx)?;

    // A running question starts again, because fewer files may be shared now.
    engine.shares.stop(cx, share);
    cx.emit(DaemonEffect::ReadProtectedFolders);
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}

/// Ends a share and stops its run. The queue then tells the waiting askers.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: RemoveShare,
) -> HandlerResult<Done> {
    let share = sessions::by_name(cx.tx, &params.name)?.filter(SessionRow::is_share);
    let share = share.ok_or_else(|| unknown_name("share", &params.name))?;

    clients::sessions::end(cx, &share)?;
    engine.shares.stop(cx, share.id);
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}

/// Lists this device's shares.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Shares> {
    let mut result = Shares::default();
    for row in sessions::open(cx.tx)? {
        let Some(SharePolicy { settings, askers }) = shares::policy(cx.tx, row.id)? else {
            continue;
        };

        let mut view = ShareView::new(row.name, settings);
        view.people = askers
            .people
            .keys()
            .filter(|person| is_listed(&engine.rules(cx), &askers, person))
            .cloned()
            .collect();
        view.team = askers.team;
        view.per_day = askers.per_day;
        view.waiting = inbox::count_unread(cx.tx, row.id)?;
        view.about = row.about.map(Into::into);
        result.shares.push(view);
    }

    result.shares.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(HandlerResponse::Now(result))
}
