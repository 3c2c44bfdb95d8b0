//! Says for how long received mail waits: 90 days between two people or for a handoff, and otherwise until its envelope expires.
//! Spec: §8.4 "Mail between people"

use messaging_core::envelope::Envelope;
use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::Value;

use crate::clients::sessions::mailbox;
use crate::people::chats::order;
use crate::people::handoffs;
use crate::store::renewals::LIFETIME_MS;

pub(crate) struct MailLifetime {
    pub(crate) written_at: Ms,
    pub(crate) expires_at: Ms,
}

impl MailLifetime {
    pub(crate) fn of(
        envelope: &Envelope,
        from: &SessionName,
        to: &SessionName,
        payload: &Value,
    ) -> Self {
        let is_own_person = envelope.to().is_none_or(|to| to.person == envelope.from.person);
        if to.as_str() != mailbox::NAME || !is_renewed(from, payload, is_own_person) {
            return Self { written_at: envelope.ts, expires_at: envelope.exp };
        }

        let written_at = order::stated_time(payload, envelope.ts).unwrap_or(envelope.ts);
        Self { written_at, expires_at: written_at.plus(LIFETIME_MS) }
    }
}

/// Whether its sender renews mail that goes unconfirmed.
pub(crate) fn is_renewed(from: &SessionName, payload: &Value, is_own_person: bool) -> bool {
    handoffs::is_handoff(&payload["message"]) || (!is_own_person && is_from_person(from, payload))
}

/// Whether mail comes from a person's mailbox, or says that it is their answer in place of an agent.
pub(crate) fn is_from_person(from: &SessionName, payload: &Value) -> bool {
    from.as_str() == mailbox::NAME
        || payload["message"]["metadata"][REPLY_EXTENSION]["byPerson"] == true
}
