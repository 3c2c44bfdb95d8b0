//! Pushes new inbox items to a host. Those that are still unread are wrapped in delimiters that
//! mark them as untrusted, and sent in one notification.
//! Spec: §11 "Clients", "Model-visible text"

use std::collections::BTreeSet;
use std::sync::Arc;

use messaging_core::ids::Ulid;
use messaging_core::json;
use messaging_harness::note::{self, HookNoteLimits};
use messaging_ipc::methods::Method;
use messaging_ipc::methods::inbox::InboxPage;
use messaging_ipc::shapes::{InboxItem, InboxStage};
use messaging_runtime::entropy::SystemRandom;
use messaging_tools::AgentTools;
use messaging_tools::link::AgentLink as _;
use rmcp::model::{CustomNotification, ServerNotification};
use rmcp::service::{Peer, RoleServer};
use serde_json::{Value, json as object};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::link::McpDaemonLink;
use crate::push::{METHOD, McpPushBatch};

/// The maximum number of inbox items to list.
const LOOK: u64 = 200;

/// Pushes items as they arrive, until the `items` channel closes.
pub(crate) async fn push_items(
    tools: Arc<AgentTools<McpDaemonLink, SystemRandom>>,
    mut items: mpsc::Receiver<Ulid>,
    host: Peer<RoleServer>,
) {
    let mut batch = McpPushBatch::default();
    loop {
        let due = batch.due_at();
        let wait = async {
            match due {
                Some(due) => tokio::time::sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            item = items.recv() => match item {
                Some(item) => batch.add(item, Instant::now()),
                None => return,
            },
            () = wait => {
                let Some(items) = batch.take_if_due(Instant::now()) else { continue };
                let Some(content) = notification_text(&tools, &items).await else { continue };
                if host.send_notification(notification(content)).await.is_err() {
                    return;
                }
                batch.record_wake(Instant::now());
            }
        }
    }
}

/// Returns the notification text for the items that are still unseen, and their number.
async fn notification_text(
    tools: &AgentTools<McpDaemonLink, SystemRandom>,
    items: &BTreeSet<Ulid>,
) -> Option<(String, usize)> {
    let session = tools.link().try_register().await?;
    let list_params = object!({ "key": session.key, "unreadOnly": true, "limit": LOOK });
    let page = tools.link().call(Method::InboxList, list_params).await.ok()?;
    let page: InboxPage = json::decode(&page).ok()?;
    let unseen_items: Vec<&InboxItem> =
        page.items.iter().rev().filter(|item| item.stage == InboxStage::Delivered).collect();
    let unseen_count = u64::try_from(unseen_items.len()).ok()?;
    let new_items: Vec<&InboxItem> =
        unseen_items.into_iter().filter(|item| items.contains(&item.id)).collect();
    let own_person = session.person();
    let note = note::write(
        &new_items,
        &[],
        unseen_count,
        own_person.as_ref(),
        HookNoteLimits::default(),
        &mut SystemRandom,
    )?;
    Some((note.text, note.items.len()))
}

fn notification((content, count): (String, usize)) -> ServerNotification {
    let params: Value = object!({ "content": content, "meta": { "count": count.to_string() } });
    ServerNotification::CustomNotification(CustomNotification::new(METHOD, Some(params)))
}
