//! Decides whether a session may have the text of an item in its inbox. The rules may have changed since it arrived.
//! Spec: §6.9 "Enforcement", §11 "Shares"

use std::marker::PhantomData;

use messaging_core::code::Code;
use messaging_core::ids::SessionAddress;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::{DelegationSummary, TaskRole};
use messaging_store::{StoreError, StoreReader};
use serde::Deserialize;

use super::{AccessResult, AccessRules, Flow, Permit};
use crate::store::inbox::{InboxRow, ItemKind};
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::{inbox, sent, sessions, tasks};

/// An item on its way from the inbox to its session's client or run.
pub(crate) struct ReadingItem<'a>(pub(crate) &'a InboxRow);

impl<'a> Flow for ReadingItem<'a> {
    type Allowed = &'a InboxRow;
    type Denied = Refusal;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<&'a InboxRow, Refusal> {
        let item = self.0;
        let session = sessions::get(rules.view, item.session)?.ok_or(StoreError::Corrupt)?;
        let is_allowed = match session.kind() {
            SessionKind::Terminal => true,
            SessionKind::Share => rules.share_serves(&session, &item.from_person)?,
            SessionKind::Agent | SessionKind::Worker | SessionKind::Offer | SessionKind::Guest => {
                item.stage != Stage::Delivered
                    || is_sender_admitted(rules, item, &session)?
                    || was_taken_up(rules.view, item)?
            }
        };
        Ok(if is_allowed {
            Ok(item)
        } else {
            Err(Refusal::new(Code::NotFound, "no such item in this session's inbox"))
        })
    }
}

fn is_sender_admitted(
    rules: &AccessRules<'_>,
    item: &InboxRow,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    // Names are compared, because a window that took over has the reply but not always the question.
    let answered = item.reply_to.map(|id| sent::get(rules.view, &id)).transpose()?.flatten();
    let is_reply = item.task_id.is_none()
        && answered.is_some_and(|sent| {
            sent.to_device == item.from_device && sent.session_name.as_ref() == Some(&session.name)
        });
    if !is_reply && rules.is_blocked(&item.from_person)? {
        return Ok(false);
    }

    let is_follow_up = item.kind == ItemKind::Message && item.task_id.is_some();
    let summary = item.chain.as_ref().and_then(|chain| DelegationSummary::deserialize(chain).ok());
    let chain: Vec<_> =
        summary.iter().flat_map(|summary| &summary.addresses).map(SessionAddress::person).collect();
    rules.lists_admit_mail(&item.from_person, &chain, session, is_reply || is_follow_up)
}

/// Whether the agent has fetched or answered an item, or begun its task, without acknowledging it.
fn was_taken_up(view: &StoreReader<'_>, item: &InboxRow) -> Result<bool, StoreError> {
    let task =
        item.task_id.map(|id| tasks::get(view, &id, TaskRole::Executor)).transpose()?.flatten();
    let has_begun = task.is_some_and(|task| {
        task.request_id == item.id
            && task.state != TaskState::Submitted
            && !task.state.is_terminal()
    });
    Ok(has_begun || inbox::was_fetched(view, &item.id)? || inbox::was_answered(view, item)?)
}

impl<'turn> Permit<'turn, &'turn InboxRow> {
    /// Permits showing an item to the device's person, who may read all that it has stored.
    pub(crate) fn for_person(item: &'turn InboxRow) -> Self {
        Self { allowed: item, turn: PhantomData }
    }
}
