//! Lists the keys that apply to the selection. The hint bar and the key handler both read this list.

mod agents;

use std::path::PathBuf;

use messaging_actions::action::{AttachmentSource, MessageDestination, UserAction};
use messaging_actions::content::{ContentRequest, ConversationRef, LoadedContent};
use messaging_actions::fresh_answer::FreshAnswer;
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_actions::spelling;
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::params::consent::Answer;
use messaging_ipc::shapes::{ConvEntry, RequestView, TaskListItem, TaskRole};
use messaging_tau::Address;
use messaging_tau_hub::contact_actions::accept_sentence;
use serde::{Deserialize, Serialize};

use crate::lists::TuiRowSubject;
pub(crate) use agents::TuiEnvironment;

/// The purpose of the text in the input box.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum InputBoxPurpose {
    Write(MessageDestination),
    Search,
    /// A text to find in the changes under review.
    SearchChanges,
    Save(AttachmentSource),
    /// The reason for denying a permission prompt.
    Deny(Ulid),
    /// The answers to the questions of a permission prompt.
    Answers(Ulid),
    /// The prompt of a new worker in a folder.
    Spawn(PathBuf),
    /// The name of a new worker in a folder.
    Name(PathBuf),
    /// A message to a worker that has ended.
    Continue(SessionName),
}

impl InputBoxPurpose {
    /// Whether its unsent text is kept as a draft.
    pub(crate) const fn keeps_draft(&self) -> bool {
        matches!(self, Self::Write(_) | Self::Spawn(_) | Self::Continue(_))
    }
}

/// The effect of a key.
#[derive(Clone, Debug)]
pub(crate) enum KeyAction {
    Run(UserAction),
    /// Asks this question first.
    Confirm(String, UserAction),
    /// Opens the input box with this title.
    Type(String, InputBoxPurpose),
    /// Shows this content in the detail pane.
    Show(ContentRequest),
}

/// A key binding that is currently available.
#[derive(Clone, Debug)]
pub(crate) struct KeyBinding {
    pub(crate) key: char,
    pub(crate) label: &'static str,
    pub(crate) intent: KeyAction,
}

/// Lists the keys for a subject. `message` is the one under the cursor in an open conversation.
pub(crate) fn bindings(
    overview: &DeviceOverview,
    subject: &TuiRowSubject,
    content: Option<&LoadedContent>,
    message: Option<Ulid>,
    around: &TuiEnvironment,
) -> Vec<KeyBinding> {
    match subject {
        TuiRowSubject::Approval(id) => overview
            .approval(*id)
            .map(|approval| agents::approval_bindings(overview, approval, around))
            .unwrap_or_default(),
        TuiRowSubject::Work(task) => {
            overview.worker_awaiting_review(*task).map(agents::review_bindings).unwrap_or_default()
        }
        TuiRowSubject::Alarm(_) => Vec::new(),
        TuiRowSubject::Alert(id) => {
            vec![bind('d', "dismiss", KeyAction::Run(UserAction::Dismiss(id.clone())))]
        }
        TuiRowSubject::Request(id) => overview
            .request(*id)
            .map(|request| request_bindings(overview, request))
            .unwrap_or_default(),
        TuiRowSubject::Tau(address) => tau_request_bindings(address),
        TuiRowSubject::Agent(name) => agents::agent_bindings(overview, name, around),
        TuiRowSubject::Peer(address) => {
            let name = spelling::format_address(overview, address);
            vec![
                write(&name, to_agent(address.as_str(), None, None)),
                agents::give_task_binding(&name, address.as_str()),
            ]
        }
        TuiRowSubject::Task(id) => overview
            .task(*id)
            .map(|item| task_bindings(overview, item, content))
            .unwrap_or_default(),
        TuiRowSubject::Thread(thread, _) => {
            conversation_bindings(overview, thread, content, message)
        }
    }
}

/// The search key.
pub(crate) fn search_binding() -> KeyBinding {
    bind('/', "search", KeyAction::Type("Search messages".to_owned(), InputBoxPurpose::Search))
}

fn request_bindings(overview: &DeviceOverview, request: &RequestView) -> Vec<KeyBinding> {
    let decline = ('d', "decline", Answer::Decline);
    let block = ('b', "block", Answer::Block);
    let keys: &[_] = match request {
        RequestView::Message(held) | RequestView::Task(held) if held.is_stopped() => {
            &[decline, block]
        }
        RequestView::Message(_) | RequestView::Task(_) => {
            &[('o', "let it answer", Answer::Once), ('a', "always", Answer::Always), decline, block]
        }
        RequestView::Contact { .. } => &[('a', "accept", Answer::Accept), decline, block],
        RequestView::Suggestion { .. } => &[decline],
    };
    let preview_action = |answer| KeyAction::Run(UserAction::Preview(request.id(), answer));
    let mut keys: Vec<_> =
        keys.iter().map(|&(key, label, answer)| bind(key, label, preview_action(answer))).collect();

    // Only a request that is shown whole can become the person's instruction.
    if overview.request_texts.contains_key(&request.id()) {
        let instruct_action = KeyAction::Confirm(
            messaging_actions::wording::ACT.to_owned(),
            UserAction::Instruct(request.id()),
        );
        keys.insert(1, bind('O', "let it do this", instruct_action));

        if let Ok(fresh) = FreshAnswer::of(request, &overview.sessions)
            && let Some(provider) = overview.fresh_providers.get(&request.id())
        {
            let action = KeyAction::Confirm(
                fresh.confirmation(provider),
                UserAction::AnswerFresh(request.id(), fresh.confirmation(provider)),
            );
            keys.insert(0, bind('f', "fresh answer", action));
        }
    }
    keys
}

fn tau_request_bindings(address: &Address) -> Vec<KeyBinding> {
    let keys = [
        ('a', "accept", Answer::Accept, accept_sentence(address)),
        (
            'd',
            "decline",
            Answer::Decline,
            format!("Decline the request of {address}. It is not told, and can ask again."),
        ),
        (
            'b',
            "block",
            Answer::Block,
            format!("Block {address}: drop this request and everything that it sends."),
        ),
    ];
    keys.map(|(key, label, answer, question)| {
        bind(key, label, KeyAction::Confirm(question, UserAction::Tau(address.clone(), answer)))
    })
    .into()
}

/// Lists the unfinished tasks that an agent of this device is doing, newest first.
pub(crate) fn open_tasks<'a>(
    overview: &'a DeviceOverview,
    name: &'a SessionName,
) -> impl Iterator<Item = &'a TaskListItem> {
    let device = overview.status.identity.as_ref().map(|identity| identity.device);
    overview.tasks.iter().filter(move |task| {
        let is_executor = match task.role {
            TaskRole::Executor => task.session == *name,
            TaskRole::Requester => {
                Some(task.peer.device) == device && task.peer.agent.as_ref() == Some(name)
            }
        };
        is_executor && !task.status.state.is_terminal()
    })
}

fn task_bindings(
    overview: &DeviceOverview,
    task: &TaskListItem,
    content: Option<&LoadedContent>,
) -> Vec<KeyBinding> {
    let mut keys = Vec::new();
    if !task.status.state.is_terminal() {
        let is_own_request = task.role == TaskRole::Requester && task.session.as_str() == MAILBOX;
        match &task.peer.address {
            Some(address) if is_own_request => {
                let title = format!("Reply to {}", spelling::format_peer(overview, &task.peer));
                let input_purpose =
                    InputBoxPurpose::Write(to_agent(address.as_str(), None, Some(task.id)));
                keys.push(bind('r', "reply", KeyAction::Type(title, input_purpose)));
            }
            _ => keys.extend(write_to_own(overview, &task.session)),
        }
        keys.push(cancel_task_binding(overview, task));
    }
    if matches!(content, Some(LoadedContent::Task(record)) if !record.artifacts.is_empty()) {
        keys.push(save(AttachmentSource::Task(task.id)));
    }
    keys
}

fn conversation_bindings(
    overview: &DeviceOverview,
    thread: &ConversationRef,
    content: Option<&LoadedContent>,
    message: Option<Ulid>,
) -> Vec<KeyBinding> {
    let (session, person, agent) = match thread {
        ConversationRef::Mail { session, person, agent } => (session, person, agent),
        ConversationRef::Room(room) => {
            let name = overview.conversation_title(thread);
            let destination_for = |thread| MessageDestination::Room { room: room.clone(), thread };
            let reply = message.map(|id| reply_binding(&name, destination_for(Some(id))));
            let has_files = |id: &Ulid| matches!(content, Some(LoadedContent::Lines { lines, .. }) if lines.iter().any(|line| line.id == *id && !line.files.is_empty()));
            let save = message.filter(has_files).map(|id| save(AttachmentSource::Line(id)));
            return [write(&name, destination_for(None))]
                .into_iter()
                .chain(reply)
                .chain(save)
                .collect();
        }
    };

    let entries = match content {
        Some(LoadedContent::Mail { entries, .. }) => &entries[..],
        _ => &[],
    };
    let mut entries = entries.iter().map(|(entry, _)| entry);
    let selected = entries.clone().find(|entry| Some(entry.cursor().id) == message);

    let mut keys = Vec::new();
    if session.as_str() == MAILBOX {
        // Use the address from a message, because it names the device and the conversation does
        // not.
        let address = |entry: Option<&ConvEntry>| match entry
            .and_then(|entry| entry.peer().address.as_ref())
        {
            Some(address) => address.to_string(),
            None => format!("{person}/{agent}"),
        };
        let name = overview.agent_name(person, agent);
        let ended_worker = overview.waiting.iter().find(|ended| ended.record.handle() == *agent);
        keys.push(match ended_worker {
            Some(_) if overview.is_me(person) => agents::follow_up_binding(agent.clone()),
            _ => write(&name, to_agent(&address(entries.next_back()), None, None)),
        });
        if let Some(&ConvEntry::Mail { id, .. }) = selected {
            keys.push(reply_binding(&name, to_agent(&address(selected), Some(id), None)));
        } else if let Some((_, question)) =
            overview.questions().iter().find(|(asking, _)| asking == thread)
        {
            let address = question.from.address.as_ref().map_or(address(None), ToString::to_string);
            keys.insert(0, reply_binding(&name, to_agent(&address, Some(question.id), None)));
        }
    } else {
        // The person cannot speak as their agent, but can write to it.
        keys.extend(write_to_own(overview, session));
    }
    keys.extend(selected.map(|entry| match *entry {
        ConvEntry::Mail { id, .. } => save(AttachmentSource::Mail(id)),
        ConvEntry::Task { id, .. } => save(AttachmentSource::Task(id)),
    }));
    keys
}

fn bind(key: char, label: &'static str, intent: KeyAction) -> KeyBinding {
    KeyBinding { key, label, intent }
}

fn to_agent(address: &str, reply_to: Option<Ulid>, task: Option<Ulid>) -> MessageDestination {
    MessageDestination::Agent { address: address.to_owned(), reply_to, task }
}

fn write(name: &str, to: MessageDestination) -> KeyBinding {
    bind('i', "write", KeyAction::Type(format!("To {name}"), InputBoxPurpose::Write(to)))
}

fn write_to_own(overview: &DeviceOverview, name: &SessionName) -> Option<KeyBinding> {
    let address = overview.directory_entry(name)?.address.as_str();
    Some(write(name.as_str(), to_agent(address, None, None)))
}

fn reply_binding(name: &str, to: MessageDestination) -> KeyBinding {
    bind('r', "reply", KeyAction::Type(format!("Reply to {name}"), InputBoxPurpose::Write(to)))
}

fn save(source: AttachmentSource) -> KeyBinding {
    bind(
        's',
        "save",
        KeyAction::Type("Save to this folder".to_owned(), InputBoxPurpose::Save(source)),
    )
}

fn cancel_task_binding(overview: &DeviceOverview, task: &TaskListItem) -> KeyBinding {
    let (from, to) = spelling::task_addresses(overview, task);
    // The title is the requester's text, so it comes last and is short.
    let question =
        format!("Cancel the task that {from} gave to {to}: \"{}\"", task.title.one_line(40));
    bind('c', "cancel task", KeyAction::Confirm(question, UserAction::Cancel(task.id)))
}
