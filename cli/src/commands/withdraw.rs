//! `messaging withdraw`.
//! Spec: §6.8 "Withdrawing and deleting"

use std::time::Duration;

use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::deletion::{DeviceWithdrawal, FoundKind, OneMessage, WithdrawalState};

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::input::item::MailboxItemRef;
use crate::terminal::render::CliOutput;

/// How often, and how far apart, the command asks for the devices' answers.
const POLLS: u32 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Take back a message that you or your agent sent
///
/// A chat message becomes the note "NAME withdrew a message" on every device, if you withdraw it within a day of its arrival.
/// Mail disappears if no agent has seen it, and a task is canceled.
/// Nothing recalls what somebody has read, saved or backed up. If you sent a password, change it.
///
/// The command lists each device's answer, and fails if one keeps the message. Run it again to see later answers.
///
/// Examples:
///   messaging withdraw 5FAV
///   messaging withdraw 5FAV --yes
///
/// See also: messaging delete, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WithdrawArgs {
    /// Message id, or its last four or more characters
    #[arg(value_name = "ID", value_parser = parse_id)]
    id: MailboxItemRef,
}

fn parse_id(text: &str) -> Result<MailboxItemRef, &'static str> {
    text.parse().or(Err("an id from `messaging sent`, or its last four or more characters"))
}

impl WithdrawArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let message = self.id.find_any_message(&link).await?;
        let preview = message.preview.one_line(200);
        let question = match message.kind {
            FoundKind::Task => format!("Cancel the task \"{preview}\"."),
            _ => format!("Withdraw \"{preview}\". You lose its text too."),
        };
        if message.kind != FoundKind::Withdrawn && !context.confirm(&question).await? {
            return Ok(CliOutput::declined());
        }

        let params = OneMessage::new(message.id);
        let mut result = link.call::<call::MessageWithdraw>(&params).await.map_err(|error| {
            let remedy = "to remove it from this device only, run `messaging delete`.";
            error
                .with_remedy_for_code(Code::NotFound, remedy)
                .with_remedy_for_code(Code::InvalidState, remedy)
        })?;
        if let Some(task) = result.task {
            return Ok(CliOutput::of(
                &result,
                format!("cancellation requested; check it with `messaging task show {task}`\n"),
            ));
        }
        for _ in 0..POLLS {
            if result.devices.iter().all(|device| device.state != WithdrawalState::Waiting) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            result = link.call::<call::MessageWithdraw>(&params).await?;
        }

        let names = DisplayNames::of(&link, &result).await;
        let rows: Vec<_> = result
            .devices
            .iter()
            .map(|device| {
                format!(
                    "{}@{}: {}\n",
                    names.typeable_name(&device.person),
                    device.label,
                    describe(device)
                )
            })
            .collect();
        let is_kept = result.devices.iter().any(|device| {
            !matches!(device.state, WithdrawalState::Withdrawn | WithdrawalState::Waiting)
        });
        let exit = if is_kept { CliExitCode::Failed } else { CliExitCode::Done };
        Ok(CliOutput { exit, ..CliOutput::of(&result, rows.concat()) })
    }
}

fn describe(device: &DeviceWithdrawal) -> &'static str {
    match device.state {
        WithdrawalState::Withdrawn => "withdrawn",
        WithdrawalState::Waiting => "waiting; it will be asked until it answers",
        WithdrawalState::TooLate => {
            "too late; the message arrived over a day earlier, or an agent has seen it"
        }
        WithdrawalState::OlderVersion => {
            "cannot withdraw messages; if the message reached it, it stays there"
        }
        _ if matches!(device.code, Some(Code::NotMember | Code::UnknownDevice)) => {
            "was removed, so it cannot be asked; it may still have the message"
        }
        _ if device.code.is_some() => "refused; it may still have the message",
        _ => "cannot be reached any more; it may still have the message",
    }
}
