//! `messaging task list --follow`: the list, then each change as it happens.
//! Spec: §11, §8.2

use std::collections::BTreeMap;

use messaging_actions::names::DisplayNames;
use messaging_actions::wording::task_state;
use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::event::{Event, TaskChange};
use messaging_ipc::methods::task::{ListTasks, TaskPage};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{SessionKey, Str};
use messaging_ipc::shapes::{PeerRef, TaskListItem, TaskRole, TaskStatus};

use super::{CliTaskFilter, render_table};
use crate::commands::task::show::describe_artifact_update;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::task::authors::TaskTextFencer;
use crate::terminal::render::{
    CliOutput, LocalTimeFormatter, safe_line, timestamp, truncate_to_width, wrap_with_prefix,
};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// The page size for fetching the changes missed while disconnected.
const PAGE: u64 = 100;

/// The state of a followed task list.
pub(super) struct TaskListFollower<'a> {
    context: &'a CliContext,
    mailbox: CliMailbox,
    filter: CliTaskFilter,
    clock: LocalTimeFormatter,
    names: DisplayNames,
    /// Each task's state when it was last shown.
    shown: BTreeMap<(Ulid, TaskRole), LastPrintedTaskState>,
    /// The time of the newest change shown.
    newest: Ms,
}

/// A task's state when it was last shown.
struct LastPrintedTaskState {
    at: Ms,
    status: TaskStatus,
    /// Whether the state came from a list call, which may be newer than events that have not been
    /// handled yet.
    listed: bool,
}

impl LastPrintedTaskState {
    fn includes_change(&self, at: Ms, status: &TaskStatus) -> bool {
        at < self.at || at == self.at && *status == self.status
    }
}

/// A task change to print.
struct TaskChangeLine<'a> {
    id: Ulid,
    peer: &'a PeerRef,
    title: &'a str,
    at: Ms,
    ended: bool,
    what: &'static str,
    said: String,
}

/// The reason why following stops.
enum TaskFollowEnd {
    /// The output pipe was closed.
    Closed,
    /// An unrecoverable error.
    Failed(CliError),
}

impl From<CliError> for TaskFollowEnd {
    fn from(fault: CliError) -> Self {
        Self::Failed(fault)
    }
}

impl From<std::io::Error> for TaskFollowEnd {
    fn from(_: std::io::Error) -> Self {
        Self::Closed
    }
}

impl<'a> TaskListFollower<'a> {
    /// Creates a follower for the mailbox's tasks that match a filter.
    pub(super) fn new(context: &'a CliContext, mailbox: CliMailbox, filter: CliTaskFilter) -> Self {
        let time_formatter = LocalTimeFormatter::local();
        let shown_tasks = BTreeMap::new();
        let newest_update = Ms(0);
        Self {
            context,
            mailbox,
            filter,
            clock: time_formatter,
            names: DisplayNames::default(),
            shown: shown_tasks,
            newest: newest_update,
        }
    }

    /// Prints the list and then each change, until the output is closed.
    pub(super) async fn run(mut self, limit: u64) -> Result<CliOutput, CliError> {
        match self.follow(limit).await {
            TaskFollowEnd::Closed => Ok(CliOutput::already_printed()),
            TaskFollowEnd::Failed(fault) => Err(fault),
        }
    }

    async fn follow(&mut self, limit: u64) -> TaskFollowEnd {
        let mut link = match self.context.connect().await {
            Ok(link) => link,
            Err(fault) => return fault.into(),
        };
        let mut has_printed_list = false;
        loop {
            let print_result = if has_printed_list {
                self.print_missed_changes(&link).await
            } else {
                let initial_list_result = self.subscribe_and_print_list(&link, limit).await;
                has_printed_list = initial_list_result.is_ok();
                initial_list_result
            };
            match print_result {
                Ok(()) => {
                    while let Some(event) = link.events.next().await {
                        if let Err(end) = self.handle_event(&link, &event).await {
                            return end;
                        }
                    }
                }
                Err(TaskFollowEnd::Failed(fault)) if fault.is_daemon_unavailable() => {}
                Err(end) => return end,
            }
            link = match self.context.connect_again().await {
                Ok(link) => link,
                Err(fault) => return fault.into(),
            };
        }
    }

    /// Opens the mailbox and subscribes. Call it before listing, so that no change is missed.
    async fn subscribe(&self, link: &DaemonLink<'_>) -> Result<SessionKey, CliError> {
        let mailbox_key = self.mailbox.open(link).await?;
        link.call::<call::EventsSubscribe>(&KeyOnly { key: mailbox_key.clone() }).await?;
        Ok(mailbox_key)
    }

    async fn subscribe_and_print_list(
        &mut self,
        link: &DaemonLink<'_>,
        limit: u64,
    ) -> Result<(), TaskFollowEnd> {
        let mailbox_key = self.subscribe(link).await?;
        let list_params = self.filter.to_list_params(mailbox_key, limit)?;
        let page = link.call::<call::TaskList>(&list_params).await?;
        link.load_names(&mut self.names, &page.tasks).await;
        let report = CliOutput::of(&page, render_table(self.context, &self.names, &page));
        self.context.print_event(&report.json, &report.text)?;
        if page.next_cursor.is_some() {
            self.context.print_note(
                "More results: raise the limit with -n, or use --cursor without --follow.",
            );
        }
        for task in &page.tasks {
            self.record_printed(task.id, task.role, task.updated_at, &task.status, true);
        }
        Ok(())
    }

    /// Prints the changes missed while disconnected, oldest first.
    async fn print_missed_changes(&mut self, link: &DaemonLink<'_>) -> Result<(), TaskFollowEnd> {
        let mailbox_key = self.subscribe(link).await?;
        let mut missed_tasks = Vec::new();
        let mut cursor: Option<Str<1, 512>> = None;
        loop {
            let list = self.filter.to_list_params(mailbox_key.clone(), PAGE)?;
            // Drop the state filter, so that a task that left those states is also printed, as it
            // is while connected.
            let updated_after = Some(self.newest);
            let list_params =
                ListTasks { cursor: cursor.take(), updated_after, state: None, ..list };
            let page = link.call::<call::TaskList>(&list_params).await?;
            missed_tasks
                .extend(page.tasks.into_iter().filter(|task| self.has_unprinted_change(task)));
            match page.next_cursor.map(Str::new) {
                Some(Ok(next)) => cursor = Some(next),
                _ => break,
            }
        }

        missed_tasks.reverse();
        if missed_tasks.is_empty() {
            return Ok(());
        }

        link.load_names(&mut self.names, &missed_tasks).await;
        let mut text = String::new();
        for task in &missed_tasks {
            self.record_printed(task.id, task.role, task.updated_at, &task.status, true);
            let fencer = TaskTextFencer::new(&self.context.screen, task.role, &task.peer);
            let change = TaskChangeLine {
                id: task.id,
                peer: &task.peer,
                title: &fencer.fence_request_text(task.title.as_untrusted()),
                at: task.updated_at,
                ended: task.status.state.is_terminal(),
                what: task_state(task.status.state),
                said: fencer.fence_status_text(&task.status),
            };
            text += &change.render(&self.context.screen, &self.clock, &self.names);
        }

        let total = u64::try_from(missed_tasks.len()).unwrap_or(u64::MAX);
        let page = TaskPage { tasks: missed_tasks, total, next_cursor: None };
        let json = messaging_core::jcs::to_value(&page).unwrap_or_default();
        Ok(self.context.print_event(&json, &text)?)
    }

    async fn handle_event(
        &mut self,
        link: &DaemonLink<'_>,
        event: &Event,
    ) -> Result<(), TaskFollowEnd> {
        let Event::Task { task, update, .. } = event else { return Ok(()) };
        let shown = self.shown.get(&(task.id, task.role));
        let listed_state = shown.filter(|shown| shown.listed);
        if listed_state.is_some_and(|shown| shown.includes_change(task.updated_at, &task.status))
            || shown.is_none() && !self.filter.matches(task.role, task.status.state, &task.peer)
        {
            return Ok(());
        }
        self.record_printed(task.id, task.role, task.updated_at, &task.status, false);
        link.load_names(&mut self.names, &task.peer).await;
        let fencer = TaskTextFencer::new(&self.context.screen, task.role, &task.peer);
        let (what, said) = match update {
            Some(TaskChange::Artifact { artifact, append, last_chunk }) => (
                "artifact",
                fencer.fence_artifact_text(&describe_artifact_update(
                    artifact,
                    *append,
                    *last_chunk,
                )),
            ),
            Some(TaskChange::Status { status, .. }) => {
                (task_state(status.state), fencer.fence_status_text(status))
            }
            None => (task_state(task.status.state), fencer.fence_status_text(&task.status)),
        };
        let change = TaskChangeLine {
            id: task.id,
            peer: &task.peer,
            title: &fencer.fence_request_text(task.title.as_untrusted()),
            at: task.updated_at,
            ended: task.status.state.is_terminal(),
            what,
            said,
        };
        let json = messaging_core::jcs::to_value(event).unwrap_or_default();
        Ok(self
            .context
            .print_event(&json, &change.render(&self.context.screen, &self.clock, &self.names))?)
    }

    /// Whether a task has an unprinted change. The task must match the filter or have been shown
    /// before.
    fn has_unprinted_change(&self, task: &TaskListItem) -> bool {
        match self.shown.get(&(task.id, task.role)) {
            Some(shown) => !shown.includes_change(task.updated_at, &task.status),
            None => self.filter.matches(task.role, task.status.state, &task.peer),
        }
    }

    fn record_printed(
        &mut self,
        id: Ulid,
        role: TaskRole,
        at: Ms,
        status: &TaskStatus,
        listed: bool,
    ) {
        self.shown.insert((id, role), LastPrintedTaskState { at, status: status.clone(), listed });
        self.newest = self.newest.max(at);
    }
}

impl TaskChangeLine<'_> {
    /// Renders the list's columns and the message: one row in a pipe, or with the text indented
    /// below on a terminal.
    fn render(
        &self,
        screen: &OutputSettings,
        clock: &LocalTimeFormatter,
        names: &DisplayNames,
    ) -> String {
        let peer = names.format_peer(self.peer);
        if !screen.tty {
            let id = self.id.to_string();
            let at = timestamp(self.at);
            let cells = [&id, self.what, &peer, &at, self.title, &self.said];
            return cells.map(safe_line).join("\t") + "\n";
        }
        let at = clock.format_hour_minute(self.at);
        let id = self.id;
        let title = safe_line(self.title);
        let header_line = format!("{at}  {id}  {}  {}  {title}", self.what, safe_line(&peer));
        let mut out = truncate_to_width(&header_line, screen.columns());
        if !self.said.is_empty() {
            for row in wrap_with_prefix(screen.columns(), "       ", "       ", &self.said) {
                out.push('\n');
                out += &row;
            }
        }
        let style = if self.ended { TextStyle::Dim } else { TextStyle::Plain };
        let styled_rows: Vec<String> =
            out.split('\n').map(|row| screen.paint(style, row)).collect();
        styled_rows.join("\n") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn change<'a>(peer: &'a PeerRef, what: &'static str, said: &str) -> TaskChangeLine<'a> {
        let id = Ulid::parse("01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
        let title = "find\u{1b}[2J\nit";
        TaskChangeLine {
            id,
            peer,
            title,
            at: Ms(60_000),
            ended: false,
            what,
            said: said.to_owned(),
        }
    }

    fn peer() -> PeerRef {
        let device = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
        let peer = json!({"person": "bob", "device": device, "label": "desk", "agent": "api",
            "address": "bob/api@desk"});
        serde_json::from_value(peer).unwrap()
    }

    #[test]
    fn task_change_is_one_row_when_piped_and_peer_text_is_indented_on_a_terminal() {
        let peer = peer();
        let change = change(&peer, "working", "one\n14:05  two");
        assert_eq!(
            change.render(
                &OutputSettings::pipe(),
                &LocalTimeFormatter::utc(),
                &DisplayNames::default()
            ),
            "01ARZ3NDEKTSV4RRFFQ69G5FAV\tworking\tbob/api@desk\t1970-01-01T00:01:00Z\t\
             find[U+001B][2J⏎it\tone⏎14:05  two\n"
        );
        let shown = change.render(
            &OutputSettings::terminal(),
            &LocalTimeFormatter::utc(),
            &DisplayNames::default(),
        );
        let head = "00:01  01ARZ3NDEKTSV4RRFFQ69G5FAV  working  bob/api@desk  find[U+001B][2J⏎it\n";
        assert_eq!(shown, format!("{head}       one\n       14:05  two\n"));
    }
}
