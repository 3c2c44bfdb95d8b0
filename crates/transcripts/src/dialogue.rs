//! What a person and their agent said and did in one conversation, in the turns that the model had.
//! Spec: §11 "Answers"

mod builder;
mod lineage;
mod paragraphs;
mod passage;

use std::io::Read;
use std::ops::Range;

use messaging_core::secrets::{self, PasswordSource, redact_passwords};
use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;
use serde::{Deserialize, Serialize};

use self::builder::DialogueBuilder;
pub(crate) use self::lineage::{read_dialogue, read_for_handoff};
pub use self::passage::{PassageSize, PassageWords};
use crate::records::{CopiedHistory, TranscriptEvent, TurnId};

const ENTRY_BYTES: usize = 64 << 10;
const COMMAND_BYTES: usize = 200;
/// Marks where text is left out.
const GAP: &str = "[…]";

/// What an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EntryKind {
    /// The person's words.
    Person,
    /// A text that the person pasted.
    Pasted,
    /// A command that the person ran, such as `!make`.
    PersonsCommand,
    /// The agent's words.
    Agent,
    /// The agent's question in a dialog.
    Question,
    /// The agent's plan.
    Plan,
    /// The name of a file that the agent edited.
    Edit,
    /// The first line of the agent's command, with its exit status.
    Command,
}

/// One step of a dialogue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DialogueEntry {
    /// When it happened.
    pub at: Ms,
    /// What it is.
    pub kind: EntryKind,
    /// Untrusted text.
    pub text: String,
    /// Whether it is an edit or a command that made the change.
    pub made_change: bool,
    turn: TurnId,
}

/// The part of a conversation around its edits.
#[derive(Clone, Debug, Default)]
pub struct Dialogue {
    entries: Vec<DialogueEntry>,
    /// The index of the edit that matters most.
    main_edit: Option<usize>,
    /// Whether a limit has left something out.
    pub is_cut: bool,
    has_untyped_task: bool,
}

impl EntryKind {
    /// Returns the name that JSON output has for it.
    #[must_use]
    pub const fn speaker(self) -> &'static str {
        match self {
            Self::Person | Self::Pasted | Self::PersonsCommand => "person",
            Self::Agent | Self::Question | Self::Plan => "agent",
            Self::Edit => "edit",
            Self::Command => "command",
        }
    }

    pub(crate) const fn label(self, person: &str) -> &str {
        match self {
            Self::Person | Self::PersonsCommand => person,
            Self::Pasted => "Pasted",
            Self::Agent | Self::Question | Self::Plan => "Agent",
            Self::Edit => "Edited",
            Self::Command => "Ran",
        }
    }

    pub(crate) const fn is_work(self) -> bool {
        matches!(self, Self::Edit | Self::Command)
    }
}

impl DialogueEntry {
    /// A subagent's words are dropped, because its prompt is not the person's and its answer is a tool's result.
    pub(crate) fn of(at: Ms, event: TranscriptEvent, is_subagent: bool) -> Option<Self> {
        let first_line = |text: &str| {
            let line = redact_passwords(text.trim().lines().next()?, PasswordSource::Command);
            Some(shorten(&line, COMMAND_BYTES))
        };
        let (kind, text) = match event {
            TranscriptEvent::Edit(edit) => (EntryKind::Edit, edit.path),
            TranscriptEvent::Command(run) => {
                let status =
                    run.exit_status.map_or("unknown".to_owned(), |status| status.to_string());
                (EntryKind::Command, format!("{} (exit status {status})", first_line(&run.text)?))
            }
            TranscriptEvent::WhyCall
            | TranscriptEvent::UntypedTask
            | TranscriptEvent::Handoff(_) => return None,
            _ if is_subagent => return None,
            TranscriptEvent::Person(text) => (EntryKind::Person, text),
            TranscriptEvent::Pasted(text) => (EntryKind::Pasted, text),
            TranscriptEvent::PersonsCommand(text) => {
                (EntryKind::PersonsCommand, first_line(&text)?)
            }
            TranscriptEvent::Agent(text) => (EntryKind::Agent, text),
            TranscriptEvent::Question(text) => (EntryKind::Question, text),
            TranscriptEvent::Plan(text) => (EntryKind::Plan, text),
            TranscriptEvent::AcceptedPlan(plan) => (EntryKind::Plan, plan.text),
        };
        let text = shorten(text.trim(), ENTRY_BYTES);
        (!text.is_empty()).then_some(Self { at, kind, text, made_change: false, turn: 0 })
    }
}

impl Dialogue {
    /// Reads one transcript by itself.
    #[must_use]
    pub fn of_transcript(harness: ShareHarness, input: impl Read) -> Self {
        let mut builder = DialogueBuilder::around(Vec::new());
        builder.read(harness, input, CopiedHistory::None);
        builder.finish()
    }

    /// Whether it is a worker's, with a task that the person did not type.
    #[must_use]
    pub const fn has_untyped_task(&self) -> bool {
        self.has_untyped_task
    }

    /// Returns the time of its edit, or else of its end.
    pub(crate) fn time(&self) -> Option<Ms> {
        self.entries.get(self.main_index()).map(|entry| entry.at)
    }

    fn main_index(&self) -> usize {
        self.main_edit.unwrap_or(self.entries.len().saturating_sub(1))
    }

    /// Returns the indices of the entries in the same turn as this one.
    fn turn_of(&self, index: usize) -> Range<usize> {
        let turn = self.entries[index].turn;
        let is_other = |index: &usize| self.entries[*index].turn != turn;
        let start = (0..index).rfind(is_other).map_or(0, |before| before + 1);
        start..(index..self.entries.len()).find(is_other).unwrap_or(self.entries.len())
    }

    /// Returns only the turn of its edit.
    pub(crate) fn edit_turn(&self) -> Self {
        let Some(index) = self.main_edit else { return Self::default() };
        let turn = self.turn_of(index);
        Self {
            main_edit: Some(index - turn.start),
            entries: self.entries[turn].to_vec(),
            is_cut: true,
            has_untyped_task: self.has_untyped_task,
        }
    }

    /// Returns every entry as it was written, with any secrets.
    pub(crate) fn raw_entries(&self) -> &[DialogueEntry] {
        &self.entries
    }

    pub(crate) fn has_turn(&self, turn: TurnId) -> bool {
        self.entries.iter().rev().any(|entry| entry.turn == turn)
    }

    /// Returns every entry as plain text, without secrets.
    pub fn entries(&self) -> impl Iterator<Item = DialogueEntry> {
        self.entries
            .iter()
            .map(|entry| DialogueEntry { text: paragraphs::to_plain_text(entry), ..*entry })
    }

    /// Writes all of it for a model, without secrets.
    #[must_use]
    pub fn to_text(&self, person: &str) -> String {
        let note = if self.is_cut { "[Parts of this conversation are left out.]\n" } else { "" };
        note.to_owned() + &write_for_model(&self.entries, person)
    }
}

/// Writes entries for a model, without secrets.
#[must_use]
pub fn write_for_model(entries: &[DialogueEntry], person: &str) -> String {
    let mut text = String::new();
    for entry in entries {
        let label = if entry.made_change { "MADE THE CHANGE" } else { entry.kind.label(person) };
        write_line_for_model(&mut text, label, &secrets::redact_with_addresses(&entry.text));
    }
    text
}

/// Appends words after their label. Further lines are indented, so that none can pass for another speaker's.
pub(crate) fn write_line_for_model(text: &mut String, label: &str, words: &str) {
    *text += &format!("{label}: {}\n", words.replace('\n', "\n  "));
}

fn shorten(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    // Half of a key would no longer be recognised.
    let text =
        secrets::redact_with_addresses(&text[..text.floor_char_boundary(bytes + ENTRY_BYTES)]);
    format!("{} {GAP}", &text[..text.floor_char_boundary(bytes)])
}
