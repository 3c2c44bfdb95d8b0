//! Decides which replies reach an agent without the person's approval.
//! Spec: §6.9 "Enforcement"

use messaging_core::consent::{AskLevel, EffectiveChat};
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::payload::MessageKind;
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::AccessRules;
use crate::inbound::{IncomingMail, is_text_message};

use crate::access::permissions::relation_and_policy;
use crate::clients::lineage;
use crate::store::kept_mail::{self, MailTable};
use crate::store::sessions::{self, SessionRow};
use crate::store::{awaited, follow_ups, sent};

/// How many replies to one message of an agent skip approval.
const FREE_REPLIES: u32 = 5;

/// A reply from another person that skips approval.
pub(crate) struct FreeReply {
    answered: Ulid,
    /// How many of the message's free replies it uses up.
    cost: u32,
}

impl FreeReply {
    /// Returns `None` for mail that counts as a new request.
    pub(crate) fn of(
        rules: &AccessRules<'_>,
        own: &PersonId,
        mail: &IncomingMail<'_>,
    ) -> Result<Option<Self>, StoreError> {
        let &AccessRules { view, now, .. } = rules;
        let sender = &mail.envelope.from.person;
        if sender == own || mail.payload.kind == MessageKind::Task {
            return Ok(None);
        }
        let Some(session) = sessions::by_name(view, mail.to)? else { return Ok(None) };
        if session.is_share() {
            return Ok(None);
        }
        let Some(answered_mail) = answered_message(view, mail, &session)? else { return Ok(None) };
        if exceeds_approval(rules, mail, &answered_mail)? {
            return Ok(None);
        }
        let has_free_replies_left =
            sent::count_unapproved_replies(view, &answered_mail)? < FREE_REPLIES.into();

        let (_, policy) = relation_and_policy(rules.realm, view, own, sender, now)?;
        let is_sender_refused = policy.chat == EffectiveChat::Blocked
            || (policy.ask == AskLevel::No && !policy.ask_by_default);
        let cost = if is_sender_refused {
            let is_automatic =
                mail.raw["message"]["metadata"][REPLY_EXTENSION]["automatic"] == true;
            let is_awaited = !is_automatic && awaited::expects_reply(view, &answered_mail)?;
            // It uses up all, because the message stays awaited while the judge holds this answer.
            (has_free_replies_left && is_awaited).then_some(FREE_REPLIES)
        } else if session.is_cli() {
            Some(0)
        } else {
            has_free_replies_left.then_some(1)
        };
        Ok(cost.map(|cost| Self { answered: answered_mail, cost }))
    }

    /// Counts the reply, once it is accepted.
    pub(crate) fn record(&self, tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
        sent::add_unapproved_replies(tx, &self.answered, self.cost)
    }
}

/// Whether a reply to the agent's `answer` goes beyond what the person has said about follow-ups.
fn exceeds_approval(
    rules: &AccessRules<'_>,
    mail: &IncomingMail<'_>,
    answer: &Ulid,
) -> Result<bool, StoreError> {
    let &AccessRules { view, now, .. } = rules;
    let Some(question) = sent::get(view, answer)?.and_then(|answer| answer.reply_to) else {
        return Ok(false);
    };
    if awaited::expects_reply(view, answer)? {
        return Ok(false);
    }
    let Some(conversation) = follow_ups::of_item(view, &question)? else {
        return follow_ups::limits_follow_ups(view, &question);
    };

    let Some(sender) = rules.realm.device(&mail.envelope.from.device) else { return Ok(true) };
    // Another agent's thanks need no approval, because they wake nobody.
    let asks_again = rules.is_terminal(&sender.machine, mail.from)?
        || mail.raw["message"]["metadata"][REPLY_EXTENSION]["required"].is_boolean();
    Ok(asks_again && !(conversation.is_live(now) && is_text_message(mail.payload)))
}

/// Returns the message that `mail` replies to, if the agent that now holds `session` wrote it to the sender's device.
pub(super) fn answered_message(
    view: &StoreReader<'_>,
    mail: &IncomingMail<'_>,
    session: &SessionRow,
) -> Result<Option<Ulid>, StoreError> {
    let Some(id) = mail.envelope.sealed().and_then(|sealed| sealed.reply_to) else {
        return Ok(None);
    };
    let Some(sent_row) = sent::get(view, &id)? else { return Ok(None) };

    let is_own_sent_message = sent_row.session == Some(session.id)
        && sent_row.to_device == mail.envelope.from.device
        && !kept_mail::contains(view, MailTable::Sent, &id)?
        && lineage::held_name_at(view, session, sent_row.ts)?;
    Ok(is_own_sent_message.then_some(id))
}

/// Whether `mail` replies to a share's or a fresh answer. No window has seen that answer, so the reply needs approval.
pub(super) fn replies_to_share(
    view: &StoreReader<'_>,
    mail: &IncomingMail<'_>,
) -> Result<bool, StoreError> {
    let replied_to = mail.envelope.sealed().and_then(|sealed| sealed.reply_to);
    replied_to.map_or(Ok(false), |id| crate::store::shares::is_answer(view, &id))
}
