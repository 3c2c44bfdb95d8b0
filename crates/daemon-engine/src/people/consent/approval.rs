//! Records what the person's yes to a request covers.
//! Spec: §6.9 "Holds"

use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::shapes::Approved;
use messaging_store::StoreError;

use crate::store::request_approvals::RequestApproval;
use crate::store::{conversations, request_approvals, sessions};
use crate::turn::ctx::TurnContext;

/// The person's answer to a request, with its options.
#[derive(Clone, Copy)]
pub(crate) struct PersonsAnswer {
    pub(crate) answer: Answer,
    pub(crate) approved: Approved,
}

/// A request, as its approval names it.
pub(crate) struct AllowedRequest<'a> {
    pub(crate) id: Ulid,
    pub(crate) person: &'a PersonId,
    pub(crate) device: MachineId,
    pub(crate) from: &'a SessionName,
    pub(crate) to: &'a SessionName,
}

impl PersonsAnswer {
    pub(crate) const NO: Self = Self { answer: Answer::Decline, approved: Approved::Answer };

    pub(crate) fn is_yes(self) -> bool {
        matches!(self.answer, Answer::Once | Answer::Always)
    }
}

impl AllowedRequest<'_> {
    /// Stores the approval, for the conversation that is open at the request's address or else for the next one.
    pub(crate) fn record(&self, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
        let session = sessions::by_name(cx.tx, self.to)?;

        let conversation =
            session.map(|session| conversations::open(cx.tx, &session)).transpose()?.flatten();

        let approval = RequestApproval {
            request: self.id,
            address: self.to.clone(),
            conversation,
            person: self.person.clone(),
            device: self.device,
            agent: self.from.clone(),
            at: cx.wall(),
        };
        request_approvals::put(cx.tx, &approval)
    }
}
