//! Decides whether an envelope is sealed for a device, and again whether it may leave the outbox.
//! Spec: §6.9 "Enforcement", §11 "Workers", "Shares"

use messaging_core::code::Code;
use messaging_core::history::signal_data;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::agent_list::ExchangeDirection;
use messaging_ipc::shapes::TaskRole;

use super::{AccessResult, AccessRules, Flow, Permit};
use crate::clients::lineage::{self, MessageCounterpart};
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::InboxRow;
use crate::store::outbox::OutboxRow;
use crate::store::rooms::RoomKey;
use crate::store::sent::SentRow;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::shares;
use crate::store::{
    agent_lists, channels, copies, history_links, lines, reminders, sent, sessions, tasks,
};
use crate::transport::outbound::UnsealedEnvelope;
use crate::transport::outbox::open_queued;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

pub(crate) const GUEST_STAYS_LOCAL: &str = "a guest can write only to sessions of this device";

/// What an envelope carries, and who wrote it.
#[derive(Clone, Copy)]
pub(crate) enum OutgoingContent<'a> {
    Mail {
        from: &'a SessionRow,
        purpose: MailPurpose,
        reply_to: Option<Ulid>,
    },
    /// A chat message, by the person or by one of their agents.
    Chat {
        room: &'a RoomKey,
        agent: Option<&'a SessionName>,
    },
    /// An artifact, or a status that an agent wrote.
    TaskResult,
    /// A page of the person's chats.
    History,
}

/// Why a session sends mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MailPurpose {
    Message,
    TaskRequest,
    FollowUp,
    /// A notice from the daemon, for example that no answer will come. Another person gets only fixed text.
    Automatic,
}

/// An envelope on its way to be sealed.
pub(crate) struct Sealing<'a> {
    pub(crate) content: OutgoingContent<'a>,
    pub(crate) envelope: UnsealedEnvelope<'a>,
}

impl<'a> Flow for Sealing<'a> {
    type Allowed = UnsealedEnvelope<'a>;
    type Denied = Refusal;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<UnsealedEnvelope<'a>, Refusal> {
        split_refusal(self.content.check(rules, self.envelope.to).map(|()| self.envelope))
    }
}

impl<'turn, 'a> Permit<'turn, UnsealedEnvelope<'a>> {
    /// Permits protocol traffic, which any current device may receive: a receipt, a card, a change of a channel or of a
    /// task's state, or a signal between the person's own devices.
    pub(crate) fn for_protocol(
        cx: &TurnContext<'turn, '_>,
        envelope: UnsealedEnvelope<'a>,
    ) -> Self {
        Self::new(cx, envelope)
    }

    /// Permits sealing a waiting envelope again for the same reader. [`LeavingOutbox`] still decides whether it is sent.
    pub(crate) fn for_resealing(
        cx: &TurnContext<'turn, '_>,
        envelope: UnsealedEnvelope<'a>,
    ) -> Self {
        Self::new(cx, envelope)
    }
}

/// A sealed envelope on its way to the relay.
pub(crate) struct LeavingOutbox<'a>(pub(crate) &'a OutboxRow);

impl<'a> Flow for LeavingOutbox<'a> {
    type Allowed = &'a OutboxRow;
    type Denied = Refusal;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<&'a OutboxRow, Refusal> {
        split_refusal(check_queued(rules, self.0).map(|()| self.0))
    }
}

fn check_queued(rules: &AccessRules<'_>, row: &OutboxRow) -> CallResult<()> {
    let realm = rules.realm;
    if realm.has_lost(&row.to_device) {
        return Err(Refusal::code(realm.unknown_device_code()).into());
    }
    if let Some(sent) = sent::get(rules.view, &row.id)? {
        return check_sent(rules, &sent);
    }

    if let Some(copy) = copies::get(rules.view, &row.id)? {
        return match lines::get(rules.view, &copy.line)?.filter(|line| !line.notice) {
            Some(line) => check_chat(rules, &line.room, line.agent.as_ref(), &row.to_person),
            None => Ok(()),
        };
    }

    // No table tracks a page of history, so only its payload shows what it is.
    let is_unlinked = history_links::is_decided(rules.view, &row.to_device)?
        && !rules.is_linked(&row.to_device)?;
    require(
        !is_unlinked
            || open_queued(rules.view, &row.id)?
                .is_none_or(|(_, payload)| signal_data(&payload).is_none()),
    )
}

/// Checks that mail which was written earlier may still be sent.
pub(crate) fn check_sent(rules: &AccessRules<'_>, sent: &SentRow) -> CallResult<()> {
    // A task's updates have no session, and pass here. Blocking a person withdraws those updates separately, and sends
    // only the task's state instead.
    let Some(from) = sent.session.map(|id| sessions::get(rules.view, id)).transpose()?.flatten()
    else {
        return Ok(());
    };
    let task = sent
        .task_id
        .map(|id| tasks::get(rules.view, &id, TaskRole::Requester))
        .transpose()?
        .flatten();
    let purpose = match task {
        Some(task) if task.request_id == sent.id => MailPurpose::TaskRequest,
        // The task's request was never allowed to leave, and a follow-up could reveal what it said.
        Some(task)
            if task.delivery.is_some_and(|delivery| delivery.code == Some(Code::Forbidden)) =>
        {
            return require(false);
        }
        Some(_) => MailPurpose::FollowUp,
        None if reminders::is_automatic(rules.view, &sent.id)? => MailPurpose::Automatic,
        None => MailPurpose::Message,
    };

    let to = EnvelopeRecipient {
        person: sent.to_person.clone(),
        device: sent.to_device,
        label: sent.to_label.clone(),
        agent: sent.to_agent.clone(),
    };
    check_mail(rules, &from, &to, purpose, sent.reply_to)
}

impl OutgoingContent<'_> {
    /// Applies the rules without giving a permit, so that a call can be refused before it has done anything.
    pub(crate) fn check(self, rules: &AccessRules<'_>, to: &EnvelopeRecipient) -> CallResult<()> {
        match self {
            Self::Mail { from, purpose, reply_to } => {
                check_mail(rules, from, to, purpose, reply_to)
            }
            Self::Chat { room, agent } => check_chat(rules, room, agent, &to.person),
            Self::TaskResult => check_unblocked(rules, &to.person),
            Self::History => require(rules.is_linked(&to.device)?),
        }
    }
}

fn check_mail(
    rules: &AccessRules<'_>,
    from: &SessionRow,
    to: &EnvelopeRecipient,
    purpose: MailPurpose,
    reply_to: Option<Ulid>,
) -> CallResult<()> {
    if purpose == MailPurpose::Automatic {
        return Ok(());
    }
    let answered = rules.answered_item(reply_to, from, to)?;
    if !from.is_cli()
        && let Some(item) = &answered
    {
        check_answerable(item)?;
    }
    // Agents cannot write to a blocked person. The person can send them a new message, but not a reply.
    if !from.is_cli() || answered.is_some() {
        check_unblocked(rules, &to.person)?;
    }

    if !rules.is_own_device(&to.device) {
        rules.check_not_elsewhere(from)?;
    }

    match from.kind() {
        // A share session without a policy carries an answer that the person wrote, so no list of askers applies.
        SessionKind::Share if shares::policy(rules.view, from.id)?.is_some() => {
            return require(rules.share_serves(from, &to.person)?);
        }
        SessionKind::Guest if !rules.is_this_device(&to.device) => {
            return Err(CallError::refused(Code::UnknownSession, GUEST_STAYS_LOCAL));
        }
        SessionKind::Terminal
        | SessionKind::Agent
        | SessionKind::Worker
        | SessionKind::Offer
        | SessionKind::Share
        | SessionKind::Guest => {}
    }

    let is_answer =
        purpose == MailPurpose::FollowUp || (purpose == MailPurpose::Message && answered.is_some());
    if !rules.list_admits(&to.person, from, ExchangeDirection::Out, is_answer)? {
        return Err(CallError::with_reason(Code::Forbidden, Reason::NotOnAgentList));
    }
    check_scopes(rules, from, to, answered.map(|item| item.arrived_at))
}

fn check_unblocked(rules: &AccessRules<'_>, person: &PersonId) -> CallResult<()> {
    if rules.is_blocked(person)? {
        return Err(CallError::refused(Code::Forbidden, "the recipient is blocked on this device"));
    }
    Ok(())
}

/// Refuses an agent's answer to a request that the person has denied.
pub(crate) fn check_answerable(item: &InboxRow) -> CallResult<()> {
    if item.state.is_declined {
        Err(CallError::with_reason(Code::Forbidden, Reason::RequestEnded))
    } else {
        Ok(())
    }
}

/// Checks the scopes of the sender and of a local recipient. A reply skips the check, unless either name has passed to
/// another agent since the original message arrived at `received_at`.
fn check_scopes(
    rules: &AccessRules<'_>,
    from: &SessionRow,
    to: &EnvelopeRecipient,
    received_at: Option<Ms>,
) -> CallResult<()> {
    let view = rules.view;
    let name = if rules.is_this_device(&to.device) { to.agent.as_ref() } else { None };
    let recipient = name.map(|name| sessions::by_name(view, name)).transpose()?;
    if let Some(at) = received_at {
        let is_same_recipient = match &recipient {
            Some(Some(local)) => lineage::held_name_at(view, local, at)?,
            _ => true,
        };
        // A worker's inbox holds only mail for that worker, including its earlier runs, so its name needs no check.
        if is_same_recipient && (from.tree.is_worker || lineage::held_name_at(view, from, at)?) {
            return Ok(());
        }
    }

    match recipient {
        Some(Some(local)) if !local.is_cli() => {
            lineage::check_send(view, from, MessageCounterpart::Local(&local))
        }
        // The recipient is the person's own terminal, or an ended session whose delivery will fail.
        Some(_) => Ok(()),
        None if from.tree.scope.is_none() => Ok(()),
        None => lineage::check_send(view, from, rules.classify_remote_session(to)?),
    }
}

fn check_chat(
    rules: &AccessRules<'_>,
    room: &RoomKey,
    agent: Option<&SessionName>,
    to: &PersonId,
) -> CallResult<()> {
    let direct_to = match room {
        RoomKey::Dm(person) => Some(person),
        RoomKey::Channel(id) => {
            // Only the recipient has to be a member, so posts that were queued before their author left still go out.
            require(channels::get(rules.view, id)?.is_none_or(|channel| channel.record.has(to)))?;
            None
        }
    };

    let Some(agent) = agent else { return Ok(()) };
    if direct_to == Some(to) {
        check_unblocked(rules, to)?;
    }
    match sessions::latest_named(rules.view, agent)? {
        Some(session) => check_chat_author(rules, &session, direct_to),
        None => require(
            direct_to.is_none()
                || agent_lists::get(rules.view, to)?.admits(agent, ExchangeDirection::Out, false),
        ),
    }
}

/// Checks that a session may write to a person, or with `None` to a channel.
pub(crate) fn check_chat_author(
    rules: &AccessRules<'_>,
    from: &SessionRow,
    to: Option<&PersonId>,
) -> CallResult<()> {
    if to.is_some_and(|person| rules.is_own(person)) {
        return Ok(());
    }

    rules.check_not_elsewhere(from)?;
    lineage::check_send(rules.view, from, MessageCounterpart::Other)?;
    if let Some(person) = to {
        check_unblocked(rules, person)?;
    }
    match to {
        Some(person) if !rules.list_admits(person, from, ExchangeDirection::Out, false)? => {
            Err(CallError::with_reason(Code::Forbidden, Reason::NotOnAgentList))
        }
        _ => Ok(()),
    }
}

fn require(is_allowed: bool) -> CallResult<()> {
    if is_allowed {
        Ok(())
    } else {
        Err(CallError::refused(Code::Forbidden, "the recipient may no longer read this"))
    }
}
