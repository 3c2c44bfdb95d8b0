//! `grant.*`.
//! Spec: §6.9 "Grants", §8.2 "Consent"

use messaging_core::code::Code;
use messaging_core::consent::{AskLevel, Levels, Subject};
use messaging_core::ids::PersonId;
use messaging_core::keys::fingerprint;
use messaging_core::limits::TRUST_DEFAULT_MS;
use messaging_core::time::Ms;
use messaging_ipc::methods::agent_list::{AgentList, AgentLists};
use messaging_ipc::methods::consent::{
    GrantPreview, GrantSet, Grants, ListGrants, SetGrant, Subject as Named,
};
use messaging_ipc::methods::held::{SendGrant, SetSendGrant};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Done;
use messaging_store::{StoreError, StoreReader};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::access::share_list::last_departure;
use crate::clients::authorship::require_person;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats::local_names::unambiguous_channel;
use crate::people::consent::{confirming, grants, views};
use crate::store::send_grants::{self, SendGrantRow};
use crate::store::{agent_lists, channels, grants as rows};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Lists the grants, newest first, and the lapsed ones that need review.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListGrants,
) -> HandlerResult<Grants> {
    let only = params.subject.map(|named| resolve_subject(cx.tx, named)).transpose()?;
    let matches_filter = |subject: &Subject| only.as_ref().is_none_or(|only| only == subject);
    let mut grants = Vec::new();
    for grant in rows::all(cx.tx)?.iter().filter(|grant| matches_filter(&grant.subject)) {
        grants.push(views::grant(cx.tx, grant, cx.wall())?);
    }
    let mut review_items = Vec::new();
    for lapsed in rows::reviews(cx.tx)?.iter().filter(|lapsed| matches_filter(&lapsed.subject)) {
        review_items.push(views::lapsed_review_item(cx.tx, lapsed, cx.wall())?);
    }
    let mut send = Vec::new();
    for grant in send_grants::all(cx.tx)?.iter().filter(|grant| matches_filter(&grant.subject)) {
        send.push(SendGrant {
            subject: views::subject(cx.tx, &grant.subject)?,
            lapsed: engine.rules(cx).has_lapsed(grant),
        });
    }
    Ok(HandlerResponse::Now(Grants { grants, review: review_items, send }))
}

/// Lets this device's agents write to a person or a channel unseen, or ends that.
pub(super) fn set_send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SetSendGrant,
) -> HandlerResult<Done> {
    if params.open
        && let Some(name) = &params.subject.channel
    {
        unambiguous_channel(engine, cx, name)?;
    }
    let subject = resolve_subject(cx.tx, params.subject)?;
    if !params.open {
        send_grants::delete(cx.tx, &subject)?;
        return Ok(HandlerResponse::Now(Done::OK));
    }

    super::worker::refuse_under_host(engine)?;
    require_person(engine, call.conn())?;
    let mut left_at = None;
    if let Subject::Person(person) = &subject {
        if engine.rules(cx).is_own(person) {
            return Err(invalid_field_error("subject", "you and your own agents need no grant"));
        }
        key_directory::ensure_looked_up(engine, person)?;
        if !engine.realm.has_current_device(person) {
            return Err(CallError::refused(Code::UnknownAddress, "unknown person"));
        }
        left_at = last_departure(&engine.realm, person);
    }
    send_grants::put(cx.tx, &SendGrantRow { subject, left_at, restored: false })?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Signs a complete grant for a subject. An omitted level gets its default, and omitting all levels
/// clears the grant.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SetGrant,
) -> HandlerResult<GrantSet> {
    let (subject, levels) = parse_subject_and_levels(engine, cx, params)?;
    if levels.may_widen(&grants::current_levels(cx, &subject)?) {
        require_person(engine, call.conn())?;
    }
    let grant = grants::sign_replacement_grant(engine, cx, &subject, levels)?;
    if let Some(person) = newly_trusted(cx, &subject, &levels)? {
        confirming::confirm_all(engine, cx, person)?;
    }
    grants::store_and_announce(engine, cx, &grant)?;
    Ok(HandlerResponse::Now(GrantSet { grant: views::grant(cx.tx, &grant, cx.wall())? }))
}

/// Runs the same checks as `set`, and describes its effect in one sentence.
pub(super) fn set_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SetGrant,
) -> HandlerResult<GrantPreview> {
    let (subject, levels) = parse_subject_and_levels(engine, cx, params)?;
    let grant = grants::sign_replacement_grant(engine, cx, &subject, levels)?;
    let mut sentence = views::describe_prepared_grant(&engine.realm, cx.tx, &grant, cx.wall())?;
    if let Some(person) = newly_trusted(cx, &subject, &levels)? {
        for device in confirming::unconfirmed_of(&engine.realm, person) {
            sentence += &format!(
                " This includes their device {}, with the fingerprint {}, which somebody else invited.",
                device.label,
                fingerprint(&device.machine)
            );
        }
    }
    Ok(HandlerResponse::Now(GrantPreview { sentence }))
}

/// Returns the person whom these levels begin to trust. That is a yes to the devices that they have now, while a change
/// to trust that is in effect says nothing about a device that has come since.
fn newly_trusted<'s>(
    cx: &TurnContext<'_, '_>,
    subject: &'s Subject,
    levels: &Levels,
) -> Result<Option<&'s PersonId>, StoreError> {
    let Subject::Person(person) = subject else { return Ok(None) };
    let was_trusted = grants::current_levels(cx, subject)?.trusted_until.is_some();
    Ok((levels.trusted_until.is_some() && !was_trusted).then_some(person))
}

/// Limits a person to some agents of this device, or ends that.
pub(super) fn set_agents(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    list: AgentList,
) -> HandlerResult<Done> {
    if engine.active_member()?.me.person == list.person {
        return Err(invalid_field_error("person", "you and your own agents need no grant"));
    }
    if !list.is_unlimited() {
        key_directory::ensure_looked_up(engine, &list.person)?;
        if !engine.realm.knows_person(&list.person) {
            return Err(CallError::refused(Code::UnknownAddress, "unknown person"));
        }
    }

    agent_lists::set(cx.tx, &list)?;

    Ok(HandlerResponse::Now(Done::OK))
}

/// Lists the people who are limited to some agents, or to one direction.
pub(super) fn list_agents(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<AgentLists> {
    let result = AgentLists { lists: agent_lists::all(cx.tx)? };
    Ok(HandlerResponse::Now(result))
}

/// Reads the subject and levels from a call, converting trust to its expiry time.
fn parse_subject_and_levels(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    params: SetGrant,
) -> CallResult<(Subject, Levels)> {
    let trusted_until = trust_expiry(&params, cx.wall())?;
    let levels = Levels {
        chat: params.chat,
        agent_mail: params.agent_mail,
        ask: params.ask,
        trusted_until,
        discoverable: params.discoverable,
    };
    if let Some(name) = &params.subject.channel
        && !levels.is_empty()
    {
        unambiguous_channel(engine, cx, name)?;
    }
    let subject = resolve_subject(cx.tx, params.subject)?;
    check_levels(engine, &subject, &levels)?;
    if let Subject::Person(person) = &subject {
        key_directory::ensure_looked_up(engine, person)?;
    }
    Ok((subject, levels))
}

/// Checks that the levels are valid for the subject. This repeats the validation that a grant does
/// itself, to give the caller a readable error.
fn check_levels(engine: &DaemonEngine, subject: &Subject, levels: &Levels) -> CallResult<()> {
    match subject {
        Subject::Channel(_) if levels.chat.is_some() => Err(invalid_field_error(
            "chat",
            "chat messages can be muted or blocked for a person, not for a channel",
        )),
        Subject::Channel(_) if levels.trusted_until.is_some() => {
            Err(invalid_field_error("trustedUntil", "only a person can be trusted, not a channel"))
        }
        Subject::Person(person)
            if engine.own_device_and_person().is_some_and(|(_, own)| own == *person) =>
        {
            if (Levels { discoverable: None, ..*levels }).is_empty() {
                Ok(())
            } else {
                Err(invalid_field_error("subject", "you and your own agents need no grant"))
            }
        }
        Subject::Channel(_) | Subject::Person(_) if levels.discoverable.is_some() => {
            Err(invalid_field_error("discoverable", "discoverability can be set only for yourself"))
        }
        Subject::Channel(_) | Subject::Person(_) => Ok(()),
    }
}

fn trust_expiry(params: &SetGrant, now: Ms) -> CallResult<Option<Ms>> {
    if params.trust == Some(false) && params.trusted_until.is_some() {
        return Err(invalid_field_error("trust", "an end time needs trust to be on"));
    }
    let expires_at = match (params.trust, params.trusted_until) {
        (_, Some(until)) => Some(until),
        (Some(true), None) => Some(now.plus(TRUST_DEFAULT_MS)),
        (Some(false) | None, None) => None,
    };
    if expires_at.is_some() && params.ask != Some(AskLevel::Open) {
        return Err(invalid_field_error("ask", "trust needs the ask level to be open"));
    }
    Ok(expires_at)
}

/// Resolves a call's subject. A channel is identified by its local name.
fn resolve_subject(view: &StoreReader<'_>, named: Named) -> CallResult<Subject> {
    match (named.person, named.channel) {
        (Some(person), _) => Ok(Subject::Person(person)),
        (None, Some(name)) => {
            let unknown_channel_error = || CallError::refused(Code::NotFound, "unknown channel");
            channels::by_local_name(view, &name)?
                .map(|row| Subject::Channel(row.record.id))
                .ok_or_else(unknown_channel_error)
        }
        // Parameter validation guarantees a person or a channel.
        (None, None) => Err(invalid_field_error("subject", "a person or a channel")),
    }
}
