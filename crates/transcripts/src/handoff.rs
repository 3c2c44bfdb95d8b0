//! The part of a conversation that travels with a handoff.
//! Spec: §11 "Handoffs"
//!
//! It has what was said, and the names of the edits and commands. Of the tools' results it has only the end of the last
//! test or build, because the others may hold anything that the agent has read.

pub(crate) mod collector;

use std::collections::BTreeSet;
use std::path::Path;

use messaging_core::secrets::{PasswordSource, redact_passwords};
use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;
use messaging_runtime::files;
use messaging_worktree::repository::Repository;
use serde::{Deserialize, Serialize};

use self::collector::HandoffCollector;
use crate::checkouts::absolute;
use crate::dialogue::{self, EntryKind, write_line_for_model};
use crate::{SavedConversation, TranscriptCatalog};

/// How the text starts with which `continue` begins a conversation. A later handoff finds it by that.
pub const HANDOFF_HEAD: &str = "[messaging: handoff]";

/// The limit for all texts together. It leaves most of a model's context free.
const DIALOGUE_BYTES: usize = 150_000;
/// How much of that an earlier handoff may take.
const EARLIER_BYTES: usize = 60_000;

/// A conversation without secrets, and with paths relative to its checkout. A received one is untrusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HandoffDialogue {
    /// The harness in which it was held.
    pub harness: ShareHarness,
    /// The handoff with which it began.
    pub earlier: Option<String>,
    /// What was said and done, in order.
    pub steps: Vec<HandoffStep>,
    /// Whether steps after the first are left out.
    pub is_cut: bool,
    /// The last test or build.
    pub last_test: Option<TestOutput>,
}

/// One thing that the person or the agent said or did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoffStep {
    /// What it is.
    pub kind: EntryKind,
    /// Its words, file or command.
    pub text: String,
}

/// The end of what a test or a build has printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestOutput {
    /// The first line of its command.
    pub command: String,
    /// Its last lines.
    pub output: String,
}

impl TranscriptCatalog {
    /// Lists the conversations that began in the checkout at `root`, starting with the one that was used last.
    #[must_use]
    pub fn in_checkout(&self, root: &Path) -> Vec<(&SavedConversation, Ms)> {
        let is_inside = |saved: &&SavedConversation| {
            let folder = files::destination(&saved.folder);
            saved.own_files().next().is_some()
                && folder.is_dir()
                && Repository::root_of(&folder) == Some(root)
        };
        let inside = self.conversations.iter().filter(is_inside);
        let mut found: Vec<_> = inside.map(|saved| (saved, saved.last_used_at())).collect();
        found.sort_by_key(|(_, used_at)| std::cmp::Reverse(*used_at));
        found
    }

    /// Finds a conversation by the harness's id.
    #[must_use]
    pub fn by_id(&self, id: &str) -> Option<&SavedConversation> {
        self.conversations.iter().find(|saved| saved.id.eq_ignore_ascii_case(id))
    }
}

impl HandoffDialogue {
    /// Reads a conversation about the checkout at `root`. Returns `None` if nothing was said in it.
    #[must_use]
    pub fn read(
        catalog: &TranscriptCatalog,
        saved: &SavedConversation,
        root: &Path,
    ) -> Option<Self> {
        let (dialogue, collected) = dialogue::read_for_handoff(catalog, saved, root);
        let HandoffCollector { earlier, tests, .. } = collected;
        let clean = |text: &str| {
            // An agent quotes its commands, and a build echoes them.
            redact_passwords(&collector::with_relative_paths(text, root), PasswordSource::Text)
        };

        let earlier = earlier.map(|text| {
            let start = text.ceil_char_boundary(text.len().saturating_sub(EARLIER_BYTES));
            clean(&format!("{}{}", if start > 0 { "[…]" } else { "" }, &text[start..]))
        });
        let mut entries = dialogue.raw_entries().to_vec();
        entries.dedup_by(|next, last| next.kind == last.kind && next.text == last.text);

        // The first request says what all the work is for. After it, the newest steps matter most.
        let first = entries.iter().position(|entry| entry.kind == EntryKind::Person);
        let first_bytes = first.map_or(0, |index| entries[index].text.len());
        let mut bytes = first_bytes + earlier.as_ref().map_or(0, String::len);
        let start = entries.iter().rposition(|entry| {
            bytes += entry.text.len() + 10;
            bytes > DIALOGUE_BYTES
        });
        let start = start.map_or(0, |index| index + 1);
        let kept = first.filter(|index| *index < start).into_iter().chain(start..entries.len());
        let steps: Vec<_> = kept
            .map(|index| {
                let entry = &entries[index];
                let text = match entry.kind {
                    EntryKind::Edit => {
                        clean(&absolute(&saved.folder, &entry.text).to_string_lossy())
                    }
                    _ => clean(&entry.text),
                };
                HandoffStep { kind: entry.kind, text }
            })
            .collect();

        let last_test = tests.into_iter().rfind(|(turn, _)| dialogue.has_turn(*turn));
        let last_test = last_test.map(|(_, test)| TestOutput {
            command: clean(&test.command),
            output: clean(&collector::last_lines(&test.output)),
        });
        (earlier.is_some() || !steps.is_empty()).then_some(Self {
            harness: saved.settings.harness,
            earlier,
            steps,
            is_cut: dialogue.is_cut || start > 0,
            last_test,
        })
    }

    /// Lists all its texts.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        let test = self.last_test.iter().flat_map(|test| [&test.command, &test.output]);
        let steps = self.steps.iter().map(|step| &step.text);
        self.earlier.iter().chain(steps).chain(test).map(String::as_str)
    }

    /// Lists the texts of one kind.
    pub fn texts_of(&self, kind: EntryKind) -> impl DoubleEndedIterator<Item = &str> {
        self.steps.iter().filter(move |step| step.kind == kind).map(|step| step.text.as_str())
    }

    /// Lists the edited files that are in the checkout.
    #[must_use]
    pub fn edited_files(&self) -> Vec<String> {
        let is_inside = |name: &&str| Path::new(name).is_relative() && !name.starts_with('~');
        let names: BTreeSet<_> = self.texts_of(EntryKind::Edit).filter(is_inside).collect();
        names.into_iter().map(str::to_owned).collect()
    }

    /// Writes all of it. `person` labels the sender's own words.
    #[must_use]
    pub fn to_text(&self, person: &str) -> String {
        let mut text = String::new();
        if let Some(earlier) = &self.earlier {
            write_line_for_model(&mut text, "It began with this earlier handoff", earlier);
        }
        for (index, step) in self.steps.iter().enumerate() {
            write_line_for_model(&mut text, step.kind.label(person), &step.text);
            if index == 0 && self.is_cut {
                text += "[Older steps are left out here.]\n";
            }
        }
        if let Some(TestOutput { command, output }) = &self.last_test {
            let label = "The end of the last test or build";
            write_line_for_model(&mut text, label, &format!("{command}\n{output}"));
        }
        text
    }
}
