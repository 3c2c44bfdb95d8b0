//! `messaging grant set`.
//! Spec: §11, §6.9

use clap::ValueEnum;
use clap_complete::ArgValueCompleter;
use messaging_core::time::Ms;
use messaging_ipc::methods::consent::SetGrant;
use messaging_ipc::shapes::{AgentMail, Ask, ChatLevel};

use super::agents::AgentListArgs;
use super::change;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Allow or refuse messages from a person or a channel's members
///
/// Levels that you omit are unchanged; `default` resets a level. Agents act on a trusted person's requests without
/// asking you. Trust ends if you change --ask from `open`.
///
/// With --ask open, your agent gets their requests itself, and has all its tools for them. What it writes back still waits for
/// you. --send open is for agents that run without you: what they write to this person or channel then leaves unseen.
///
/// Examples:
///   messaging grant set bob --ask open
///   messaging grant set bob --send open
///   messaging grant set bob --agents shop
///   messaging grant set bob --chat muted --agent-mail blocked
///   messaging grant set bob --ask open --trusted-until 2027-01-31
///   messaging grant set '#ops' --ask request
///
/// See also: messaging grant list, messaging grant trust, messaging grant clear
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
#[group(id = "levels", required = true, multiple = true, args = ["chat", "agent_mail", "ask", "send", "trust", "trusted_until", "agents", "direction"])]
pub(crate) struct GrantSetArgs {
    /// Person, or '#<channel>'
    #[arg(value_name = "SUBJECT", add = ArgValueCompleter::new(complete::rooms))]
    subject: String,
    /// Set the level for the person's own chat messages (not for channels)
    #[arg(long, value_name = "LEVEL")]
    chat: Option<ChatGrantArg>,
    /// Set the level for chat messages from their agents
    #[arg(long, value_name = "LEVEL")]
    agent_mail: Option<MailGrantArg>,
    /// Set the level for messages and tasks sent to your agents
    #[arg(long, value_name = "LEVEL")]
    ask: Option<AskGrantArg>,
    /// Set whether what your agents on this device write there leaves unseen, or waits for your review
    #[arg(long, value_name = "LEVEL")]
    send: Option<SendGrantArg>,
    /// Trust the person for 30 days (needs --ask open; not for channels)
    #[arg(long, conflicts_with = "trusted_until")]
    trust: bool,
    /// Trust the person until this time, or the end of this local date; at most 90 days from now
    #[arg(long, value_name = "DATE", value_parser = crate::input::deadline)]
    trusted_until: Option<Ms>,
    #[command(flatten)]
    agent_list: AgentListArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ChatGrantArg {
    Open,
    Muted,
    Blocked,
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MailGrantArg {
    Open,
    Blocked,
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AskGrantArg {
    Open,
    Request,
    No,
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SendGrantArg {
    Open,
    #[value(alias = "default")]
    Review,
}

impl GrantSetArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let is_untrusted = matches!(self.ask, Some(AskGrantArg::Open))
            && !self.trust
            && self.trusted_until.is_none();
        let has_level = self.chat.is_some()
            || self.agent_mail.is_some()
            || self.ask.is_some()
            || self.trust
            || self.trusted_until.is_some();
        let set_levels = |grant: &mut SetGrant| {
            if let Some(chat) = self.chat {
                grant.chat = match chat {
                    ChatGrantArg::Open => Some(ChatLevel::Open),
                    ChatGrantArg::Muted => Some(ChatLevel::Muted),
                    ChatGrantArg::Blocked => Some(ChatLevel::Blocked),
                    ChatGrantArg::Default => None,
                };
            }
            if let Some(mail) = self.agent_mail {
                grant.agent_mail = match mail {
                    MailGrantArg::Open => Some(AgentMail::Open),
                    MailGrantArg::Blocked => Some(AgentMail::Blocked),
                    MailGrantArg::Default => None,
                };
            }
            if let Some(ask) = self.ask {
                let ask = match ask {
                    AskGrantArg::Open => Some(Ask::Open),
                    AskGrantArg::Request => Some(Ask::Request),
                    AskGrantArg::No => Some(Ask::No),
                    AskGrantArg::Default => None,
                };
                change::set_ask_level(grant, ask);
            }
            if self.trust {
                grant.trusted_until = None;
                grant.trust = Some(true);
            }
            if self.trusted_until.is_some() {
                grant.trusted_until = self.trusted_until;
            }
        };
        let mut report = change::edit_permissions(
            context,
            &self.subject,
            has_level.then_some(set_levels),
            self.agent_list,
            self.send.map(|level| level == SendGrantArg::Open),
        )
        .await?;

        if is_untrusted && report.exit == CliExitCode::Done {
            report.note.get_or_insert_with(|| {
                "Their requests wake an idle agent only when you allow them, or while you trust \
                 them: see `messaging grant trust`."
                    .to_owned()
            });
        }
        Ok(report)
    }
}
