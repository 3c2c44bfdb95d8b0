//! Why the relay defers messages, so that their sender learns the cause.
//! Spec: §7 "Limits"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_ipc::shapes::Delay;
use messaging_store::{StoreError, StoreReader};
use messaging_wire::{Nack, refusals};

use crate::store::outbox::{self, OutboxFilter};

/// The refusals that are shown as `waiting`. The daemon resolves the others by itself.
pub(super) const SHOWN: [Code; 4] =
    [Code::RateLimited, Code::Internal, Code::RelayUnavailable, Code::Forbidden];

/// The cause of the latest deferral, by recipient. It is not stored, because each new connection
/// tries the messages again.
#[derive(Debug, Default)]
pub(crate) struct RelayDeferralCauses(pub(super) BTreeMap<MachineId, Delay>);

impl RelayDeferralCauses {
    /// Returns the most serious cause among some queued envelopes.
    pub(crate) fn most_serious_cause(
        &self,
        view: &StoreReader<'_>,
        among: OutboxFilter<'_>,
    ) -> Result<Option<Delay>, StoreError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let devices = outbox::recipients(view, among)?;
        Ok(devices.iter().filter_map(|device| self.0.get(device)).copied().min())
    }
}

/// Returns the cause of a temporary refusal. The relay's text only selects one of ours.
pub(super) fn cause(nack: &Nack) -> Delay {
    match (nack.code, nack.message.as_ref().map_or("", |message| message.as_str())) {
        (Code::Internal, _) => Delay::RelayFailing,
        (_, refusals::SIGN_IN) => Delay::SignInLapsed,
        (_, refusals::QUEUE | refusals::IDS) => Delay::RelayFull,
        (_, refusals::SENDER_IDS) => Delay::SenderQuota,
        (_, refusals::SENDER_QUEUE | refusals::RECIPIENT_QUEUE) => Delay::RecipientFull,
        (_, refusals::UNANSWERED | refusals::STRANGERS) => Delay::Unanswered,
        (_, refusals::SENDER_RATE) => Delay::SenderRate,
        _ => Delay::Unknown,
    }
}
