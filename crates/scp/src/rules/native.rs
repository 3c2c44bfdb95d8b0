//! Applies the server's own rules where messages do not come through its socket: to mail that the daemon
//! delivers to an endpoint, and to `messaging` commands in an endpoint's shell.

use messaging_core::ids::Address;
use messaging_core::task::TaskState;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::inbox::AckStage;
use messaging_ipc::methods::{msg, task};
use messaging_ipc::scalars::{List, Metadata, Target};
use messaging_ipc::shapes::{InboxItem, Part, REPLY_EXTENSION, TaskOrMessage};
use serde_json::{Map, json};

use crate::address::ScpAddress;
use crate::broker::ScpBroker;
use crate::error::ScpResult;
use crate::store::ScpParticipant;
use crate::view::ScpPeerList;
use crate::{audit, inbox, link};

const REFUSAL_TEXT: &str = "[automatic] The agent did not get your message: its SCP rules exclude you. Do not send it again.";

/// What the rules say about an item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Admitted,
    Refused,
    /// It stays unread in the daemon, because the policy is invalid or its sender cannot be told yet.
    Deferred,
}

/// Decides whether an endpoint may have an item. The sender of a refused one is told.
pub(crate) async fn admit_arrival(
    broker: &ScpBroker,
    row: &ScpParticipant,
    from: &ScpAddress,
    item: &InboxItem,
    is_automatic: bool,
) -> ScpResult<Admission> {
    broker.policy.reload();
    if row.is_human() || !broker.has_rules() {
        return Ok(Admission::Admitted);
    }
    if broker.policy.check().is_err() {
        return Ok(Admission::Deferred);
    }

    let answered = item.reply_to.map(|id| broker.db.sent_copy(&row.id, &id)).transpose()?.flatten();
    let is_reply = item.kind == TaskOrMessage::Message
        && answered.is_some_and(|sent| {
            sent.address == broker.format_address(from) && row.reset_at <= sent.sent_at
        });
    let fleet = ScpPeerList::fetch(broker).await?;
    let Err(error) =
        fleet.check_rules(&fleet.node_or_unlisted(from), fleet.node(&row.handle)?, is_reply)
    else {
        return Ok(Admission::Admitted);
    };

    // Two servers must not keep refusing each other's refusals.
    if !is_automatic
        && tell_sender(broker, row, from, item)
            .await
            .is_err_and(|error| error.retry_after.is_some())
    {
        return Ok(Admission::Deferred);
    }
    audit::record_refusal(broker, Some(row.clone()), "receive", &error);
    inbox::report_mail_stage(broker, row, &[item.id], AckStage::Read)
        .await
        .map(|()| Admission::Refused)
}

async fn tell_sender(
    broker: &ScpBroker,
    row: &ScpParticipant,
    from: &ScpAddress,
    item: &InboxItem,
) -> ScpResult<()> {
    let parts = List::new(vec![Part::text(REFUSAL_TEXT)])?;
    if let (TaskOrMessage::Task, Some(task_id)) = (item.kind, item.task_id) {
        let update = task::Update {
            key: row.key.clone(),
            task_id,
            state: Some(TaskState::Rejected),
            message: Some(parts),
            artifact: None,
            append: false,
            last_chunk: None,
            metadata: None,
        };
        return broker.call::<ipc::TaskUpdate>(&update).await.map(drop);
    }

    let to = Address::parse(broker.daemon_link()?.device.to_session_address(from).as_str())?;
    let metadata = Map::from_iter([(REPLY_EXTENSION.to_owned(), json!({"automatic": true}))]);
    let reply = msg::Send {
        reply_to: Some(item.id),
        metadata: Some(Metadata::parse(metadata)?),
        idempotency_key: Some(format!("refused-{}", item.id).parse()?),
        ..msg::Send::new(row.key.clone(), Target::Agent(to), parts)
    };
    broker.call::<ipc::MsgSend>(&reply).await.map(drop)
}

/// Turns `messaging` commands off in the shell of each endpoint whose rules the daemon does not know, and on in the others.
/// Tells the daemon which processes are limited.
pub(crate) async fn sync_session_files(broker: &ScpBroker) -> ScpResult<()> {
    let has_process = |row: &ScpParticipant| {
        row.verified_process()
            .or(row.connected_from)
            .is_some_and(|process| row.is_present || process.is_running())
    };
    let needs_peers = broker.has_rules() && !broker.endpoints(has_process).is_empty();
    let fleet = if needs_peers { Some(ScpPeerList::fetch(broker).await?) } else { None };

    for row in broker.endpoints(has_process) {
        let known = fleet.as_ref().and_then(|fleet| Some((fleet, fleet.node_of_id(&row.id)?)));
        let has_server_limits = known.is_some_and(|(fleet, node)| {
            fleet.is_under_lists(node) || fleet.policy.limits(fleet, node)
        }) || (row.has_server_limits && broker.policy.check().is_err());
        if has_server_limits != row.has_server_limits {
            broker.update_endpoint(&row.id, |row| row.has_server_limits = has_server_limits)?;
        }

        // A policy's rule on any recipient binds every sender.
        let has_server_rules = broker.policy.exists() || has_server_limits;
        let had_server_rules = broker.with_live_state(&row.id, |live| {
            std::mem::replace(&mut live.has_server_rules, has_server_rules)
        });
        if row.is_present && had_server_rules != has_server_rules {
            link::create_session_file(broker, &row);
        }
    }
    link::report_changed_processes(broker).await
}
