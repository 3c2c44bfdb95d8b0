//! Finds the saved conversation of Claude Code or Codex that made a change.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Git records who changed a line, but the reason is often only in the conversation with the agent that wrote it. Both
//! harnesses save their conversations, with each edit, in files called *transcripts*. This crate matches those edits
//! against git's history.
//!
//! For example, Ada asks Bob why `price.py:42` rounds down, and Bob runs `messaging answer`. On his computer,
//! `price.py:42` is resolved to a [`CodePlace`], and [`PlaceHistory::read`] lists the changes that made those lines.
//! [`ChangeStory::find`] searches the conversations of a [`TranscriptCatalog`] for the edits of one change, and
//! [`Dialogue::passage`] chooses the paragraphs that explain it. This crate sends nothing: Bob sees the answer, and
//! approves it before Ada gets it.
//!
//! Each search reads the transcripts again, and nothing is indexed or written. An agent can write to a transcript, so
//! this crate never runs a program or uses a setting that a transcript names. `docs/reference/answers.md` has the rules
//! and limits.

#![forbid(unsafe_code)]

mod author;
mod catalog;
mod change;
mod checkouts;
mod code_text;
mod commit;
mod contents;
mod dialogue;
mod diff;
mod edit;
mod error;
mod evidence;
mod handoff;
mod history;
mod identity;
mod place;
mod question;
mod ranking;
mod records;
mod reference;
mod search;
mod story;
#[cfg(test)]
mod tests;
mod words;

pub use author::CommitAuthor;
pub use catalog::{SavedConversation, SettingsFolder, TranscriptCatalog};
pub use change::{ChangedLine, ChangedLines, CodeChange};
pub use commit::CommitSummary;
pub use contents::{uncommitted_patch, without_files};
pub use dialogue::{
    Dialogue, DialogueEntry, EntryKind, PassageSize, PassageWords, write_for_model,
};
pub use error::PlaceError;
pub use evidence::MatchBasis;
pub use handoff::{HANDOFF_HEAD, HandoffDialogue, HandoffStep, TestOutput};
pub use history::{HistoryLimit, PlaceHistory};
pub use identity::GitIdentity;
pub use place::{CodePlace, FilePlace};
pub use question::{CodeQuestion, QuestionSubject};
pub use ranking::RankedChanges;
pub use reference::{CodeReference, LineRange};
pub use story::{ChangeStory, FoundConversation, MissingCause, StoryQuery};
pub use words::SearchWords;
