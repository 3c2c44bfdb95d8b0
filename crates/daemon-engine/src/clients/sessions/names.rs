//! Chooses a new session's name, and ends finished sessions to make room for it.
//! Spec: §8.2 "Sessions"

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_store::{StoreError, StoreReader};

use super::{NewSessionOptions, expire, mailbox};
use crate::store::sessions::{self, SessionRow};
use crate::store::{agent_lists, session_origins};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::ProcessId;

/// Returns a new session's name, and the session that it replaces.
///
/// A kept session that has a working folder can be replaced only by an agent in that same folder,
/// whatever its harness.
pub(super) fn choose_name(
    cx: &mut TurnContext<'_, '_>,
    options: &NewSessionOptions,
) -> CallResult<(SessionName, Option<SessionRow>)> {
    let NewSessionOptions { name: wished, agent, folder, .. } = options;
    // An agent with a parent or a scope must not inherit the mail of one of the person's own agents.
    let may_take_over = options.tree.parent.is_none() && options.tree.scope.is_none();
    // Nor may an agent that a person's list leaves out get the mail or the address of a listed one.
    let lists = agent_lists::all(cx.tx)?;
    let is_protected = |holder: &SessionRow| {
        lists.iter().filter_map(|list| list.agents.as_ref()).any(|names| {
            names.contains(&holder.name)
                && !options.origin.choosers.iter().all(|name| names.contains(name))
        })
    };

    let may_inherit = |view: &StoreReader<'_>, holder: &SessionRow| match &options.headless {
        _ if is_protected(holder) => Ok(false),
        Some(run) => run.may_take_over(view, holder, false),
        None => Ok(true),
    };
    if may_take_over && let Some(folder) = folder.as_ref() {
        for kept in sessions::kept_in_folder(cx.tx, folder, wished)? {
            if may_inherit(cx.tx, &kept)? && !is_reconnecting(cx.tx, &kept, options)? {
                return Ok((kept.name.clone(), Some(kept)));
            }
        }
    }
    if let Some(holder) = sessions::by_name(cx.tx, wished)?
        && may_take_over
        && (holder.kept_at.is_some() || mailbox::is_reserved(&holder))
        && holder.agent == *agent
        && holder.folder.is_none()
        && !is_reconnecting(cx.tx, &holder, options)?
        && may_inherit(cx.tx, &holder)?
    {
        return Ok((wished.clone(), Some(holder)));
    }
    // A dormant address that nothing waits for yields its name to a window in another folder.
    if may_take_over
        && let Some(holder) = sessions::by_name(cx.tx, wished)?.filter(|holder| holder.is_dormant)
        && sessions::finished(cx.tx)?.contains(&holder)
        && may_inherit(cx.tx, &holder)?
    {
        expire(cx, &holder)?;
    }
    Ok((first_available_name(cx, wished)?, None))
}

/// Whether a session was cut off by the daemon's restart, and its harness or server still runs beside the newcomer's.
pub(super) fn is_reconnecting(
    view: &StoreReader<'_>,
    kept: &SessionRow,
    newcomer: &NewSessionOptions,
) -> Result<bool, StoreError> {
    let origin = session_origins::get(view, kept.id)?;
    let mut processes = origin.process.iter().chain(origin.ancestry.first());
    Ok(origin.is_interrupted
        && processes.any(|&(pid, start)| {
            let is_shared = newcomer.origin.process == Some((pid, start))
                || newcomer.origin.ancestry.contains(&(pid, start));
            !is_shared && (newcomer.is_running)(ProcessId { pid, start })
        }))
}

/// Returns the requested name, or its first free numbered variant. If none is free, ends the oldest
/// finished session among them and reuses its name.
pub(super) fn first_available_name(
    cx: &mut TurnContext<'_, '_>,
    wished: &SessionName,
) -> CallResult<SessionName> {
    let mut taken_names = Vec::new();
    for number in 1..=99 {
        let name = if number == 1 { wished.clone() } else { append_number(wished, number)? };
        if sessions::by_name(cx.tx, &name)?.is_none() {
            return Ok(name);
        }
        taken_names.push(name);
    }
    let oldest = sessions::finished(cx.tx)?.into_iter().find(|row| taken_names.contains(&row.name));
    let oldest_session = oldest.ok_or(CallError::refused(
        Code::RateLimited,
        "this name and all its numbered variants are in use",
    ))?;
    expire(cx, &oldest_session)?;
    Ok(oldest_session.name)
}

/// Appends `-number` to the name, truncating the name to stay within the length limit.
fn append_number(base: &SessionName, number: u32) -> CallResult<SessionName> {
    let suffix = format!("-{number}");
    let max_base_len = NAME_CHARS.saturating_sub(suffix.len());
    // Names are ASCII.
    let truncated_base = base.as_str().get(..max_base_len).unwrap_or(base.as_str());
    Ok(SessionName::parse(&format!("{truncated_base}{suffix}"))?)
}

/// Ends the oldest finished session if the device has reached its session limit.
///
/// If no session is finished, ends the oldest disconnected subagent session, because a subagent
/// will not return to read its mail.
///
/// Errors: `rate_limited` if every other session is running, or has unread mail or open tasks.
pub(super) fn evict_if_at_limit(cx: &mut TurnContext<'_, '_>) -> CallResult<()> {
    if sessions::count_open(cx.tx, false)? < MAX_SESSIONS {
        return Ok(());
    }
    let subagents = sessions::open(cx.tx)?
        .into_iter()
        .filter(|row| row.tree.parent.is_some() && row.kept_at.is_some());
    let oldest = sessions::finished(cx.tx)?
        .into_iter()
        .next()
        .or_else(|| subagents.min_by_key(|row| row.kept_at));
    let oldest_session = oldest.ok_or(CallError::refused(
        Code::RateLimited,
        "this device has the maximum of 200 sessions",
    ))?;
    Ok(expire(cx, &oldest_session)?)
}

/// The maximum number of sessions on one device, live and kept.
pub(super) const MAX_SESSIONS: u64 = 200;
/// The longest session name.
const NAME_CHARS: usize = 64;
