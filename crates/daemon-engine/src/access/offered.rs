//! Decides whether an offer may start a worker for a task.
//! Spec: §11 "Offers"

use messaging_core::consent::{Arrived, ConsentClass, Decision};
use messaging_core::delegation::DelegationGrant;
use messaging_store::StoreError;
use serde::Deserialize;

use super::{AccessResult, AccessRules, Flow};
use crate::agents::addresses::{self, KnownSession};
use crate::agents::offers::OfferAccessPolicy;
use crate::realm::EnvelopeRecipient;
use crate::store::sessions::SessionRow;
use crate::store::tasks::{self, TaskRow};

/// How long a task waits for the presence that shows whether a terminal sent it. A new mailbox's
/// first task can arrive before that presence.
const PRESENCE_WAIT_MS: u64 = 30_000;

const UNLISTED: &str = "this offer does not accept tasks from your device, or from a device that passed the task on; its owner lists devices with --from, and a paired browser counts as its computer";

const UNTRUSTED: &str = "this offer accepts tasks only from people whom its owner trusts";

const NO_AGENTS: &str = "this offer accepts tasks only from a person's terminal; to admit agents, its owner must run `messaging offer add` with --agents";

const NOT_ON_AGENT_LIST: &str = "you may no longer use this offer";

/// A task on its way from an offer's queue to a new worker.
pub(crate) struct OfferedTask<'a> {
    pub(crate) offer: &'a SessionRow,
    pub(crate) task: &'a TaskRow,
}

/// Why a task gets no worker now.
pub(crate) enum OfferTaskDenial {
    /// The sender's presence has not arrived yet.
    Wait,
    Reject(&'static str),
}

impl Flow for OfferedTask<'_> {
    type Allowed = TaskRow;
    type Denied = OfferTaskDenial;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<TaskRow, OfferTaskDenial> {
        let Self { offer, task } = self;
        let &AccessRules { engine, view, now } = rules;
        let policy = OfferAccessPolicy::load(view, &offer.name)?;
        let grants = tasks::grants(view, task)?.ok_or(StoreError::Corrupt)?;
        let grants =
            Vec::<DelegationGrant>::deserialize(&grants).map_err(|_| StoreError::Corrupt)?;
        // Every signer must be listed, or a listed device could pass on a stranger's request.
        if !grants.iter().all(|grant| policy.allows_device(engine, &grant.by)) {
            return Ok(Err(OfferTaskDenial::Reject(UNLISTED)));
        }
        let Some(sender) = engine.realm.device(&task.peer_device) else {
            return Ok(Err(OfferTaskDenial::Reject(UNLISTED)));
        };
        // A guarded task stays refused after the person approves it, because its text would become a
        // prompt, outside any fence.
        let chain: Vec<_> = grants.iter().map(|grant| grant.from.person()).collect();
        let consent = rules.consent(&task.peer_person, &Arrived::Ask { chain: &chain })?;
        if !matches!(
            consent,
            Decision::Deliver { class: ConsentClass::Own | ConsentClass::Trusted, .. }
        ) {
            return Ok(Err(OfferTaskDenial::Reject(UNTRUSTED)));
        }
        if !rules.lists_admit_mail(&task.peer_person, &chain, offer, false)? {
            return Ok(Err(OfferTaskDenial::Reject(NOT_ON_AGENT_LIST)));
        }

        let requester = EnvelopeRecipient::of(sender, Some(task.peer_agent.clone()));
        // The mailbox must be older than the request, or an agent may have had its name then.
        let is_from_terminal = |known: &KnownSession<'_>| {
            known.is_terminal() && matches!(&grants[..], [only] if known.session.since <= only.ts)
        };
        Ok(match addresses::find_recipient_session(engine, view, &requester)? {
            _ if policy.agents => Ok(task.clone()),
            Some(known) if is_from_terminal(&known) => Ok(task.clone()),
            None if now < task.created_at.plus(PRESENCE_WAIT_MS) => Err(OfferTaskDenial::Wait),
            _ => Err(OfferTaskDenial::Reject(NO_AGENTS)),
        })
    }
}
