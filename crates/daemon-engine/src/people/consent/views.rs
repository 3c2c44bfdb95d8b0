//! Converts grants and waiting requests to IPC results and previews.
//! Spec: §8.2

use messaging_core::consent::{
    ConsentGrant, EffectivePolicy, Levels, Relation, Subject, VerifiedGrant,
};
use messaging_core::ids::{Label, MachineId, PersonId, SessionAddress, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::methods::consent::{Answer, AnswerPreview, RequestKind};
use messaging_ipc::methods::folders::HeldTeam;
use messaging_ipc::shapes::{
    GrantSubject, GrantView, HeldAsk, HoldCause, HoldReasons, NoticeFrom, RequestView, ReviewItem,
};
use messaging_store::{StoreError, StoreReader};

use super::answers::AnsweredRequest;
use super::{previews, requests};
use crate::access::permissions::levels_at;
use crate::access::{AccessRules, Permit};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::realm::RealmState;
use crate::store::channels;
use crate::store::contacts::ContactRow;
use crate::store::grants::LapsedGrantRow;
use crate::store::held::{HeldRequestRow, HeldRequestSummary};
use crate::store::inbox::{InboxRow, ItemKind};
use crate::store::sessions;
use crate::store::suggestions::SuggestionRow;

/// Converts a grant to its IPC view.
pub(crate) fn grant(
    view: &StoreReader<'_>,
    grant: &ConsentGrant,
    now: Ms,
) -> Result<GrantView, StoreError> {
    Ok(GrantView {
        subject: subject(view, &grant.subject)?,
        id: grant.id,
        ts: grant.ts,
        by: grant.by,
        resigned_at: grant.resigned_at,
        chat: grant.chat,
        agent_mail: grant.agent_mail,
        ask: levels_at(grant, now).ask,
        trusted_until: grant.trusted_until,
        discoverable: grant.discoverable,
    })
}

/// Converts a lapsed grant to a review item, omitting trust that has since expired.
pub(crate) fn lapsed_review_item(
    view: &StoreReader<'_>,
    lapsed: &LapsedGrantRow,
    now: Ms,
) -> Result<ReviewItem, StoreError> {
    let Levels { chat, agent_mail, ask, trusted_until, discoverable } = lapsed.said.levels;
    Ok(ReviewItem {
        subject: subject(view, &lapsed.subject)?,
        chat,
        agent_mail,
        ask,
        trusted_until: trusted_until.filter(|until| *until > now),
        discoverable,
        lapsed_at: lapsed.at,
    })
}

/// Converts a subject to its IPC view.
pub(crate) fn subject(
    view: &StoreReader<'_>,
    subject: &Subject,
) -> Result<GrantSubject, StoreError> {
    Ok(match subject {
        Subject::Person(person) => GrantSubject::Person { person: person.clone() },
        Subject::Channel(channel) => {
            GrantSubject::Channel { channel: *channel, name: channels::local_name(view, channel)? }
        }
    })
}

/// Describes a prepared grant that is not stored, in one sentence.
pub(crate) fn describe_prepared_grant(
    realm: &RealmState,
    view: &StoreReader<'_>,
    grant: &VerifiedGrant,
    now: Ms,
) -> Result<String, StoreError> {
    let own_person = &grant.person;
    let levels = grant.levels();
    let (channel, who, relation) = match &grant.subject {
        Subject::Person(person) if person == own_person => {
            let in_directory = realm.directory().is_some();
            return Ok(previews::describe_discoverability(levels.discoverable, in_directory));
        }
        Subject::Person(person) => {
            let relation = realm.relation(own_person, person, !grant.is_clear());
            (None, realm.display_name(person), relation)
        }
        // Members are judged individually; this shows the default for colleagues.
        Subject::Channel(channel) => {
            (channels::local_name(view, channel)?, String::new(), Relation::Org)
        }
    };
    let policy = EffectivePolicy::of(relation, Some(grant), &[], now);
    Ok(previews::describe_grant(&grant.subject, &who, &levels, &policy, channel.as_ref(), now))
}

/// Returns the label of a sender's device. Nothing is known about an erased person, so their device
/// gets a generic label.
fn sender_device_label(realm: &RealmState, device: &MachineId) -> Option<Label> {
    realm.label_of(device).or_else(|| Label::parse("device").ok())
}

/// Converts a held request to its IPC view. Returns `None` if its stored data is damaged. It can
/// still be declined.
pub(crate) fn held_request(rules: &AccessRules<'_>, row: HeldRequestRow) -> Option<RequestView> {
    let realm = rules.realm;
    let (shown, label) = row.shown.clone().zip(sender_device_label(realm, &row.device))?;
    let mut reasons = hold_reasons(realm, &shown);
    reasons.cause =
        if rules.was_removed(&row.device) { Some(HoldCause::RemovedDevice) } else { shown.cause };
    reasons.unconfirmed = rules.is_unconfirmed_namesake(&row.person, &row.device);
    let view = HeldAsk {
        id: row.id,
        address: SessionAddress::new(&row.person, &shown.from, &label),
        person: row.person,
        device: row.device,
        label,
        agent: shown.from,
        to: shown.to,
        preview: PeerText::new(shown.preview),
        flags: shown.flags,
        reason: reasons.describe(),
        held_at: row.at,
        exp: row.exp,
        chain: shown.chain,
        hold: Box::new(reasons),
    };
    Some(request_view(row.kind, view))
}

/// Shows a delivered item as a request. Returns `None` if it has no sending agent.
pub(crate) fn delivered_request(item: InboxRow) -> Option<RequestView> {
    let reasons = HoldReasons { cause: item.state.withheld, ..HoldReasons::default() };

    let chain = views::to_inbox_item(&Permit::for_person(&item)).chain;
    let agent = item.from_agent?;
    let request = HeldAsk {
        id: item.id,
        address: SessionAddress::new(&item.from_person, &agent, &item.from_label),
        person: item.from_person,
        device: item.from_device,
        label: item.from_label,
        agent,
        to: item.session_name,
        preview: PeerText::new(item.preview),
        flags: item.flags,
        reason: reasons.describe(),
        held_at: item.arrived_at,
        exp: item.exp,
        chain,
        hold: Box::new(reasons),
    };
    Some(request_view(item.kind, request))
}

pub(crate) fn request_view(kind: ItemKind, request: HeldAsk) -> RequestView {
    match kind {
        ItemKind::Message => RequestView::Message(request),
        ItemKind::Task => RequestView::Task(request),
    }
}

fn hold_reasons(realm: &RealmState, shown: &HeldRequestSummary) -> HoldReasons {
    HoldReasons {
        team: HeldTeam::default(),
        judge: shown.reason.clone().map(PeerText::new),
        redactions: shown.redactions.iter().cloned().map(PeerText::new).collect(),
        outgoing_to: shown.outgoing_to.is_some().then(|| describe_recipient(realm, shown).into()),
        ..HoldReasons::default()
    }
}

fn describe_recipient(realm: &RealmState, shown: &HeldRequestSummary) -> String {
    let Some(address) = &shown.outgoing_to else { return format!("your agent {}", shown.to) };
    match PersonId::parse(address.person()) {
        Ok(person) if person.is_hosted() => {
            format!("{} of {}", shown.to, notices::notice_sender(realm, &person).verified())
        }
        _ => address.to_string(),
    }
}

/// Describes a contact request. The sender's name comes from the realm, never from the text.
pub(crate) fn contact_request_view(
    realm: &RealmState,
    view: &StoreReader<'_>,
    row: ContactRow,
) -> Result<Option<RequestView>, StoreError> {
    let text = requests::load_request_text(view, &row)?;
    let Some((text, label)) = text.zip(sender_device_label(realm, &row.device)) else {
        return Ok(None);
    };
    let NoticeFrom { name, email, org } = notices::notice_sender(realm, &row.person);
    Ok(Some(RequestView::Contact {
        id: row.id,
        person: row.person,
        device: row.device,
        label,
        name,
        email,
        org,
        flags: messaging_core::prefilter::warnings(&text),
        text: PeerText::new(text),
        at: row.at,
        exp: row.exp,
    }))
}

/// Converts a suggestion to its IPC view.
pub(crate) fn suggestion(row: SuggestionRow) -> RequestView {
    RequestView::Suggestion {
        id: row.id,
        agent: row.agent,
        email: PeerText::new(row.email),
        at: row.at,
    }
}

/// Returns the sentence that identifies a sender in a directory, where anybody can choose any name.
fn describe_verified_sender(realm: &RealmState, person: &PersonId) -> String {
    if !person.is_hosted() {
        return String::new();
    }
    format!(" Verified sender: {}.", notices::notice_sender(realm, person).verified())
}

/// Describes the effect of an answer.
pub(crate) fn answer_preview(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    named: &Ulid,
    about: AnsweredRequest,
    answer: Answer,
) -> Result<AnswerPreview, StoreError> {
    let is_own = about.is_own(engine);
    match about {
        AnsweredRequest::Asks { person, rows, items } => {
            let count = rows.len() + items.len();
            let (kind, from, to, recipient) = match rows.into_iter().find(|row| row.id == *named) {
                Some(row) => {
                    let shown = row.shown.ok_or(StoreError::Corrupt)?;
                    let recipient = describe_recipient(&engine.realm, &shown);
                    (row.kind, shown.from, shown.to, recipient)
                }
                None => {
                    let item = items
                        .into_iter()
                        .find(|item| item.id == *named)
                        .ok_or(StoreError::Other)?;
                    let recipient = format!("your agent {}", item.session_name);
                    (
                        item.kind,
                        item.from_agent.ok_or(StoreError::Other)?,
                        item.session_name,
                        recipient,
                    )
                }
            };

            let name = engine.realm.display_name(&person);
            let verb = if answer == Answer::Once { "Send" } else { "Discard" };
            let sentence = if is_own && count == 1 {
                format!("{verb} the message from {from} to {recipient}.")
            } else if is_own {
                format!("{verb} all {count} of your messages that wait for approval.")
            } else {
                let is_closed =
                    sessions::by_name(view, &to)?.is_some_and(|agent| agent.kept_at.is_some());
                let note = if is_closed && matches!(answer, Answer::Once | Answer::Always) {
                    " The agent is closed, so this covers the next conversation that you open there."
                } else {
                    ""
                };
                previews::describe_answer(&name, &to, answer, count)
                    + note
                    + &describe_verified_sender(&engine.realm, &person)
            };
            Ok(AnswerPreview {
                kind: request_kind(kind),
                sentence,
                from: notices::notice_sender(&engine.realm, &person),
                agent: Some(from),
                to: (!is_own).then_some(to),
                count: count as u64,
            })
        }
        AnsweredRequest::Contact(row) => Ok(AnswerPreview {
            kind: RequestKind::Contact,
            sentence: previews::describe_contact_answer(
                &engine.realm.display_name(&row.person),
                answer,
            ) + &describe_verified_sender(&engine.realm, &row.person),
            from: notices::notice_sender(&engine.realm, &row.person),
            agent: None,
            to: None,
            count: 1,
        }),
        AnsweredRequest::Suggestion(row) => {
            let own_person = engine
                .own_device_and_person()
                .map(|(_, person)| person)
                .ok_or(StoreError::Other)?;
            Ok(AnswerPreview {
                kind: RequestKind::Suggestion,
                sentence: previews::describe_suggestion_dismissal(&row.agent, &row.email),
                from: notices::notice_sender(&engine.realm, &own_person),
                agent: Some(row.agent),
                to: None,
                count: 1,
            })
        }
    }
}

const fn request_kind(kind: ItemKind) -> RequestKind {
    match kind {
        ItemKind::Message => RequestKind::Message,
        ItemKind::Task => RequestKind::Task,
    }
}
