//! `messaging task show`.
//! Spec: §11, §6.1 `followUps`

use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_actions::detail::ItemDetail;
use messaging_actions::wording::{artifact_name, task_state};
use messaging_core::ids::{Reference, SessionName, Ulid};
use messaging_core::peer_text::FenceKind;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::event::{Event, TaskChange};
use messaging_ipc::methods::task::{Get, GetAny, OneTask};
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::{A2aObject, TaskStatus};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::item::{MailboxItemRef, should_search_all_agents};
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::detail::render_choices;
use crate::terminal::render::task::authors::TaskTextFencer;
use crate::terminal::render::task::{render_unread_follow_ups, report_task};
use crate::terminal::render::{CliOutput, truncate_to_width, wrap_with_prefix};
use crate::terminal::screen::OutputSettings;

/// Show a task's state, messages and results
///
/// --follow prints each change until the task ends, and reconnects if the daemon restarts. With --json, each change is
/// one line.
///
/// Examples:
///   messaging task show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging task show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --follow
///   messaging task show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --save results
///
/// See also: messaging task list, messaging task reply, messaging task cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TaskShowArgs {
    /// Task id, its last four or more characters, or `last`
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::tasks))]
    id: MailboxItemRef,
    /// Keep running and print changes
    #[arg(long)]
    follow: bool,
    /// Save the task's artifacts to this folder; existing files are never overwritten
    #[arg(long, value_name = "DIR", conflicts_with = "follow")]
    save: Option<PathBuf>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl TaskShowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mailbox = CliMailbox::of(context, Some(&self.mailbox))?;
        if let (true, MailboxItemRef(Reference::Whole(id))) = (self.follow, &self.id) {
            return follow(context, &mailbox, *id).await;
        }
        let link = context.connect().await?;
        let mailbox_key = mailbox.open(&link).await?;
        let id = self.id.resolve_task_id(&link, &mailbox_key).await?;
        if self.follow {
            return follow(context, &mailbox, id).await;
        }
        let (found, _) = find(&link, mailbox_key, id).await?;
        let names = link.fetch_display_names(&found).await;
        let mut report = report_task(&context.screen, &names, &found);
        if let Some(folder) = &self.save {
            let author = crate::terminal::untrusted::author(&found.task.peer);
            let saved_files =
                crate::mail::files::save(context, folder, &found.task.results(), author).await?;
            report.text +=
                &crate::mail::files::describe_saved_files(&context.screen, author, &saved_files);
            let steps = super::apply::warnings_and_next_steps(&found.task, folder, &saved_files);
            if !steps.is_empty() {
                // The steps hold paths that the peer chose.
                let steps =
                    context.screen.fence_for_model(&steps.join("\n"), author, FenceKind::Name);
                return Ok(report.with_note(steps));
            }
        }
        report.text += &render_choices(&context.screen, &ItemDetail::of_task(&names, &found.task));
        Ok(report)
    }
}

/// Prints the task and its changes until it ends. Reconnects if the daemon goes away, and prints
/// the task again if it changed meanwhile.
async fn follow(
    context: &CliContext,
    mailbox: &CliMailbox,
    id: Ulid,
) -> Result<CliOutput, CliError> {
    let mut link = context.connect().await?;
    let mut last_printed_state: Option<(Ms, TaskStatus)> = None;
    'look: loop {
        let fetched_task = match subscribe_and_fetch(&link, mailbox, id).await {
            Ok(found) => found,
            Err(fault) if fault.is_daemon_unavailable() => {
                link = context.connect_again().await?;
                continue;
            }
            Err(fault) => return Err(fault),
        };
        let role = fetched_task.task.role;
        let fencer = TaskTextFencer::new(&context.screen, role, &fetched_task.task.peer);
        let current_state = Some((fetched_task.task.updated_at, fetched_task.task.status.clone()));
        if last_printed_state != current_state {
            let names = link.fetch_display_names(&fetched_task).await;
            let initial_report = report_task(&context.screen, &names, &fetched_task);
            if context.print_event(&initial_report.json, &initial_report.text).is_err() {
                return Ok(CliOutput::already_printed());
            }
        }
        let mut has_ended = fetched_task.task.status.state.is_terminal();
        last_printed_state = current_state;
        while !has_ended {
            let Some(event) = link.events.next().await else { break };
            if matches!(&event, Event::Agent { agent } if *agent == fetched_task.task.session) {
                continue 'look;
            }
            let Event::Task { task, update, .. } = &event else { continue };
            if task.id != id || task.role != role {
                continue;
            }
            has_ended = task.status.state.is_terminal();
            last_printed_state = Some((task.updated_at, task.status.clone()));
            let json = messaging_core::jcs::to_value(&event).unwrap_or_default();
            let mut text = update
                .as_ref()
                .map(|update| render_change(&context.screen, &fencer, update))
                .unwrap_or_default();
            if has_ended {
                text += &render_unread_follow_ups(&context.screen, task);
            }
            if context.print_event(&json, &text).is_err() {
                return Ok(CliOutput::already_printed());
            }
        }
        if has_ended {
            return Ok(CliOutput::already_printed());
        }
        link = context.connect_again().await?;
    }
}

/// Subscribes and then fetches the task, so that no change is missed.
pub(super) async fn subscribe_and_fetch(
    link: &DaemonLink<'_>,
    mailbox: &CliMailbox,
    id: Ulid,
) -> Result<OneTask, CliError> {
    let mailbox_key = mailbox.open(link).await?;
    link.call::<call::EventsSubscribe>(&KeyOnly { key: mailbox_key.clone() }).await?;
    match find(link, mailbox_key, id).await? {
        (found, TaskOwner::Mailbox) => Ok(found),
        (_, TaskOwner::Agent) => {
            link.call::<call::AgentsSubscribe>(&Nothing {}).await?;
            link.call::<call::AgentsTask>(&GetAny { task_id: id }).await
        }
    }
}

/// The owner of a task.
enum TaskOwner {
    Mailbox,
    Agent,
}

/// Fetches a task of the mailbox or, if the caller is the person, of any agent.
async fn find(
    link: &DaemonLink<'_>,
    key: SessionKey,
    task_id: Ulid,
) -> Result<(OneTask, TaskOwner), CliError> {
    match link.call::<call::TaskGet>(&Get { key, task_id, role: None }).await {
        Err(fault) if should_search_all_agents(link, &fault) => {
            Ok((link.call::<call::AgentsTask>(&GetAny { task_id }).await?, TaskOwner::Agent))
        }
        found => Ok((found?, TaskOwner::Mailbox)),
    }
}

fn render_change(
    screen: &OutputSettings,
    authors: &TaskTextFencer<'_>,
    change: &TaskChange,
) -> String {
    match change {
        TaskChange::Status { status, .. } => render_status(screen, authors, status),
        TaskChange::Artifact { artifact, append, last_chunk } => {
            let artifact_text = authors.fence_artifact_text(&describe_artifact_update(
                artifact,
                *append,
                *last_chunk,
            ));
            truncate_to_width(&format!("artifact: {artifact_text}"), screen.columns()) + "\n"
        }
    }
}

/// Describes an artifact update: the artifact's name, and whether it is appended or complete.
pub(super) fn describe_artifact_update(
    artifact: &A2aObject,
    append: bool,
    last_chunk: bool,
) -> String {
    let append_prefix = if append { "more of " } else { "" };
    let complete_suffix = if last_chunk { ", complete" } else { "" };
    format!("{append_prefix}{}{complete_suffix}", artifact_name(artifact))
}

fn render_status(
    screen: &OutputSettings,
    authors: &TaskTextFencer<'_>,
    status: &TaskStatus,
) -> String {
    let text = authors.fence_status_text(status);
    let colon = if text.is_empty() { "" } else { ": " };
    let state_prefix = format!("{}{colon}", task_state(status.state));
    wrap_with_prefix(screen.columns(), &state_prefix, "  ", &text).join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_actions::names::DisplayNames;
    use serde_json::{Value, json};

    const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

    fn task(state: &str, more: Value) -> OneTask {
        let message =
            |text: &str| json!({"messageId": "m", "role": "ROLE_USER", "parts": [{"text": text}]});
        let mut task = json!({
            "id": ID, "contextId": "c", "role": "requester", "session": "cli",
            "peer": {"person": "bob", "device": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo", "label": "desk",
                "agent": "api", "address": "bob/api@desk"},
            "title": "find it", "status": {"state": state, "message": message("which \u{1b}[2Jone?")},
            "request": message("find it"), "history": [message("find it"), message("the blue one")],
            "artifacts": [{"artifactId": "a", "name": "report", "parts": [
                {"text": "line 1"}, {"text": "line 2"}, {"raw": "AAAA", "filename": "x.bin"}]}],
            "requestId": ID, "delivery": {"stage": "read", "at": 5}, "createdAt": 1, "updatedAt": 2,
            "followUps": [
                {"envelopeId": ID, "messageId": "m1", "at": 3, "stage": "read", "stageAt": 4},
                {"envelopeId": "01ARZ3NDEKTSV4RRFFQ69G5FAW", "messageId": "m2", "at": 4, "stage": "delivered",
                    "stageAt": 5}],
        });
        for (name, value) in more.as_object().unwrap() {
            task[name] = value.clone();
        }
        serde_json::from_value(json!({"task": task})).unwrap()
    }

    #[test]
    fn task_show_prints_status_request_follow_ups_and_artifacts() {
        let shown = report_task(
            &OutputSettings::pipe(),
            &DisplayNames::default(),
            &task("TASK_STATE_INPUT_REQUIRED", json!({})),
        );
        let expected = format!(
            "Task\t{ID}\nState\tinput-required\nAssigned to\tbob/api@desk\nSince\t1970-01-01T00:00:00Z\n\
             Changed\t1970-01-01T00:00:00Z\nRequest\tread\n\nStatus\n  which [U+001B][2Jone?\n\nRequest\n  \
             find it\n\nThen\n  the blue one\n\nArtifact report\n  line 1\n  line 2\n  3  3 bytes  x.bin\n"
        );
        assert_eq!(shown.text, expected);
        assert_eq!(shown.json["task"]["id"], ID);
    }

    #[test]
    fn ended_task_lists_its_unread_messages() {
        let shown = report_task(
            &OutputSettings::pipe(),
            &DisplayNames::default(),
            &task("TASK_STATE_COMPLETED", json!({})),
        );
        let end = "\nNot read before the task ended\n  01ARZ3NDEKTSV4RRFFQ69G5FAW  delivered\n";
        assert!(shown.text.ends_with(end), "{}", shown.text);
    }

    #[test]
    fn an_open_task_names_its_failed_follow_ups() {
        for stage in ["rejected", "expired"] {
            let sent =
                json!({"envelopeId": ID, "messageId": "m", "at": 3, "stage": stage, "stageAt": 4});
            let open = task("TASK_STATE_WORKING", json!({"followUps": [sent]}));
            let shown = report_task(&OutputSettings::pipe(), &DisplayNames::default(), &open).text;
            assert!(shown.ends_with(&format!("\nFailed follow-ups\n  {ID}  {stage}\n")), "{shown}");
        }
    }

    #[test]
    fn delegation_chain_is_shown_only_with_extra_hops_or_a_scope() {
        let chain = |depth: u8, scope: Option<Value>| {
            let mut chain = json!({"addresses": ["alice/api@a", "bob/api@desk", "carol/api@c"],
                "depth": depth, "maxDepth": 4, "exp": 9});
            if let Some(scope) = scope {
                chain["scope"] = scope;
            }
            report_task(
                &OutputSettings::pipe(),
                &DisplayNames::default(),
                &task("TASK_STATE_WORKING", json!({"chain": chain})),
            )
            .text
        };
        assert!(!chain(1, None).contains("Chain"));
        let deep = chain(2, None);
        assert!(deep.contains("Chain\talice/api@a > bob/api@desk > carol/api@c\n"), "{deep}");
        assert!(!deep.contains("Scope"));
        assert!(chain(1, Some(json!(["read", "repo:x"]))).contains("Scope\tread, repo:x\n"));
        assert!(chain(1, Some(json!([]))).contains("Scope\tnothing\n"));
    }

    #[test]
    fn task_changes_print_one_per_line() {
        let status = TaskChange::Status {
            status: task("TASK_STATE_WORKING", json!({})).task.status,
            metadata: None,
        };
        let screen = OutputSettings::pipe();
        let task = task("TASK_STATE_WORKING", json!({})).task;
        let authors = TaskTextFencer::new(&screen, task.role, &task.peer);
        assert_eq!(render_change(&screen, &authors, &status), "working: which [U+001B][2Jone?\n");
        let artifact = A2aObject::new(json!({"artifactId": "a"}).as_object().unwrap().clone());
        let piece = TaskChange::Artifact { artifact, append: true, last_chunk: true };
        assert_eq!(render_change(&screen, &authors, &piece), "artifact: more of a, complete\n");
    }

    #[test]
    fn results_are_the_parts_of_every_artifact() {
        let results = task("TASK_STATE_COMPLETED", json!({})).task.results();
        assert_eq!(results.parts().count(), 3);
    }
}
