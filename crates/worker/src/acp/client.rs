//! The client's side of the Agent Client Protocol, version 1.
//! Spec: §11 "Workers"
//!
//! It offers no file or terminal capability, and leaves every decision to its [`AcpClientHost`].

use std::sync::Mutex;
use std::time::{Duration, Instant};

use messaging_harness::input::HookEventKind;
use messaging_harness::tool_input::{ToolCall, ToolInput};
use messaging_harness::transcript::{ToolCallOutcome, WorkerTranscript, lock};
use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::calls::{AcpToolCallUpdate, OpenAcpToolCalls};
use super::connection::{
    AcpAgentStdin, AcpAgentStdout, AcpError, AcpMessage, AcpRpcError, excerpt,
};

const VERSION: u64 = 1;
/// How many requests for unknown methods get an error, before the agent counts as broken.
const UNKNOWN_REQUESTS: usize = 100;
/// The error code with which an agent demands a sign-in.
const AUTH_REQUIRED: i64 = -32_000;
const METHOD_NOT_FOUND: i64 = -32_601;

/// What the client asks of the worker's session.
pub(super) trait AcpClientHost {
    /// Reports that the conversation has begun, and returns its first prompt.
    fn begin(&mut self, session: &str) -> String;
    /// Reports that a call begins or ends.
    fn report(&mut self, kind: HookEventKind, call: &ToolCall);
    /// Asks the person whether a call may run.
    fn may_run(&mut self, call: &ToolCall) -> bool;
    /// Returns the next prompt at the end of a turn, or `None` if the work is done.
    fn next_prompt(&mut self, answer: &str) -> Option<String>;
}

/// How a conversation is opened.
pub(super) struct AcpSessionOptions {
    pub(super) cwd: String,
    /// The MCP servers, as the protocol lists them.
    pub(super) servers: Vec<Value>,
    pub(super) resume: Option<String>,
    /// How long each request before the first prompt may take.
    pub(super) patience: Duration,
}

/// One conversation with an agent.
pub(super) struct AcpClient<'a, H> {
    input: AcpAgentStdin,
    output: AcpAgentStdout,
    transcript: &'a Mutex<WorkerTranscript>,
    host: H,
    calls: OpenAcpToolCalls,
    last_id: u64,
    unknown_requests: usize,
    /// False before the first prompt, when updates only replay a resumed conversation.
    is_prompted: bool,
    /// The agent's name, in lower case.
    agent: String,
    last: LastAcpTurnEvent,
}

/// The last thing that happened in a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LastAcpTurnEvent {
    /// The model was sent a prompt or a tool's result.
    Request,
    Refusal,
    Text,
    /// A piece of text that starts like an error message.
    Error,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcpInitializeResult {
    protocol_version: u64,
    #[serde(default)]
    agent_capabilities: AcpAgentCapabilities,
    #[serde(default)]
    agent_info: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AcpAgentCapabilities {
    load_session: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcpNewSessionResult {
    session_id: Str<0, 4_096>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcpPromptResult {
    stop_reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcpPermissionRequest {
    tool_call: AcpToolCallUpdate,
    options: Vec<AcpPermissionOption>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcpPermissionOption {
    option_id: Str<0, 1_024>,
    kind: String,
}

impl<'a, H: AcpClientHost> AcpClient<'a, H> {
    pub(super) fn new(
        input: AcpAgentStdin,
        output: AcpAgentStdout,
        transcript: &'a Mutex<WorkerTranscript>,
        host: H,
    ) -> Self {
        let calls = OpenAcpToolCalls::default();
        Self {
            input,
            output,
            transcript,
            host,
            calls,
            last_id: 0,
            unknown_requests: 0,
            is_prompted: false,
            agent: String::new(),
            last: LastAcpTurnEvent::Request,
        }
    }

    /// Runs turns until the host has no further prompt.
    pub(super) fn run(mut self, opening: AcpSessionOptions) -> Result<(), AcpError> {
        let session = self.open(opening)?;
        let mut prompt = Some(self.host.begin(&session));
        self.is_prompted = true;
        while let Some(text) = prompt {
            lock(self.transcript).set_answer("");
            self.last = LastAcpTurnEvent::Request;
            let refused_before = self.calls.refused.clone();
            let params = json!({"sessionId": session, "prompt": [{"type": "text", "text": text}]});
            let AcpPromptResult { stop_reason } = self.call("session/prompt", params, None)?;
            // OpenCode 2 calls a turn cancelled when it ends at a refused call.
            let has_refused = self.calls.refused != refused_before;
            if stop_reason != "end_turn" && !(stop_reason == "cancelled" && has_refused) {
                return Err(format!("ended its turn with \"{}\"", excerpt(&stop_reason)));
            }
            let answer = lock(self.transcript).end_answer();
            self.check_model()?;
            prompt = self.host.next_prompt(&answer);
        }
        Ok(())
    }

    /// Fails if the turn's model call failed, which some agents report as a normal end.
    fn check_model(&self) -> Result<(), AcpError> {
        match self.last {
            LastAcpTurnEvent::Request => {
                Err("ended its turn without an answer, so its model may have failed".to_owned())
            }
            // From another agent, such a text can be a real answer.
            LastAcpTurnEvent::Error if self.agent.contains("copilot") => {
                Err("ended its turn with an error".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Creates or loads the conversation, and returns its id.
    fn open(
        &mut self,
        AcpSessionOptions { cwd, servers, resume, patience }: AcpSessionOptions,
    ) -> Result<String, AcpError> {
        let initialize_params = json!({
            "protocolVersion": VERSION,
            "clientCapabilities": {},
            "clientInfo": {"name": "messaging", "version": env!("CARGO_PKG_VERSION")},
        });
        let agent: AcpInitializeResult =
            self.call("initialize", initialize_params, Some(patience))?;
        if agent.protocol_version != VERSION {
            return Err(format!(
                "speaks version {} of the protocol, not 1",
                agent.protocol_version
            ));
        }
        self.agent = agent.agent_info["name"].as_str().unwrap_or_default().to_lowercase();
        self.calls.titles_are_commands = self.agent == "gemini-cli";
        lock(self.transcript).is_unresumable = !agent.agent_capabilities.load_session;

        let mut params = json!({"cwd": cwd, "mcpServers": servers});
        let Some(session) = resume else {
            let new_session: AcpNewSessionResult =
                self.call("session/new", params, Some(patience))?;
            return Ok(new_session.session_id.into_string());
        };
        if !agent.agent_capabilities.load_session {
            return Err("cannot resume a conversation, because it lacks loadSession".to_owned());
        }
        params["sessionId"] = json!(session);
        self.call::<IgnoredAny>("session/load", params, Some(patience))?;
        Ok(session)
    }

    /// Sends a request, and serves the agent until it responds.
    fn call<T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: Value,
        within: Option<Duration>,
    ) -> Result<T, AcpError> {
        self.last_id += 1;
        self.input.send(json!({"id": self.last_id, "method": method, "params": params}))?;
        let deadline = within.map(|time| Instant::now() + time);
        loop {
            let Some(AcpMessage { id, method: asked, params, result, error, stray }) =
                self.output.next(deadline)?
            else {
                let seconds = within.unwrap_or_default().as_secs();
                return Err(format!(
                    "did not answer {method} within {seconds} s; check that the command starts its ACP mode"
                ));
            };
            stray.inspect(|line| lock(self.transcript).record_error(line));
            match (id, asked.as_deref()) {
                (Some(id), Some(asked)) => self.answer_request(&id, asked, params)?,
                (None, Some("session/update")) if self.is_prompted => self.record_update(params),
                (Some(id), None) if id == self.last_id => {
                    return decode_response(method, result, error);
                }
                _ => {}
            }
        }
    }

    fn answer_request(&mut self, id: &Value, method: &str, params: Value) -> Result<(), AcpError> {
        if id.to_string().len() > 1_024 {
            return Err("sent a request with an invalid id".to_owned());
        }
        if method == "session/request_permission" {
            let request = parse(params).ok_or("sent an invalid permission request")?;
            self.input.record_pending_permission(id);
            let outcome = self.decide_permission(&request);
            return self.input.answer_permission(&outcome);
        }
        let method = excerpt(method);
        self.unknown_requests += 1;
        if self.unknown_requests > UNKNOWN_REQUESTS {
            return Err(format!("kept asking for methods that are not offered, such as {method}"));
        }
        lock(self.transcript)
            .record_error(&format!("The agent asked for {method}, which is not offered."));
        let error = json!({"code": METHOD_NOT_FOUND, "message": "Method not found"});
        self.input.send(json!({"id": id, "error": error}))
    }

    /// Chooses an option for this call only, so that no answer becomes a lasting rule.
    fn decide_permission(&mut self, request: &AcpPermissionRequest) -> Value {
        let find_option = |kind: &str| request.options.iter().find(|option| option.kind == kind);
        let call = self.calls.update(&request.tool_call).tool_call();
        self.begin_call(&request.tool_call);
        let allow_once_option = find_option("allow_once");
        let may_run =
            allow_once_option.is_some() && call.is_some_and(|call| self.host.may_run(&call));
        let allowed_option = if may_run { allow_once_option } else { None };
        if allow_once_option.is_none() {
            let refusal_message =
                "A call was refused, because the agent offered no way to allow it only once.";
            lock(self.transcript).record_error(refusal_message);
        }
        if allowed_option.is_none() {
            self.end_call(&request.tool_call, ToolCallOutcome::Refused);
        }
        match allowed_option.or(find_option("reject_once")) {
            Some(choice) => json!({"outcome": "selected", "optionId": choice.option_id}),
            None => json!({"outcome": "cancelled"}),
        }
    }

    /// Records an update. Those of other kinds, such as thoughts and plans, are skipped.
    fn record_update(&mut self, mut params: Value) {
        let update = params.get_mut("update").map(Value::take).unwrap_or_default();
        if update["sessionUpdate"] == "usage_update" && update["cost"]["currency"] == "USD" {
            // The amount is the conversation's total.
            let total_cost = update["cost"]["amount"].as_f64().filter(|amount| *amount >= 0.0);
            total_cost.inspect(|_| lock(self.transcript).observed.cost_usd = total_cost);
        } else if let Some(text) = update["content"]["text"].as_str() {
            if update["sessionUpdate"] == "agent_message_chunk" {
                if text.starts_with("Error: ") {
                    self.last = LastAcpTurnEvent::Error;
                } else if !text.trim().is_empty() {
                    self.last = LastAcpTurnEvent::Text;
                }
                lock(self.transcript).append_to_message(text);
            }
        } else if let Some(update) = parse::<AcpToolCallUpdate>(update) {
            if self.calls.refused == update.tool_call_id.as_str() {
                return;
            }
            self.calls.update(&update);
            match update.status.as_deref() {
                Some("in_progress") => self.begin_call(&update),
                Some("completed") => self.end_call(&update, ToolCallOutcome::Done),
                Some("failed") => self.end_call(&update, ToolCallOutcome::Failed),
                _ => {}
            }
        }
    }

    /// Reports a call as running, once its input is known.
    fn begin_call(&mut self, update: &AcpToolCallUpdate) {
        let tracked_call = self.calls.update(update);
        if let Some(call) = tracked_call
            .tool_call()
            .filter(|call| tracked_call.begun.is_none() && !call.input.is_null())
        {
            self.host.report(HookEventKind::BeforeTool { question: None }, &call);
            log_call_start(self.transcript, update, &call);
            tracked_call.begun = Some(Box::new(tracked_call.clone()));
        }
    }

    fn end_call(&mut self, update: &AcpToolCallUpdate, end: ToolCallOutcome) {
        self.last = if end == ToolCallOutcome::Refused {
            LastAcpTurnEvent::Refusal
        } else {
            LastAcpTurnEvent::Request
        };
        let id = update.tool_call_id.as_str();
        let Some(tracked_call) = self.calls.remove(id) else { return };
        match (
            tracked_call.begun.as_ref().and_then(|begun| begun.tool_call()),
            tracked_call.tool_call(),
        ) {
            (Some(call), _) => self.host.report(HookEventKind::Tool { ours: false }, &call),
            (None, Some(call)) => log_call_start(self.transcript, update, &call),
            _ => {}
        }
        if end == ToolCallOutcome::Refused {
            id.clone_into(&mut self.calls.refused);
        }
        lock(self.transcript).end_call(id, end);
    }
}

fn log_call_start(
    transcript: &Mutex<WorkerTranscript>,
    update: &AcpToolCallUpdate,
    call: &ToolCall,
) {
    let id = update.tool_call_id.as_str().to_owned();
    lock(transcript).begin_call(id, call.tool.as_str(), &ToolInput::of(&call.input).detail());
}

/// Converts a value without copying its texts.
fn parse<T: DeserializeOwned>(value: Value) -> Option<T> {
    T::deserialize(value).ok()
}

fn decode_response<T: DeserializeOwned>(
    method: &str,
    result: Value,
    error: Option<AcpRpcError>,
) -> Result<T, AcpError> {
    match error {
        Some(AcpRpcError { code, message, data }) => {
            let details = data.map(|data| format!(" {data}")).unwrap_or_default();
            let message = excerpt(&(message + &details));
            Err(match code {
                AUTH_REQUIRED => {
                    format!("needs you to sign in, so run it once yourself: {message}")
                }
                _ => format!("refused {method}: {message}"),
            })
        }
        None => parse(result).ok_or_else(|| format!("sent an invalid answer to {method}")),
    }
}

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
