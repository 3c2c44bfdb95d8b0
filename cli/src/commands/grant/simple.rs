//! `messaging grant clear`, `mute`, `block`, `unblock`, `trust`, `untrust`, `discoverable`.
//! Spec: §11, §6.9

use clap::ValueEnum;
use clap_complete::ArgValueCompleter;
use messaging_core::input;
use messaging_core::limits::TRUST_MAX_MS;
use messaging_ipc::methods::consent::{SetGrant, Subject};
use messaging_ipc::shapes::{Ask, ChatLevel};

use super::agents::AgentListArgs;
use super::change;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::own_person;
use crate::terminal::render::CliOutput;

/// Revoke all your grants for a person or a channel
///
/// Examples:
///   messaging grant clear bob
///   messaging grant clear '#ops' --yes
///
/// See also: messaging grant list, messaging grant set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantClearArgs {
    /// Person, or '#<channel>'
    #[arg(value_name = "SUBJECT", add = ArgValueCompleter::new(complete::rooms))]
    subject: String,
}

/// Receive a person's chat messages without notifications
///
/// Examples:
///   messaging grant mute bob
///   messaging grant mute bob --yes
///
/// See also: messaging grant unblock, messaging grant block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantMuteArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    subject: String,
}

/// Refuse everything that a person or their agents send
///
/// The sender gets the error `refused`, and your agents can no longer write to them. Posts in a shared channel still
/// reach them. The block remains even if this device is removed.
///
/// Examples:
///   messaging grant block mallory
///   messaging grant block mallory --yes
///
/// See also: messaging grant unblock, messaging request block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantBlockArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    subject: String,
}

/// Unblock or unmute a person
///
/// Their chat level returns to the default. Your grants for their agents are unchanged.
///
/// Examples:
///   messaging grant unblock bob
///   messaging grant unblock bob --yes
///
/// See also: messaging grant block, messaging grant mute, messaging grant clear
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantUnblockArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    subject: String,
}

/// Let your agents act on a person's requests without asking you
///
/// Trust expires automatically. It does not cover requests that the person's agents make on behalf of someone else.
///
/// Examples:
///   messaging grant trust bob
///   messaging grant trust bob --for 7d
///
/// See also: messaging grant untrust, messaging grant set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantTrustArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    subject: String,
    /// Trust for this long, such as 12h or 2w; at most 90d
    #[arg(long = "for", value_name = "TIME", default_value = "30d")]
    span: String,
}

/// Stop trusting a person; their requests and your agents' messages to them wait for you again
///
/// Examples:
///   messaging grant untrust bob
///   messaging grant untrust bob --yes
///
/// See also: messaging grant trust, messaging grant set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantUntrustArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    subject: String,
}

/// Choose whether people outside your organisation can find you by exact email
///
/// Examples:
///   messaging grant discoverable off
///   messaging grant discoverable on --yes
///
/// See also: messaging grant list, messaging request list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantDiscoverableArgs {
    /// Whether you can be found by email
    #[arg(value_name = "SETTING")]
    setting: OnOffArg,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnOffArg {
    On,
    Off,
}

impl GrantClearArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let clear = |grant: &mut SetGrant| *grant = empty_grant(grant.subject.clone());
        change::edit_permissions(
            context,
            &self.subject,
            Some(clear),
            AgentListArgs::CLEAR,
            Some(false),
        )
        .await
    }
}

impl GrantMuteArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        change::edit_grant(context, &self.subject, |grant| grant.chat = Some(ChatLevel::Muted))
            .await
    }
}

impl GrantBlockArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        change::edit_grant(context, &self.subject, |grant| grant.chat = Some(ChatLevel::Blocked))
            .await
    }
}

impl GrantUnblockArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        change::edit_grant(context, &self.subject, |grant| grant.chat = None).await
    }
}

impl GrantTrustArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let trust_duration_ms = parse_trust_duration(&self.span)?;
        let trust_expiry = messaging_runtime::clock::wall().plus(trust_duration_ms);
        change::edit_grant(context, &self.subject, |grant| {
            grant.ask = Some(Ask::Open);
            grant.trusted_until = Some(trust_expiry);
        })
        .await
    }
}

impl GrantUntrustArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        change::edit_grant(context, &self.subject, |grant| {
            // With `open`, an agent would still get their requests, and have all its tools for them.
            let ask = grant.ask.map(|ask| if ask == Ask::Open { Ask::Request } else { ask });
            change::set_ask_level(grant, ask);
        })
        .await
    }
}

impl GrantDiscoverableArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let own_subject = Subject { person: Some(own_person(&link).await?), channel: None };
        let grant = SetGrant {
            discoverable: Some(self.setting == OnOffArg::On),
            ..empty_grant(own_subject)
        };
        change::confirm_and_set(context, &link, Some(grant), None, None).await
    }
}

fn empty_grant(subject: Subject) -> SetGrant {
    SetGrant {
        subject,
        chat: None,
        agent_mail: None,
        ask: None,
        trusted_until: None,
        trust: None,
        discoverable: None,
    }
}

/// Parses a trust duration into milliseconds.
fn parse_trust_duration(text: &str) -> Result<u64, CliError> {
    input::duration_within(text, None, 60_000..=TRUST_MAX_MS).map_err(|expected| {
        let displayed_input = messaging_core::peer_text::one_line(text, 40);
        CliError::usage(
            format!("invalid duration \"{displayed_input}\""),
            format!("use {expected}."),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trust_duration_must_be_within_limits() {
        for (text, ms) in [("1m", 60_000), ("2w", 1_209_600_000), ("90d", 7_776_000_000)] {
            assert_eq!(parse_trust_duration(text).unwrap(), ms);
        }
        for bad in ["", "d", "0d", "91d", "30", "30s", "-1d", "é", "99999999999999999999d"] {
            assert!(parse_trust_duration(bad).is_err(), "{bad}");
        }
    }
}
