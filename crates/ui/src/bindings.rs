//! Lists the keys that apply to the selection. The hint bar and the key handler both read this list.

mod agents;

use std::path::PathBuf;

use messaging_actions::action::{AttachmentSource, MessageDestination, UserAction};
use messaging_actions::content::{ContentRequest, ConversationRef, LoadedContent};
use messaging_actions::detail::DetailChoice;
use messaging_actions::exchange::{MessageRole, reply_heading};
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::shapes::ConvEntry;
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
    let detail = subject.describe(overview, content).unwrap_or_default();
    let choices =
        detail.choices.into_iter().filter_map(|choice| bind_choice(choice, &detail.warnings));

    let own_keys = match subject {
        TuiRowSubject::Approval(id) => {
            let local_prompt = overview.approval(*id).filter(|prompt| prompt.label.is_none());
            Vec::from_iter(
                local_prompt
                    .and_then(|prompt| agents::tmux_pane_binding(overview, &prompt.agent, around)),
            )
        }
        TuiRowSubject::Work(task) => {
            overview.worker_awaiting_review(*task).map(agents::review_bindings).unwrap_or_default()
        }
        TuiRowSubject::Alarm(_)
        | TuiRowSubject::Outcome(_)
        | TuiRowSubject::Request(_)
        | TuiRowSubject::Peer(_) => Vec::new(),
        TuiRowSubject::Undelivered(id, _) => {
            vec![bind('d', "dismiss", KeyAction::Run(UserAction::DismissOutcomes(vec![*id])))]
        }
        TuiRowSubject::Alert(id) => {
            vec![bind('d', "dismiss", KeyAction::Run(UserAction::Dismiss(id.clone())))]
        }
        TuiRowSubject::Tau(address) => tau_request_bindings(address),
        TuiRowSubject::Agent(name) => agents::agent_bindings(overview, name, around),
        TuiRowSubject::Task(_) => task_bindings(overview, content),
        TuiRowSubject::Answer(thread, id) => {
            conversation_bindings(overview, thread, content, message.or(Some(*id)))
        }
        TuiRowSubject::Thread(thread, _) => {
            conversation_bindings(overview, thread, content, message)
        }
    };
    choices.chain(own_keys).collect()
}

/// The search key.
pub(crate) fn search_binding() -> KeyBinding {
    bind('/', "search", KeyAction::Type("Search messages".to_owned(), InputBoxPurpose::Search))
}

/// Gives a choice its key. Its question repeats the warnings, which may have scrolled away.
fn bind_choice(choice: DetailChoice, warnings: &[&str]) -> Option<KeyBinding> {
    let DetailChoice { label, action, question, .. } = choice;
    let key = match &action {
        UserAction::Answer(_, Answer::Once)
        | UserAction::Allow(..)
        | UserAction::SendHeld(_)
        | UserAction::AnswerQuestions(..) => 'o',
        UserAction::Answer(_, Answer::Always | Answer::Accept) | UserAction::AllowAlways(_) => 'a',
        UserAction::Answer(_, Answer::Decline)
        | UserAction::Deny(..)
        | UserAction::DiscardHeld(_) => 'd',
        UserAction::Answer(_, Answer::Block) => 'b',
        UserAction::Instruct(_) => 'O',
        UserAction::Draft(..) => 'f',
        UserAction::Copy(..) | UserAction::Cancel(_) => 'c',
        UserAction::Stop(_) => 'x',
        UserAction::Send(MessageDestination::Task(_), _) => 't',
        UserAction::Send(MessageDestination::Agent { task: Some(_), .. }, _) => 'r',
        UserAction::Send(MessageDestination::Answer(_), _) => 'w',
        UserAction::Send(MessageDestination::Held(_), _) => 'e',
        UserAction::Save(source, _) => return Some(KeyBinding { label, ..save(*source) }),
        UserAction::Send(..) => 'i',
        _ => return None,
    };

    let intent = match action {
        UserAction::Answer(id, answer) if question.is_none() => {
            KeyAction::Run(UserAction::Preview(id, answer))
        }
        UserAction::Draft(..) | UserAction::Copy(..) => KeyAction::Run(action),
        UserAction::AnswerQuestions(id, _) => {
            KeyAction::Type(question?, InputBoxPurpose::Answers(id))
        }
        UserAction::Deny(id, ..) => KeyAction::Type(question?, InputBoxPurpose::Deny(id)),
        UserAction::Send(to, _) => KeyAction::Type(question?, InputBoxPurpose::Write(to)),
        _ => KeyAction::Confirm(
            warnings.iter().fold(question?, |text, warning| text + " " + warning),
            action,
        ),
    };
    Some(bind(key, label, intent))
}

fn tau_request_bindings(address: &Address) -> Vec<KeyBinding> {
    let keys = [
        ('a', "accept", Answer::Accept, accept_sentence(address)),
        (
            'd',
            "deny",
            Answer::Decline,
            format!("Deny the request of {address}. It is not told, and can ask again."),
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

fn task_bindings(overview: &DeviceOverview, content: Option<&LoadedContent>) -> Vec<KeyBinding> {
    let Some(LoadedContent::Task(task)) = content else { return Vec::new() };
    let mut keys = Vec::new();
    if !task.status.state.is_terminal() && task.session.as_str() != MAILBOX {
        keys.extend(write_to_own(overview, &task.session));
    }
    if !task.artifacts.is_empty() {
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
            let lines = match content {
                Some(LoadedContent::Lines { lines, .. }) => &lines[..],
                _ => &[],
            };
            let selected = lines.iter().find(|line| Some(line.id) == message);
            let reply = selected.map(|line| {
                let heading = reply_heading(MessageRole::Note, &name, line.text.as_untrusted());
                reply_binding(heading, destination_for(Some(line.id)))
            });
            let with_files = selected.filter(|line| !line.files.is_empty());
            let save = with_files.map(|line| save(AttachmentSource::Line(line.id)));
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
    let selected = entries.iter().find(|shown| Some(shown.entry.cursor().id) == message);

    let mut keys = Vec::new();
    if session.as_str() == MAILBOX {
        let ended_worker = overview.waiting.iter().find(|ended| ended.record.handle() == *agent);
        keys.push(match (ended_worker, overview.implied_answer(thread)) {
            (Some(_), _) if overview.is_me(person) => agents::follow_up_binding(agent.clone()),
            (_, Some(answer)) => KeyBinding {
                key: 'i',
                label: "write",
                ..reply_binding(answer.heading, answer.destination)
            },
            _ => {
                // Use the address from a message, because it names the device and the conversation does not.
                let address = entries.last().and_then(|shown| shown.entry.peer().address.as_ref());
                let address = address.map_or(format!("{person}/{agent}"), ToString::to_string);
                write(&overview.agent_name(person, agent), to_agent(&address))
            }
        });
        if let Some(reply) = selected.and_then(|shown| overview.reply_target(shown)) {
            keys.push(reply_binding(reply.heading, reply.destination));
        } else if let Some(answer) = overview.newest_question(thread) {
            keys.insert(0, reply_binding(answer.heading, answer.destination));
        }
    } else {
        // The person cannot speak as their agent, but can write to it.
        keys.extend(write_to_own(overview, session));
    }
    keys.extend(selected.map(|shown| match shown.entry {
        ConvEntry::Mail { id, .. } => save(AttachmentSource::Mail(id)),
        ConvEntry::Task { id, .. } => save(AttachmentSource::Task(id)),
    }));
    keys
}

fn bind(key: char, label: &'static str, intent: KeyAction) -> KeyBinding {
    KeyBinding { key, label, intent }
}

fn to_agent(address: &str) -> MessageDestination {
    MessageDestination::Agent { address: address.to_owned(), reply_to: None, task: None }
}

fn write(name: &str, to: MessageDestination) -> KeyBinding {
    bind('i', "write", KeyAction::Type(format!("To {name}"), InputBoxPurpose::Write(to)))
}

fn write_to_own(overview: &DeviceOverview, name: &SessionName) -> Option<KeyBinding> {
    let address = overview.directory_entry(name)?.address.as_str();
    Some(write(name.as_str(), to_agent(address)))
}

fn reply_binding(heading: String, to: MessageDestination) -> KeyBinding {
    bind('r', "reply", KeyAction::Type(heading, InputBoxPurpose::Write(to)))
}

fn save(source: AttachmentSource) -> KeyBinding {
    bind(
        's',
        "save",
        KeyAction::Type("Save to this folder".to_owned(), InputBoxPurpose::Save(source)),
    )
}
