//! `messaging ask`.
//! Spec: §8.2 "msg.send", §8.4

use std::path::PathBuf;
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::ids::SessionName;
use messaging_core::input::{self, DurationError};
use messaging_core::{b64, random};
use messaging_runtime::entropy::SystemRandom;

use crate::address::CliRecipient;
use crate::asking::{self, AskWaitRules};
use crate::body::{self, TextPurpose};
use crate::complete;
use crate::context::CliContext;
use crate::error::CliError;
use crate::mailbox::CliMailbox;
use crate::render::CliOutput;
use crate::sending::{MailOrTask, MessageArgs};

/// Ask an agent a question and wait for the answer
///
/// When you type it in a terminal, it waits until the answer comes, and says whose move it is meanwhile. If you press
/// Ctrl-C, or a device is offline, the question stays open and its answer appears in `messaging status`. You can then ask a
/// follow-up with `messaging reply`.
///
/// In a script or an agent's shell, it waits for 50 seconds. Without an answer, the outcome is `held` (waiting for the other
/// person's approval), `pending`, `expired` or `ended` (the question was refused, or the agent is gone). To keep waiting,
/// repeat the command with the same text and the --key that is printed: nothing is sent twice.
///
/// If the agent ends its turn without replying, you get an automatic notice instead, with its last text if it is your own.
///
/// Examples:
///   messaging ask bob/api "Which port does the test server use?"
///   messaging ask bob/api "Which port does the test server use?" --wait 10s --key port
///   messaging ask bob/api "Count the open files." --task
///
/// See also: messaging reply, messaging send, messaging task show, messaging inbox
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AskArgs {
    /// Agent to ask: your <agent>[@device], the harness of your only such agent, or <person>/<agent>
    #[arg(value_name = "ADDRESS", add = ArgValueCompleter::new(complete::recipients))]
    to: String,
    /// Question text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Add standard input to the text
    #[arg(long)]
    stdin: bool,
    /// Wait this long for the answer, such as 90s or 20m [default: --timeout, else no limit when typed and 50s in a script]
    #[arg(long, value_name = "TIME", value_parser = parse_wait_duration)]
    wait: Option<Duration>,
    /// Send the question as a task, and wait for its result
    #[arg(long)]
    task: bool,
    /// Keep the agent from ending its turn until it has replied, if its person trusts you
    #[arg(long)]
    require_reply: bool,
    /// Attach a file (up to 8)
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Set an idempotency key; reuse an earlier key to keep waiting without resending
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Send from this mailbox [default: cli]
    #[arg(long = "as", value_name = "NAME", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: Option<SessionName>,
}

/// The longest wait, in seconds: a year.
const LONGEST: u64 = 31_536_000;

impl AskArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.stdin {
            self.text =
                Some(body::with_stdin(context, self.text, TextPurpose::AgentMessage).await?);
        }
        let rules = AskWaitRules::of(context, self.wait);
        rules.refuse_blank(self.text.as_deref(), &self.file)?;
        let recipient = CliRecipient::parse_agent(context, &self.to).await?;
        if !recipient.is_agent() {
            return Err(CliError::usage(
                "only an agent can be asked, but the address is a person or a channel",
                "name an agent, as in me/api or bob/api; `messaging contact list` lists them.",
            ));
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

fn parse_wait_duration(text: &str) -> Result<Duration, DurationError> {
    input::seconds(0, LONGEST)(text).map(Duration::from_secs)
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
