//! `messaging ask`.
//! Spec: §8.2 "msg.send", §8.4

use std::path::PathBuf;
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::ids::SessionName;
use messaging_core::{b64, random};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::terminal;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::person::to_colleagues_mailbox;
use crate::input::address::starting::parse_starting_agent;
use crate::input::address::suggest::agent_required_error;
use crate::input::body::{self, TextPurpose};
use crate::mail::asking::parse_wait_duration;
use crate::mail::asking::{self, AskWaitRules};
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::{MailOrTask, MessageArgs};
use crate::terminal::render::CliOutput;

/// Ask a person or an agent a question and wait for the answer
///
/// You can ask a colleague, such as bob, their agent, such as bob/shop, or one of your own agents. After the answer, you
/// can ask a follow-up with `messaging reply`.
///
/// In a terminal, the command waits until the answer arrives. If you press Ctrl-C or a device is offline, the question stays
/// open, and you will find the answer in `messaging status`. If the agent finishes without replying, you are notified.
///
/// In a script or an agent's shell, the command waits for 50 seconds. If there is no answer by then, it reports `held` (waiting
/// for approval), `pending`, `expired` or `ended` (the question was refused, or the agent is gone). To keep waiting, run
/// the same command with the --key that it printed. The question is sent only once. An agent's question to a colleague
/// leaves only after its person has seen it.
///
/// Examples:
///   messaging ask bob "Why did you drop the price cache?"
///   messaging ask me/api "What have you tried so far?" --wait 5m
///   messaging ask me/api "Run the tests." --task
///
/// See also: messaging why, messaging reply, messaging send, messaging task show, messaging inbox
#[derive(Debug, Default, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AskArgs {
    /// Whom to ask, such as bob, bob/shop, me/api or api@laptop; `codex` means your only Codex agent
    #[arg(value_name = "ADDRESS", add = ArgValueCompleter::new(complete::recipients))]
    to: String,
    /// Question text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Attach a file (up to 8)
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Wait this long for the answer, such as 90s or 20m [default: --timeout if given, no limit in a terminal, 50s in a script]
    #[arg(long, value_name = "TIME", value_parser = parse_wait_duration)]
    wait: Option<Duration>,
    /// Send the question and return; the answer will appear in `messaging status`
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
    /// Add standard input to the text
    #[arg(long)]
    stdin: bool,
    /// Send the question as a task, and wait for its result
    #[arg(long)]
    task: bool,
    /// Make the agent reply before it ends its turn; works only if its owner trusts you
    #[arg(long)]
    require_reply: bool,
    /// Name this question, so that repeating the command keeps waiting instead of asking again
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Send from this mailbox [default: cli]
    #[arg(long = "as", value_name = "NAME", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: Option<SessionName>,
}

impl AskArgs {
    pub(super) fn new(
        to: String,
        text: String,
        wait: Option<Duration>,
        key: Option<String>,
    ) -> Self {
        Self { to, text: Some(text), wait, key, ..Self::default() }
    }

    /// Sends the question, and does not wait for its answer.
    pub(super) async fn send(self, context: &CliContext) -> Result<CliOutput, CliError> {
        Self { no_wait: true, ..self }.run(context).await
    }

    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        let ignores_stdin = !self.stdin && self.text.as_ref().is_some_and(|text| text != "-");
        if ignores_stdin && terminal::reads_pipe() && context.is_typed_command() {
            return Err(CliError::usage(
                "the piped text would be left out, so nothing was sent",
                "add --stdin to send it after your question.",
            ));
        }
        if self.stdin {
            self.text =
                Some(body::with_stdin(context, self.text, TextPurpose::AgentMessage).await?);
        }
        let rules = if self.no_wait {
            AskWaitRules::without_wait(context)
        } else {
            AskWaitRules::of(context, self.wait)
        };
        rules.refuse_blank(self.text.as_deref(), &self.file)?;
        let mut recipient = parse_starting_agent(context, &self.to).await?;
        if !self.task {
            recipient = to_colleagues_mailbox(context, recipient).await?;
        }
        if !recipient.is_agent() {
            return Err(agent_required_error(context, "a question", &self.to).await);
        }
        let generate_key =
            || format!("ask-{}", b64::encode(&random::bytes::<9>(&mut SystemRandom)));
        let idempotency_key = self.key.unwrap_or_else(generate_key);
        let purpose =
            if self.task { MailOrTask::Task { on_behalf: None } } else { MailOrTask::Mail };
        let mailbox = CliMailbox::of(context, self.mailbox.as_ref())?;
        let question_args = MessageArgs::question(
            self.to,
            self.text,
            self.file,
            Some(idempotency_key.clone()),
            self.mailbox,
        )
        .with_required_reply(self.require_reply);
        let submitted_message =
            question_args.submit_to_agent(context, recipient, purpose, true).await?;
        let report_result = asking::wait_and_report(
            context,
            &mailbox,
            submitted_message,
            Some(&idempotency_key),
            rules,
        )
        .await;
        report_result.map_err(|fault| {
            let message = format!("the question was sent, but waiting failed: {}", fault.message);
            let remedy = format!(
                "{} Then repeat the command with --key {idempotency_key}; nothing is sent twice.",
                fault.remedy
            );
            CliError { message: message.into(), ..fault }.with_remedy(remedy)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_duration_parses_to_seconds_and_has_a_maximum() {
        assert_eq!(parse_wait_duration("20m"), Ok(Duration::from_secs(1_200)));
        assert_eq!(parse_wait_duration("0"), Ok(Duration::ZERO));
        for bad in ["400d", "", "s", "-1"] {
            assert!(parse_wait_duration(bad).is_err(), "{bad}");
        }
    }
}
