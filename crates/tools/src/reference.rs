//! Resolves an agent's reference to an item: an id, an id suffix, or the newest item.
//! Spec: §11

use messaging_core::code::Code;
use messaging_core::ids::{Reference, Ulid};
use messaging_core::random::Random;
use messaging_ipc::call::{InboxGet, InboxList, TaskList};
use messaging_ipc::methods::inbox::{GetItem, ListItems};
use messaging_ipc::methods::task::{ListTasks, TaskPage};
use messaging_ipc::scalars::{Count, SessionKey, Str};
use messaging_ipc::shapes::{EntryCursor, InboxItem, InboxStage, TaskRole};

use crate::AgentTools;
use crate::error::ToolError;
use crate::link::AgentLink;

/// The maximum number of pages to search for an id suffix.
const PAGES: usize = 20;

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Resolves a reference to an id. `unseen` is whether the reference `last` may resolve to an
    /// item that the agent has not been shown yet.
    ///
    /// Errors: `not_found`; `invalid_request` for a suffix that matches several ids;
    /// `invalid_state` if `last` is an item that has not been shown and `unseen` is false.
    pub(crate) async fn resolve(
        &self,
        field: &str,
        reference: Reference,
        key: &SessionKey,
        unseen: bool,
    ) -> Result<Ulid, ToolError> {
        match reference {
            Reference::Whole(id) => Ok(id),
            Reference::Last => {
                let newest = self.inbox_page(key, 1, None).await?.0.into_iter().next();
                let newest = newest.ok_or_else(|| {
                    ToolError::new(Code::NotFound, format!("{field}: the inbox is empty"))
                })?;
                if newest.stage == InboxStage::Delivered && !unseen {
                    let from = match &newest.from.address {
                        Some(address) => address.as_str(),
                        None => newest.from.person.as_str(),
                    };
                    let message = format!(
                        "a newer message arrived from {from}, id {}; read it first",
                        newest.id
                    );
                    return Err(ToolError::new(Code::InvalidState, message));
                }
                Ok(newest.id)
            }
            Reference::End(end) => self.resolve_id_suffix(field, &end, key).await,
        }
    }

    /// Resolves a reference to a task in which this session has `role`. Accepts three kinds of id:
    /// the task's own; that of a message belonging to the task (which the harness's hooks show for
    /// a request); or that of the request that this session sent (which `messaging_send` returns as
    /// `id`).
    ///
    /// Errors: those of [`Self::resolve`].
    pub(crate) async fn resolve_task(
        &self,
        field: &str,
        reference: Reference,
        key: &SessionKey,
        role: TaskRole,
    ) -> Result<Ulid, ToolError> {
        let id = self.resolve(field, reference, key, false).await?;
        let params = GetItem { key: key.clone(), id, message: false };
        match self.call_daemon::<InboxGet>(&params).await {
            Ok(entry) => Ok(entry.item.task_id.unwrap_or(id)),
            Err(error) if error.code == Code::NotFound && role == TaskRole::Requester => {
                self.task_of_request(id, key).await
            }
            Err(error) if error.code == Code::NotFound => Ok(id),
            Err(error) => Err(error),
        }
    }

    /// Returns the id of the task that this session requested with envelope `id`, or `id` itself if
    /// there is none.
    async fn task_of_request(&self, id: Ulid, key: &SessionKey) -> Result<Ulid, ToolError> {
        let mut cursor = None;
        for _ in 0..PAGES {
            let page = self.task_page(key, Some(TaskRole::Requester), cursor).await?;
            let matching_task =
                page.tasks.iter().find(|task| task.id == id || task.request_id == id);
            if let Some(task) = matching_task {
                return Ok(task.id);
            }
            cursor = page.next_cursor.and_then(|cursor| Str::new(cursor).ok());
            if cursor.is_none() {
                break;
            }
        }
        Ok(id)
    }

    async fn resolve_id_suffix(
        &self,
        field: &str,
        end: &str,
        key: &SessionKey,
    ) -> Result<Ulid, ToolError> {
        let mut matching_ids: Vec<Ulid> = Vec::new();
        let mut add_if_matching = |id: &Ulid| {
            if id.as_str().ends_with(end) && !matching_ids.contains(id) {
                matching_ids.push(*id);
            }
        };
        for id in &self.state().sent {
            add_if_matching(id);
        }

        let mut before = None;
        for _ in 0..PAGES {
            let (items, more) = self.inbox_page(key, 200, before).await?;
            for item in &items {
                add_if_matching(&item.id);
                if let Some(task_id) = &item.task_id {
                    add_if_matching(task_id);
                }
            }
            before = items.last().map(|item| EntryCursor { at: item.at, id: item.id });
            if !more || before.is_none() {
                break;
            }
        }

        let mut cursor = None;
        for _ in 0..PAGES {
            let page = self.task_page(key, None, cursor).await?;
            for task in &page.tasks {
                add_if_matching(&task.id);
                add_if_matching(&task.request_id);
            }
            cursor = page.next_cursor.and_then(|cursor| Str::new(cursor).ok());
            if cursor.is_none() {
                break;
            }
        }

        match matching_ids.as_slice() {
            [id] => Ok(*id),
            [] => Err(ToolError::new(
                Code::NotFound,
                format!("{field} matches no id in this session"),
            )),
            _ => Err(ToolError::invalid_field(field, "matches several ids; give more characters")),
        }
    }

    /// A page of the session's tasks, most recently updated first.
    async fn task_page(
        &self,
        key: &SessionKey,
        role: Option<TaskRole>,
        cursor: Option<Str<1, 512>>,
    ) -> Result<TaskPage, ToolError> {
        let params = ListTasks {
            key: key.clone(),
            role,
            state: None,
            context_id: None,
            peer: None,
            updated_after: None,
            limit: Count::clamped(100),
            cursor,
        };
        self.call_daemon::<TaskList>(&params).await
    }

    /// A page of the inbox, newest first, and whether more follow.
    async fn inbox_page(
        &self,
        key: &SessionKey,
        limit: u64,
        before: Option<EntryCursor>,
    ) -> Result<(Vec<InboxItem>, bool), ToolError> {
        let params = ListItems {
            key: key.clone(),
            unread_only: false,
            limit: Count::clamped(limit),
            id_suffix: None,
            before,
            by_writing: false,
        };
        let page = self.call_daemon::<InboxList>(&params).await?;
        Ok((page.items, page.more))
    }
}
