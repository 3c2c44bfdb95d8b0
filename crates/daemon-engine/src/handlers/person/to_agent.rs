//! Passes the person's reply in the chat `me` on to the agent that wrote there, and finds the agents that a channel's message does not wake.
//! Spec: §6.8, §11

use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::msg::Send;
use messaging_ipc::scalars::{List, SessionKey, Target};
use messaging_ipc::shapes::Part;
use messaging_store::StoreError;

use crate::agents::addresses;
use crate::clients::lineage;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::handlers::{IpcCallContext, msg};
use crate::people::chats::ChatMessageDraft;
use crate::people::notices::{self, NewAlert};
use crate::store::lines::{self, ChatMessageRow, ChatTable};
use crate::store::rooms::RoomKey;
use crate::store::{channels, sessions};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// How much of the agent's message the reply quotes, in characters.
const QUOTED: usize = 200;

/// A message that one of the person's agents wrote to `me`.
pub(super) struct AgentsNote {
    author: Address,
    text: String,
}

impl AgentsNote {
    /// Returns the agent's message that a draft answers: the one that the person named, or else the first of its thread.
    ///
    /// Errors: `unknown_session` if that agent has ended, so that the person does not wait for it.
    pub(super) fn answered_by(
        engine: &DaemonEngine,
        cx: &TurnContext<'_, '_>,
        draft: &ChatMessageDraft<'_>,
        named: Option<Ulid>,
    ) -> CallResult<Option<Self>> {
        if !is_own_chat(engine, cx, draft) {
            return Ok(None);
        }

        for id in named.iter().chain(&draft.thread) {
            let Some(line) = lines::get_in(cx.tx, ChatTable::BOTH, id)? else { continue };
            let Some(agent) = line.agent.filter(|agent| agent.as_str() != mailbox::NAME) else {
                continue;
            };
            let author = Address { person: line.person, session: agent, label: line.label };
            let found = split_refusal(addresses::resolve(engine, cx.tx, &author, cx.wall()))?;
            let is_name_reused = match sessions::by_name(cx.tx, &author.session)? {
                Some(holder) if engine.is_this_device(&line.device) => {
                    !lineage::held_name_at(cx.tx, &holder, line.filed_at)?
                }
                _ => false,
            };
            let (Ok(found), false) = (found, is_name_reused) else {
                return Err(CallError::refused(
                    Code::UnknownSession,
                    "the agent that wrote this message has ended, so your reply was not sent",
                ));
            };
            let is_script = found.known.is_some_and(|known| known.is_terminal());
            return Ok((!is_script).then_some(Self { author, text: line.text }));
        }
        Ok(None)
    }

    /// Mails the reply to the agent from the person's mailbox, which wakes it. The chat has the reply
    /// by now, so a refusal becomes an alert. Returns the agent, unless it was refused.
    pub(super) fn send_reply(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        call: &IpcCallContext,
        reply: &ChatMessageRow,
    ) -> Result<Option<SessionName>, StoreError> {
        let Err(code) = split_refusal(self.mail(engine, cx, call, reply))?
            .map_err(|refusal| refusal.as_code())
            .and_then(|refusal| refusal.map_or(Ok(()), Err))
        else {
            return Ok(Some(self.author.session.clone()));
        };
        let agent = &self.author.session;
        let text = format!(
            "Your reply did not reach the agent {agent} ({code}). To try again, use `messaging send {agent} TEXT`."
        );
        notices::alert(engine, cx, NewAlert::new(format!("lost_{}", reply.id), text, cx.wall()))
            .map(|()| None)
    }

    /// Returns the code with which the agent's device has refused the mail, if it has.
    fn mail(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        call: &IpcCallContext,
        reply: &ChatMessageRow,
    ) -> CallResult<Option<Code>> {
        if mailbox::reserve(cx)? {
            engine.presence.mark_changed();
        }
        let session = sessions::by_name(cx.tx, &SessionName::parse(mailbox::NAME)?)?;
        let call = IpcCallContext {
            reply: call.reply.clone(),
            session,
            access: call.access,
            credential: None,
            released: None,
        };

        // The agent may have asked several things, or have started a new conversation since.
        let text = format!(
            "In reply to your message \"{}\":\n\n{}",
            one_line(&self.text, QUOTED),
            reply.text
        );
        let parts = [Part::text(text)].into_iter().chain(reply.files.iter().map(Part::stored));
        let parts = List::new(parts.collect()).or(Err(StoreError::Other))?;
        // Only dispatch reads the key.
        let key = SessionKey::parse(reply.id.as_str()).or(Err(StoreError::Other))?;
        let params = Send::new(key, Target::Agent(self.author.clone()), parts);

        let (sent, _) = msg::send_mail(engine, cx, &call, &self.author, params)?;
        Ok(sent.results.first().filter(|mail| mail.stage.is_final()).and_then(|mail| mail.code))
    }
}

/// Whether a draft is for the chat `me`. A supervising host has no mailbox for the person, so its chat does not count.
fn is_own_chat(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    draft: &ChatMessageDraft<'_>,
) -> bool {
    matches!(draft.room, RoomKey::Dm(person) if engine.rules(cx).is_own(person))
        && engine.supervisor.is_none()
}

/// Returns the agent's message that a draft follows in the chat `me` without replying to it.
///
/// The draft is not taken for a reply, because another question may have come while the person typed "Yes".
pub(super) fn message_above(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    draft: &ChatMessageDraft<'_>,
) -> Result<Option<Ulid>, StoreError> {
    if draft.thread.is_some() || !is_own_chat(engine, cx, draft) {
        return Ok(None);
    }
    let newest = lines::newest(cx.tx, draft.room)?;
    let is_agents = |line: &ChatMessageRow| {
        line.agent.as_ref().is_some_and(|agent| agent.as_str() != mailbox::NAME)
    };
    Ok(newest.filter(is_agents).map(|line| line.id))
}

/// Lists the agents of a channel's members that a message mentions, or whose message it answers. A channel wakes no agent.
pub(super) fn addressed_in_channel(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    draft: &ChatMessageDraft<'_>,
    named: Option<Ulid>,
) -> Result<Vec<String>, StoreError> {
    let RoomKey::Channel(id) = draft.room else { return Ok(Vec::new()) };
    let answered =
        named.map(|id| lines::get_in(cx.tx, ChatTable::BOTH, &id)).transpose()?.flatten();
    let answered = answered.and_then(|line| Some((line.person, line.agent?)));
    if answered.is_none() && !draft.text.contains('@') {
        return Ok(Vec::new());
    }
    let Some(channel) = channels::get(cx.tx, id)? else { return Ok(Vec::new()) };

    let mut addressed = Vec::new();
    for known in addresses::all_known_sessions(engine, cx.tx)? {
        let person = &known.device.person;
        let agent = &known.session.agent;
        let full_address = format!("{}/{agent}", notices::verified_name(&engine.realm, person));
        let address = if engine.rules(cx).is_own(person) {
            format!("me/{agent}")
        } else {
            full_address.clone()
        };
        let is_addressed =
            answered.as_ref().is_some_and(|author| (&author.0, &author.1) == (person, agent))
                || [agent.as_str(), &address, &full_address]
                    .iter()
                    .any(|name| notices::mentions(draft.text, name));
        if is_addressed
            && channel.record.has(person)
            && !known.is_terminal()
            && !addressed.contains(&address)
        {
            addressed.push(address);
        }
    }
    Ok(addressed)
}
