//! `messaging task list`.
//! Spec: §11

mod follow;

use clap::ValueEnum;
use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::task_state;
use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, SessionName};
use messaging_core::task::TaskState;
use messaging_ipc::call;
use messaging_ipc::methods::task::{ListAll, ListTasks, TaskPage};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, List, SessionKey, Str, Target};
use messaging_ipc::shapes::{PeerRef, TaskListItem, TaskRole};
use messaging_worker::WorkerRunRecord;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::labels::{describe_unknown_label, suggest_own_device};
use crate::input::address::own::namesakes_elsewhere;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::task::authors::TaskTextFencer;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time, safe_line};
use crate::terminal::screen::TextStyle;

/// List tasks, most recently updated first
///
/// --follow keeps running and prints each change until you press Ctrl-C, and reconnects if the daemon restarts. With
/// --json, the list and each change are one line each.
///
/// Examples:
///   messaging task list
///   messaging task list --all
///   messaging task list --follow
///   messaging task list --state working --state input-required
///   messaging task list --with bob/api@desk --json
///
/// See also: messaging task show, messaging task send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TaskListArgs {
    /// Show only tasks that this mailbox requested (mine) or was asked to do (asked)
    #[arg(long, value_name = "ROLE")]
    role: Option<TaskRoleArg>,
    /// Show only tasks in this state; repeatable
    #[arg(long, value_name = "STATE")]
    state: Vec<TaskStateArg>,
    /// Show only tasks with this agent: <person>/<agent>[@<label>], or your own as me/<agent> or <agent>
    #[arg(long = "with", value_name = "ADDRESS", add = ArgValueCompleter::new(complete::recipients))]
    peer: Option<String>,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=100))]
    limit: u64,
    /// Continue from the end of the previous page
    #[arg(long, value_name = "CURSOR", conflicts_with = "follow")]
    cursor: Option<String>,
    /// Show the tasks of every agent on this device, not only this mailbox
    #[arg(long, conflicts_with_all = ["follow", "mailbox"])]
    all: bool,
    /// Keep running and print changes
    #[arg(short = 'f', long)]
    follow: bool,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TaskRoleArg {
    /// Tasks that this mailbox requested.
    Mine,
    /// Tasks that this mailbox was asked to do.
    Asked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TaskStateArg {
    Submitted,
    Working,
    InputRequired,
    AuthRequired,
    Completed,
    Failed,
    Canceled,
    Rejected,
}

impl TaskStateArg {
    const fn to_task_state(self) -> TaskState {
        match self {
            Self::Submitted => TaskState::Submitted,
            Self::Working => TaskState::Working,
            Self::InputRequired => TaskState::InputRequired,
            Self::AuthRequired => TaskState::AuthRequired,
            Self::Completed => TaskState::Completed,
            Self::Failed => TaskState::Failed,
            Self::Canceled => TaskState::Canceled,
            Self::Rejected => TaskState::Rejected,
        }
    }
}

/// The filter of a task list.
#[derive(Clone, Debug)]
struct CliTaskFilter {
    role: Option<TaskRole>,
    states: Vec<TaskState>,
    peer: Option<SessionAddress>,
}

impl CliTaskFilter {
    fn to_list_params(&self, key: SessionKey, limit: u64) -> Result<ListTasks, CliError> {
        Ok(ListTasks {
            key,
            role: self.role,
            state: self.states()?,
            context_id: None,
            peer: self.peer.clone(),
            updated_after: None,
            limit: Count::clamped(limit),
            cursor: None,
        })
    }

    fn states(&self) -> Result<Option<List<TaskState, 1, 8>>, CliError> {
        Ok(if self.states.is_empty() { None } else { Some(List::new(self.states.clone())?) })
    }

    /// Whether a task matches the filter, by the daemon's rules.
    fn matches(&self, role: TaskRole, state: TaskState, peer: &PeerRef) -> bool {
        self.role.is_none_or(|wanted| wanted == role)
            && (self.states.is_empty() || self.states.contains(&state))
            && (self.peer.is_none() || self.peer == peer.address)
    }
}

impl TaskListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let peer = match &self.peer {
            Some(text) => Some(resolve_peer_address(context, text).await?),
            None => None,
        };
        let filter = CliTaskFilter {
            role: self.role.map(|role| match role {
                TaskRoleArg::Mine => TaskRole::Requester,
                TaskRoleArg::Asked => TaskRole::Executor,
            }),
            states: self.state.iter().map(|state| state.to_task_state()).collect(),
            peer: peer.clone(),
        };

        let mailbox = CliMailbox::of(context, Some(&self.mailbox))?;
        if self.follow {
            return follow::TaskListFollower::new(context, mailbox, filter).run(self.limit).await;
        }

        let cursor = self.cursor.map(Str::new).transpose()?;
        let link = context.connect().await?;
        let page = if self.all {
            let role = filter.role;
            let state = filter.states()?;
            let limit = Count::clamped(self.limit);
            link.call::<call::AgentsTasks>(&ListAll {
                role,
                state,
                peer: filter.peer,
                limit,
                cursor,
            })
            .await?
        } else {
            let list_params = ListTasks {
                cursor,
                ..filter.to_list_params(mailbox.open(&link).await?, self.limit)?
            };
            link.call::<call::TaskList>(&list_params).await?
        };

        let names = link.fetch_display_names(&page.tasks).await;
        let table = if self.all { render_all_agents_table } else { render_table };
        let report = CliOutput::of(&page, table(context, &names, &page));

        let pending_cancels =
            page.tasks.iter().filter(|task| task.status.is_cancel_pending(task.role));
        let mut notes: Vec<_> = pending_cancels
            .map(|task| {
                format!("Task {} may still be running: its cancel is not confirmed.", task.id)
            })
            .collect();
        if page.tasks.is_empty()
            && let (Some(peer), Some(typed)) = (&peer, &self.peer)
        {
            notes.extend(describe_unknown_label(&link, peer, typed).await);
        }
        notes.extend(page.next_cursor.map(|cursor| format!("More results: --cursor {cursor}")));
        Ok(if notes.is_empty() { report } else { report.with_note(notes.join("\n")) })
    }
}

fn render_table(context: &CliContext, names: &DisplayNames, page: &TaskPage) -> String {
    let mut table = OutputTable::new(&["ID", "STATE", "WITH", "AGE", "TITLE"], "No tasks.");
    for task in &page.tasks {
        table.add_row(task_row(context, names, task));
    }
    table.render(&context.screen)
}

fn render_all_agents_table(context: &CliContext, names: &DisplayNames, page: &TaskPage) -> String {
    let mut table = OutputTable::new(&["ID", "STATE", "FROM", "TO", "AGE", "TITLE"], "No tasks.");
    for task in &page.tasks {
        let [id, state, peer, age, title] = task_row(context, names, task);
        let own_agent_cell = TableCell::new(context.screen.format_own_agent(&task.session));
        table.add_row(match task.role {
            TaskRole::Requester => [id, state, own_agent_cell, peer, age, title],
            TaskRole::Executor => [id, state, peer, own_agent_cell, age, title],
        });
    }
    table.render(&context.screen)
}

/// Resolves the `--with` argument to an agent's full address. Without a label, it must name an agent on one device.
async fn resolve_peer_address(
    context: &CliContext,
    text: &str,
) -> Result<SessionAddress, CliError> {
    let no_agent_error = || {
        CliError::usage(
            "--with needs an agent",
            "write PERSON/AGENT, or the name of one of yours; `messaging contact list` shows them.",
        )
    };
    let recipient = CliRecipient::parse_agent(context, text).await.map_err(|fault| {
        if fault.code == Code::AmbiguousAddress { fault } else { no_agent_error() }
    })?;
    let link = context.connect().await?;
    if !recipient.is_agent() {
        return Err(suggest_own_device(&link, no_agent_error(), text).await);
    }
    let Target::Agent(address) = recipient.resolve(&link).await? else {
        return Err(no_agent_error());
    };
    if let Ok(full) = SessionAddress::parse(&address.to_string()) {
        return Ok(full);
    }

    let namesakes = namesakes_elsewhere(&link, &address).await?;
    let is_elsewhere = !namesakes.is_empty()
        && !WorkerRunRecord::exists(&context.socket_location()?, &address.session);
    let identity = link.call::<call::DaemonStatus>(&Nothing {}).await?.identity;
    match (identity, namesakes.as_slice()) {
        (Some(own), _) if own.person == address.person && !is_elsewhere => {
            SessionAddress::parse(&format!("{address}@{}", own.label)).map_err(|_| no_agent_error())
        }
        (_, [only]) => Ok(only.address.clone()),
        _ => Err(CliError::usage(
            format!("cannot tell on which device \"{}\" runs", safe_line(text)),
            "add its label, as in bob/shop@desk; `messaging contact list` shows the labels.",
        )),
    }
}

fn task_row(context: &CliContext, names: &DisplayNames, task: &TaskListItem) -> [TableCell; 5] {
    let style = if task.status.state.is_terminal() { TextStyle::Dim } else { TextStyle::Plain };
    let progress =
        messaging_actions::wording::displayed_task_state(task.status.state, task.delivery.as_ref());
    let state = if context.screen.tty { progress } else { task.status.state };
    let fencer = TaskTextFencer::new(&context.screen, task.role, &task.peer);
    [
        TableCell::id(task.id).styled(style),
        TableCell::new(task_state(state)).styled(style),
        TableCell::new(names.format_peer(&task.peer)).styled(style),
        TableCell::new(format_past_time(&context.screen, task.updated_at)).styled(style),
        TableCell::new(fencer.fence_request_text(task.title.as_untrusted())).styled(style),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_states_are_printed_with_the_names_the_flag_accepts() {
        for state in TaskStateArg::value_variants() {
            let name = state.to_possible_value().unwrap();
            assert_eq!(name.get_name(), task_state(state.to_task_state()));
        }
        assert_eq!(TaskStateArg::value_variants().len(), TaskState::ALL.len());
    }
}
