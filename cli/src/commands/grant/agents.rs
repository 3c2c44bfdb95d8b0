//! The agents of this device that a person is limited to.
//! Spec: §6.9 "Enforcement"

use clap::ValueEnum;
use messaging_core::ids::SessionName;
use messaging_core::input;
use messaging_ipc::methods::agent_list::{AgentList, ExchangeDirection, LISTED_AGENTS};
use messaging_ipc::methods::consent::Subject;
use messaging_ipc::scalars::List;

use crate::context::DaemonLink;
use crate::error::CliError;
use crate::input::parse_own_agent;
use crate::people::grants::fetch_lists;

/// The value of `--agents`; `None` for all.
#[derive(Clone, Debug)]
struct AgentNamesArg(Option<List<SessionName, 1, LISTED_AGENTS>>);

impl AgentNamesArg {
    fn parse(text: &str) -> Result<Self, String> {
        if input::address(text) == "default" {
            return Ok(Self(None));
        }
        let usage = || {
            format!(
                "1 to {LISTED_AGENTS} names of agents on this device, such as shop,docs, or `default` for all"
            )
        };
        let is_keyword = |name: &SessionName| ["all", "none", "default"].contains(&name.as_str());
        let names = input::list(text)
            .map(|name| parse_own_agent(name).ok().filter(|name| !is_keyword(name)));
        let mut names: Vec<_> = names.collect::<Option<_>>().ok_or_else(usage)?;

        names.sort();
        names.dedup();
        List::new(names).map(|names| Self(Some(names))).map_err(|_| usage())
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum DirectionArg {
    In,
    Out,
    #[value(alias = "default")]
    Both,
}

#[derive(Debug, Default, clap::Args)]
pub(super) struct AgentListArgs {
    /// Limit the person to these agents, shares and offers, on this device only; replaces the list
    #[arg(long, value_name = "NAMES", value_parser = AgentNamesArg::parse)]
    agents: Option<AgentNamesArg>,
    /// Let only the person (in) or only your agents (out) start an exchange, on this device only
    #[arg(long)]
    direction: Option<DirectionArg>,
    /// Whether the whole grant is being cleared.
    #[arg(skip)]
    clears: bool,
}

impl AgentListArgs {
    pub(super) const CLEAR: Self = Self { agents: None, direction: None, clears: true };

    /// Returns the subject's new list, or `None` if no change was asked for.
    pub(super) async fn build_list(
        self,
        link: &DaemonLink<'_>,
        subject: &Subject,
    ) -> Result<Option<AgentList>, CliError> {
        if self.agents.is_none() && self.direction.is_none() && !self.clears {
            return Ok(None);
        }
        let current = fetch_lists(link, Some(subject)).await?.pop();
        if self.clears {
            return Ok(current.map(|list| AgentList::unlimited(list.person)));
        }

        let person = subject.person.clone().ok_or_else(|| {
            CliError::usage(
                "--agents and --direction apply to a person, not to a channel",
                "name a person.",
            )
        })?;
        let mut list = current.unwrap_or(AgentList::unlimited(person));
        if let Some(AgentNamesArg(agents)) = self.agents {
            list.agents = agents;
        }
        list.direction = match self.direction {
            Some(DirectionArg::In) => ExchangeDirection::In,
            Some(DirectionArg::Out) => ExchangeDirection::Out,
            Some(DirectionArg::Both) => ExchangeDirection::Both,
            None => list.direction,
        };
        Ok(Some(list))
    }
}

/// Describes the list of the person `who`.
pub(super) fn describe(list: &AgentList, who: &str) -> String {
    let agents = match &list.agents {
        Some(agents) => {
            let names: Vec<_> = agents.iter().map(SessionName::as_str).collect();
            format!("can exchange messages only with the agents named {}", names.join(", "))
        }
        None => "is not limited to particular agents".to_owned(),
    };
    let direction = match list.direction {
        ExchangeDirection::In => " Your agents can only answer.",
        ExchangeDirection::Out => " They can only answer.",
        _ => "",
    };
    format!("On this device, {who} {agents}.{direction}")
}
