//! Runs an agent of the Agent Client Protocol (ACP) as a worker.
//! Spec: §11 "Workers"
//!
//! The keeper is the agent's client, and raises the events that a harness's hooks would. Agents
//! disagree on what a prompt during a turn does, so steers wait for the end of the turn.

mod calls;
mod client;
mod connection;

use std::io::{Read, Write};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use messaging_client::Place;
use messaging_harness::approval;
use messaging_harness::hook::direct;
use messaging_harness::input::{Harness, HookEvent, HookEventKind};
use messaging_harness::session_file::{LoadedSessionFile, worker};
use messaging_harness::tool_input::ToolCall;
use messaging_harness::transcript::{WorkerTranscript, lock};
use messaging_runtime::program;
use serde_json::{Value, json};

use client::{AcpClient, AcpClientHost, AcpSessionOptions};
use connection::{AcpAgentStdin, AcpAgentStdout};

/// How long the agent has for each request before the first prompt.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);
/// Ends each later prompt, because its answer replaces the worker's result.
const RESTATE: &str =
    "Go on with your task. Only your last answer is its result, so give the whole result in it.";
const SERVER: &str = "messaging-mcp";

/// What the agent is to do.
pub(super) struct AcpWorkerTask {
    pub(super) place: Place,
    pub(super) session_file: LoadedSessionFile,
    pub(super) prompt: String,
    pub(super) resume: Option<String>,
    /// Whether a permission request waits for the person.
    pub(super) asks: bool,
}

/// A running agent.
#[derive(Clone)]
pub(super) struct RunningAcpAgent {
    input: AcpAgentStdin,
    session: Arc<OnceLock<String>>,
}

impl RunningAcpAgent {
    pub(super) fn new(input: impl Write + Send + 'static) -> Self {
        Self { input: AcpAgentStdin::open(input), session: Arc::default() }
    }

    /// Does the task. The error is a sentence for the task's result.
    pub(super) fn run_task(
        &self,
        task: AcpWorkerTask,
        output: impl Read + Send + 'static,
        transcript: &Mutex<WorkerTranscript>,
    ) -> Result<(), String> {
        let session_options = AcpSessionOptions {
            cwd: task
                .session_file
                .record
                .cwd
                .clone()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
            servers: mcp_server_config(&task).into_iter().collect::<Vec<_>>(),
            resume: task.resume.clone(),
            patience: HANDSHAKE_TIMEOUT,
        };
        let host = AcpKeeperSession {
            task,
            agent: self,
            denials: Vec::new(),
            was_denied: false,
            is_held: false,
        };
        let outcome =
            AcpClient::new(self.input.clone(), AcpAgentStdout::open(output), transcript, host)
                .run(session_options);
        lock(transcript).end_answer();
        outcome.map_err(|why| format!("The agent {}.", why.trim_end_matches('.')))
    }

    /// Cancels the running turn and its waiting prompt, and closes the agent's input.
    pub(super) fn cancel(&self) {
        if let Some(session) = self.session.get() {
            // An agent that does not read is ended by a signal instead.
            let _ = self
                .input
                .send(json!({"method": "session/cancel", "params": {"sessionId": session}}));
            let _ = self.input.answer_permission(&json!({"outcome": "cancelled"}));
        }
        self.close();
    }

    /// Closes the agent's input, which asks it to save its state and exit.
    pub(super) fn close(&self) {
        self.input.close();
    }
}

/// Describes our MCP server, with the variables that it needs, because an agent may pass on no others.
fn mcp_server_config(AcpWorkerTask { place, session_file, .. }: &AcpWorkerTask) -> Option<Value> {
    let sibling_path = std::env::current_exe().ok()?.with_file_name(program::file_name(SERVER));
    let find_on_path = || program::on_path(&std::env::var_os("PATH")?, &program::file_name(SERVER));
    let command = Some(sibling_path).filter(|file| file.is_file()).or_else(find_on_path)?;
    let (variable, folder) = match place.home_folder() {
        Some(home) => ("MESSAGING_HOME", home),
        None => ("MESSAGING_RUN", place.folder()),
    };
    Some(json!({
        "name": "messaging",
        "command": command.to_str()?,
        "args": ["--agent", Harness::Acp.name(), "--compact"],
        "env": [
            {"name": variable, "value": folder.to_str()?},
            {"name": worker::VARIABLE, "value": session_file.record.name},
        ],
    }))
}

/// Acts as the worker's session.
struct AcpKeeperSession<'a> {
    task: AcpWorkerTask,
    agent: &'a RunningAcpAgent,
    /// The reasons for this turn's denials. The protocol has no place for them, so they become the
    /// next prompt.
    denials: Vec<String>,
    /// Whether the person denied a call of this turn.
    was_denied: bool,
    is_held: bool,
}

impl AcpKeeperSession<'_> {
    fn hook_event(&self, kind: HookEventKind) -> HookEvent {
        let event =
            HookEvent::new(self.agent.session.get().map_or("", String::as_str), "Acp", kind);
        HookEvent { cwd: self.task.session_file.record.cwd.clone(), ..event }
    }

    fn run_hook(&self, event: HookEvent) -> Option<Value> {
        direct::handle_event(Harness::Acp, &self.task.place, &self.task.session_file, event)
    }
}

impl AcpClientHost for AcpKeeperSession<'_> {
    fn begin(&mut self, session: &str) -> String {
        let AcpWorkerTask { place, session_file, prompt, .. } = &self.task;
        let session = self.agent.session.get_or_init(|| session.to_owned());
        // The news goes first, because an agent runs a prompt that starts with a slash as a command.
        let news = direct::begin_turn(Harness::Acp, place, session_file, session, prompt);
        format!("{}\n\n{prompt}", news.as_deref().unwrap_or("Your task:"))
    }

    fn report(&mut self, kind: HookEventKind, call: &ToolCall) {
        // Like a subagent's call, this one cannot carry mail.
        self.run_hook(HookEvent {
            call: Some(call.clone()),
            is_subagents: true,
            ..self.hook_event(kind)
        });
    }

    fn may_run(&mut self, call: &ToolCall) -> bool {
        let event = self.hook_event(HookEventKind::Permission { can_answer: self.task.asks });
        let output =
            self.run_hook(HookEvent { call: Some(call.clone()), ..event }).unwrap_or_default();
        let decision = &output["hookSpecificOutput"]["decision"];
        if decision["behavior"] == "allow" {
            let question = approval::file_access_question(&call.input);
            question
                .map(|question| approval::write_ticket(&self.task.session_file, question, false));
            return true;
        }
        self.was_denied |= decision["behavior"] == "deny";
        let reason = decision["message"]
            .as_str()
            .filter(|message| *message != messaging_harness::hook::DENIED);
        let detail = call.detail().map(|detail| detail.as_str().to_owned()).unwrap_or_default();
        let denial_prefix = format!("About your call `{} {detail}`:", call.tool.as_str());
        self.denials.extend(reason.map(|reason| format!("{denial_prefix} {reason}")));
        false
    }

    fn next_prompt(&mut self, answer: &str) -> Option<String> {
        let mut denials = std::mem::take(&mut self.denials);
        // OpenCode ends its turn at a denial, which would leave the task without a result.
        if std::mem::take(&mut self.was_denied) && denials.is_empty() && answer.trim().is_empty() {
            denials.push(messaging_harness::hook::DENIED.to_owned());
        }
        if !denials.is_empty() {
            return Some(format!("{}\n\n{RESTATE}", denials.join("\n")));
        }
        let event = self.hook_event(HookEventKind::Stop { going_on: self.is_held });
        let output = self.run_hook(HookEvent { answer: Some(answer.to_owned()), ..event })?;
        self.is_held = true;
        Some(format!("{}\n\n{RESTATE}", output.get("reason")?.as_str()?))
    }
}
