//! Decides whether an offer may start a worker for a task.
//! Spec: §11 "Offers"

use messaging_core::a2a::Content;
use messaging_core::code::Code;
use messaging_core::consent::{Arrived, ConsentClass, Decision};
use messaging_core::delegation::DelegationGrant;
use messaging_core::ids::{MachineId, SessionName};
use messaging_core::json;
use messaging_core::payload::MessagePayload;
use messaging_core::time::Ms;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::shapes::Approved;
use messaging_store::{StoreError, StoreReader};
use serde::Deserialize;

use super::rules::ListedSession;
use super::{AccessResult, AccessRules, Flow};
use crate::agents::offers::OfferAccessPolicy;
use crate::store::backlogs;
use crate::store::held::{self, HeldRequestRow};
use crate::store::inbox::{self, ItemKind};
use crate::store::sessions::{self, SessionRow};
use crate::store::tasks::{self, TaskRow};

/// How long a task waits for the presence that shows whether a terminal sent it. A new mailbox's
/// first task can arrive before that presence.
const PRESENCE_WAIT_MS: u64 = 30_000;

const UNLISTED: &str = "this offer does not accept tasks from your device, or from a device that passed the task on; its owner lists devices with --from, and a paired browser counts as its computer";

const UNTRUSTED: &str = "this offer accepts tasks only from people whom its owner trusts";

const NOT_ALLOWED: &str =
    "the offer's owner has not allowed this task with the offer's current settings; send it again";

const ATTACHMENTS: &str = "this offer accepts attachments only from people whom its owner trusts; send the task without them";

const NO_AGENTS: &str = "this offer accepts tasks only from a person's terminal; to admit agents, its owner must repeat `messaging offer add` with --agents";

pub(crate) const NEEDS_ACT: &str =
    "a task for an offer starts a worker with all its tools, so allow it by itself, with --act";

const NOT_ON_AGENT_LIST: &str = "you may no longer use this offer";

/// A task on its way from an offer's queue to a new worker.
pub(crate) struct OfferedTask<'a> {
    pub(crate) offer: &'a SessionRow,
    pub(crate) task: &'a TaskRow,
}

/// Why a task gets no worker now.
pub(crate) enum OfferTaskDenial {
    /// The sender's presence, or the rest of their backlog, has not arrived yet.
    Wait,
    Reject(&'static str),
}

/// A held task that the person wants to allow. The check fails only for a task to an offer, and returns the explanation
/// to show to the person.
pub(crate) struct AllowedTask<'a> {
    pub(crate) row: &'a HeldRequestRow,
    pub(crate) answer: Answer,
    pub(crate) approved: Approved,
}

/// What the rules need to know of a task, whether it is arriving, held or queued.
struct OfferRequest<'a> {
    offer: &'a SessionRow,
    device: &'a MachineId,
    agent: &'a SessionName,
    grants: &'a [DelegationGrant],
    has_attachments: bool,
    arrived_at: Ms,
    /// When the person allowed it with `act`.
    allowed_at: Option<Ms>,
}

impl Flow for OfferedTask<'_> {
    type Allowed = TaskRow;
    type Denied = OfferTaskDenial;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<TaskRow, OfferTaskDenial> {
        let Self { offer, task } = self;
        if backlogs::delays(rules.view, &task.request_id)? {
            return Ok(Err(OfferTaskDenial::Wait));
        }

        if let Some(copies) = OfferAccessPolicy::load(rules.view, &offer.name)?.copies {
            let is_allowed = copies.contains(&task.id) && !rules.is_blocked(&task.peer_person)?;
            return Ok(is_allowed.then(|| task.clone()).ok_or(OfferTaskDenial::Reject(UNLISTED)));
        }

        let grants = tasks::grants(rules.view, task)?.ok_or(StoreError::Corrupt)?;
        let request = OfferRequest {
            offer,
            device: &task.peer_device,
            agent: &task.peer_agent,
            grants: &Vec::<DelegationGrant>::deserialize(&grants)
                .map_err(|_| StoreError::Corrupt)?,
            has_attachments: inbox::by_id(rules.view, &task.request_id)?
                .is_some_and(|item| item.attachments > 0),
            arrived_at: task.created_at,
            allowed_at: is_allowed_to_act(rules.view, task)?.then_some(task.created_at),
        };
        Ok(request.check(rules)?.map(|()| task.clone()))
    }
}

impl Flow for AllowedTask<'_> {
    type Allowed = ();
    type Denied = &'static str;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<(), &'static str> {
        let Self { row, answer, approved } = self;
        let is_allowed_task =
            row.kind == ItemKind::Task && matches!(answer, Answer::Once | Answer::Always);
        let Some(shown) =
            row.shown.as_ref().filter(|shown| is_allowed_task && shown.outgoing_to.is_none())
        else {
            return Ok(Ok(()));
        };
        let Some(offer) = sessions::by_name(rules.view, &shown.to)?.filter(SessionRow::is_offer)
        else {
            return Ok(Ok(()));
        };

        let (_, payload) = held::contents(rules.view, row)?.ok_or(StoreError::Corrupt)?;
        let payload = json::decode(&payload).map_err(|_| StoreError::Corrupt)?;
        let request =
            OfferRequest::if_allowed(&offer, &row.device, &shown.from, &payload, rules.now);
        if request.is_rejected(rules)? {
            return Ok(Err(
                "the offer no longer accepts this task or its sender, so the task can only be denied",
            ));
        }
        if approved != Approved::Act
            && (OfferRequest { allowed_at: None, ..request }).is_rejected(rules)?
        {
            return Ok(Err(NEEDS_ACT));
        }
        Ok(Ok(()))
    }
}

/// Decides on a new task of a person who is not trusted. Returns its class, or `None` if the person must decide.
///
/// The person is asked only if an approval would start a worker. Any other task from a listed device enters the offer's
/// queue, which rejects it and tells the sender why.
pub(super) fn untrusted_task_class(
    rules: &AccessRules<'_>,
    device: &MachineId,
    agent: &SessionName,
    payload: &MessagePayload,
    offer: &SessionRow,
    class: Option<ConsentClass>,
) -> AccessResult<Option<ConsentClass>, Code> {
    if class.is_none()
        && !OfferAccessPolicy::load(rules.view, &offer.name)?.allows_device(rules.realm, device)
    {
        return Ok(Err(Code::Refused));
    }

    let request = OfferRequest::if_allowed(offer, device, agent, payload, rules.now);
    Ok(Ok(request.is_rejected(rules)?.then_some(ConsentClass::Guarded)))
}

/// Whether the person allowed a task with `act`.
pub(crate) fn is_allowed_to_act(
    view: &StoreReader<'_>,
    task: &TaskRow,
) -> Result<bool, StoreError> {
    Ok(inbox::by_id(view, &task.request_id)?
        .is_some_and(|item| item.state.approved == Some(Approved::Act)))
}

impl<'a> OfferRequest<'a> {
    /// Describes a task as if the person allowed it now.
    fn if_allowed(
        offer: &'a SessionRow,
        device: &'a MachineId,
        agent: &'a SessionName,
        payload: &'a MessagePayload,
        now: Ms,
    ) -> Self {
        Self {
            offer,
            device,
            agent,
            grants: payload.delegation.as_deref().unwrap_or_default(),
            has_attachments: payload
                .message
                .parts
                .iter()
                .any(|part| !matches!(part.content, Content::Text(_))),
            arrived_at: now,
            allowed_at: Some(now),
        }
    }

    fn is_rejected(&self, rules: &AccessRules<'_>) -> Result<bool, StoreError> {
        Ok(matches!(self.check(rules)?, Err(OfferTaskDenial::Reject(_))))
    }

    fn check(&self, rules: &AccessRules<'_>) -> AccessResult<(), OfferTaskDenial> {
        let &Self { offer, grants, .. } = self;
        let &AccessRules { realm, view, now, .. } = rules;
        let reject = |why| Ok(Err(OfferTaskDenial::Reject(why)));
        let policy = OfferAccessPolicy::load(view, &offer.name)?;
        // Every signer must be listed, or a listed device could pass on a stranger's request.
        if !grants.iter().all(|grant| policy.allows_device(realm, &grant.by)) {
            return reject(UNLISTED);
        }
        let Some(sender) = realm.device(self.device) else { return reject(UNLISTED) };

        // The task's text becomes the worker's prompt, with no marking as untrusted. An untrusted sender therefore
        // needs an offer that uses a worktree, a task without attachments (so that the person has read all of it), and
        // an approval given since the offer's settings last changed.
        let chain: Vec<_> = grants.iter().map(|grant| grant.from.person()).collect();
        let is_allowed = match rules.consent_for_device(
            &sender.person,
            self.device,
            &Arrived::Ask { chain: &chain },
        )? {
            Decision::Deliver { class: ConsentClass::Own | ConsentClass::Trusted, .. }
                if grants.iter().all(|grant| realm.is_confirmed(&grant.by)) =>
            {
                true
            }
            Decision::Refuse(_) => return reject(UNTRUSTED),
            _ if !policy.worktree => return reject(UNTRUSTED),
            _ if self.has_attachments => return reject(ATTACHMENTS),
            _ => self.allowed_at.is_some() && self.allowed_at >= policy.set_at,
        };
        if !rules.lists_admit_mail(&sender.person, &chain, offer, false)? {
            return reject(NOT_ON_AGENT_LIST);
        }

        // The terminal's session must be older than the request. Otherwise an agent with the same name may have sent
        // it.
        let is_from_terminal = |known: &ListedSession| {
            known.is_terminal && matches!(grants, [only] if known.since <= only.ts)
        };
        let verdict = match rules.find_session(self.device, self.agent)? {
            _ if policy.agents => Ok(()),
            Some(known) if is_from_terminal(&known) => Ok(()),
            None if now < self.arrived_at.plus(PRESENCE_WAIT_MS) => Err(OfferTaskDenial::Wait),
            _ => return reject(NO_AGENTS),
        };
        // This comes last, because sending the task again helps only if nothing else is wrong.
        if is_allowed { Ok(verdict) } else { reject(NOT_ALLOWED) }
    }
}
