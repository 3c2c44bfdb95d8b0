//! Runs one question, and cleans the answer or the error.
//! Spec: §11 "Shares"

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::commit::SharedCommit;
use crate::process::HarnessLaunch;
use crate::server::has_read;
use crate::{Question, RunnerSettings, ShareError, ShareHarness, claude_code, codex, text};

const ANSWER_BYTES: usize = 30_000;
const ERROR_BYTES: usize = 400;
/// A shorter line of a question could be part of any error message.
const MIN_QUOTE_BYTES: usize = 8;

/// Returns the redacted answer with its commit, in at most 30,000 bytes.
///
/// `files_command` must call [`serve_files`](crate::serve_files) with the one argument that is
/// appended to it. `scratch` is an empty private folder, which the caller deletes. Setting `is_stopped` ends the harness.
pub fn answer(
    settings: &RunnerSettings,
    question: &Question,
    files_command: &[OsString],
    scratch: &Path,
    is_stopped: Arc<AtomicBool>,
) -> Result<String, ShareError> {
    let commit = settings.resolve()?;
    if commit.list_files()?.is_empty() {
        return Err(ShareError::Invalid(format!(
            "The shared paths have no file at {:?}, or your deny rules cover them all.",
            settings.files.git_ref
        )));
    }

    let launch = HarnessLaunch::prepare(settings, scratch, is_stopped)?;
    let (answer, has_read) =
        run_harness(&launch, &commit, question, &question.prompt(), files_command)?;

    let footer = describe_basis(&commit, &settings.files.git_ref, has_read)?;
    Ok(text::shorten(&answer, ANSWER_BYTES - footer.len()) + &footer)
}

/// Returns the model's last message, redacted, and whether it has read a file.
pub(crate) fn run_harness(
    launch: &HarnessLaunch<'_>,
    commit: &SharedCommit,
    question: &Question,
    prompt: &str,
    files_command: &[OsString],
) -> Result<(String, bool), ShareError> {
    let settings = launch.settings;
    let commit_json = serde_json::to_string(commit).map_err(io::Error::from)?;
    let mut server: Vec<_> =
        files_command.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let commit_file = launch.write("commit.json", &commit_json)?;
    server.push(commit_file.clone());

    let outcome = match settings.harness {
        ShareHarness::ClaudeCode => claude_code::ask(launch, &server, prompt),
        ShareHarness::Codex => codex::ask(launch, &server, prompt),
    };
    let answer = outcome.map_err(|error| clean_error(error, settings, question))?;
    if answer.trim().is_empty() {
        return Err(ShareError::Harness("the model's message was empty.".into()));
    }

    Ok((settings.redact(answer.trim()), has_read(&commit_file)))
}

/// Writes the answer's last line, which says what the answer is based on.
pub(crate) fn describe_basis(
    commit: &SharedCommit,
    git_ref: &str,
    has_read: bool,
) -> Result<String, ShareError> {
    let start = if has_read {
        "Answered from"
    } else {
        "No file was read for this answer. The files are at"
    };
    let lag = match commit.repository.count_behind(git_ref, &commit.id) {
        None | Some(0) => String::new(),
        Some(1) => " The branch is 1 commit behind its remote.".to_owned(),
        Some(count) => format!(" The branch is {count} commits behind its remote."),
    };
    Ok(format!("\n\n({start} commit {} of {}.{lag})", text::prefix(&commit.id, 12), commit.date()?))
}

/// Reduces the harness's words to one short line, without credentials or the question.
fn clean_error(error: ShareError, settings: &RunnerSettings, question: &Question) -> ShareError {
    let clean = |words: String| {
        let earlier =
            question.earlier.iter().flat_map(|exchange| [&exchange.question, &exchange.answer]);
        let lines = earlier.chain([&question.text]).flat_map(|text| text.lines());

        let mut words = settings.redact(&words);
        for line in lines.map(str::trim).filter(|line| line.len() >= MIN_QUOTE_BYTES) {
            let json = serde_json::Value::from(line).to_string();
            words = words.replace(line, "[...]").replace(&json[1..json.len() - 1], "[...]");
        }
        text::shorten(words.replace(char::is_control, " ").trim(), ERROR_BYTES)
    };

    match error {
        ShareError::Harness(words) => ShareError::Harness(clean(words)),
        ShareError::ToolsUnconfirmed(words) => ShareError::ToolsUnconfirmed(clean(words)),
        other => other,
    }
}
