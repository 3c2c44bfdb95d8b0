//! Makes Claude Code ask our server for a form, and names the answers in it.
//! Spec: §11 "Requests in the window"
//!
//! A server cannot open a form unasked. So Claude Code watches a trigger file, which the waiter
//! changes, and a hook for that change calls the unlisted tool [`TOOL`].

use std::io::Write as _;
use std::path::PathBuf;

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::window::FormChoice;
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};
use messaging_runtime::clock;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::{Value, json};

use crate::{folder, session_file};

/// The name of the tool that returns the form.
pub const TOOL: &str = "review";
/// The tool's argument with which a hook says that it waits a day for the form. Older set-ups wait ten minutes.
pub const KEEPS_OPEN: &str = "keepsOpen";
/// The name of the form's only field.
pub const FIELD: &str = "answer";
/// The end of a trigger file's name, and the matcher of its hook.
pub(crate) const TRIGGER_SUFFIX: &str = ".messaging-review";

/// Returns the field's value for a choice. It has the page's secret, so a process that never got the form cannot confirm it.
#[must_use]
pub fn encode_answer(token: Ulid, choice: FormChoice) -> String {
    json!([token, choice]).to_string()
}

/// Returns the name of the text field, which has the page's secret for the same reason.
#[must_use]
pub fn text_field(token: Ulid) -> String {
    format!("{FIELD}_{token}")
}

/// The answer to one page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageAnswer {
    /// The page's secret.
    pub token: Ulid,
    /// What was chosen.
    pub choice: FormChoice,
    /// What was written.
    pub text: Option<AnswerText>,
}

impl PageAnswer {
    /// Reads a form's result, or the hook event about it. Returns `None` after Esc or Decline.
    #[must_use]
    pub fn decode(result: &Value) -> Option<Self> {
        if result["action"] != "accept" {
            return None;
        }
        if let Some(chosen) = result["content"][FIELD].as_str() {
            let (token, choice) = serde_json::from_str(chosen).ok()?;
            return Some(Self { token, choice, text: None });
        }

        let (name, text) = result["content"].as_object()?.iter().next()?;
        let token = Ulid::parse(name.rsplit('_').next()?).ok()?;
        Some(Self {
            token,
            choice: FormChoice::Write,
            text: Some(AnswerText::new(text.as_str()?).ok()?),
        })
    }
}

/// Creates the trigger file of the window that runs this hook, and returns its path.
pub(crate) fn create_trigger(
    place: &Place,
    is_headless: fn(ProcessIdentity) -> bool,
) -> Option<PathBuf> {
    let host = ProcessAncestry::current()?.parent_program().filter(|host| !is_headless(*host))?;
    let path = session_file::form_trigger_path(place, host)?;
    // A person who does not use messaging gets no folder.
    (place.folder().exists() && folder::prepare(path.parent()?)).then_some(())?;
    folder::open(&path, true).map(|_| path)
}

/// Changes a window's trigger file.
pub(crate) fn trigger(place: &Place, host: ProcessIdentity) -> Option<()> {
    let mut file = folder::open(&session_file::form_trigger_path(place, host)?, true)?;
    file.write_all(json!(clock::wall()).to_string().as_bytes()).ok_or_log("bring up the form")
}

/// Whether another process stands between this hook and its harness. The daemon takes an answer only from the window's own child.
pub(crate) fn is_hook_wrapped() -> bool {
    ProcessAncestry::current().is_none_or(|family| {
        family.ancestors.first().map(|(parent, _)| *parent) != family.parent_program()
    })
}
