//! Restrictions for a turn of OpenCode's separate session, which another person's message has started: the tools
//! see only that sender's items, and write only to that sender and to the agent's own person.
//! Spec: §11 "Peer turns"
//!
//! The restrictions are enforced by a wrapper around the tools' link to the daemon, so they apply
//! to every tool and every way of naming an item. A method that is not listed here is refused.

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId, Ulid};
use messaging_core::{jcs, json};
use messaging_ipc::call::{self, Call};
use messaging_ipc::methods::inbox::{
    GetItem, InboxEntry, InboxPage, ItemRead, ListItems, ReadItem,
};
use messaging_ipc::methods::task::{self, Get, ListTasks, OneTask, TaskPage};
use messaging_ipc::methods::{Method, msg};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Conversation, Count, SessionKey, Str, Target};
use messaging_ipc::shapes::{Content, EntryCursor, InboxItem, Part, TaskOrMessage, TaskRole};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::link::{AgentLink, LinkError, ToolSession};

/// The error message for `guarded_turn`.
pub(crate) const GUARDED: &str = "this turn is guarded: it can access only the agents, mail and tasks of the person who started it";
/// The maximum number of pages to search for the person's items.
const PAGES: usize = 100;

/// A link to the daemon that gives access only to one person's items.
pub(crate) struct GuardedAgentLink<'a, L> {
    pub(crate) link: &'a L,
    pub(crate) sender: &'a PersonId,
}

impl<L: AgentLink> AgentLink for GuardedAgentLink<'_, L> {
    async fn session(&self) -> Result<ToolSession, LinkError> {
        self.link.session().await
    }

    fn now(&self) -> u64 {
        self.link.now()
    }

    async fn quiet(&self, until: u64) {
        self.link.quiet(until).await;
    }

    fn may_omit_recipient(&self) -> bool {
        self.link.may_omit_recipient()
    }

    fn is_guarded(&self) -> bool {
        true
    }

    fn can_be_woken(&self) -> bool {
        self.link.can_be_woken()
    }

    fn file(&self, _: &str) -> Result<Vec<u8>, LinkError> {
        Err(LinkError::new(Code::GuardedTurn, "a guarded turn cannot attach files"))
    }

    async fn call(&self, method: Method, params: Value) -> Result<Value, LinkError> {
        match method {
            Method::ContactsList => {
                let mut contacts = self.call_daemon::<call::ContactsList>(&Nothing {}).await?;
                contacts.entries.retain(|entry| entry.person == *self.sender);
                contacts.reach.retain(|reach| reach.person == *self.sender);
                contacts.conversations.clear();
                return encode(&contacts);
            }
            Method::ContactsFind => {
                let mut found_contacts =
                    self.call_daemon::<call::ContactsFind>(&decode(&params)?).await?;
                found_contacts.persons.retain(|one| one.person == *self.sender);
                found_contacts.reach.retain(|reach| reach.person == *self.sender);
                found_contacts.more = false;
                return encode(&found_contacts);
            }
            Method::InboxList => return encode(&self.inbox(decode(&params)?).await?),
            Method::InboxGet => return encode(&self.get_sender_item(&decode(&params)?).await?),
            Method::ItemRead => return encode(&self.read(&decode(&params)?).await?),
            Method::TaskList => return encode(&self.tasks(decode(&params)?).await?),
            Method::TaskGet => return encode(&self.get_sender_task(&decode(&params)?).await?),
            Method::MsgSend => {
                // It asks for no reply, which would reach the open window as an awaited answer.
                let send = msg::Send { metadata: None, ..decode(&params)? };
                if send.kind == Some(TaskOrMessage::Task) {
                    return Err(guarded_error_with("this turn is guarded: it cannot give a task"));
                }
                self.check_recipient(&send).await?;
                check_parts(&send.parts)?;
                self.check_references(&send).await?;
                return self.link.call(method, encode(&send)?).await;
            }
            Method::TaskUpdate => {
                let task::Update { key, task_id, artifact, .. } = decode(&params)?;
                if let Some(artifact) = artifact {
                    check_parts(&artifact.parts)?;
                }
                self.get_sender_task(&Get { key, task_id, role: Some(TaskRole::Executor) }).await?;
            }
            Method::TaskCancel => {
                let task::Cancel { key, task_id, .. } = decode(&params)?;
                self.get_sender_task(&Get { key, task_id, role: Some(TaskRole::Requester) })
                    .await?;
            }
            Method::ConvRead => {
                match decode::<messaging_ipc::methods::conv::Read>(&params)?.conversation {
                    Conversation::Agent { person, .. } => self.check_sender(&person)?,
                    Conversation::Room(_) => return Err(guarded_turn_error()),
                }
            }
            // The last three methods need no check, because the tools call them only with ids that
            // passed a check above.
            Method::DaemonStatus | Method::InboxAck | Method::SentList | Method::OutboxStatus => {}
            _ => return Err(guarded_turn_error()),
        }
        self.link.call(method, params).await
    }
}

impl<L: AgentLink> GuardedAgentLink<'_, L> {
    async fn call_daemon<C: Call>(&self, params: &C::Params) -> Result<C::Result, LinkError> {
        decode(&self.link.call(C::METHOD, encode(params)?).await?)
    }

    fn check_sender(&self, person: &PersonId) -> Result<(), LinkError> {
        if person == self.sender { Ok(()) } else { Err(guarded_turn_error()) }
    }

    async fn check_recipient(&self, send: &msg::Send) -> Result<(), LinkError> {
        let own_person = self.link.session().await?.person();
        let is_own = |person| Some(person) == own_person.as_ref();
        let is_allowed = match &send.to {
            Target::Person(person) => is_own(person) && send.request.is_none(),
            Target::Agent(to) => {
                to.person == *self.sender || (is_own(&to.person) && to.session.as_str() == "cli")
            }
            Target::Channel(_) => false,
        };
        if is_allowed {
            Ok(())
        } else {
            Err(guarded_error_with(
                "this turn is guarded: it can write only to the agents of the person who started it, and to me/cli",
            ))
        }
    }

    async fn check_references(&self, send: &msg::Send) -> Result<(), LinkError> {
        for task_id in
            send.task_id.into_iter().chain(send.on_behalf_of.as_ref().map(|of| of.task_id))
        {
            self.get_sender_task(&Get { key: send.key.clone(), task_id, role: None }).await?;
        }
        match send.reply_to {
            Some(id) => self.check_received(&send.key, id).await,
            None => Ok(()),
        }
    }

    /// Refuses an id that names another person's mail in the inbox.
    async fn check_received(&self, key: &SessionKey, id: Ulid) -> Result<(), LinkError> {
        match self.get_sender_item(&GetItem { key: key.clone(), id, message: false }).await {
            Err(error) if error.code != Code::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    async fn get_sender_item(&self, params: &GetItem) -> Result<InboxEntry, LinkError> {
        let entry = self.call_daemon::<call::InboxGet>(params).await?;
        self.check_sender(&entry.item.from.person).map(|()| entry)
    }

    async fn read(&self, params: &ReadItem) -> Result<ItemRead, LinkError> {
        // Checked first, because `item.read` marks received mail as read.
        self.check_received(&params.key, params.id).await?;
        let item_read = self.call_daemon::<call::ItemRead>(params).await?;
        let involves_sender = match &item_read {
            ItemRead::Received { item, .. } => item.from.person == *self.sender,
            ItemRead::Sent { to, .. } => {
                Address::parse(to).is_ok_and(|to| to.person == *self.sender)
            }
        };
        if involves_sender { Ok(item_read) } else { Err(guarded_turn_error()) }
    }

    async fn get_sender_task(&self, params: &Get) -> Result<OneTask, LinkError> {
        let task_result = self.call_daemon::<call::TaskGet>(params).await?;
        self.check_sender(&task_result.task.peer.person).map(|()| task_result)
    }

    async fn inbox(&self, args: ListItems) -> Result<InboxPage, LinkError> {
        let limit = args.limit.as_usize();
        let unread = ListItems { unread_only: true, before: None, ..args.clone() };
        let unread = self.collect_sender_items(unread, usize::MAX).await?.len();
        let mut items = self.collect_sender_items(args, limit).await?;
        let more = items.len() > limit;
        items.truncate(limit);
        Ok(InboxPage { items, unread: u64::try_from(unread).unwrap_or(u64::MAX), more })
    }

    /// Collects the person's items until there are more than `enough` or the inbox ends.
    async fn collect_sender_items(
        &self,
        mut params: ListItems,
        enough: usize,
    ) -> Result<Vec<InboxItem>, LinkError> {
        params.limit = Count::clamped(u64::MAX);
        let mut items = Vec::new();
        for _ in 0..PAGES {
            let page = self.call_daemon::<call::InboxList>(&params).await?;
            params.before = page.items.last().map(|item| EntryCursor { at: item.at, id: item.id });
            items.extend(page.items.into_iter().filter(|item| item.from.person == *self.sender));
            if !page.more || items.len() > enough {
                break;
            }
        }
        Ok(items)
    }

    /// Returns a page of the person's tasks. The cursor is an index into those tasks, because the
    /// daemon's cursor could reveal another person's task.
    async fn tasks(&self, mut params: ListTasks) -> Result<TaskPage, LinkError> {
        let start = params.cursor.take().map_or(Ok(0), |cursor| cursor.parse::<usize>());
        let start = start.map_err(|_| {
            LinkError::new(Code::InvalidRequest, "cursor: was not returned by this tool")
        })?;
        let limit = std::mem::replace(&mut params.limit, Count::clamped(u64::MAX)).as_usize();
        let mut sender_tasks = Vec::new();
        for _ in 0..PAGES {
            let page = self.call_daemon::<call::TaskList>(&params).await?;
            sender_tasks
                .extend(page.tasks.into_iter().filter(|task| task.peer.person == *self.sender));
            params.cursor = page.next_cursor.and_then(|cursor| Str::new(cursor).ok());
            if params.cursor.is_none() {
                break;
            }
        }
        let end = start.saturating_add(limit);
        Ok(TaskPage {
            total: u64::try_from(sender_tasks.len()).unwrap_or(u64::MAX),
            next_cursor: (end < sender_tasks.len()).then(|| end.to_string()),
            tasks: sender_tasks.into_iter().skip(start).take(limit).collect(),
        })
    }
}

fn check_parts(parts: &[Part]) -> Result<(), LinkError> {
    if parts.iter().all(|part| matches!(part.content(), Some(Content::Text(_)))) {
        Ok(())
    } else {
        Err(guarded_error_with("this turn is guarded: it can send text, but no files or data"))
    }
}

fn guarded_turn_error() -> LinkError {
    guarded_error_with(GUARDED)
}

fn guarded_error_with(why: &'static str) -> LinkError {
    LinkError::new(Code::GuardedTurn, why)
}

fn encode(value: &impl Serialize) -> Result<Value, LinkError> {
    jcs::to_value(value)
        .map_err(|_| LinkError::new(Code::Internal, "the call is not valid JSON for this protocol"))
}

fn decode<T: DeserializeOwned>(value: &Value) -> Result<T, LinkError> {
    json::decode(value)
        .map_err(|_| LinkError::new(Code::Internal, "the daemon's answer could not be read"))
}
