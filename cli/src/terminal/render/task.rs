//! Formats a task with its updates and results.
//! Spec: §11, §6.1 `followUps`

pub(crate) mod authors;

use messaging_actions::content::DisplayedBody;
use messaging_actions::detail::ItemDetail;
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::{artifact_name, task_state};
use messaging_core::stage::{Stage, Track};
use messaging_ipc::methods::task::OneTask;
use messaging_ipc::shapes::{FollowUp, TaskRecord};

use crate::terminal::render::detail::render_facts;
use crate::terminal::render::message::render_attachment_list;
use crate::terminal::render::{CliOutput, truncate_to_width, wrap_with_prefix};
use crate::terminal::screen::OutputSettings;
use authors::TaskTextFencer;

/// Builds a task's report, as text and as JSON.
pub(crate) fn report_task(
    screen: &OutputSettings,
    names: &DisplayNames,
    found: &OneTask,
) -> CliOutput {
    let task = &found.task;
    let fencer = TaskTextFencer::new(screen, task.role, &task.peer);
    let mut text = render_facts(screen, &ItemDetail::of_task(names, task));
    let status = fencer.fence_status_text(&task.status);
    if !status.is_empty() {
        let body = if screen.tty { DisplayedBody::of_task_status(task) } else { None };
        let heading = body.map_or("Status".to_owned(), |body| body.status_heading(names));
        text += &render_section(screen, &heading, &status, "");
    }
    if let Some(late) = &task.late {
        let heading = format!("Late result, after the task had ended: {}", task_state(late.state));
        text += &render_section(screen, &heading, &fencer.fence_status_text(late), "");
    }

    for (at, message) in task.history.iter().enumerate() {
        let head = if at == 0 { "Request" } else { "Then" };
        let attachment_list = fencer
            .fence_request_text(render_attachment_list(screen, message).trim_end_matches('\n'));
        text += &render_section(
            screen,
            head,
            &fencer.fence_request_text(&message.text()),
            &attachment_list,
        );
    }
    for artifact in &task.artifacts {
        let name = fencer.fence_artifact_text(&artifact_name(artifact));
        let head = truncate_to_width(&format!("Artifact {name}"), screen.columns());
        let files = fencer
            .fence_artifact_text(render_attachment_list(screen, artifact).trim_end_matches('\n'));
        text +=
            &render_section(screen, &head, &fencer.fence_artifact_text(&artifact.text()), &files);
    }
    text += &render_unread_follow_ups(screen, task);
    CliOutput::of(found, text)
}

/// Renders a heading with indented text, so that the text cannot imitate a heading.
fn render_section(screen: &OutputSettings, head: &str, text: &str, others: &str) -> String {
    let mut block = format!("\n{head}\n");
    if !text.is_empty() {
        block += &wrap_with_prefix(screen.columns(), "  ", "  ", text).join("\n");
        block.push('\n');
    }
    if others.is_empty() { block } else { block + others + "\n" }
}

/// Lists the follow-ups that the executor had not read when the task ended, or until then those that failed.
pub(crate) fn render_unread_follow_ups(screen: &OutputSettings, task: &TaskRecord) -> String {
    let (head, least) = if task.status.state.is_terminal() {
        ("Not read before the task ended", Stage::Read)
    } else {
        ("Failed follow-ups", Stage::Accepted)
    };
    let is_unread = |sent: &&FollowUp| sent.stage.rank(Track::Mail) < least.rank(Track::Mail);
    let unread_follow_ups: Vec<&FollowUp> =
        task.follow_ups.iter().flatten().filter(is_unread).collect();
    if unread_follow_ups.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{head}\n");
    for sent in unread_follow_ups {
        text += &format!("  {}  {}\n", sent.envelope_id, screen.stage_label(sent.stage));
    }
    text
}
