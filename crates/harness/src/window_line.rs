//! Gets a line into an idle window without calling the model.
//! Spec: §11 "Requests in the window"
//!
//! The waiter sends `WINDOW_PROMPT`, and the prompt hook blocks it with the line as its reason.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use messaging_client::Place;
use messaging_client::blocking::Blocking;
use messaging_ipc::call::WindowLines;
use messaging_ipc::methods::window::AgentWindow;
use messaging_runtime::{files, program};

use crate::session_file::LoadedSessionFile;
use crate::settings::{SetupScope, UserSettingsDirs};
use crate::setup::InstalledHarnessSetup;
use crate::table::Harness;
use crate::teams::news::OtherTeams;

/// The line if the daemon has none, or does not answer.
pub(crate) const FALLBACK: &str =
    "Messaging: to see what waits for you, run `messaging status` in a terminal.";

/// Takes the lines that are due. `folder` is where the agent works now.
pub(crate) fn take(
    daemon: Option<&mut Blocking>,
    place: &Place,
    session_file: &LoadedSessionFile,
    folder: Option<&Path>,
) -> Vec<String> {
    let window = AgentWindow::new(session_file.record.key.clone());
    let taken = daemon.and_then(|daemon| daemon.call::<WindowLines>(&window).ok());
    let mut lines = taken.map(|taken| taken.lines).unwrap_or_default();
    lines.extend(
        OtherTeams::of(place).iter().flat_map(|others| others.take_lines(session_file, folder)),
    );
    lines
}

/// The folder and age of a program's file, which tell when another version has replaced it.
#[derive(PartialEq, Eq)]
pub(crate) struct ProgramStamp {
    folder: PathBuf,
    modified_at: SystemTime,
}

impl ProgramStamp {
    pub(crate) fn of_this_process() -> Option<Self> {
        Self::of(&std::env::current_exe().ok()?)
    }

    fn of(program: &Path) -> Option<Self> {
        let path = files::real(program).ok()?;
        Some(Self {
            folder: path.parent()?.to_owned(),
            modified_at: path.metadata().ok()?.modified().ok()?,
        })
    }

    /// Whether the harness's settings still run a prompt hook of this version, so that `WINDOW_PROMPT` would be blocked.
    pub(crate) fn has_prompt_hook(
        &self,
        harness: Harness,
        session_file: &LoadedSessionFile,
    ) -> bool {
        let (Some(cwd), Some(host)) = (session_file.record.cwd.as_deref(), session_file.host())
        else {
            return false;
        };
        // Codex's arguments override its settings, as in `--disable hooks`.
        let overrides_hooks = |word: &String| {
            word.split(['=', '.']).any(|part| part.trim() == "hooks") && !word.ends_with("true")
        };
        if host.arguments().iter().any(overrides_hooks) {
            return false;
        }

        let places = UserSettingsDirs::of_this_process();
        let is_this_version = |name: &str| {
            let path = if name.contains(std::path::is_separator) {
                Some(name.into())
            } else {
                std::env::var_os("PATH").and_then(|path| program::on_path(&path, name))
            };
            path.and_then(|path| Self::of(&path)).is_some_and(|hook| hook.folder == self.folder)
        };
        let runs_hook = |scope: SetupScope| {
            InstalledHarnessSetup::read(harness, &scope, &places).ok().flatten().is_some_and(
                |mut setup| {
                    setup.keep_only_prompt_hook(harness).is_some_and(is_this_version)
                        && setup.hooks_disabled_reason(harness, &scope, &places, cwd).is_none()
                },
            )
        };

        let repository = cwd.ancestors().find(|folder| folder.join(".git").exists());
        let projects =
            [cwd].into_iter().chain(repository).map(|folder| SetupScope::Project(folder.into()));
        Self::of_this_process().as_ref() == Some(self)
            && [SetupScope::User].into_iter().chain(projects).any(runs_hook)
    }
}

#[cfg(test)]
mod tests {
    use crate::input::HookEventKind;
    use crate::note::NUDGE;
    use crate::note::{WINDOW_PROMPT, is_window_prompt};

    #[test]
    fn line_prompt_is_blocked_only_if_it_has_no_other_text() {
        let wrapped = format!(
            "<task-notification>\n<summary>New message</summary>\n</task-notification>\n<system-reminder>\nNew message. {WINDOW_PROMPT}\n\n</system-reminder>"
        );
        for prompt in [WINDOW_PROMPT, &wrapped] {
            assert!(
                is_window_prompt(prompt) && !HookEventKind::Prompt(prompt.into()).is_human_prompt()
            );
            for more in ["What is this?", NUDGE, "<status>completed</status>"] {
                assert!(
                    !is_window_prompt(&format!("{more}\n{prompt}"))
                        && !is_window_prompt(&format!("{prompt}\n{more}"))
                );
            }
        }
    }
}
