//! Gives a resumed conversation its old address, and a new window its folder's plain name (R64).
//! Spec: §8.2 "Sessions"
//!
//! A window registers before it knows its conversation, so its first name may be wrong. Mail stays with its address.

use messaging_core::ids::SessionName;
use messaging_store::{StoreError, StoreReader};

use super::{
    NewSessionOptions, close, delete_session_data, forget_conversation, keep_addressable, names,
    transfer_to_successor,
};
use crate::store::sessions::{self, SessionRow, WorkerTreePosition};
use crate::store::{agent_lists, conversations, groups, inbox};
use crate::turn::ctx::TurnContext;

/// Renames a window that has just opened a conversation, if the right name is free. Returns whether it did.
///
/// `before` is the session before this registration.
pub(crate) fn restore_address(
    cx: &mut TurnContext<'_, '_>,
    before: Option<&SessionRow>,
    row: &SessionRow,
    options: &NewSessionOptions,
    conversation: &str,
) -> Result<bool, StoreError> {
    let (Some(folder), Some(plain)) = (&row.folder, &row.wished) else { return Ok(false) };
    let is_window = row.tree == WorkerTreePosition::default()
        && row.lease.is_none()
        && options.origin.choosers.is_empty()
        && !options.origin.is_proxied;
    let current = conversations::current(cx.tx, row.id)?;
    if !is_window || current.as_reported() == Some(conversation) {
        return Ok(false);
    }

    let wanted = match conversations::last_address(cx.tx, conversation, folder, plain)? {
        Some(name) => name,
        // `/clear` keeps the address, because people are writing to it.
        None if before.is_some_and(|before| before.hooks) => row.name.clone(),
        None => plain.clone(),
    };
    let holder = sessions::by_name(cx.tx, &wanted)?;
    let is_free = match &holder {
        Some(holder) => {
            holder.kept_at.is_some()
                && holder.folder == row.folder
                && !names::is_reconnecting(cx.tx, holder, options)?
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
        rename(cx, row, &wanted, holder)?;
    }
    conversations::record_address(
        cx.tx,
        conversation,
        folder,
        plain,
        if is_renamed { &wanted } else { &row.name },
    )?;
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
