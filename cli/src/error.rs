//! A command's error: a code, a message, and one next step.
//! Spec: §11, §13

use std::borrow::Cow;
use std::io::IsTerminal as _;

use messaging_client::ClientError;
use messaging_core::code::{Code, Failure};
use messaging_core::ids::RelayUrl;
use messaging_ipc::error::{RETRY_UNTIMED, Reason};
use messaging_ipc::shapes::Cause;
use messaging_runtime::files::PathError;
use serde_json::json;

use crate::exit::CliExitCode;
use crate::invocation::access::OWN_TERMINAL;
use crate::remedy;
use crate::terminal::render;

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CliError {
    /// The code of §13.
    pub(crate) code: Code,
    /// The error message, without the code.
    pub(crate) message: Cow<'static, str>,
    /// The next step, without `Next: `.
    pub(crate) remedy: Cow<'static, str>,
    /// The exit status.
    pub(crate) exit: CliExitCode,
    /// The underlying client error, so that a command can explain it better.
    pub(crate) source: Option<Box<ClientError>>,
}

impl CliError {
    /// Creates a failure with its code's default remedy and exit status.
    pub(crate) fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        let remedy = remedy::for_code(code).into();
        Self { code, message: message.into(), remedy, exit: CliExitCode::of(code), source: None }
    }

    /// Creates a usage error: `invalid_request`, status 2.
    pub(crate) fn usage(
        message: impl Into<Cow<'static, str>>,
        remedy: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self {
            code: Code::InvalidRequest,
            message: message.into(),
            remedy: remedy.into(),
            exit: CliExitCode::Usage,
            source: None,
        }
    }

    /// Creates an error for a local failure on this device: `internal`.
    pub(crate) fn local_failure(
        message: impl Into<Cow<'static, str>>,
        remedy: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self { remedy: remedy.into(), ..Self::new(Code::Internal, message) }
    }

    /// Creates the error for a failed file operation, with the next step that fits its cause.
    pub(crate) fn file_failure(code: Code, error: PathError) -> Self {
        Self::new(code, error.to_string()).with_remedy(error.remedy())
    }

    /// Creates the usage error for a path on the command line that cannot be used.
    pub(crate) fn path_argument(error: PathError) -> Self {
        Self::usage(error.to_string(), error.remedy())
    }

    /// Replaces the next step.
    pub(crate) fn with_remedy(self, remedy: impl Into<Cow<'static, str>>) -> Self {
        Self { remedy: remedy.into(), ..self }
    }

    /// Replaces the next step with "did you mean", unless there are no names.
    pub(crate) fn with_suggestions(
        self,
        names: impl IntoIterator<Item = impl std::fmt::Display>,
    ) -> Self {
        let quoted: Vec<_> = names.into_iter().map(|name| format!("\"{name}\"")).collect();
        if quoted.is_empty() {
            return self;
        }
        self.with_remedy(format!("did you mean {}?", quoted.join(" or ")))
    }

    /// Replaces the next step if the failure has this code. A failure with a known cause, such as a
    /// refused certificate, keeps its own next step.
    pub(crate) fn with_remedy_for_code(
        self,
        code: Code,
        remedy: impl Into<Cow<'static, str>>,
    ) -> Self {
        let has_cause = self.source.as_deref().and_then(relay_failure_cause).is_some()
            || self.reason() == Some(Reason::KeyRevoked);
        if self.code == code && !has_cause { self.with_remedy(remedy) } else { self }
    }

    /// Adds the relay's address to a failure to reach that relay.
    pub(crate) fn with_relay_address(self, relay: &RelayUrl) -> Self {
        if self.code != Code::RelayUnavailable {
            return self;
        }
        Self { message: format!("{} ({})", self.message, relay.as_str()).into(), ..self }
    }

    /// Returns the reason of the daemon's refusal.
    pub(crate) fn reason(&self) -> Option<Reason> {
        self.source.as_ref()?.reason()
    }

    /// Whether the daemon is currently unavailable, so that waiting for it can help.
    pub(crate) fn is_daemon_unavailable(&self) -> bool {
        self.code == Code::DaemonUnavailable
    }

    /// Renders the failure and its next step.
    pub(crate) fn render(&self, format: ErrorFormat) -> String {
        let message = match format {
            ErrorFormat::Terminal => format!("{} ({})", to_sentence(&self.message), self.code),
            ErrorFormat::Piped | ErrorFormat::Json => format!("{}: {}", self.code, self.message),
        };
        let remedy = format!("Next: {}", self.remedy);
        if format == ErrorFormat::Json {
            let error = json!({"error": {"code": self.code, "message": message, "remedy": remedy}});
            render::format_json(&error, false) + "\n"
        } else {
            crate::terminal::screen::wrap_for_stderr(&format!(
                "{}\n{}\n",
                render::safe_line(&message),
                render::safe_line(&remedy)
            ))
        }
    }
}

/// How a failure is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorFormat {
    /// A sentence, and then the code.
    Terminal,
    /// `code: message`, which scripts parse.
    Piped,
    Json,
}

impl ErrorFormat {
    pub(crate) fn for_stderr(as_json: bool) -> Self {
        match (as_json, std::io::stderr().is_terminal()) {
            (true, _) => Self::Json,
            (false, true) => Self::Terminal,
            (false, false) => Self::Piped,
        }
    }
}

/// Adds a capital and a full stop. A leading path, address or setting keeps its spelling.
fn to_sentence(message: &str) -> String {
    let first_word = message.split([' ', '\'', ',']).next().unwrap_or_default();
    let is_plain_word = first_word.bytes().all(|byte| byte.is_ascii_lowercase())
        && !first_word.starts_with("messaging");

    let mut sentence = message.trim_end().to_owned();
    if is_plain_word && let Some(initial) = sentence.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    if !sentence.ends_with(['.', '?', '!', '…']) {
        sentence.push('.');
    }
    sentence
}

/// Returns why the daemon could not reach the relay.
fn relay_failure_cause(error: &ClientError) -> Option<Cause> {
    let ClientError::Refused(refused) = error else { return None };
    refused.cause()
}

impl From<messaging_actions::ActionError> for CliError {
    fn from(error: messaging_actions::ActionError) -> Self {
        let code = if error.is_daemon_away { Code::DaemonUnavailable } else { Code::InvalidState };
        Self::new(code, error.why)
    }
}

impl From<messaging_tau_hub::TauHubError> for CliError {
    fn from(error: messaging_tau_hub::TauHubError) -> Self {
        let fault = Self::new(error.code, error.message);
        let exit_code =
            if error.code == Code::InvalidRequest { CliExitCode::Usage } else { fault.exit };
        Self {
            exit: exit_code,
            remedy: error.next.map_or(fault.remedy.clone(), Into::into),
            ..fault
        }
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> Self {
        let code = error.code();
        let message = error.message().into_owned();
        let fault = match &error {
            ClientError::Unfit { code: Code::InvalidRequest, .. } => {
                Self::usage(message, "use a shorter path with --home or MESSAGING_HOME.")
            }
            ClientError::Refused(refused) => {
                let data = refused.data.as_ref();
                let message = match data.and_then(|data| data.kind.as_deref()) {
                    Some(kind) if code == Code::SecretRefused => format!("{message} ({kind})"),
                    _ if error.reason() == Some(Reason::Removed) => LEFT_OR_REMOVED.to_owned(),
                    _ => message,
                };
                let fault = Self::new(code, message);
                match remedy_for_reason(&error) {
                    Some(step) => fault.with_remedy(step),
                    None => fault,
                }
            }
            ClientError::Untrusted(_) => Self::new(code, message)
                .with_remedy("run `messaging doctor`, which suggests a fix."),
            // Claude Code's sandbox shows a denied folder as empty.
            ClientError::Unavailable(_) if std::env::var_os("SANDBOX_RUNTIME").is_some() => {
                Self::new(code, "the daemon cannot be reached from this sandbox")
                    .with_remedy("use the agent's messaging tools.")
            }
            _ if error == ClientError::NO_HOME => Self::new(code, message).with_remedy(
                "run `messaging init` to set up this device, or `messaging daemon start`.",
            ),
            // The daemon is hung or suspended, so starting one would not help.
            ClientError::Silent => Self::new(code, message)
                .with_remedy("run `messaging daemon stop`, which explains what to check."),
            _ => Self::new(code, message),
        };
        Self { source: Some(Box::new(error)), ..fault }
    }
}

/// The next step for a device that was removed from its account.
pub(crate) const ELSEWHERE: &str = "run `messaging login` with another folder (--home); `messaging chat` and `messaging export` still read this one.";

/// The next step while members have yet to move to a new host.
pub(crate) const FINISH_THE_MOVE: &str = "wait for them, and if the host has changed, send them the line that `messaging team host` prints there. If one lost device is all that is missing, run `messaging team remove PERSON@LABEL`. To stop waiting, run `messaging team finish-move` on the new host.";

/// Describes a device that is no longer a member. The daemon calls it removed, even if it left by itself.
pub(crate) const LEFT_OR_REMOVED: &str = "this device left or was removed from its team";

/// The next step for a personal team that needs a relay.
pub(crate) const ADD_A_RELAY: &str =
    "host a relay with `messaging team host`, or use one with `messaging team relay URL`.";

/// Returns the next step for a refusal whose reason is more specific than its code.
fn remedy_for_reason(error: &ClientError) -> Option<&'static str> {
    let code = error.code();
    Some(match error.reason() {
        Some(Reason::KeysMissing) => {
            "restore identity.json from a backup, or run `messaging doctor`."
        }
        Some(Reason::DiskFull) => {
            "free some disk space and try again; `messaging doctor` checks the disk."
        }
        Some(Reason::NoRelay) => ADD_A_RELAY,
        Some(Reason::HeldForPerson) => {
            "do not send it again, or in another way; tell your person that it waits."
        }
        Some(Reason::RequestEnded | Reason::RequestWithheld) => {
            "stop working on it, and send nothing more about it."
        }
        Some(Reason::TeamMoving) => FINISH_THE_MOVE,
        Some(Reason::AgentsShell | Reason::NeedsPerson) => OWN_TERMINAL,
        Some(Reason::AdminsOnly) => "ask a team admin; `messaging team list` shows the admins.",
        Some(Reason::LastAdmin) => {
            "make another device an admin first, with `messaging team role`."
        }
        Some(Reason::LabelTaken) => "give the new device another label with --label.",
        Some(Reason::OnlyTasks) => "send a task with `messaging task send`.",
        Some(Reason::NoTasks) => {
            "send it as a message (`messaging send`), or ask an agent that `messaging contact list` shows."
        }
        Some(Reason::Removed) => {
            "to join again, run `messaging join -` with a new invite, which archives the old team. `messaging chat` and `messaging export` still work."
        }
        Some(Reason::TurnedAway) => crate::remedy::explain_relay_failure(Cause::TurnedAway).2,
        Some(Reason::HasKeys) => {
            "see `messaging status`: the device is being recovered from its relay. To abandon the team, run `messaging team leave`."
        }
        Some(Reason::Unbound) => ELSEWHERE,
        Some(Reason::NotOnAgentList) => "your user can see the limit with `messaging grant list`.",
        Some(Reason::OutOfScope) => {
            "write to the worker's parent instead. The parent can introduce the two with `messaging workers allow`, and the person can widen the scope with `messaging workers scope`."
        }
        Some(Reason::Restored) => {
            "run `messaging doctor`. In a key directory, `messaging replace` gives this device new keys."
        }
        Some(Reason::RelayDown) => {
            "check `messaging status`, and try again when the relay is back."
        }
        Some(Reason::RelayForbids) => "ask the relay's operator, or use another relay.",
        Some(Reason::KeyRevoked) => {
            "have that command run on the device that `messaging doctor` names, then try again."
        }
        _ if code == Code::RateLimited && error.retry_after_ms().is_none() => RETRY_UNTIMED,
        _ if code == Code::RelayUnavailable => {
            remedy::explain_relay_failure(relay_failure_cause(error)?).2
        }
        _ if code == Code::Internal => "run `messaging doctor`, then `messaging daemon logs`.",
        _ => return None,
    })
}

impl From<PathError> for CliError {
    fn from(error: PathError) -> Self {
        Self::file_failure(Code::Internal, error)
    }
}

impl From<Failure> for CliError {
    fn from(failure: Failure) -> Self {
        Self::new(failure.code, failure.words())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_ipc::error::{Refusal, RpcError};

    #[test]
    fn revoked_key_error_keeps_its_remedy_in_every_command() {
        let revoked = Reason::KeyRevoked.refusal(Code::InvalidState);
        let ended = Refusal::new(Code::InvalidState, "the task has ended");
        for (refusal, step) in [(revoked, "own"), (ended, "other")] {
            let refused = RpcError::from(refusal);
            let fault = CliError::from(ClientError::Refused(Box::new(refused))).with_remedy("own");
            assert_eq!(fault.with_remedy_for_code(Code::InvalidState, "other").remedy, step);
        }
    }

    #[test]
    fn a_terminal_gets_the_sentence_first_and_paths_keep_their_spelling() {
        for (message, sentence) in [
            ("unknown person \"bbo\"", "Unknown person \"bbo\"."),
            ("config.json is missing", "config.json is missing."),
            ("bob/shop has ended", "bob/shop has ended."),
            ("notes: no such file.", "notes: no such file."),
            ("messaging's folder is missing", "messaging's folder is missing."),
            ("été is missing", "été is missing."),
        ] {
            let text = CliError::new(Code::NotFound, message).render(ErrorFormat::Terminal);
            assert_eq!(text, format!("{sentence} (not_found)\nNext: check the id or name.\n"));
        }
    }

    #[test]
    fn the_code_comes_first_and_the_remedy_last() {
        let fault = CliError::new(Code::DaemonUnavailable, "no daemon is running");
        assert_eq!(
            fault.render(ErrorFormat::Piped),
            "daemon_unavailable: no daemon is running\nNext: run `messaging daemon start`.\n"
        );
        assert_eq!(
            fault.render(ErrorFormat::Json),
            "{\"error\":{\"code\":\"daemon_unavailable\",\"message\":\"daemon_unavailable: no daemon is running\",\
             \"remedy\":\"Next: run `messaging daemon start`.\"}}\n"
        );
    }

    #[test]
    fn invalid_request_exits_as_usage_error_only_when_the_cli_detects_it() {
        assert_eq!(CliError::usage("x", "y.").exit, CliExitCode::Usage);
        let refused = RpcError::from(Refusal::field("to", "not an address"));
        assert_eq!(
            CliError::from(ClientError::Refused(Box::new(refused))).exit,
            CliExitCode::Failed
        );
    }

    #[test]
    fn missing_keys_error_points_to_the_identity_file() {
        let refusal = Reason::KeysMissing.refusal(Code::NoIdentity);
        let fault = CliError::from(ClientError::Refused(Box::new(RpcError::from(refusal))));
        assert!(fault.remedy.contains("identity.json"), "{}", fault.remedy);
    }

    #[test]
    fn removed_device_error_suggests_export() {
        for code in [Code::NotMember, Code::InvalidState] {
            let refusal = Reason::Removed.refusal(code);
            let fault = CliError::from(ClientError::Refused(Box::new(RpcError::from(refusal))));
            assert!(fault.remedy.contains("`messaging export`"), "{}", fault.remedy);
        }
    }

    #[test]
    fn refusal_with_a_specific_reason_has_a_specific_remedy() {
        for (code, reason, command) in [
            (Code::Forbidden, Reason::AdminsOnly, "`messaging team list`"),
            (Code::Forbidden, Reason::LastAdmin, "`messaging team role`"),
            (Code::Forbidden, Reason::LabelTaken, "--label"),
            (Code::Refused, Reason::NoTasks, "`messaging send`"),
        ] {
            let refused = RpcError::from(reason.refusal(code));
            let fault = CliError::from(ClientError::Refused(Box::new(refused)));
            assert_eq!(fault.message, reason.message());
            assert!(fault.remedy.contains(command), "{}", fault.remedy);
        }
    }

    #[test]
    fn untrusted_home_and_internal_errors_suggest_doctor() {
        let refused = RpcError::from(Refusal::code(Code::Internal));
        for error in [ClientError::Untrusted("open"), ClientError::Refused(Box::new(refused))] {
            let fault = CliError::from(error);
            assert!(fault.remedy.contains("`messaging doctor`"), "{}", fault.remedy);
        }
    }

    #[test]
    fn unresponsive_daemon_error_suggests_daemon_stop() {
        let fault = CliError::from(ClientError::Silent);
        assert_eq!(fault.code, Code::DaemonMismatch);
        assert!(fault.remedy.contains("`messaging daemon stop`"), "{}", fault.remedy);
    }

    #[test]
    fn a_credential_is_named_by_its_kind() {
        let refused = RpcError::from(Refusal::secret(
            "parts[0]".into(),
            "github_token",
            "parts[0] holds a GitHub token; nothing was sent".into(),
        ));
        let fault = CliError::from(ClientError::Refused(Box::new(refused)));
        assert!(fault.message.ends_with("(github_token)"));
        assert_eq!(fault.exit, CliExitCode::Refused);
    }
}
