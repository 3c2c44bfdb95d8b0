//! Tells the daemon which tool an agent runs, and waits for the person's answer to a permission prompt.
//! Spec: §11 "Activity and approvals"

use std::time::{Duration, Instant};

use messaging_client::Socket;
use messaging_client::blocking::Blocking;
use messaging_core::{jcs, json};
use messaging_ipc::call::{ActivityReport, ApprovalAsk};
use messaging_ipc::params::activity::{
    ActivityEvent, AskApproval, Dialog, INPUT_BYTES, MOST_WAIT_SECONDS, ReportActivity,
};
use messaging_ipc::results::activity::Decision;
use messaging_ipc::scalars::{Printable, Str};
use messaging_ipc::shapes::TmuxPane;
use messaging_runtime::{clock, family};
use serde_json::{Value, json};

use super::{CALLS, Hook, Print};
use crate::input::Moment;
use crate::seat::{Found, worker};

/// The longest wait for an answer.
pub(super) const MOST_WAIT: Duration = Duration::from_secs(MOST_WAIT_SECONDS as u64);
/// How long the daemon may delay a tool.
const BEFORE_TOOL: Duration = Duration::from_millis(200);
/// The time between two looks at the harness's own dialog.
const TICK: Duration = Duration::from_millis(100);

impl Hook<'_> {
    /// Reports a tool event on a connection of its own, without registering the session.
    pub(super) fn report_alone(&self, seat: &Found) -> Option<()> {
        let mut daemon =
            Blocking::connect(self.place, Socket::Agent, Instant::now() + BEFORE_TOOL).ok()?;
        self.report(&mut daemon, seat)
    }

    /// Reports the event, if it changes what the agent is doing.
    pub(super) fn report(&self, daemon: &mut Blocking, seat: &Found) -> Option<()> {
        let event = match (&self.event.moment, &self.event.call) {
            _ if self.event.peer.is_some() => return None,
            (Moment::BeforeTool { .. } | Moment::SubagentStart, Some(call)) => {
                ActivityEvent::ToolStart {
                    tool: call.tool.clone(),
                    detail: call.detail()?,
                    digest: call.digest()?,
                }
            }
            (Moment::Tool { .. } | Moment::SubagentEnd, Some(call)) => {
                ActivityEvent::ToolEnd { digest: call.digest()? }
            }
            (Moment::Start { .. } | Moment::Prompt(_), _) => {
                ActivityEvent::Turn { pane: self.pane(seat) }
            }
            (Moment::Stop { .. } | Moment::Interrupt, _) => ActivityEvent::Turn { pane: None },
            _ => return None,
        };
        daemon
            .call::<ActivityReport>(&ReportActivity { key: seat.record.key.clone(), event })
            .ok()
            .map(drop)
    }

    /// Finds the tmux pane of the agent's window.
    fn pane(&self, seat: &Found) -> Option<TmuxPane> {
        let host = seat.host().filter(|_| !seat.record.is_worker)?;
        // A shared server has the variables of the window that started it.
        let variables = match self.harness.row().hooks.shares_server && !host.reads_terminal() {
            false => host.variables(),
            true => {
                match family::window_processes(self.harness.row().command, self.event.cwd.as_ref()?)
                    [..]
                {
                    [window] => window.variables(),
                    _ => return None,
                }
            }
        };
        let value = |name: &str| {
            variables.iter().find(|(it, _)| it == name).map(|(_, value)| value.as_str())
        };
        let socket = value("TMUX")?.rsplitn(3, ',').last()?;
        Some(TmuxPane {
            socket: Str::new(socket).ok()?,
            id: Printable::parse(value("TMUX_PANE")?).ok()?,
        })
    }

    /// Lists a permission prompt, and prints the person's answer. Prints nothing after any failure.
    pub(super) fn ask_person(
        &self,
        seat: &Found,
        can_answer: bool,
        print: Print<'_>,
    ) -> Option<()> {
        let hooks = &self.harness.row().hooks;
        let call = self.event.call.as_ref()?;
        let is_headless = self.is_unattended(seat)
            || self.event.transcript.as_deref().is_some_and(crate::codex::is_headless);
        let never_waits = seat.record.is_worker && std::env::var_os(worker::NO_ASK).is_some();
        let folder = self.event.cwd.as_ref().map(|cwd| cwd.to_string_lossy()).unwrap_or_default();
        let ask = AskApproval {
            key: seat.record.key.clone(),
            tool: call.tool.clone(),
            input: if is_showable(&call.input) { call.input.clone() } else { Value::Null },
            folder: Str::cut(&folder)?,
            deadline: clock::wall().plus(u64::from(MOST_WAIT_SECONDS) * 1_000),
            detail: call.detail(),
            digest: call.digest().filter(|_| self.event.names_call),
            dialog: if is_headless { Dialog::Never } else { hooks.dialog },
            report_only: !can_answer || never_waits,
            unsandboxed: hooks.allows_escape,
        };
        if let Some(shows_dialog) = hooks.shows_dialog.filter(|_| !is_headless) {
            let seat = seat.clone();
            // After a yes in its window the harness leaves the hook running, and the prompt would stay listed.
            std::thread::spawn(move || {
                for awaited in [true, false] {
                    while shows_dialog(&seat) != Some(awaited) {
                        std::thread::sleep(TICK);
                    }
                }
                std::process::exit(0);
            });
        }
        let mut daemon =
            Blocking::connect(self.place, Socket::Agent, Instant::now() + CALLS).ok()?;
        daemon.set_deadline(Instant::now() + MOST_WAIT + CALLS);
        let decision = match daemon.call::<ApprovalAsk>(&ask).ok()? {
            Decision::Allow => json!({"behavior": "allow"}),
            Decision::Deny { reason } => {
                let reason =
                    reason.map(|reason| format!(" Their reason: {reason}")).unwrap_or_default();
                json!({"behavior": "deny", "message": format!("Your person denied this call.{reason}")})
            }
            Decision::None => return None,
        };
        print(&json!({"hookSpecificOutput": {"hookEventName": self.event.name, "decision": decision}})).then_some(())
    }
}

/// Whether an input reaches the person unchanged: it is short, and within the limits of IPC's JSON inside a list.
fn is_showable(input: &Value) -> bool {
    let nested = json!([[[[input]]]]);
    jcs::canonical(&nested).is_ok_and(|text| json::parse(text.as_bytes(), INPUT_BYTES + 8).is_ok())
}
