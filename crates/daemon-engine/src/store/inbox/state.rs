//! The state of an item, as far as its rights depend on it.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::Ulid;
use messaging_ipc::latest::HoldCause;
use messaging_ipc::shapes::Approved;

use crate::store::columns::{ColumnReader, ColumnResult};
use crate::store::guard_rule::{ItemApproval, ItemAwaited, ItemOutcome};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ItemState {
    pub(crate) approved: Option<Approved>,
    /// The request whose approval covers it, or once did.
    pub(crate) approval: Option<Ulid>,
    /// Whether it is an answer that its agent asked for.
    pub(crate) is_awaited: bool,
    /// Whether the person has answered a call that the guard stopped for it.
    pub(crate) has_answered_call: bool,
    /// Whether it was declined or refused after its delivery.
    pub(crate) is_declined: bool,
    pub(crate) is_fetched: bool,
    /// Why it waits for the person. An ended session then has it, so that no agent can find it.
    pub(crate) withheld: Option<HoldCause>,
}

impl ItemState {
    pub(super) fn read(columns: &mut ColumnReader<'_, '_>) -> ColumnResult<Self> {
        let approved = match columns.count()? {
            level if level == ItemApproval::ToAct as u64 => Some(Approved::Act),
            level => (level == ItemApproval::ToAnswer as u64).then_some(Approved::Answer),
        };
        let approval = columns.parse_text_or_none()?;
        let awaited = columns.count()?;
        Ok(Self {
            approved,
            approval,
            is_awaited: awaited == ItemAwaited::AwaitedAnswer as u64,
            has_answered_call: awaited == ItemAwaited::AnsweredCall as u64,
            is_declined: columns.count()? >= ItemOutcome::Declined as u64,
            is_fetched: columns.flag()?,
            withheld: columns.json_or_none()?,
        })
    }
}
