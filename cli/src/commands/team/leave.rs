//! `messaging team leave`.
//! Spec: §11

use messaging_actions::wording::count_with_noun;
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListRequests;
use messaging_ipc::methods::team::OneMachine;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::RelayState;

use crate::computer::home::team_archive;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team;
use crate::people::team::membership::fetch_daemon_status;
use crate::people::team::only_person::OnePersonTeam;
use crate::terminal::render::{CliOutput, path};

const UNUSABLE: &str = "This device can no longer work in its team. Archive the team's keys and messages, and start over.";
const ONLY_PERSON: &str =
    "You are this team's only person. Archive its keys and messages, and start over.";
const AFTER_LEAVING: &str = "`messaging chat`, `search` and `export` still read your messages. To join a team again, run `messaging join -`, which archives them.";

/// Remove this device from the team
///
/// The last admin cannot leave other people behind: make another device an admin first. If you are the team's only
/// person, the command archives the team, and stops the relay that this computer hosts for it.
///
/// If this device was removed, is rejected by the relay, or has lost its database, the command moves the team's keys
/// and mail to a folder under archive/ in messaging's folder. The device can then rejoin with a new invite.
///
/// Examples:
///   messaging team leave
///   messaging team leave --yes
///
/// See also: messaging team role, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamLeaveArgs {}

impl TeamLeaveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mut output = Self::leave(context).await?;
        if let (Some(note), Some(chosen)) =
            (&mut output.note, context.team()?.filter(|chosen| !chosen.row.is_first()))
        {
            *note += &format!(
                " To stop its daemon too, run `messaging teams remove {}`.",
                chosen.row.name
            );
        }
        Ok(output)
    }

    async fn leave(context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Ok(status) = link.call::<call::DaemonStatus>(&Nothing {}).await
            && team_archive::is_team_unusable(&link, &status).await?
        {
            return confirm_and_archive(context, UNUSABLE, None).await;
        }

        if let Some(own_team) = find_own_team(context, &link).await?
            && !own_team.has_other_admin
        {
            if own_team.may_be_outdated {
                return Err(team_archive::invalid_state_error(
                    "the team's relay is not connected, so somebody may have joined unnoticed",
                    "run this again once `messaging status` says connected. If the relay is gone for good, run `messaging team host` first.",
                ));
            }

            let mut question = ONLY_PERSON.to_owned();
            question.extend(
                own_team
                    .consequences()
                    .iter()
                    .map(|line| format!(" {}.", line.trim_end_matches('.'))),
            );
            return confirm_and_archive(context, &question, Some(&own_team)).await;
        }

        let team = team::list(&link).await?;
        let own = team.members.iter().find(|member| member.own.is_some());
        let own_member =
            own.ok_or_else(|| CliError::new(Code::NotMember, "this device is not in a team"))?;
        let mut confirm_prompt = format!(
            "Leave the team {}. This device cannot rejoin with its current keys, and `messaging log` stops working. To keep your messages, first use `messaging export`.",
            messaging_core::peer_text::one_line(team.name.as_str(), 80)
        );
        let waiting = link.call::<call::RequestList>(&ListRequests::default()).await;
        if let Ok(count @ 1..) = waiting.map(|list| list.requests.len()) {
            confirm_prompt += &format!(
                " You lose {} in `messaging request list`, which no export includes.",
                count_with_noun(count as u64, "request")
            );
        }
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let machine = own_member.machine;
        let remove_result = link.call::<call::TeamRemove>(&OneMachine { machine }).await?;
        Ok(CliOutput::of(&remove_result, "left the team\n").with_note(AFTER_LEAVING))
    }
}

async fn find_own_team(
    context: &CliContext,
    link: &DaemonLink<'_>,
) -> Result<Option<OnePersonTeam>, CliError> {
    let relay =
        fetch_daemon_status(link).await.map_or(RelayState::Offline, |status| status.relay.state);
    Ok(OnePersonTeam::of(&team::list(link).await?, relay, &context.home()?))
}

async fn confirm_and_archive(
    context: &CliContext,
    question: &str,
    own_team: Option<&OnePersonTeam>,
) -> Result<CliOutput, CliError> {
    if !context.confirm(&team_archive::with_workers_warning(context, question)?).await? {
        return Ok(CliOutput::declined());
    }
    if own_team.is_some()
        && find_own_team(context, &context.connect().await?).await?.as_ref() != own_team
    {
        return Err(team_archive::invalid_state_error(
            "the team has changed since the question",
            "run the command again.",
        ));
    }

    let folder = team_archive::archive_and_restart(context, own_team).await?;
    let text =
        format!("left the team; its keys and messages are in {}\n", path::display_path(&folder));
    let report = CliOutput::new(serde_json::json!({"archive": folder.to_string_lossy()}), text);
    Ok(report.with_note("Next: ask an admin for an invite, and run `messaging join -`."))
}
