//! The facts that a worker's supervising process (its keeper) observed when the worker ended.
//! Spec: §11 "Workers"

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use serde::{Deserialize, Serialize};

use crate::scalars::{List, Str};

/// What a worker did, apart from its output. The worker chose these texts, so they are untrusted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Observed {
    /// Its git worktree.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<Str<1, 4_096>>,
    /// The branch that holds its work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<Str<1, 256>>,
    /// The commits made since the worker started, newest first, as `ID SUBJECT`.
    pub commits: Sample,
    /// The files that changed since the worker started, as `STATUS PATH`.
    pub files: Sample,
    /// The worker's changes that are not on the branch: those in nested repositories, copies of
    /// ignored files, other branches or the stash.
    pub outside: Sample,
    /// Why its work could not be committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Str<1, 600>>,
    /// The tool calls that its harness refused.
    pub refused: Sample,
    /// The permission prompts that its person denied.
    pub denied: Sample,
    /// The permission prompts that got no answer in time.
    pub unanswered: Sample,
    /// The tool calls that failed. Codex lists refused calls here too.
    pub failed: Sample,
    /// The tokens that the model was sent, including cached ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input_tokens: Option<u64>,
    /// The tokens that the model wrote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_tokens: Option<u64>,
    /// The cost in US dollars.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cost_usd: Option<f64>,
}

/// The first items of a list, and its total length.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Sample {
    /// The length of the whole list.
    pub total: u64,
    /// Its first items.
    pub items: List<Str<0, 200>, 0, 50>,
}

impl Sample {
    /// Counts an item, and keeps it as one redacted line if there is room.
    pub fn push(&mut self, item: &str) {
        self.total += 1;
        if self.items.len() < 50 {
            let mut items = std::mem::take(&mut self.items).into_vec();
            items.extend(Str::cut(&one_line(&secrets::redact(item), 199)));
            self.items = List::first(items);
        }
    }
}

impl<T: AsRef<str>> FromIterator<T> for Sample {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut sample = Self::default();
        for item in items {
            sample.push(item.as_ref());
        }
        sample
    }
}

impl Observed {
    /// Describes the facts in lines that are safe for a terminal. `most` limits the number of items
    /// shown from each list.
    #[must_use]
    pub fn describe(&self, most: usize) -> String {
        let mut text = String::new();
        for (label, value) in [
            ("Folder", self.folder.as_deref()),
            ("Branch", self.branch.as_deref()),
            ("Its work could not be committed", self.error.as_deref()),
        ] {
            text.extend(value.map(|value| format!("{label}: {}\n", one_line(value, 4_096))));
        }
        let has_no_changes = self.error.is_none() && self.files.total + self.outside.total == 0;
        if self.folder.is_some() && has_no_changes {
            text.push_str("No changes.\n");
        }
        for (label, sample) in [
            ("Commits", &self.commits),
            ("Changed files", &self.files),
            ("Work that is not on the branch", &self.outside),
            ("Refused tool calls", &self.refused),
            ("Failed tool calls", &self.failed),
            ("Prompts that the person denied", &self.denied),
            ("Prompts that the person did not answer", &self.unanswered),
        ] {
            if sample.total > 0 {
                text.push_str(&format!("{label}: {}\n", sample.total));
            }
            let shown_items = sample.items.get(..most).unwrap_or(&sample.items);
            text.extend(shown_items.iter().map(|item| format!("  {}\n", one_line(item, 200))));
            let omitted_count = sample.total.saturating_sub(shown_items.len() as u64);
            if omitted_count > 0 {
                text.push_str(&format!("  and {omitted_count} more\n"));
            }
        }
        let tokens = self.input_tokens.zip(self.output_tokens);
        text.extend(tokens.map(|(input, output)| format!("Tokens: {input} in, {output} out\n")));
        text.extend(self.cost_usd.map(|cost| format!("Cost: ${cost:.4}\n")));
        text
    }
}
