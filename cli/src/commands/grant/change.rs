//! Changes a grant: builds a complete new grant from the current one, and shows a preview before
//! setting it.
//! Spec: §11, §8.2, §6.9

use messaging_actions::wording::REPLY_WAITS;
use messaging_ipc::call;
use messaging_ipc::methods::agent_list::AgentList;
use messaging_ipc::methods::consent::SetGrant;
use messaging_ipc::methods::held::SetSendGrant;
use messaging_ipc::shapes::{Ask, ChatLevel};
use serde_json::json;

use super::agents::{self, AgentListArgs};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::CliRecipient;
use crate::input::address::suggest::call_about_persons;
use crate::people::grants::{self, fetch_grant};
use crate::terminal::render::{CliOutput, safe_line};

/// Reads the current grant for `whom`, applies `change`, previews the result, asks for
/// confirmation, and sets it.
pub(super) async fn edit_grant(
    context: &CliContext,
    whom: &str,
    change: impl FnOnce(&mut SetGrant),
) -> Result<CliOutput, CliError> {
    edit_permissions(context, whom, Some(change), AgentListArgs::default(), None).await
}

/// Changes a grant, the agents that its person is limited to, and whether agents `send` there unseen, after one confirmation.
pub(super) async fn edit_permissions(
    context: &CliContext,
    whom: &str,
    change: Option<impl FnOnce(&mut SetGrant)>,
    agents: AgentListArgs,
    send: Option<bool>,
) -> Result<CliOutput, CliError> {
    let grantee = CliRecipient::parse(whom)?;
    let link = context.connect().await?;
    let subject = grantee.resolve_subject(&link).await?;
    let list = agents.build_list(&link, &subject).await?;

    let send = send.map(|open| SetSendGrant { subject: subject.clone(), open });

    let mut grant = fetch_grant(context, &link, subject).await?;
    let changes_grant = change.map(|change| change(&mut grant)).is_some();
    confirm_and_set(context, &link, changes_grant.then_some(grant), list, send).await
}

/// Previews a grant, a list of agents and a standing yes, asks for confirmation, and sets them.
pub(super) async fn confirm_and_set(
    context: &CliContext,
    link: &DaemonLink<'_>,
    grant: Option<SetGrant>,
    list: Option<AgentList>,
    send: Option<SetSendGrant>,
) -> Result<CliOutput, CliError> {
    let mut sentences = Vec::new();
    if let Some(grant) = &grant {
        sentences.push(
            call_about_persons::<call::GrantSetPreview>(link, grant, &grant.subject.person)
                .await?
                .sentence,
        );
        let is_trusted = grant.trusted_until.is_some() || grant.trust == Some(true);
        if grant.ask == Some(Ask::Open) && grant.trusted_until.is_none() && grant.trust.is_none() {
            sentences.push(REPLY_WAITS.to_owned());
        } else if is_trusted && grant.chat != Some(ChatLevel::Blocked) {
            sentences
                .push("What your agents write to them leaves without your seeing it.".to_owned());
        }
        // This is only a hint, so its failure must not stop a block.
        if list.is_none()
            && grants::fetch_lists(link, Some(&grant.subject))
                .await
                .is_ok_and(|lists| !lists.is_empty())
        {
            sentences
                .push("Their list of agents still applies, but only on this device.".to_owned());
        }
    }
    if let Some(list) = &list {
        let who = link.fetch_display_names(list).await.typeable_name(&list.person);
        sentences.push(agents::describe(list, &who));
        sentences.push(
            "This does not follow the grant to your other devices: set it there too.".to_owned(),
        );
    }
    if let Some(send) = &send {
        sentences.push(describe_send_grant(link, send).await);
    }
    let preview = sentences.join(" ");
    if !context.confirm(&preview).await? {
        return Ok(CliOutput::declined());
    }

    // The list goes first, so that a wider grant never applies without it.
    let mut document = json!({});
    if let Some(list) = &list {
        link.call::<call::GrantAgentsSet>(list).await?;
        document["agentList"] = json!(list);
    }
    if let Some(send) = &send {
        link.call::<call::GrantSendSet>(send).await?;
        document["send"] = json!(if send.open { "open" } else { "review" });
    }
    if let Some(grant) = &grant {
        document["grant"] = json!(link.call::<call::GrantSet>(grant).await?.grant);
    }

    // Print the preview only with --yes. Otherwise the prompt has already shown it.
    let text = if context.globals.yes {
        safe_line(&preview)
    } else {
        "done; `messaging grant list` shows who may do what".to_owned()
    };
    Ok(CliOutput::new(document, text + "\n"))
}

async fn describe_send_grant(link: &DaemonLink<'_>, send: &SetSendGrant) -> String {
    let whom = match (&send.subject.person, &send.subject.channel) {
        (Some(person), _) => link.fetch_name(person).await,
        (None, channel) => format!("#{}", channel.as_ref().map_or("", |name| name.as_str())),
    };
    if !send.open {
        return format!("What your agents write to {whom} waits for you, unless you trust them.");
    }
    let readers = if send.subject.person.is_some() { "" } else { ", also to later members" };
    format!(
        "Every agent on this device can send text and files to {whom} without your seeing them{readers}. \
         A misled agent could send anything that it can read. This gives {whom} no right to ask your agents."
    )
}

/// Sets the level for requests. Trust requires `open`, so any other level ends trust.
pub(super) fn set_ask_level(grant: &mut SetGrant, ask: Option<Ask>) {
    grant.ask = ask;
    if ask != Some(Ask::Open) {
        grant.trusted_until = None;
        grant.trust = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::people::grants::copy_current_levels;
    use messaging_core::time::Ms;
    use messaging_ipc::methods::consent::Subject;
    use messaging_ipc::shapes::{GrantSubject, GrantView};

    fn grant(trusted_until: u64) -> GrantView {
        serde_json::from_value(json!({
            "subject": {"person": "bob"}, "id": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "ts": 1,
            "by": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo", "chat": "muted", "ask": "open",
            "trustedUntil": trusted_until,
        }))
        .unwrap()
    }

    #[test]
    fn a_grant_is_rewritten_whole_without_trust_that_has_ended() {
        let current = grant(1_000);
        let GrantSubject::Person { person } = current.subject.clone() else { panic!() };
        let subject = Subject { person: Some(person), channel: None };
        let written = copy_current_levels(subject.clone(), Some(&current), Ms(999));
        assert_eq!((written.chat, written.ask), (Some(ChatLevel::Muted), Some(Ask::Open)));
        assert_eq!((written.agent_mail, written.trusted_until), (None, Some(Ms(1_000))));
        assert_eq!(
            copy_current_levels(subject.clone(), Some(&current), Ms(1_000)).trusted_until,
            None
        );
        assert_eq!(copy_current_levels(subject, None, Ms(0)).chat, None);
    }

    #[test]
    fn trust_is_cleared_unless_the_ask_level_is_open() {
        let current = grant(1_000);
        let subject = Subject { person: None, channel: None };
        for (level, trusted) in [
            (Some(Ask::Open), true),
            (Some(Ask::Request), false),
            (Some(Ask::No), false),
            (None, false),
        ] {
            let mut written = copy_current_levels(subject.clone(), Some(&current), Ms(1));
            set_ask_level(&mut written, level);
            assert_eq!(written.trusted_until.is_some(), trusted);
        }
    }
}
