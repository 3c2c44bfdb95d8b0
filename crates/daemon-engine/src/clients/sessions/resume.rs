//! Gives a resumed conversation its old address, and a new window its folder's plain name (R64).
//! Spec: §8.2 "Sessions"
//!
//! A window registers before it knows its conversation, so its first name may be wrong. Mail stays with its address.

use messaging_core::ids::SessionName;
use messaging_store::{StoreError, StoreReader};

use super::{
    NewSessionOptions, close, delete_session_data, forget_conversation, headless, keep_addressable,
    names, transfer_to_successor,
};
use crate::store::session_kind::SessionKind;
use crate::store::session_origins::{self, AddressHolder, SessionOrigin};
use crate::store::sessions::{self, SessionRow, WorkerTreePosition};
use crate::store::{agent_lists, conversations, groups, inbox};
use crate::turn::ctx::{CallResult, TurnContext};

/// Gives a session the address of the conversation that it has `opened`, and records in `options` what holds the
/// address. Returns whether the session has a new name.
pub(crate) fn settle_address(
    cx: &mut TurnContext<'_, '_>,
    before: Option<&SessionRow>,
    session: &SessionRow,
    options: &mut NewSessionOptions,
    opened: Option<&str>,
) -> CallResult<bool> {
    if before.is_none_or(|before| before.closed_at.is_some()) {
        options.origin.holder = headless::holder_of(options.headless.as_ref(), &session.name);
    }
    let (Some(id), SessionKind::Agent) = (opened, session.kind()) else { return Ok(false) };

    let is_renamed = restore_address(cx, before, session, options, id)?;
    if is_renamed || options.headless.is_none() {
        let name = sessions::get(cx.tx, session.id)?.ok_or(StoreError::Corrupt)?.name;
        options.origin.holder = headless::holder_of(options.headless.as_ref(), &name);
    }
    Ok(is_renamed)
}

/// Renames a session that has just opened a conversation, if the right name is free. Returns whether it did.
///
/// `before` is the session before this registration.
fn restore_address(
    cx: &mut TurnContext<'_, '_>,
    before: Option<&SessionRow>,
    row: &SessionRow,
    options: &NewSessionOptions,
    conversation: &str,
) -> CallResult<bool> {
    let (Some(folder), Some(plain)) = (&row.folder, &row.wished) else { return Ok(false) };
    let is_window = row.tree == WorkerTreePosition::default()
        && row.lease.is_none()
        && options.origin.choosers.is_empty()
        && !options.origin.is_proxied;
    if !is_window {
        return Ok(false);
    }

    let earlier_holder = options.origin.holder;
    let last_conversation = conversations::reported(cx.tx, row.id)?;
    let is_same = last_conversation.as_deref() == Some(conversation);
    // A server that outlives its conversations gives a script the session of an earlier one.
    let is_reused = last_conversation.is_some() && !is_same;
    if let Some(run) = &options.headless
        && (earlier_holder == AddressHolder::Window
            || (is_reused && run.must_leave_mail(cx.tx, row)?))
    {
        let name = names::first_available_name(cx, plain)?;
        names::evict_if_at_limit(cx)?;
        rename(cx, row, earlier_holder, &name, None)?;
        return Ok(true);
    }

    // An editor looks like a script at first. A new name would cut it off from the answers to what it has sent.
    let has_become_window = earlier_holder != AddressHolder::Window && options.headless.is_none();
    if is_same && (!has_become_window || sessions::has_mail(cx.tx, row.id)?) {
        return Ok(false);
    }

    let last_address = conversations::last_address(cx.tx, conversation, folder, plain)?;
    let wanted = match last_address.clone() {
        Some(name) if !has_become_window || name != row.name => name,
        // `/clear` keeps the address, because people are writing to it.
        _ if !has_become_window && before.is_some_and(|before| before.hooks) => row.name.clone(),
        _ => plain.clone(),
    };
    let holder = sessions::by_name(cx.tx, &wanted)?;
    let is_free = match &holder {
        Some(holder) => {
            holder.kept_at.is_some()
                && holder.folder == row.folder
                && !names::is_reconnecting(cx.tx, holder, options)?
                && options.headless.as_ref().map_or(Ok(true), |run| {
                    run.may_take_over(cx.tx, holder, last_address.is_some())
                })?
        }
        None => sessions::count_open(cx.tx, false)? < names::MAX_SESSIONS,
    };
    // Such mail was meant for this window, and may be what has woken it.
    let has_new_mail = match before {
        Some(before) if before.closed_at.is_none() && before.kept_at.is_none() => {
            inbox::has_unread_since(cx.tx, row.id, before.since)?
        }
        _ => false,
    };

    let is_renamed = is_free && !has_new_mail && !gains_access(cx.tx, &row.name, &wanted)?;
    if is_renamed {
        rename(cx, row, earlier_holder, &wanted, holder)?;
    }
    // A script that continues a window's conversation must not change the address to which that window returns.
    if options.headless.is_none() || last_address.is_none() {
        let name = if is_renamed { &wanted } else { &row.name };
        conversations::record_address(cx.tx, conversation, folder, plain, name)?;
    }
    Ok(is_renamed)
}

/// Whether a person's list has only the new name. An agent can make up a conversation's id.
fn gains_access(
    view: &StoreReader<'_>,
    old: &SessionName,
    new: &SessionName,
) -> Result<bool, StoreError> {
    let lists = agent_lists::all(view)?;
    Ok(lists
        .iter()
        .filter_map(|list| list.agents.as_ref())
        .any(|names| names.contains(new) && !names.contains(old)))
}

/// Leaves a session's work with a kept session of its old name, and takes over `holder`. Its connections stay bound.
fn rename(
    cx: &mut TurnContext<'_, '_>,
    row: &SessionRow,
    earlier_holder: AddressHolder,
    name: &SessionName,
    holder: Option<SessionRow>,
) -> Result<(), StoreError> {
    forget_conversation(cx, row)?;
    conversations::return_waiting_approvals(cx.tx, row)?;
    if let Some(holder) = &holder {
        close(cx, holder)?;
    }
    sessions::update(cx.tx, &SessionRow { name: name.clone(), ..row.clone() })?;

    let mut left = SessionRow { key_hash: format!("renamed {}", cx.ulid()), ..row.clone() };
    left.id = sessions::insert(cx.tx, &left)?;
    let SessionOrigin { place, start_folder, .. } = session_origins::get(cx.tx, row.id)?;
    let origin =
        SessionOrigin { holder: earlier_holder, place, start_folder, ..SessionOrigin::default() };
    session_origins::set(cx.tx, left.id, &origin)?;
    transfer_to_successor(cx, row, left.id)?;
    keep_addressable(cx, &left)?;
    groups::remove(cx.tx, None, row.id)?;
    sessions::set_about(cx.tx, row.id, None)?;
    sessions::set_held_since(cx.tx, row.id, cx.now.wall)?;

    if let Some(holder) = holder {
        forget_conversation(cx, &holder)?;
        transfer_to_successor(cx, &holder, row.id)?;
        delete_session_data(cx, holder.id)?;
        sessions::delete_if_unused(cx.tx, holder.id)?;
    }
    cx.mark_session_changed(row.id);
    Ok(())
}
