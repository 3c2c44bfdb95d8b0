//! Finds the people whom a share lists, but whom the owner's grants keep from asking.
//! Spec: §11 "Shares"

use messaging_core::ids::{PersonId, SessionName};
use messaging_ipc::call;
use messaging_ipc::methods::agent_list::ExchangeDirection;
use messaging_ipc::methods::consent::ListGrants;
use messaging_ipc::shapes::{Ask, ChatLevel, GrantSubject};
use serde_json::json;

use crate::context::DaemonLink;
use crate::error::CliError;
use crate::people::grants::fetch_lists;

/// Returns a sentence with a remedy for each obstacle.
pub(crate) async fn describe_refused(
    link: &DaemonLink<'_>,
    share: &SessionName,
    is_listed: impl Fn(&PersonId) -> bool,
) -> Result<Vec<String>, CliError> {
    let mut obstacles = Vec::new();
    for grant in link.call::<call::GrantList>(&ListGrants::default()).await?.grants {
        let GrantSubject::Person { person } = grant.subject else { continue };
        if grant.chat == Some(ChatLevel::Blocked) {
            obstacles.push((person, "you have blocked them", "unblock", String::new()));
        } else if grant.ask == Some(Ask::No) {
            obstacles.push((person, "you refuse their requests", "set", " --ask request".into()));
        }
    }
    for list in fetch_lists(link, None).await? {
        if let Some(agents) = list.agents.filter(|agents| !agents.contains(share)) {
            let names: Vec<_> = agents.iter().chain([share]).map(SessionName::as_str).collect();
            let flag = format!(" --agents {}", names.join(","));
            obstacles.push((list.person.clone(), "their list of agents excludes it", "set", flag));
        }
        if list.direction == ExchangeDirection::Out {
            obstacles.push((
                list.person,
                "they may only answer",
                "set",
                " --direction both".into(),
            ));
        }
    }
    obstacles.retain(|(person, ..)| is_listed(person));

    let people: Vec<_> = obstacles.iter().map(|(person, ..)| json!({"person": person})).collect();
    let names = link.fetch_display_names(&people).await;
    let sentences = obstacles.iter().map(|(person, reason, verb, flags)| {
        let name = names.typeable_name(person);
        format!(
            "{name} cannot ask {share}, because {reason}. To change that, run `messaging grant \
             {verb} {name}{flags}`."
        )
    });
    Ok(sentences.collect())
}
