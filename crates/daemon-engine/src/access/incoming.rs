//! Decides whether mail enters an agent's inbox, waits or is refused.
//! Spec: §6.9 "Enforcement", §8.3

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, ConsentClass, Decision};
use messaging_core::delegation::Provenance;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::payload::MessageKind;
use messaging_store::StoreError;
use serde_json::Value;

use super::offered::untrusted_task_class;
use super::reply::{FreeReply, answered_message, replies_to_share};
use super::{AccessResult, AccessRules, Flow, Permit};
use crate::access::judge::judge_for_mail;
use crate::clients::lineage;
use crate::clients::sessions::shares::add_for_fresh_answer;
use crate::inbound::{IncomingMail, is_text_message};
use crate::people::approvers;
use crate::people::consent::chain_persons;
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::store::inbox::AdmittedMail;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::{exposures, sessions};
use crate::turn::ctx::TurnContext;

/// Mail on its way into an inbox.
pub(crate) struct ArrivingMail<'a> {
    pub(crate) mail: &'a IncomingMail<'a>,
    pub(crate) basis: ArrivalBasis<'a>,
}

/// The ground on which mail asks to enter.
#[derive(Clone, Copy)]
pub(crate) enum ArrivalBasis<'a> {
    /// It has just arrived, perhaps as one of the replies that skip approval.
    New(Option<&'a FreeReply>),
    /// It follows up a task that this device executes for its sender.
    FollowUp,
    /// It has waited, and the person or the judge has passed it.
    Released { class: ConsentClass, was_judged: bool },
}

/// Why mail does not enter now.
pub(crate) enum ArrivalDenial {
    Refused(Code),
    NeedsApproval(SessionRow),
    /// It has passed consent with this class.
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

        // Consent and the list come first, so that no refusal reveals which sessions exist.
        let class = match self.consent_class(rules, session.as_ref())? {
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
        let was_judged = matches!(self.basis, ArrivalBasis::Released { was_judged: true, .. });
        if !was_judged && judge_for_mail(rules, mail)?.is_some_and(|judge| judge.enforces) {
            return Ok(Err(ArrivalDenial::NeedsJudge(session, class)));
        }

        let message = with_provenance(mail.raw, sender, mail.from);
        // A guest belongs to this device's person, but its text comes from a stranger.
        let class = if is_from_guest { ConsentClass::Guarded } else { class };
        Ok(Ok(AdmittedMail { session, class, json: message.to_string(), message }))
    }
}

impl ArrivingMail<'_> {
    /// Returns the class with which the mail passes consent, or `None` if the person must decide.
    fn consent_class(
        &self,
        rules: &AccessRules<'_>,
        session: Option<&SessionRow>,
    ) -> AccessResult<Option<ConsentClass>, Code> {
        let sender = &self.mail.envelope.from.person;
        let chain = &chain_persons(self.mail.payload);
        let arrived = match self.basis {
            ArrivalBasis::New(None) => Arrived::Ask { chain },
            ArrivalBasis::New(Some(_)) | ArrivalBasis::FollowUp => Arrived::Answer { chain },
            ArrivalBasis::Released { class, .. } => {
                // A block lets the reply to the agent's own message through.
                let answered = session
                    .map(|session| answered_message(rules.view, self.mail, session))
                    .transpose()?
                    .flatten();
                let is_reply = answered.is_some() && self.mail.payload.message.task_id.is_none();
                return Ok(if !is_reply && rules.is_blocked(sender)? {
                    Err(Code::Refused)
                } else {
                    Ok(Some(class))
                });
            }
        };

        let class = match rules.consent(sender, &arrived)? {
            Decision::Refuse(code) => return Ok(Err(code)),
            Decision::Deliver { class: ConsentClass::Own, .. } => Some(ConsentClass::Own),
            // The share's list takes the place of the approval.
            _ if session.is_some_and(SessionRow::is_share) => Some(ConsentClass::Guarded),
            _ if replies_to_share(rules.view, self.mail)? => None,
            // Neither a standing permission nor a reply opens a conversation that may hold private text.
            Decision::Deliver { class: ConsentClass::Guarded, .. }
                if exposures::of_agent(rules.view, self.mail.to)?.is_some() =>
            {
                None
            }
            Decision::Deliver { class, .. } => Some(class),
            Decision::Hold => None,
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
    let is_reply = answered_message(rules.view, mail, session)?.is_some();
    // A follow-up may answer the question of a task that has begun.
    let is_answer = !is_request && (has_task || is_reply);
    if !rules.lists_admit_mail(&sender.person, &chain_persons(mail.payload), session, is_answer)? {
        return Ok(Some(Code::Refused));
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
                && is_text_message(mail.payload)
                && rules.share_serves(session, &sender.person)?
        }
    };
    Ok((!accepts).then_some(Code::Refused))
}

impl Permit<'_, AdmittedMail> {
    /// Gives the mail to a new conversation at its agent's address, in place of that agent.
    pub(crate) fn redirect_to_fresh_answer(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        settings: Ulid,
    ) -> Result<(), StoreError> {
        self.allowed.session = add_for_fresh_answer(cx, &self.session, settings)?;
        Ok(())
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
