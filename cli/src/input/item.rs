//! References to mailbox items: a full id, an id suffix, or `last`.
//! Spec: §11

use std::str::FromStr;

use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::ids::{Address, Reference, Ulid};
use messaging_core::task::TaskState;
use messaging_ipc::call;
use messaging_ipc::error::ALREADY_ANSWERED;
use messaging_ipc::methods::consent::ListRequests;
use messaging_ipc::methods::conv::FindLines;
use messaging_ipc::methods::deletion::{FindMessages, FoundMessage};
use messaging_ipc::methods::inbox::{InboxPage, ListItems, ListSent};
use messaging_ipc::methods::task::{ListAll, ListTasks};
use messaging_ipc::scalars::{Count, List, SessionKey, Str};
use messaging_ipc::shapes::{Approval, InboxStage, RequestView, TaskListItem, TaskRole};

use crate::context::DaemonLink;
use crate::error::CliError;
use crate::people::team::membership::fetch_daemon_status;

/// An item reference as it was typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MailboxItemRef(pub(crate) Reference);

/// The maximum number of pages of tasks that are listed.
const PAGES: usize = 20;

impl FromStr for MailboxItemRef {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Reference::parse(messaging_core::input::value(text))
            .map(Self)
            .ok_or("an id, the last four or more characters of one, or last")
    }
}

impl MailboxItemRef {
    /// Resolves the reference to a received or sent message. `unseen` allows `last` to match an
    /// unread message.
    ///
    /// Errors: `not_found`; usage for an ambiguous suffix; `invalid_state` for an unread `last`.
    pub(crate) async fn message(
        &self,
        link: &DaemonLink<'_>,
        key: &SessionKey,
        unseen: bool,
    ) -> Result<Ulid, CliError> {
        match &self.0 {
            Reference::Whole(id) => Ok(*id),
            Reference::Last => {
                let newest = fetch_inbox_page(link, key, 1, None).await?.items.into_iter().next();
                let newest = newest.ok_or_else(|| {
                    CliError::new(Code::NotFound, "there are no messages").with_remedy(
                        "check `messaging request list` for messages that are waiting for your \
                         approval.",
                    )
                })?;
                if newest.stage == InboxStage::Delivered && !unseen {
                    let names = DisplayNames::of(link, &newest.from).await;
                    let message = format!(
                        "a newer message arrived from {}; read it first or give the id",
                        names.format_peer(&newest.from)
                    );
                    return Err(CliError::new(Code::InvalidState, message)
                        .with_remedy("run `messaging read last`."));
                }
                Ok(newest.id)
            }
            Reference::End(end) => {
                let id_suffix = Some(Str::new(end.clone())?);
                let received = fetch_inbox_page(link, key, 200, id_suffix.clone()).await?.items;
                let params = ListSent {
                    key: key.clone(),
                    unanswered: false,
                    limit: Count::clamped(200),
                    id_suffix,
                    before: None,
                };
                let sent = link.call::<call::SentList>(&params).await?.items;
                let ids = (received.iter().map(|item| [Some(item.id), item.task_id]))
                    .chain(sent.iter().map(|item| [Some(item.id), item.task_id]));
                single_id_with_suffix(end, ids.flatten().flatten())
            }
        }
    }

    /// Resolves the reference to a chat message.
    ///
    /// Errors: `not_found`; usage for `last` or an ambiguous suffix.
    pub(crate) async fn chat_message(&self, link: &DaemonLink<'_>) -> Result<Ulid, CliError> {
        match &self.0 {
            Reference::Whole(id) => Ok(*id),
            Reference::Last => Err(CliError::usage(
                "replying to a chat message needs its id",
                "get the id from `messaging chat --ids`.",
            )),
            Reference::End(end) => {
                let lines =
                    link.find_chat_lines(&FindLines::with_id_suffix(Str::new(end.clone())?)).await;
                single_id_with_suffix(end, lines.iter().map(|line| line.id))
            }
        }
    }

    /// Finds the chat message, or any agent's mail or task, that the reference names.
    ///
    /// Errors: `not_found`; usage for `last` or an ambiguous suffix.
    pub(crate) async fn find_any_message(
        &self,
        link: &DaemonLink<'_>,
    ) -> Result<FoundMessage, CliError> {
        const REMEDY: &str =
            "get the id from `messaging chat NAME --ids`, `messaging sent` or `messaging inbox`.";
        let end = match &self.0 {
            Reference::Whole(id) => id.as_str(),
            Reference::End(end) => end.as_str(),
            Reference::Last => {
                return Err(CliError::usage(
                    "`last` does not work here, because it may not be the message that you mean",
                    REMEDY,
                ));
            }
        };

        let params = FindMessages::new(Str::new(end.to_owned())?);
        let found = link.call::<call::MessageFind>(&params).await?.messages;
        let Some(first) = found.first() else {
            return Err(CliError::new(Code::NotFound, format!("no message's id ends in {end}"))
                .with_remedy(REMEDY));
        };
        single_id_with_suffix(end, found.iter().map(|message| message.id)).map(|_| first.clone())
    }

    /// Resolves the reference to a task. `last` is the most recently updated one.
    ///
    /// Errors: `not_found`; usage for an ambiguous suffix.
    pub(crate) async fn resolve_task_id(
        &self,
        link: &DaemonLink<'_>,
        key: &SessionKey,
    ) -> Result<Ulid, CliError> {
        let id_suffix = match &self.0 {
            Reference::Whole(id) => return Ok(*id),
            Reference::Last => {
                let newest = list_mailbox_tasks(link, key, 1).await?.into_iter().next();
                let no_task_error = || CliError::new(Code::NotFound, "there is no task");
                return newest.map(|task| task.id).ok_or_else(no_task_error);
            }
            Reference::End(end) => end,
        };
        let found = match single_id_with_suffix(
            id_suffix,
            list_mailbox_tasks(link, key, 100).await?.iter().map(|task| task.id),
        ) {
            Err(fault) if should_search_all_agents(link, &fault) => single_id_with_suffix(
                id_suffix,
                list_all_agents_tasks(link, &[]).await?.iter().map(|task| task.id),
            ),
            found => found,
        };
        found.map_err(|fault| match fault.code {
            Code::NotFound => {
                CliError::new(Code::NotFound, format!("no task's id ends in {id_suffix}"))
                    .with_remedy(format!(
                        "see `messaging task list`. To take back a question or a message, run \
                         `messaging withdraw {id_suffix}`."
                    ))
            }
            _ => fault,
        })
    }
}

/// A reference to a pending request. `last` is not allowed, because another request may have
/// arrived since the person looked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingRequestRef(Reference);

impl FromStr for PendingRequestRef {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match Reference::parse(text) {
            Some(named) if named != Reference::Last => Ok(Self(named)),
            _ => Err("an id, or the last four or more characters of one"),
        }
    }
}

impl From<Ulid> for PendingRequestRef {
    fn from(id: Ulid) -> Self {
        Self(Reference::Whole(id))
    }
}

impl PendingRequestRef {
    /// Resolves the reference to a request's id.
    ///
    /// Errors: `not_found`; usage for an ambiguous suffix.
    pub(crate) async fn id(&self, link: &DaemonLink<'_>) -> Result<Ulid, CliError> {
        match &self.0 {
            Reference::Whole(id) => Ok(*id),
            _ => Ok(self.find_request(link).await?.id()),
        }
    }

    /// Finds the permission prompt that the reference names, if any.
    ///
    /// Errors: `invalid_state` for a prompt that has ended; usage for an ambiguous suffix.
    pub(crate) async fn find_approval(
        &self,
        link: &DaemonLink<'_>,
    ) -> Result<Option<Approval>, CliError> {
        let approval_list = link.approvals().await;
        let matches_reference = |id: &Ulid| match &self.0 {
            Reference::Whole(whole) => id == whole,
            Reference::End(end) => id.as_str().ends_with(end.as_str()),
            Reference::Last => false,
        };
        let mut matching_approvals: Vec<_> = approval_list
            .approvals
            .into_iter()
            .filter(|approval| matches_reference(&approval.id))
            .collect();
        let has_ended = approval_list.ended.iter().any(matches_reference);
        let is_request =
            (has_ended || !matching_approvals.is_empty()) && self.find_request(link).await.is_ok();
        match matching_approvals.len() + usize::from(is_request) {
            0 if has_ended => {
                let reason = approval_list.reasons.iter().find(|(id, _)| matches_reference(id));
                let reason = reason.map_or(ALREADY_ANSWERED, |(_, reason)| reason).to_owned();
                Err(CliError::new(Code::InvalidState, reason)
                    .with_remedy("check `messaging request list`."))
            }
            0 | 1 => Ok(matching_approvals.pop()),
            _ => {
                Err(CliError::usage("several ids end like that", "give more characters of the id."))
            }
        }
    }

    /// Finds the pending request that the reference names.
    ///
    /// Errors: `not_found`; usage for an ambiguous suffix.
    pub(crate) async fn find_request(
        &self,
        link: &DaemonLink<'_>,
    ) -> Result<RequestView, CliError> {
        self.find_request_among(link, ListRequests::WAITING).await
    }

    /// As [`find_request`](Self::find_request), among these requests.
    pub(crate) async fn find_request_among(
        &self,
        link: &DaemonLink<'_>,
        listed: ListRequests,
    ) -> Result<RequestView, CliError> {
        let waiting_requests = link.call::<call::RequestList>(&listed).await?.requests;
        let ids = || waiting_requests.iter().map(RequestView::id);
        let id = match &self.0 {
            Reference::Whole(id) => ids().find(|waits| waits == id),
            Reference::End(end) => match single_id_with_suffix(end, ids()) {
                Err(fault) if fault.code != Code::NotFound => return Err(fault),
                found => found.ok(),
            },
            Reference::Last => None,
        };
        let matching_request =
            waiting_requests.into_iter().find(|request| Some(request.id()) == id);
        if let Some(request) = matching_request {
            return Ok(request);
        }

        let status = fetch_daemon_status(link).await;
        let remedy = if status.is_ok_and(|status| status.version != env!("CARGO_PKG_VERSION")) {
            "check `messaging request list`. To take back an approval, first run `messaging daemon \
             restart`, because the daemon has another version."
        } else {
            "check `messaging request list`."
        };
        Err(CliError::new(Code::NotFound, "no pending request has that id").with_remedy(remedy))
    }
}

/// Returns the task that a session requested last. Task ids sort by creation time.
///
/// Errors: `not_found`.
pub(crate) async fn last_sent_task(
    link: &DaemonLink<'_>,
    key: &SessionKey,
) -> Result<Ulid, CliError> {
    let sent_tasks = list_mailbox_tasks(link, key, 100)
        .await?
        .into_iter()
        .filter(|task| task.role == TaskRole::Requester);
    let no_task_error = || {
        CliError::new(Code::NotFound, "you have not sent a task")
            .with_remedy("send one with `messaging task send`.")
    };
    sent_tasks.map(|task| task.id).max().ok_or_else(no_task_error)
}

/// Returns the only id with the suffix `end`.
fn single_id_with_suffix(end: &str, ids: impl Iterator<Item = Ulid>) -> Result<Ulid, CliError> {
    let mut matching_ids: Vec<Ulid> = ids.filter(|id| id.as_str().ends_with(end)).collect();
    matching_ids.sort_unstable();
    matching_ids.dedup();
    match matching_ids.as_slice() {
        [id] => Ok(*id),
        [] => Err(CliError::new(Code::NotFound, format!("no id in this mailbox ends in {end}"))
            .with_remedy(
                "take the id from `messaging inbox --all`, `messaging sent` or `messaging task \
                 list`.",
            )),
        _ => Err(CliError::usage(
            format!("several ids end in {end}"),
            "give more characters of the id.",
        )),
    }
}

async fn fetch_inbox_page(
    link: &DaemonLink<'_>,
    key: &SessionKey,
    limit: u64,
    id_suffix: Option<Str<4, 26>>,
) -> Result<InboxPage, CliError> {
    let limit = Count::clamped(limit);
    let list_params = ListItems {
        key: key.clone(),
        unread_only: false,
        limit,
        id_suffix,
        before: None,
        by_writing: false,
    };
    link.call::<call::InboxList>(&list_params).await
}

/// Whether to search all agents' tasks after a task could not be found or canceled in this mailbox.
/// Only the person may search them all.
pub(crate) fn should_search_all_agents(link: &DaemonLink<'_>, fault: &CliError) -> bool {
    matches!(fault.code, Code::NotFound | Code::InvalidState) && !link.caller().is_agent()
}

/// Lists all agents' most recently updated tasks in `states`, or in any state if it is empty.
pub(crate) async fn list_all_agents_tasks(
    link: &DaemonLink<'_>,
    states: &[TaskState],
) -> Result<Vec<TaskListItem>, CliError> {
    let mut tasks = Vec::new();
    let state = List::new(states.to_vec()).ok();
    let mut list_params = ListAll { state, limit: Count::clamped(100), ..ListAll::default() };
    for _ in 0..PAGES {
        let page = link.call::<call::AgentsTasks>(&list_params).await?;
        tasks.extend(page.tasks);
        list_params.cursor = page.next_cursor.and_then(|cursor| Str::new(cursor).ok());
        if list_params.cursor.is_none() {
            break;
        }
    }
    Ok(tasks)
}

/// Lists the mailbox's most recently updated tasks, in up to `PAGES` pages of `limit`. A `limit` of
/// 1 fetches only the first page.
pub(crate) async fn list_mailbox_tasks(
    link: &DaemonLink<'_>,
    key: &SessionKey,
    limit: u64,
) -> Result<Vec<TaskListItem>, CliError> {
    let mut tasks = Vec::new();
    let mut cursor = None;
    for _ in 0..PAGES {
        let list_params = ListTasks {
            key: key.clone(),
            role: None,
            state: None,
            context_id: None,
            peer: None,
            updated_after: None,
            limit: Count::clamped(limit),
            cursor,
        };
        let page = link.call::<call::TaskList>(&list_params).await?;
        tasks.extend(page.tasks);
        cursor = page.next_cursor.and_then(|cursor| Str::new(cursor).ok());
        if cursor.is_none() || limit == 1 {
            break;
        }
    }
    Ok(tasks)
}

/// Whether an agent is the other side of a task. An address without a device matches any.
pub(crate) fn is_task_peer(task: &TaskListItem, agent: &Address) -> bool {
    let peer = task.peer.address.as_ref().and_then(|address| Address::parse(address.as_str()).ok());
    peer.is_some_and(|peer| peer == *agent || Address { label: None, ..peer } == *agent)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

    #[test]
    fn request_id_does_not_accept_the_keyword_last() {
        assert!("last".parse::<PendingRequestRef>().is_err());
        assert_eq!("g5fav".parse(), Ok(PendingRequestRef(Reference::End("G5FAV".into()))));
    }

    #[test]
    fn id_suffix_matching_several_ids_is_a_usage_error() {
        let ids = [ID, "01BRZ3NDEKTSV4RRFFQ69G5FAV", "01BRZ3NDEKTSV4RRFFQ69G5FAW"];
        let ids = || ids.map(|id| Ulid::parse(id).unwrap()).into_iter();
        assert_eq!(
            single_id_with_suffix("5FAW", ids()).map(|id| id.to_string()),
            Ok(ids().last().unwrap().to_string())
        );
        // An id that appears in two lists counts once.
        assert!(single_id_with_suffix("5FAW", ids().chain(ids())).is_ok());
        assert_eq!(
            single_id_with_suffix("5FAV", ids()).unwrap_err().exit,
            crate::exit::CliExitCode::Usage
        );
        assert_eq!(single_id_with_suffix("0000", ids()).unwrap_err().code, Code::NotFound);
    }
}
