//! `messaging grant list`.
//! Spec: §11, §6.9

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListGrants;
use messaging_ipc::shapes::{AgentMail, Ask, ChatLevel, GrantSubject, GrantView};

use super::agents;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::people::grants;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, date, format_past_time};
use crate::terminal::screen::OutputSettings;

/// List the permissions that you have granted, newest first
///
/// `default` means that no grant applies. In a team, the default accepts chat messages, and requests to your agents
/// wait for your approval.
///
/// Examples:
///   messaging grant list
///   messaging grant list bob --json
///   messaging grant list '#ops'
///
/// See also: messaging grant review, messaging grant set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantListArgs {
    /// Show only grants for this person or channel
    #[arg(value_name = "SUBJECT", add = ArgValueCompleter::new(complete::rooms))]
    subject: Option<String>,
}

impl GrantListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let grantee = self.subject.as_deref().map(CliRecipient::parse).transpose()?;
        let link = context.connect().await?;
        let subject = match grantee {
            Some(grantee) => Some(grantee.resolve_subject(&link).await?),
            None => None,
        };
        let lists = grants::fetch_lists(&link, subject.as_ref()).await?;
        let grants = link.call::<call::GrantList>(&ListGrants { subject }).await?;
        let mut table = OutputTable::new(
            &["SUBJECT", "CHAT", "AGENT CHAT", "REQUESTS", "TRUST", "SET"],
            "No grants. By default, a colleague's chat messages are accepted, and their requests \
             wait for your approval.",
        );
        let names = DisplayNames::of(&link, &(&grants, &lists)).await;
        for grant in &grants.grants {
            table.add_row(grant_row(context, &names, grant));
        }
        let open = grants.send.iter().filter(|send| !send.lapsed).map(|send| {
            let whom = format_subject(&names, &send.subject);
            format!("Your agents write to {whom} unseen (--send open).\n")
        });
        let open: String = open.collect();
        let has_table = !grants.grants.is_empty() || open.is_empty();
        let table = if has_table { table.render(&context.screen) } else { String::new() };
        let mut report = CliOutput::of(&grants, table + &open);
        if !lists.is_empty() {
            report.json["agentLists"] = serde_json::json!(lists);
        }

        let mut notes: Vec<_> = lists
            .iter()
            .map(|list| agents::describe(list, &names.typeable_name(&list.person)))
            .collect();
        if context.screen.tty && grants.grants.iter().any(|grant| grant.ask == Some(Ask::Open)) {
            notes.push(
                "Without trust, a delivered request wakes an idle agent only if you allow it."
                    .to_owned(),
            );
        }
        let leaves_open = |grant: &GrantView| {
            let lines = grant.chat.is_none() && grant.discoverable.is_none();
            let is_blocked = matches!(grant.chat, Some(ChatLevel::Blocked));
            !is_blocked && (lines || grant.agent_mail.is_none() || grant.ask.is_none())
        };
        if !grants.review.is_empty() || grants.send.iter().any(|send| send.lapsed) {
            notes.push("Some of your grants have lapsed: see `messaging grant review`.".to_owned());
        } else if grants.grants.iter().any(leaves_open) {
            let realm = if link.is_in_directory().await { "your organisation" } else { "a team" };
            notes.push(format!(
                "`default` in {realm}: chat messages are accepted and requests wait for your \
                 approval."
            ));
        }
        Ok(if notes.is_empty() { report } else { report.with_note(notes.join("\n")) })
    }
}

fn grant_row(context: &CliContext, names: &DisplayNames, grant: &GrantView) -> [TableCell; 6] {
    let levels = GrantLevels {
        chat: grant.chat,
        agent_mail: grant.agent_mail,
        ask: grant.ask,
        trusted_until: grant.trusted_until,
        discoverable: grant.discoverable,
    };
    let [lines, agents, requests, trust] = levels.cells(&context.screen);
    let set_at_cell = TableCell::new(format_past_time(&context.screen, grant.ts));
    [
        TableCell::new(format_subject(names, &grant.subject)),
        lines,
        agents,
        requests,
        trust,
        set_at_cell,
    ]
}

/// The levels of a current or lapsed grant.
pub(super) struct GrantLevels {
    pub(super) chat: Option<ChatLevel>,
    pub(super) agent_mail: Option<AgentMail>,
    pub(super) ask: Option<Ask>,
    pub(super) trusted_until: Option<Ms>,
    pub(super) discoverable: Option<bool>,
}

impl GrantLevels {
    /// Returns the cells for chat, agent chat, requests, and trust.
    pub(super) fn cells(&self, screen: &OutputSettings) -> [TableCell; 4] {
        if matches!(self.chat, Some(ChatLevel::Blocked)) {
            // A block overrides all other levels, which apply again after an unblock.
            return ["blocked", "blocked", "refused", "off"].map(TableCell::new);
        }
        let lines = match (self.discoverable, self.chat) {
            (Some(true), _) => "can find you",
            (Some(false), _) => "cannot find you",
            (None, chat) => chat.map_or("default", chat_level_name),
        };
        [
            TableCell::new(lines),
            TableCell::new(match self.agent_mail {
                None => "default",
                Some(AgentMail::Open) => "open",
                Some(AgentMail::Blocked) => "blocked",
            }),
            TableCell::new(match self.ask {
                None => "default",
                Some(Ask::Open) => grants::describe_request_policy(Ask::Open, screen.tty),
                Some(Ask::Request) => "need your approval",
                Some(Ask::No) => "refused",
            }),
            TableCell::new(match self.trusted_until {
                None => "off".to_owned(),
                Some(at) if at <= screen.now => format!("ended {}", date(at)),
                Some(at) => format!("until {}", date(at)),
            }),
        ]
    }
}

const fn chat_level_name(level: ChatLevel) -> &'static str {
    match level {
        ChatLevel::Open => "open",
        ChatLevel::Muted => "muted",
        ChatLevel::Blocked => "blocked",
    }
}

/// Formats a grant's subject: `bob`, `#ops`, or the id of a channel that is no longer on this
/// device.
pub(super) fn format_subject(names: &DisplayNames, subject: &GrantSubject) -> String {
    match subject {
        GrantSubject::Person { person } => names.typeable_name(person),
        GrantSubject::Channel { name: Some(name), .. } => format!("#{name}"),
        GrantSubject::Channel { channel, name: None } => format!("channel {channel}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_grant_shows_every_level_as_blocked_or_refused() {
        let levels = GrantLevels {
            chat: Some(ChatLevel::Blocked),
            agent_mail: None,
            ask: Some(Ask::Open),
            trusted_until: Some(Ms(2_000)),
            discoverable: None,
        };
        let mut table = OutputTable::new(&["CHAT", "AGENT CHAT", "REQUESTS", "TRUST"], "");
        table.add_row(
            levels.cells(&OutputSettings { now: Ms(1_000), ..OutputSettings::terminal() }),
        );
        let text = table.render(&OutputSettings::terminal());
        let shown: Vec<&str> = text.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(shown, ["blocked", "blocked", "refused", "off"]);
    }
}
