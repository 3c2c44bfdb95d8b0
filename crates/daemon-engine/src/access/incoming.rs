//! Decides whether mail enters an agent's inbox, waits or is refused.
//! Spec: §6.9 "Enforcement", §8.3

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::delegation::Provenance;
use messaging_core::ids::SessionName;
use messaging_core::payload::MessageKind;
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_store::StoreError;
use serde_json::Value;

use super::folders::FolderMembership;
use super::offered::untrusted_task_class;
use super::{AccessResult, AccessRules, Flow, Permit};
use crate::access::judge::judge_for_mail;
use crate::access::reply::IncomingReply;
use crate::access::sender_access::{AccessException, MailSender, SenderAccess};
use crate::clients::lineage;
use crate::inbound::{IncomingMail, is_text_message};
use crate::people::approvers;
use crate::people::consent::chain_persons;
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::store::inbox::AdmittedMail;
use crate::store::session_kind::SessionKind;
use crate::store::sessions;
use crate::store::sessions::SessionRow;
use crate::store::{awaited, request_approvals, sent, shares};

/// Mail on its way into an inbox.
pub(crate) struct ArrivingMail<'a> {
    pub(crate) mail: &'a IncomingMail<'a>,
    pub(crate) basis: ArrivalBasis,
}

/// Why the mail is being checked now.
#[derive(Clone, Copy)]
pub(crate) enum ArrivalBasis {
    /// It has just arrived.
    New,
    /// It was held, and the person or the judge has released it. If `class` is guarded, the mail stays guarded even if
    /// its sender is trusted by now.
    Released { class: ConsentClass, was_judged: bool },
    /// The person answers it with `messaging answer`, so no agent reads it.
    Answered,
}

/// Why mail does not enter now.
pub(crate) enum ArrivalDenial {
    Refused(Code),
    NeedsApproval(SessionRow),
    /// Consent allows it with this class, but the judge has to review it first.
    NeedsJudge(SessionRow, ConsentClass),
}

impl Flow for ArrivingMail<'_> {
    type Allowed = AdmittedMail;
    type Denied = ArrivalDenial;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<AdmittedMail, ArrivalDenial> {
        let refuse = |code| Ok(Err(ArrivalDenial::Refused(code)));
        let mail = self.mail;
        let Some(sender) = rules.realm.device(&mail.envelope.from.device) else {
            return refuse(rules.realm.unknown_device_code());
        };
        let session = sessions::by_name(rules.view, mail.to)?;

        let reply =
            session.as_ref().map(|session| self.as_reply(rules, session)).transpose()?.flatten();
        let is_approved = match self.basis {
            ArrivalBasis::New => false,
            ArrivalBasis::Released { .. } => {
                request_approvals::get(rules.view, &mail.envelope.id)?.is_some()
            }
            ArrivalBasis::Answered => true,
        };
        let exception = match (&reply, &session) {
            _ if is_approved => Some(AccessException::Approval),
            (Some(reply), Some(session)) => rules.reply_exception(reply, session)?,
            (None, Some(session)) => self.follow_up_exception(rules, session)?,
            (_, None) => None,
        };

        // Consent and the list come first, so that no refusal reveals which sessions exist.
        let class = match self.consent_class(rules, session.as_ref(), exception)? {
            Ok(class) => class,
            Err(code) => return refuse(code),
        };
        let Some(session) = session else {
            let is_listed =
                rules.lists_admit_name(&sender.person, &chain_persons(mail.payload), mail.to)?;
            return refuse(if is_listed { Code::UnknownSession } else { Code::Refused });
        };
        let is_from_guest = rules.is_this_device(&sender.machine)
            && sessions::by_name(rules.view, mail.from)?.is_some_and(|from| from.is_guest);
        if let Some(code) = recipient_refusal(rules, mail, sender, is_from_guest, &session)? {
            return refuse(code);
        }

        let Some(class) = class else { return Ok(Err(ArrivalDenial::NeedsApproval(session))) };
        let was_judged = matches!(
            self.basis,
            ArrivalBasis::Released { was_judged: true, .. } | ArrivalBasis::Answered
        );
        if !was_judged && judge_for_mail(rules, mail)?.is_some_and(|judge| judge.enforces) {
            return Ok(Err(ArrivalDenial::NeedsJudge(session, class)));
        }

        let message = with_provenance(mail.raw, sender, mail.from);
        // A guest belongs to this device's person, but its text comes from a stranger.
        let class = if is_from_guest { ConsentClass::Guarded } else { class };
        let is_free_reply = reply.is_some() && !is_approved && exception.is_some();
        Ok(Ok(AdmittedMail {
            session,
            class,
            is_free_reply,
            asks: reply.is_some_and(|reply| reply.asks),
            sends_receipt: !matches!(self.basis, ArrivalBasis::Answered),
            json: message.to_string(),
            message,
        }))
    }
}

impl AccessRules<'_> {
    /// Whether mail that needs approval only continues what its agent began, so that the person can show it to the
    /// agent. A question, or a reply to an answer, is a new request instead.
    pub(crate) fn is_plain_reply(
        &self,
        mail: &IncomingMail<'_>,
        session: &SessionRow,
    ) -> Result<bool, StoreError> {
        if session.is_cli() || mail.payload.kind == MessageKind::Task {
            return Ok(false);
        }
        let reply = ArrivingMail { mail, basis: ArrivalBasis::New }.as_reply(self, session)?;
        Ok(mail.payload.message.task_id.is_some()
            || reply.map_or(Ok(false), |reply| {
                shares::is_answer(self.view, &reply.answered.id)
                    .map(|is_persons| !is_persons && !reply.asks)
            })?)
    }
}

impl ArrivingMail<'_> {
    /// Returns the facts that the reply rules need, if another person replies to a message of this session. Returns
    /// `None` for mail that belongs to a task.
    fn as_reply(
        &self,
        rules: &AccessRules<'_>,
        session: &SessionRow,
    ) -> Result<Option<IncomingReply>, StoreError> {
        let mail = self.mail;
        let sender = &mail.envelope.from;
        if rules.is_own_device(&sender.device) || mail.payload.message.task_id.is_some() {
            return Ok(None);
        }
        let Some(answered) = rules.answered_message(mail.reply_to(), session, &sender.device)?
        else {
            return Ok(None);
        };

        let extension = &mail.raw["message"]["metadata"][REPLY_EXTENSION];
        let is_automatic = extension["automatic"] == true;
        let is_awaited = awaited::expects_reply(rules.view, &answered.id)?;
        // A reply typed in a terminal to an agent's answer counts as a question, even if it is not marked as one.
        let needs_turn = !is_awaited
            && answered.reply_to.is_some()
            && answered.to_agent.as_ref() == Some(mail.from)
            && rules.is_terminal(&sender.device, mail.from)?;
        Ok(Some(IncomingReply {
            earlier_replies: sent::count_unapproved_replies(rules.view, &answered.id)?,
            is_awaited,
            is_automatic,
            asks: extension["required"].is_boolean()
                || (needs_turn && mail.payload.wake && session.kind() == SessionKind::Agent),
            answered,
        }))
    }

    /// Lets a further message in a task pass if the agent has asked for it. An offer applies its own rules.
    fn follow_up_exception(
        &self,
        rules: &AccessRules<'_>,
        session: &SessionRow,
    ) -> Result<Option<AccessException>, StoreError> {
        let payload = self.mail.payload;
        let (MessageKind::Message, Some(task)) = (payload.kind, &payload.message.task_id) else {
            return Ok(None);
        };
        let passes = session.is_offer() || awaited::has_asked_requester(rules.view, task)?;
        Ok(passes.then_some(AccessException::TaskFollowUp))
    }

    /// Returns the class with which the mail passes consent, or `None` if the person must decide.
    fn consent_class(
        &self,
        rules: &AccessRules<'_>,
        session: Option<&SessionRow>,
        exception: Option<AccessException>,
    ) -> AccessResult<Option<ConsentClass>, Code> {
        let mail = self.mail;
        let from = &mail.envelope.from;
        let sender = MailSender {
            person: &from.person,
            device: &from.device,
            chain: &chain_persons(mail.payload),
        };
        let earlier_class = match self.basis {
            ArrivalBasis::New => None,
            ArrivalBasis::Released { class, .. } => Some(class),
            ArrivalBasis::Answered => Some(ConsentClass::Guarded),
        };
        let is_approved = exception == Some(AccessException::Approval);
        let has_unconfirmed_signer = mail
            .payload
            .delegation
            .iter()
            .flat_map(|chain| chain.iter())
            .any(|grant| !rules.realm.is_confirmed(&grant.by));

        let class = match rules.access_with(exception, &sender)?.at_most(earlier_class) {
            SenderAccess::Refused(code) => return Ok(Err(code)),
            access if is_approved || access == SenderAccess::Own => {
                return Ok(Ok(access.class()));
            }
            // A share needs no approval, because `recipient_refusal` checks its list of askers.
            _ if session.is_some_and(SessionRow::is_share) => Some(ConsentClass::Guarded),
            // The answer came from a share or the person. The open agent has not seen it, so a
            // reply to it needs approval.
            _ if mail.reply_to().map_or(Ok(false), |id| shares::is_answer(rules.view, &id))? => {
                None
            }
            // Trust does not cover what the sender passes on for a device that may be anybody's.
            SenderAccess::Trusted if has_unconfirmed_signer => None,
            access => access.class(),
        };

        let is_untrusted_task = self.mail.payload.kind == MessageKind::Task
            && matches!(class, None | Some(ConsentClass::Guarded));
        match session {
            Some(offer) if is_untrusted_task && offer.is_offer() => {
                let IncomingMail { envelope, from, payload, .. } = self.mail;
                untrusted_task_class(rules, &envelope.from.device, from, payload, offer, class)
            }
            _ => Ok(Ok(class)),
        }
    }
}

/// Returns the code with which this particular session refuses the mail, if it does.
fn recipient_refusal(
    rules: &AccessRules<'_>,
    mail: &IncomingMail<'_>,
    sender: &RealmDevice,
    is_from_guest: bool,
    session: &SessionRow,
) -> Result<Option<Code>, StoreError> {
    let is_request = mail.payload.kind == MessageKind::Task;
    let has_task = mail.payload.message.task_id.is_some();
    let is_reply = rules.answered_message(mail.reply_to(), session, &sender.machine)?.is_some();
    // A task's follow-up counts as an answer, because the agent may have asked for input.
    let is_answer = !is_request && (has_task || is_reply);
    if !rules.lists_admit_mail(&sender.person, &chain_persons(mail.payload), session, is_answer)? {
        return Ok(Some(Code::Refused));
    }

    if !rules.is_own_device(&sender.machine) {
        // The code is that for a name that no agent has, so that nobody can probe for a folder.
        let membership = rules.membership_of(session)?;
        if membership == FolderMembership::Elsewhere || (membership.is_hidden() && !is_answer) {
            return Ok(Some(Code::UnknownSession));
        }
    }

    // Only mail that was sent again after it expired has `at`. It is meant for the person's mailbox, and must not reach
    // an agent that has taken that name.
    if mail.raw.get("at").is_some() && !session.is_cli() {
        return Ok(Some(Code::Expired));
    }

    // The scopes of local mail were checked when it was sent.
    let is_local = rules.is_this_device(&sender.machine);
    if session.tree.scope.is_some() && !is_local && !is_reply {
        let from = EnvelopeRecipient::of(sender, Some(mail.from.clone()));
        let counterpart = rules.classify_remote_session(&from)?;
        if lineage::blocking_scope(rules.view, session, counterpart)?.is_some() {
            return Ok(Some(Code::UnknownSession));
        }
    }

    let accepts = match session.kind() {
        SessionKind::Agent | SessionKind::Worker => true,
        SessionKind::Guest if !is_local => return Ok(Some(Code::UnknownSession)),
        SessionKind::Terminal | SessionKind::Guest => !is_request,
        SessionKind::Offer => has_task,
        SessionKind::Share => {
            !is_from_guest
                && rules.share_accepts_device(session, sender)?
                && is_text_message(mail.payload)
                && rules.share_serves(session, &sender.person)?
        }
    };
    Ok((!accepts).then_some(Code::Refused))
}

impl Permit<'_, AdmittedMail> {
    /// Redirects the mail to `holder`, a session that its agent cannot read.
    pub(crate) fn withhold_in(&mut self, holder: SessionRow) {
        self.allowed.session = holder;
    }
}

/// Returns the message with its verified sender, replacing any provenance that the peer claimed.
///
/// Spec: §6.6
fn with_provenance(payload: &Value, sender: &RealmDevice, agent: &SessionName) -> Value {
    let mut message = payload.get("message").cloned().unwrap_or_default();
    if let Some(metadata) = message.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove(approvers::EXTENSION);
    }
    let RealmDevice { machine, person, label, .. } = sender.clone();
    Provenance::new(person, machine, label, Some(agent.clone())).stamp(&mut message);
    message
}
