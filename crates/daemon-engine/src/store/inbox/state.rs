//! The columns of an inbox item that the access rules read, such as its approval.
//! Spec: §6.9 "Enforcement"

use messaging_ipc::shapes::{Approved, HoldCause};

use crate::store::columns::{ColumnReader, ColumnResult};
use crate::store::item_rules::{ItemApproval, ItemOutcome};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ItemState {
    /// Whether the agent may answer it, or act on it. `None` if it is not approved.
    pub(crate) approved: Option<Approved>,
    /// Whether it is an answer that its agent asked for.
    pub(crate) is_awaited: bool,
    /// Whether it was declined or refused after its delivery.
    pub(crate) is_declined: bool,
    /// Whether a client was given its text, so that the agent might know it although it is unread.
    pub(crate) is_fetched: bool,
    /// Why it is withheld from its agent. A withheld item is stored in an ended session, where no agent can find it.
    pub(crate) withheld: Option<HoldCause>,
}

impl ItemState {
    pub(super) fn read(columns: &mut ColumnReader<'_, '_>) -> ColumnResult<Self> {
        let approved = match columns.count()? {
            level if level == ItemApproval::ToAct as u64 => Some(Approved::Act),
            level => (level == ItemApproval::ToAnswer as u64).then_some(Approved::Answer),
        };
        Ok(Self {
            approved,
            is_awaited: columns.flag()?,
            is_declined: columns.count()? >= ItemOutcome::Declined as u64,
            is_fetched: columns.flag()?,
            withheld: columns.json_or_none()?,
        })
    }
}
