//! Reports an agent's tool calls to the daemon, checks them for collisions, and waits for the
//! person's answer to a permission prompt.
//! Spec: §11 "Activity and approvals"

use std::path::Path;
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_core::bounded::List;
use messaging_core::code::Code;
use messaging_core::random::Random;
use messaging_core::{jcs, json};
use messaging_ipc::call::{ActivityReport, ApprovalAsk, CollisionConfirm};
use messaging_ipc::methods::activity::{
    ActivityEvent, AskApproval, ConfirmCollisions, Confirmed, Decision, Dialog, INPUT_BYTES,
    MOST_WAIT_SECONDS, ReportActivity,
};
use messaging_ipc::methods::held::CONFIRM_TOOL;
use messaging_ipc::scalars::{Printable, Str};
use messaging_ipc::shapes::TmuxPane;
use messaging_runtime::{clock, files};
use serde::Serialize;
use serde_json::{Value, json};

use super::session::HookDaemonSession;
use super::{CALLS, DENIED, HookHandler};
use crate::collision::{self, EditCollisionInspector, IntendedFileChange, text};
use crate::hook_state::HookState;
use crate::input::{HookEventKind, is_messaging_tool};
use crate::session_file::{LoadedSessionFile, worker};
use crate::table::claude_code;
use crate::tool_input::ToolCall;

/// The longest wait for an answer.
pub(super) const MOST_WAIT: Duration = Duration::from_secs(MOST_WAIT_SECONDS as u64);
/// How long the daemon may delay a tool.
const BEFORE_TOOL: Duration = Duration::from_millis(200);
/// How long a permission prompt waits for a restarting daemon.
const RESTART: Duration = Duration::from_secs(5);
/// The most lines about collisions in one note.
const MOST_LINES: usize = 5;
/// The interval for polling the harness's own dialog.
const TICK: Duration = Duration::from_millis(100);

const DECIDED_ELSEWHERE: &str = "Your person has dealt with the held message outside this window, so do not send it \
    again. It has left, unless you are told that they changed or discarded it.";
const PLAN_CHANGED: &str = "The plan's file changed after your person was shown it, so it is not approved. Present the plan again.";

/// The answer to a permission prompt, as a harness reads it.
#[derive(Serialize)]
#[serde(tag = "behavior", rename_all = "lowercase")]
pub(super) enum HookPermissionDecision {
    Allow {
        #[serde(rename = "updatedInput", skip_serializing_if = "Option::is_none")]
        input: Option<Value>,
    },
    Deny {
        message: String,
    },
}

impl HookHandler<'_> {
    /// Reports a tool event on a connection of its own, without registering the session.
    pub(super) fn report_activity_only(&self, session_file: &LoadedSessionFile) -> Option<()> {
        let mut daemon = self.connect_briefly()?;
        for event in self.activity_events(session_file) {
            let key = session_file.record.key.clone();
            daemon
                .call::<ActivityReport>(&ReportActivity { key, event, take_collisions: false })
                .ok()?;
        }
        Some(())
    }

    /// Reports the event, and keeps the collisions that the daemon returns for the next note.
    pub(super) fn report_activity(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &mut HookState,
        rng: &mut impl Random,
    ) -> Option<()> {
        for event in self.activity_events(session.session_file) {
            let report = ReportActivity { key: session.key(), event, take_collisions: true };
            let collisions = session.daemon.call::<ActivityReport>(&report).ok()?.collisions;
            shown.collisions.extend(
                collisions
                    .iter()
                    .map(|collision| text::describe_collision(collision, clock::wall(), rng)),
            );
            shown.collisions.truncate(MOST_LINES);
        }
        Some(())
    }

    /// Reports a tool that is about to run, and returns a refusal if it would overwrite another
    /// agent's work. Returns `None` after any failure.
    pub(super) fn check_collisions(
        &self,
        session_file: &LoadedSessionFile,
        rng: &mut impl Random,
    ) -> Option<String> {
        let hooks = &self.harness.row().hooks;
        let call = self.event.call.as_ref()?;
        let intents = self
            .event
            .cwd
            .as_ref()
            .map(|cwd| collision::intended_changes(hooks, call, cwd))
            .unwrap_or_default();
        let key = session_file.record.key.clone();
        let report = ReportActivity {
            key: key.clone(),
            event: self.activity_event(session_file, &intents)?,
            take_collisions: false,
        };
        let mut daemon = self.connect_briefly()?;
        let overlaps = daemon.call::<ActivityReport>(&report).ok()?.overlaps;

        let mut inspector = EditCollisionInspector::start();
        let mut confirmed_collisions = Vec::new();
        let mut ended_edit_ids = Vec::new();
        for intent in &intents {
            let Some(overlap) = overlaps.iter().find(|overlap| overlap.change == intent.change)
            else {
                continue;
            };
            let verdict = inspector.find_real_collisions(intent, &overlap.edits)?;
            let edits = List::new(verdict.met).ok();
            confirmed_collisions
                .extend(edits.map(|edits| Confirmed { change: intent.change.clone(), edits }));
            ended_edit_ids.extend(verdict.ended);
        }
        (!confirmed_collisions.is_empty() || !ended_edit_ids.is_empty()).then_some(())?;

        // The daemon records the warning before the refusal is printed, so that an agent is never
        // refused twice for the same collision.
        daemon.set_deadline(Instant::now() + BEFORE_TOOL);
        let confirm_params = ConfirmCollisions {
            key,
            confirmed: List::first(confirmed_collisions),
            ended: List::first(ended_edit_ids),
        };
        let collisions = daemon.call::<CollisionConfirm>(&confirm_params).ok()?.collisions;
        collisions.first()?;
        Some(text::refusal(&collisions, clock::wall(), rng))
    }

    fn connect_briefly(&self) -> Option<Blocking> {
        super::connect(self.place, Instant::now() + BEFORE_TOOL)
    }

    /// Describes the event. A batch ends the calls that have no hook of their own, and so their permission prompts.
    fn activity_events(&self, session_file: &LoadedSessionFile) -> Vec<ActivityEvent> {
        let hooks = &self.harness.row().hooks;
        let has_own_hook = |tool: &str| hooks.edit_tools.contains(&tool) || is_messaging_tool(tool);
        let calls = self.event.batch.iter().filter(|call| !has_own_hook(&call.tool));
        let ends = calls.filter_map(|call| {
            Some(ActivityEvent::ToolEnd { digest: call.digest()?, edited: List::default() })
        });
        ends.chain(self.activity_event(session_file, &[])).collect()
    }

    /// Describes the event, if it changes what the agent is doing.
    fn activity_event(
        &self,
        session_file: &LoadedSessionFile,
        intents: &[IntendedFileChange],
    ) -> Option<ActivityEvent> {
        Some(match (&self.event.kind, &self.event.call) {
            _ if self.event.peer.is_some() => return None,
            (
                HookEventKind::BeforeTool { .. }
                | HookEventKind::Permission { .. }
                | HookEventKind::SubagentStart,
                Some(call),
            ) => ActivityEvent::ToolStart {
                tool: call.tool.clone(),
                detail: call.detail()?,
                digest: call.digest()?,
                changes: List::first(intents.iter().map(|intent| intent.change.clone()).collect()),
            },
            (HookEventKind::Tool { .. } | HookEventKind::SubagentEnd, Some(call)) => {
                let cwd = if self.event.has_failed { None } else { self.event.cwd.as_ref() };
                let edited_files =
                    cwd.map(|cwd| collision::edited_files(&self.harness.row().hooks, call, cwd));
                ActivityEvent::ToolEnd {
                    digest: call.digest()?,
                    edited: List::first(edited_files.unwrap_or_default()),
                }
            }
            (HookEventKind::Start { .. } | HookEventKind::Prompt(_), _) => {
                ActivityEvent::Turn { pane: self.tmux_pane(session_file) }
            }
            (HookEventKind::Stop { .. } | HookEventKind::Interrupt, _) => {
                ActivityEvent::Turn { pane: None }
            }
            _ => return None,
        })
    }

    /// Finds the tmux pane of the agent's window.
    fn tmux_pane(&self, session_file: &LoadedSessionFile) -> Option<TmuxPane> {
        if session_file.record.is_worker {
            return None;
        }
        let host = session_file.host()?;
        // A shared server inherits the environment of whichever window started it, so read the
        // environment of this agent's window instead.
        let variables = if self.harness.row().hooks.shares_server && !host.reads_terminal() {
            match self.harness.window_processes(self.event.cwd.as_ref()?)[..] {
                [window] => window.variables(),
                _ => return None,
            }
        } else {
            host.variables()
        };
        let find_variable = |name: &str| {
            variables.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
        };
        let socket = find_variable("TMUX")?.rsplitn(3, ',').last()?;
        Some(TmuxPane {
            socket: Str::new(socket).ok()?,
            id: Printable::parse(find_variable("TMUX_PANE")?).ok()?,
        })
    }

    /// Whether the person has no window in which they could answer a prompt, or send one.
    pub(super) fn has_no_window(&self, session_file: &LoadedSessionFile) -> bool {
        let embedding = self.harness.row().hooks.embedding;
        let embedding_app_prompts = !session_file.record.is_worker
            && embedding.is_some_and(|embedding| session_file.host().is_some_and(embedding.asks));
        (self.is_unattended(session_file) && !embedding_app_prompts) || self.is_codex_exec()
    }

    fn approval_request(
        &self,
        session_file: &LoadedSessionFile,
        call: &ToolCall,
    ) -> Option<AskApproval> {
        let folder = self.event.cwd.as_deref().map(files::destination).unwrap_or_default();
        let real_paths = real_paths(call, &folder);
        let is_fully_showable = real_paths.is_some() && is_showable(&call.input);
        let wait_ms = u64::from(self.harness.row().hooks.max_wait_seconds) * 1_000;
        let approval_request = AskApproval {
            key: session_file.record.key.clone(),
            tool: call.tool.clone(),
            input: if is_fully_showable { call.input.clone() } else { Value::Null },
            folder: Str::cut(&folder.to_string_lossy())?,
            deadline: clock::wall().plus(wait_ms),
            detail: call.detail(),
            digest: if self.event.names_call { call.digest() } else { None },
            dialog: if self.has_no_window(session_file) {
                Dialog::Never
            } else {
                self.harness.row().hooks.dialog
            },
            report_only: session_file.record.is_worker
                && std::env::var_os(worker::NO_ASK).is_some(),
            unsandboxed: self.harness.row().hooks.allows_escape,
            real_paths: real_paths.unwrap_or_default(),
        };
        Some(approval_request)
    }

    /// Registers a permission prompt with the daemon, and returns the person's answer. Returns
    /// `None` after any failure.
    pub(super) fn ask_person(
        &self,
        session_file: &LoadedSessionFile,
        can_answer: bool,
    ) -> Option<HookPermissionDecision> {
        let hooks = &self.harness.row().hooks;
        let call = self.event.call.as_ref()?;
        let is_headless = self.has_no_window(session_file);
        if is_headless && !can_answer && !self.event.names_call {
            // Nobody is asked: the harness refuses the call, and reports that itself.
            return None;
        }
        if self.event.is_subagents && call.tool.ends_with(CONFIRM_TOOL) {
            // Claude Code shows a background agent's dialog only after this hook has ended.
            return None;
        }
        let mut approval_request = self.approval_request(session_file, call)?;
        approval_request.report_only |= !can_answer;

        if !is_headless && let Some(shows_dialog) = hooks.shows_dialog {
            let session_file = session_file.clone();
            // If the person approves in the harness's own dialog, the harness leaves this hook
            // running. Exit when the dialog closes, or the daemon would keep listing the prompt.
            std::thread::spawn(move || {
                for awaited in [true, false] {
                    while shows_dialog(&session_file) != Some(awaited) {
                        std::thread::sleep(TICK);
                    }
                }
                std::process::exit(0);
            });
        }
        match self.wait_for_decision(approval_request)? {
            // No hook can accept this dialog, but a denial closes it.
            Decision::Allow { .. } if call.tool.ends_with(CONFIRM_TOOL) => {
                Some(HookPermissionDecision::Deny { message: DECIDED_ELSEWHERE.to_owned() })
            }
            Decision::Allow { .. } if self.event.names_call => {
                Some(HookPermissionDecision::Allow { input: None })
            }
            Decision::Allow { .. } if claude_code::has_plan_changed(call) => {
                Some(HookPermissionDecision::Deny { message: PLAN_CHANGED.to_owned() })
            }
            Decision::Allow { answers } => Some(HookPermissionDecision::Allow {
                input: Some(claude_code::input_with_answers(call, answers)?),
            }),
            Decision::Deny { reason } => {
                let reason =
                    reason.map(|reason| format!(" Their reason: {reason}")).unwrap_or_default();
                Some(HookPermissionDecision::Deny { message: format!("{DENIED}{reason}") })
            }
            Decision::None => None,
        }
    }

    /// Waits for the person's answer, and registers the prompt again if the daemon restarts.
    fn wait_for_decision(&self, ask: AskApproval) -> Option<Decision> {
        let until = Instant::now() + MOST_WAIT + CALLS;
        let mut daemon = super::connect(self.place, Instant::now() + CALLS)?;
        loop {
            daemon.set_deadline(until);
            match daemon.call::<ApprovalAsk>(&ask) {
                Err(error) if error.code() == Code::DaemonUnavailable => {}
                answer => return answer.ok(),
            }
            // If the harness shows no dialog of its own while the hook runs, waiting blocks the
            // agent, so limit the wait.
            let reconnect_deadline = if ask.dialog == Dialog::Meanwhile {
                until
            } else {
                until.min(Instant::now() + RESTART)
            };
            let retry_ticks = std::iter::repeat_with(|| std::thread::sleep(2 * TICK));
            daemon = retry_ticks
                .take_while(|()| Instant::now() < reconnect_deadline)
                .find_map(|()| super::reconnect(self.place, Instant::now() + CALLS))?;
        }
    }
}

/// Lists the files that a call reaches through links, or returns `None` if they do not fit a prompt.
fn real_paths(call: &ToolCall, folder: &Path) -> Option<List<Str<1, 4_096>, 0, 16>> {
    let paths = call.symlink_targets(folder);
    let texts: Option<_> = paths.iter().map(|path| Str::new(path.to_str()?).ok()).collect();
    List::new(texts?).ok()
}

/// Whether a tool's input can be shown to the person unchanged: it is short, and stays within the
/// IPC's JSON limits even when nested in a list.
fn is_showable(input: &Value) -> bool {
    let nested = json!([[[[input]]]]);
    jcs::canonical(&nested).is_ok_and(|text| json::parse(text.as_bytes(), INPUT_BYTES + 8).is_ok())
}
