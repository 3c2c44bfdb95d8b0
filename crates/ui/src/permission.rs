//! The content of a permission prompt, for the command line, the interface and the phone page.
//! Spec: §11 "Activity and approvals"

use messaging_ipc::latest::Approval;
use serde_json::Value;

use crate::exact::{Alphabet, Exact};
use crate::text::cut;

/// The members that say what a call does. They come first, so that no other can push them away.
const LEADING: [&str; 8] =
    ["command", "patchText", "file_path", "filePath", "filepath", "notebook_path", "path", "url"];
/// The members that hold prose or a file's contents, which must stay readable in any language.
const PROSE: [&str; 15] = [
    "content",
    "description",
    "diff",
    "edits",
    "file_text",
    "newString",
    "newText",
    "new_string",
    "oldString",
    "oldText",
    "old_string",
    "plan",
    "prompt",
    "questions",
    "text",
];
/// The columns of the input that [`reminder`] repeats.
const REMINDER_COLUMNS: usize = 60;

/// A part of a prompt's input.
#[derive(Debug, PartialEq, Eq)]
pub struct Field {
    /// Its name, as one line of ASCII. Only our own words are in parentheses.
    pub label: String,
    /// Its value.
    pub text: Exact,
}

/// Lists a prompt's tool, its folder, and the files that it reaches through links.
#[must_use]
pub fn facts(approval: &Approval) -> Vec<(&'static str, String)> {
    let named = [("Tool", &approval.tool), ("Folder", &approval.folder)];
    let real_paths = approval.real_paths.iter().map(|path| ("Real path", path));
    let all = named.into_iter().chain(real_paths);
    all.map(|(label, text)| (label, Exact::new(text.as_untrusted(), Alphabet::Ascii).word()))
        .collect()
}

/// Splits a prompt's input into fields. The model wrote both their names and their values.
#[must_use]
pub fn fields(approval: &Approval) -> Vec<Field> {
    let field = |label: String, value: &Value, alphabet| match value {
        Value::String(text) => Field { label, text: Exact::new(text, alphabet) },
        _ => Field { label: label + " (JSON)", text: Exact::new(&format!("{value:#}"), alphabet) },
    };
    let members = match &approval.input {
        Value::Object(members) => members,
        Value::Null => {
            let summary = approval.detail.as_untrusted().into();
            return vec![field("(summary)".to_owned(), &summary, Alphabet::Ascii)];
        }
        other => return vec![field("(input)".to_owned(), other, Alphabet::Ascii)],
    };

    let mut members = Vec::from_iter(members);
    members.sort_by_key(|(name, _)| LEADING.iter().take_while(|it| *it != name).count());
    let member = |(name, value): (&String, &Value)| {
        let is_prose = PROSE.contains(&name.as_str());
        let alphabet = if is_prose { Alphabet::Unicode } else { Alphabet::Ascii };
        field(Exact::new(name, Alphabet::Name).word(), value, alphabet)
    };
    members.into_iter().map(member).collect()
}

/// Lists what the person must know before answering.
pub fn caveats(approval: &Approval) -> impl Iterator<Item = &'static str> {
    let is_deny_only = approval.can_deny && !approval.can_allow;
    [
        (approval.unsandboxed, "The command may run outside the agent's sandbox."),
        (!approval.real_paths.is_empty(), "A path leads through a link: check the real path."),
        (!approval.can_deny, "Only the agent's own terminal can answer this prompt."),
        (
            is_deny_only && approval.label.is_none(),
            "The input is too long to show, or was not reported, so it can only be denied.",
        ),
        (
            is_deny_only && approval.label.is_some(),
            "The input has a credential or is too large, and stayed on its device. Here it can only be denied.",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, text)| applies.then_some(text))
}

/// Repeats the start of the input, for the question after an input that does not fit the screen.
#[must_use]
pub fn reminder(approval: &Approval) -> String {
    let first = fields(approval).into_iter().next();
    let start = first.map(|field| field.text.rows(usize::MAX).concat()).unwrap_or_default();
    format!("Read the whole input above. It starts: {}", cut(&start, REMINDER_COLUMNS))
}
