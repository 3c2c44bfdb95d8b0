//! Refuses, approves or asks about a tool call, before it runs.
//! Spec: §11 "Activity and approvals"

use messaging_core::random::Random;
use messaging_runtime::ancestry::ProcessAncestry;
use serde_json::{Value, json};

use super::activity::HookPermissionDecision;
use super::{HookHandler, HookPrintFn};
use crate::approval;
use crate::input::is_messaging_tool;
use crate::session_file::LoadedSessionFile;
use crate::table::{Harness, claude_code};

impl HookHandler<'_> {
    /// Prints the first answer that applies to the call. `question` is set if the call reads or writes files.
    pub(super) fn handle_before_tool(
        &self,
        question: Option<&str>,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let hooks = &self.harness.row().hooks;
        if let Some(refusal) =
            self.our_tool_arguments().and_then(approval::malformed_arguments_refusal)
        {
            print(&(hooks.deny)(refusal));
            return;
        }
        if let Some((question, ask)) = (hooks.question_for)(&self.event).zip(hooks.ask) {
            if !print(&ask(question)) {
                print(&(hooks.deny)(
                    "This call needs approval, and the hook cannot ask for it. Tell your person to run `messaging doctor`.",
                ));
            }
            return;
        }

        let Some(session_file) = find() else { return };
        if let Some(refusal) = self.check_collisions(&session_file, rng) {
            print(&(hooks.deny)(&refusal));
        } else if !self.options.allow_files
            && let Some(question) = question
        {
            // This comes last, because a harness ignores the question of a hook that dies after leaving its ticket.
            self.ask_for_approval(question, &session_file, print);
        } else if self.options.allow {
            self.approve_our_tool(&session_file, print);
        }
    }

    /// Prints the person's answer to the harness's own prompt, unless the call would overwrite another agent's work.
    pub(super) fn handle_permission_prompt(
        &self,
        session_file: &LoadedSessionFile,
        can_answer: bool,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let hooks = &self.harness.row().hooks;
        if let Some(tool) = self.event.call.as_ref().and_then(|call| hooks.prompted_tool?(call)) {
            approval::confirm_tickets(session_file, tool);
        }

        let refusal =
            hooks.prompts_first.then(|| self.check_collisions(session_file, rng)).flatten();
        let denial = refusal.map(|message| HookPermissionDecision::Deny { message });
        let own_decision = if self.event.takes_json {
            denial.or_else(|| self.approve_in_plan_mode())
        } else {
            None
        };
        if let Some(decision) = own_decision.or_else(|| self.ask_person(session_file, can_answer)) {
            let output = json!({"hookEventName": self.event.name, "decision": decision});
            print(&json!({"hookSpecificOutput": output}));
        }
    }

    /// Allows reading and answering mail, about which Claude Code's plan mode asks although they are pre-approved.
    ///
    /// Our hook never asks about these calls, so the prompt is not ours. A plan may not give other agents work.
    fn approve_in_plan_mode(&self) -> Option<HookPermissionDecision> {
        let call = self.event.call.as_ref()?;
        if self.harness != Harness::ClaudeCode
            || self.event.permission_mode.as_deref() != Some("plan")
            || self.event.is_subagents
        {
            return None;
        }

        let is_text_member = |name: &String| {
            ["to", "text", "replyTo", "requireReply", "wait"].contains(&name.as_str())
        };
        let is_harmless = match call.tool.strip_prefix("mcp__messaging__messaging_")? {
            "read" | "inbox" => approval::file_access_question(&call.input).is_none(),
            "send" => {
                // With `to`, a reply can go to anybody.
                let is_reply = call.input["replyTo"].is_string() && call.input["to"].is_null();
                call.input.as_object()?.keys().all(is_text_member) && is_reply
            }
            _ => false,
        };
        // These options bring rules and hooks that are in none of the usual files.
        let has_more_settings =
            ProcessAncestry::current()?.host()?.arguments().iter().any(|word| {
                matches!(
                    word.split('=').next(),
                    Some("--settings" | "--plugin-dir" | "--setting-sources")
                )
            });
        let is_allowed = is_harmless
            && !has_more_settings
            && claude_code::settings::is_approved_by_setup(
                &call.tool,
                self.event.cwd.as_ref()?,
                crate::teams::first_home(self.place.home_folder()?),
            );
        is_allowed.then_some(HookPermissionDecision::Allow { input: None })
    }

    /// Removes the ticket of a call that has failed, so that no later call can use it.
    pub(super) fn remove_failed_ticket(&self, session_file: &LoadedSessionFile) -> Option<()> {
        if !self.event.has_failed {
            return None;
        }
        let arguments = self.our_tool_arguments()?;
        approval::remove_ticket(session_file, approval::file_access_question(arguments)?)
    }

    /// Returns the call's arguments, if its name shows both our server and one of our tools.
    pub(super) fn our_tool_arguments(&self) -> Option<&Value> {
        let call = self.event.call.as_ref().filter(|call| is_messaging_tool(&call.tool))?;
        let (server, _) = call.tool.as_str().rsplit_once("messaging_")?;
        (server.is_empty() || server.contains("messaging")).then_some(&call.input)
    }

    /// Makes the harness ask the person for approval. If the harness cannot ask, no ticket is left,
    /// so the server refuses the call.
    fn ask_for_approval(
        &self,
        question: &str,
        session_file: &LoadedSessionFile,
        print: HookPrintFn<'_>,
    ) -> Option<()> {
        let hooks = &self.harness.row().hooks;
        if hooks.ask_needs_window && (hooks.is_headless)(session_file.host()?) {
            return None;
        }
        let build_ask_output = hooks.ask?;
        // Print first: a ticket without a question would let the call through.
        print(&build_ask_output(question)).then_some(())?;
        if hooks.prompted_tool.is_some() {
            let tool = &self.event.call.as_ref()?.tool;
            approval::write_unconfirmed_ticket(session_file, question.to_owned(), tool)
        } else {
            approval::write_ticket(session_file, question.to_owned(), self.event.is_subagents)
        }
    }

    /// Approves the call if it is one of our tools.
    fn approve_our_tool(
        &self,
        session_file: &LoadedSessionFile,
        print: HookPrintFn<'_>,
    ) -> Option<bool> {
        let build_allow_output = self.harness.row().hooks.allow?;
        Some(print(&build_allow_output(self.event.call.as_ref()?, session_file.host()?)?))
    }
}
