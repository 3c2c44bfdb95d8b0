//! Handles what a hook does for the person and not for the model: lines about requests, and the form.
//! Spec: §11 "Requests in the window"

use std::time::Instant;

use messaging_client::blocking::Blocking;
use messaging_ipc::call::FormConfirm;
use messaging_ipc::methods::window::AnswerForm;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::{Value, json};

use super::{CALLS, HookHandler, HookPrintFn};
use crate::hook_state::LockedHookState;
use crate::input::HookEventKind;
use crate::session_file::LoadedSessionFile;
use crate::table::WakeMethod;
use crate::table::codex;
use crate::{form, window_line};

impl HookHandler<'_> {
    /// Returns the builder of the output that blocks this event, if it is a prompt that only brings a line.
    pub(super) fn line_prompt_blocker(&self) -> Option<fn(&str) -> Value> {
        if self.event.kind.is_line_prompt() { self.harness.row().hooks.block_prompt } else { None }
    }

    /// Blocks such a prompt. No turn begins, so the news stays as it is.
    pub(super) fn show_idle_lines(
        &self,
        block: fn(&str) -> Value,
        session_file: Option<&LoadedSessionFile>,
        print: HookPrintFn<'_>,
    ) -> Option<()> {
        let deadline = Instant::now() + CALLS;
        let mut daemon = super::connect(self.place, deadline);
        let lines =
            session_file.map(|file| window_line::take(daemon.as_mut(), self.place, file, None));
        let text = lines.unwrap_or_default().join("\n");
        print(&block(if text.is_empty() { window_line::FALLBACK } else { &text }));

        let session_file = session_file?;
        if let Some(command) = self.queue_waiter_command(session_file) {
            codex::waiter::start(command, self.place, session_file);
        }
        // Claude Code counts this prompt towards its limit on wakes in a row.
        let mut locked_state = LockedHookState::open_by(&session_file.shown, deadline)?;
        locked_state.shown.wakes = locked_state.shown.wakes.wrapping_add(1);
        locked_state.save().ok_or_log("save the hook's state")
    }

    /// Takes the lines that are due, if the window shows this event's.
    pub(super) fn take_lines(
        &self,
        daemon: Option<&mut Blocking>,
        session_file: &LoadedSessionFile,
    ) -> Vec<String> {
        let row = self.harness.row();
        let is_shown = match (row.wake, &self.event.kind) {
            // Qwen Code drops the lines of every other event.
            (Some(WakeMethod::Server { .. }), kind) => matches!(kind, HookEventKind::Stop { .. }),
            (_, HookEventKind::Prompt(_)) => true,
            // Their waiters show the lines during a turn.
            (Some(WakeMethod::Plugin | WakeMethod::Extension { .. }), _) => false,
            (_, kind) => matches!(
                kind,
                HookEventKind::Tool { .. }
                    | HookEventKind::Batch { .. }
                    | HookEventKind::Stop { .. }
            ),
        };
        match daemon {
            Some(daemon)
                if is_shown
                    && self.event.takes_json
                    && row.hooks.shows_lines
                    && !self.has_no_window(session_file) =>
            {
                daemon.set_deadline(Instant::now() + CALLS / 4);
                window_line::take(Some(daemon), self.place, session_file, self.event.cwd.as_deref())
            }
            _ => Vec::new(),
        }
    }

    /// Runs `handle`, and makes the output name the form's trigger file if the harness is about to forget it.
    pub(super) fn with_form_trigger(
        &self,
        print: HookPrintFn<'_>,
        handle: impl FnOnce(HookPrintFn<'_>),
    ) {
        let is_needed = self.harness.has_form()
            && self.options.waiter.is_some()
            && matches!(
                self.event.kind,
                HookEventKind::Start { .. } | HookEventKind::FolderChanged
            );
        let trigger = is_needed
            .then(|| form::create_trigger(self.place, self.harness.row().hooks.is_headless));
        let Some(path) = trigger.flatten() else { return handle(print) };

        amend_output(print, handle, |output| {
            output["hookSpecificOutput"]["hookEventName"] = self.event.name.into();
            output["hookSpecificOutput"]["watchPaths"] = json!([path.to_string_lossy()]);
        });
    }

    /// Tells the daemon which answer the person gave. After a failure, the request keeps waiting.
    pub(super) fn confirm_form(&self, session_file: &LoadedSessionFile, page: &form::PageAnswer) {
        let mut answer = AnswerForm::new(session_file.record.key.clone(), page.token, page.choice);
        answer.text.clone_from(&page.text);
        if let Some(mut daemon) = super::connect(self.place, Instant::now() + CALLS) {
            let _ = daemon.call::<FormConfirm>(&answer);
        }
    }
}

/// Runs `handle`, and adds lines for the window to the output.
pub(super) fn with_lines(
    lines: &[String],
    print: HookPrintFn<'_>,
    handle: impl FnOnce(HookPrintFn<'_>),
) {
    if lines.is_empty() {
        return handle(print);
    }

    amend_output(print, handle, |output| {
        let earlier = output["systemMessage"].as_str().unwrap_or_default();
        output["systemMessage"] = format!("{earlier}\n{}", lines.join("\n")).trim_start().into();
    });
}

/// Amends the document that `handle` prints, or else an empty one, because a hook can print only once.
fn amend_output(
    print: HookPrintFn<'_>,
    handle: impl FnOnce(HookPrintFn<'_>),
    amend: impl Fn(&mut Value),
) {
    let mut print_amended = |mut output: Value| {
        amend(&mut output);
        print(&output)
    };

    let mut has_printed = false;
    handle(&mut |output| {
        has_printed = true;
        print_amended(output.clone())
    });
    if !has_printed {
        print_amended(json!({}));
    }
}
