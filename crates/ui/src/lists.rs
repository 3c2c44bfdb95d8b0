//! Builds the lists of each view, and keeps the selection.

use messaging_actions::content::{ConversationRef, LoadedContent};
use messaging_actions::detail::ItemDetail;
use messaging_actions::needs::{
    AgentDisplayState, AttentionItem, AttentionItemSummary, AttentionKind, ExchangePlace,
};
use messaging_actions::overview::{ConversationListEntry, DeviceOverview, MAILBOX};
use messaging_actions::search::MessageSearchHit;
use messaging_actions::text::safe_line;
use messaging_actions::time::{self, LocalTimeFormatter};
use messaging_actions::worker_rows::{self, WorkerRow};
use messaging_actions::{chat_text, spelling, wording};
use messaging_core::ids::{SessionAddress, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::methods::conv::PageCursor;
use messaging_ipc::methods::people::AgentView;
use messaging_ipc::shapes::{Activity, DirectoryEntry, SessionState};
use messaging_worker::{WorkerStage, failure_description};
use ratatui::style::Style;
use ratatui::text::Span;

use crate::theme::{self, BAD, DIM, GOOD, PLAIN, STRONG, WARN};

/// A tab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TuiTab {
    NeedsYou,
    Agents,
    Conversations,
    Tasks,
}

/// The item that a row represents. The selection tracks a subject, not a position, so new rows
/// never move it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TuiRowSubject {
    Alarm(String),
    Alert(String),
    Request(Ulid),
    /// A message that was refused or has expired.
    Undelivered(Ulid, AttentionItemSummary),
    /// An ended task. It is not loaded, because a row can be selected while nobody looks.
    Outcome(AttentionItemSummary),
    /// An agent's permission prompt.
    Approval(Ulid),
    /// The unmerged work of the worker with this task.
    Work(Ulid),
    /// A peer on the tau network that asks to become a contact.
    Tau(messaging_tau::Address),
    Agent(SessionName),
    /// An agent on another device.
    Peer(SessionAddress),
    /// A conversation. For a search hit, it is shown up to a position.
    Thread(ConversationRef, Option<PageCursor>),
    /// One answer to a question of the person. The rest of its conversation is not shown.
    Answer(ConversationRef, Ulid),
    Task(Ulid),
}

/// One framed list.
#[derive(Debug)]
pub(crate) struct TuiListSection {
    pub(crate) title: String,
    pub(crate) header: &'static [&'static str],
    /// The text that is shown when there is no row.
    pub(crate) empty: &'static str,
    pub(crate) rows: Vec<TuiListRow>,
}

/// One row. Each cell is a single line that is safe to print to a terminal.
#[derive(Clone, Debug)]
pub(crate) struct TuiListRow {
    pub(crate) subject: TuiRowSubject,
    pub(crate) cells: Vec<Span<'static>>,
    /// A second line, below the cells.
    pub(crate) note: Option<String>,
}

/// The data from which lists are built.
#[derive(Clone, Copy)]
pub(crate) struct TuiListBuilder<'a> {
    pub(crate) overview: &'a DeviceOverview,
    pub(crate) clock: &'a LocalTimeFormatter,
    pub(crate) now: Ms,
    /// The conversation that must stay listed.
    pub(crate) selected: Option<&'a ConversationRef>,
}

impl TuiRowSubject {
    /// Describes a request, a prompt, an agent or a loaded task.
    pub(crate) fn describe(
        &self,
        overview: &DeviceOverview,
        content: Option<&LoadedContent>,
    ) -> Option<ItemDetail> {
        Some(match (self, content) {
            (Self::Request(id), _) => match overview.request(*id) {
                Some(request) => overview.describe_request(request),
                None => overview.describe_question(*id)?,
            },
            (Self::Approval(id), _) => ItemDetail::of_prompt(overview.approval(*id)?),
            (Self::Agent(name), _) => overview.describe_agent(overview.session(name)?),
            (Self::Peer(address), _) => overview
                .describe_peer(overview.directory.iter().find(|entry| entry.address == *address)?),
            (Self::Task(_), Some(LoadedContent::Task(task))) => {
                ItemDetail::of_task(&overview.names, task)
            }
            _ => return None,
        })
    }
}

impl TuiListRow {
    pub(crate) fn height(&self) -> usize {
        1 + usize::from(self.note.is_some())
    }
}

impl TuiTab {
    pub(crate) const ALL: [Self; 4] =
        [Self::NeedsYou, Self::Agents, Self::Conversations, Self::Tasks];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::NeedsYou => "Needs you",
            Self::Agents => "Agents",
            Self::Conversations => "Conversations",
            Self::Tasks => "Tasks",
        }
    }
}

/// The columns of an agent. A narrow screen drops the last ones.
const AGENT_COLUMNS: [&str; 9] =
    ["AGENT", "STATE", "FOR", "HARNESS", "ACTIVITY", "UNREAD", "SEES MAIL", "BRANCH", "FOLDER"];
/// How many of those columns the first view shows.
const BRIEF: usize = 6;
const NO_AGENTS: &str = "None is running.";
const NO_CONVERSATIONS: &str = "No conversations yet.";

impl TuiListBuilder<'_> {
    /// Builds the lists of a view. Search results replace the list of conversations.
    pub(crate) fn sections(
        self,
        view: TuiTab,
        found: Option<&(String, Vec<MessageSearchHit>)>,
    ) -> Vec<TuiListSection> {
        let section = |title: &str, header, empty, rows| TuiListSection {
            title: safe_line(title),
            header,
            empty,
            rows,
        };
        let threads = self.overview.listed_conversations(self.selected).into_iter();
        match (view, found) {
            (TuiTab::NeedsYou, _) => {
                let recent_threads = threads.filter(|listed| listed.last_at.is_some());
                vec![
                    section("Needs you", &[], "Nothing needs you.", self.needs_you()),
                    section("Agents", &AGENT_COLUMNS[..BRIEF], NO_AGENTS, self.agent_rows(BRIEF)),
                    section(
                        "Conversations",
                        &[],
                        NO_CONVERSATIONS,
                        recent_threads.map(|thread| self.thread_row(thread)).collect(),
                    ),
                ]
            }
            (TuiTab::Agents, _) => {
                const OTHERS: &[&str] = &["AGENT", "STATUS", "SEES MAIL", "BRANCH", "DOING"];
                let workers = self.overview.worker_rows();
                let mut agents = self.agent_rows(usize::MAX);
                agents.retain(|row| {
                    workers
                        .iter()
                        .all(|worker| row.subject != TuiRowSubject::Agent(worker.name.clone()))
                });
                let rows: Vec<_> = workers.iter().map(|worker| self.worker_row(worker)).collect();

                let workers =
                    (!rows.is_empty()).then(|| section("Workers", &worker_rows::COLUMNS, "", rows));
                let other_sections = [
                    section("Your agents", &AGENT_COLUMNS, NO_AGENTS, agents),
                    section("On other devices", OTHERS, "None.", self.peer_rows()),
                ];
                workers.into_iter().chain(other_sections).collect()
            }
            (TuiTab::Conversations, None) => {
                vec![section(
                    "Conversations",
                    &[],
                    NO_CONVERSATIONS,
                    threads.map(|thread| self.thread_row(thread)).collect(),
                )]
            }
            (TuiTab::Conversations, Some((query, hits))) => {
                let rows = hits.iter().map(|hit| self.search_hit_row(hit)).collect();
                vec![section(&format!("Search: {query}"), &[], "Nothing found.", rows)]
            }
            (TuiTab::Tasks, _) => {
                vec![section(
                    "Tasks",
                    &["STATE", "FROM", "TO", "CHANGED", "TASK"],
                    "No tasks yet.",
                    self.task_rows(),
                )]
            }
        }
    }

    fn needs_you(self) -> Vec<TuiListRow> {
        let row = |need: AttentionItem<'_>| {
            let mut summary = need.summary(self.overview).for_screen();
            let (subject, style) = match need {
                AttentionItem::Alarm(text) => (TuiRowSubject::Alarm(text.to_owned()), BAD),
                AttentionItem::Permission(approval) => (TuiRowSubject::Approval(approval.id), WARN),
                AttentionItem::Exchange(need) => match need.place {
                    ExchangePlace::Request(request) => (TuiRowSubject::Request(request.id()), WARN),
                    ExchangePlace::Question(id) => (TuiRowSubject::Request(id), WARN),
                    ExchangePlace::Task(id) => (TuiRowSubject::Task(id), WARN),
                    ExchangePlace::Conversation(thread, _) => match Ulid::parse(&summary.id) {
                        Ok(id)
                            if matches!(
                                summary.kind,
                                AttentionKind::Answer
                                    | AttentionKind::Denied
                                    | AttentionKind::Result
                            ) =>
                        {
                            (TuiRowSubject::Answer(thread, id), WARN)
                        }
                        _ => (TuiRowSubject::Thread(thread, None), WARN),
                    },
                    ExchangePlace::Agent(thread, _) => (TuiRowSubject::Thread(thread, None), WARN),
                    ExchangePlace::Undelivered(id) => {
                        (TuiRowSubject::Undelivered(id, need.summary.for_screen()), WARN)
                    }
                    ExchangePlace::EndedTask(_) => {
                        (TuiRowSubject::Outcome(need.summary.for_screen()), WARN)
                    }
                },
                AttentionItem::Tau(contact) => (TuiRowSubject::Tau(contact.address.clone()), WARN),
                AttentionItem::Stopped(agent, _) | AttentionItem::Blocked(agent) => {
                    (TuiRowSubject::Agent(agent.agent.clone()), WARN)
                }
                AttentionItem::Device(_) => {
                    let text =
                        format!("{} To say so, run `{}`.", summary.summary_line(), summary.command);
                    (TuiRowSubject::Alarm(text), WARN)
                }
                AttentionItem::Stuck(_) => (TuiRowSubject::Alarm(summary.summary_line()), WARN),
                AttentionItem::Review(waiting)
                    if failure_description(&waiting.record.worker).is_some() =>
                {
                    summary.kind = AttentionKind::Failed;
                    (TuiRowSubject::Work(waiting.record.worker.task), BAD)
                }
                AttentionItem::Review(waiting) => {
                    let style = if waiting.stage == WorkerStage::ToReview { GOOD } else { WARN };
                    (TuiRowSubject::Work(waiting.record.worker.task), style)
                }
                AttentionItem::Alert(notice) => (TuiRowSubject::Alert(notice.id.clone()), WARN),
            };
            TuiListRow {
                subject,
                cells: vec![
                    cell(summary.kind.as_str(), style),
                    cell(&summary.summary_line(), PLAIN),
                ],
                note: None,
            }
        };
        self.overview.attention_items().into_iter().map(row).collect()
    }

    fn agent_rows(self, columns: usize) -> Vec<TuiListRow> {
        let mut agents: Vec<&AgentView> = self.overview.agents().collect();
        agents.sort_by_key(|agent| &agent.agent);
        let is_root = |agent: &&&AgentView| {
            !agents.iter().any(|other| Some(&other.agent) == agent.parent.as_ref())
        };
        let mut tree = Vec::new();
        for root in agents.iter().filter(is_root) {
            append_subtree(&agents, root, ("", ""), &mut tree);
        }

        let row = |(name, agent): (String, &AgentView)| {
            let activity = self.overview.attention.activities.get(&agent.agent);
            let age = activity.map(|activity| {
                time::format_short_duration(self.now.0.saturating_sub(activity.since.0))
            });
            let status_text = || {
                agent.status.as_ref().and_then(|status| status.note.clone()).or(agent.title.clone())
            };
            let activity_text = match (
                activity.and_then(Activity::call),
                self.overview.overlapping_edits(&agent.agent).first(),
            ) {
                (None, Some(edit)) => {
                    cell(&format!("overlaps {}: {}", edit.agent, edit.file.path.as_str()), WARN)
                }
                (call, _) => peer_text_cell(call.or_else(status_text).as_ref()),
            };
            let mut cells = vec![
                cell(&name, PLAIN),
                state_cell(self.overview.agent_state(agent)),
                cell(&age.unwrap_or_default(), DIM),
                cell(agent.client.as_ref().map_or("", |client| client.as_str()), PLAIN),
                activity_text,
                count(agent.unread),
                cell(
                    wording::describe_expected_delivery(
                        self.overview.directory_entry(&agent.agent).and_then(|entry| entry.expect),
                    ),
                    PLAIN,
                ),
                peer_text_cell(agent.branch.as_ref()),
                peer_text_cell(agent.folder.as_ref()),
            ];
            cells.truncate(columns);
            TuiListRow { subject: TuiRowSubject::Agent(agent.agent.clone()), cells, note: None }
        };
        tree.into_iter().map(row).collect()
    }

    fn worker_row(self, row: &WorkerRow) -> TuiListRow {
        let subject = if row.is_running {
            TuiRowSubject::Agent(row.name.clone())
        } else {
            TuiRowSubject::Work(row.task)
        };
        let cells = row.cells(self.now).map(|(text, tone)| cell(&text, theme::tone_style(tone)));
        TuiListRow { subject, cells: cells.into(), note: None }
    }

    fn peer_rows(self) -> Vec<TuiListRow> {
        let is_agent =
            |entry: &&DirectoryEntry| entry.own.is_none() && entry.client.as_str() != MAILBOX;
        let row = |entry: &DirectoryEntry| TuiListRow {
            subject: TuiRowSubject::Peer(entry.address.clone()),
            cells: vec![
                cell(&spelling::format_address(self.overview, &entry.address), PLAIN),
                presence_cell(entry),
                cell(wording::describe_expected_delivery(entry.expect), PLAIN),
                peer_text_cell(entry.branch.as_ref()),
                peer_text_cell(entry.doing.as_ref()),
            ],
            note: None,
        };

        let mut entries: Vec<_> = self.overview.directory.iter().filter(is_agent).collect();
        entries.sort_by_key(|entry| !entry.is_share());
        entries.into_iter().map(row).collect()
    }

    fn thread_row(self, listed: &ConversationListEntry) -> TuiListRow {
        let name = cell(
            &self.overview.conversation_title(&listed.thread),
            if listed.unread > 0 { STRONG } else { PLAIN },
        );
        let time_cell = listed.last_at.map(|at| self.time_cell(at)).unwrap_or_default();
        TuiListRow {
            subject: TuiRowSubject::Thread(listed.thread.clone(), None),
            cells: vec![name, count(listed.unread), time_cell],
            note: listed
                .last
                .as_ref()
                .map(|last| chat_text::excerpt_line(&self.overview.names, last)),
        }
    }

    fn search_hit_row(self, hit: &MessageSearchHit) -> TuiListRow {
        TuiListRow {
            subject: TuiRowSubject::Thread(hit.thread.clone(), Some(hit.before.clone())),
            cells: vec![
                cell(&self.overview.conversation_title(&hit.thread), STRONG),
                peer_text_cell(Some(&hit.text)),
            ],
            note: hit.copied_from.as_ref().map(chat_text::copy_mark),
        }
    }

    fn task_rows(self) -> Vec<TuiListRow> {
        let rows = self.overview.tasks.iter().map(|task| {
            let (from, to) = spelling::task_addresses(self.overview, task);
            let state = wording::displayed_task_state(task.status.state, task.delivery.as_ref());
            let cells = vec![
                cell(wording::task_state(state), theme::task_style(state)),
                cell(&from, PLAIN),
                cell(&to, PLAIN),
                self.time_cell(task.updated_at),
                peer_text_cell(Some(&task.title)),
            ];
            TuiListRow { subject: TuiRowSubject::Task(task.id), cells, note: None }
        });
        rows.collect()
    }

    fn time_cell(self, at: Ms) -> Span<'static> {
        cell(&self.clock.format_time_or_day(at, self.now), DIM)
    }
}

/// Appends an agent and its descendants to the tree. `own` is the prefix of the agent's row, and
/// `below` is the prefix of the rows under it.
fn append_subtree<'a>(
    agents: &[&'a AgentView],
    agent: &'a AgentView,
    (own, below): (&str, &str),
    tree: &mut Vec<(String, &'a AgentView)>,
) {
    tree.push((format!("{own}{}", agent.agent), agent));
    let mut children =
        agents.iter().filter(|child| child.parent.as_ref() == Some(&agent.agent)).peekable();
    while let Some(child) = children.next() {
        let (branch, trunk) =
            if children.peek().is_some() { ("├ ", "│ ") } else { ("└ ", "  ") };
        append_subtree(
            agents,
            child,
            (&format!("{below}{branch}"), &format!("{below}{trunk}")),
            tree,
        );
    }
}

/// Draws an agent's state.
fn state_cell(state: AgentDisplayState) -> Span<'static> {
    let is_quiet = matches!(state, AgentDisplayState::Idle | AgentDisplayState::Closed);
    cell(state.as_str(), if is_quiet { DIM } else { theme::tone_style(state.tone()) })
}

/// Describes an agent on another device in one word.
fn presence_cell(entry: &DirectoryEntry) -> Span<'static> {
    let is_busy = entry.online && entry.state == SessionState::Busy;
    cell(wording::presence_label(entry), if is_busy { GOOD } else { DIM })
}

fn cell(text: &str, style: Style) -> Span<'static> {
    Span::styled(safe_line(text), style)
}

fn peer_text_cell(text: Option<&PeerText>) -> Span<'static> {
    Span::raw(text.map(|text| text.one_line(300)).unwrap_or_default())
}

fn count(unread: u64) -> Span<'static> {
    if unread == 0 { Span::default() } else { cell(&format!("{unread} new"), theme::KEY) }
}

/// The lists of one view, and the selected row.
#[derive(Debug, Default)]
pub(crate) struct TuiTabLists {
    pub(crate) sections: Vec<TuiListSection>,
    /// The selected section and row.
    pub(crate) selected: Option<(usize, usize)>,
    /// The first visible row of each section.
    pub(crate) offsets: [usize; 3],
}

impl TuiTabLists {
    /// Returns the selected subject.
    pub(crate) fn selected_subject(&self) -> Option<&TuiRowSubject> {
        let (section, row) = self.selected?;
        Some(&self.sections.get(section)?.rows.get(row)?.subject)
    }

    /// Replaces the rows. The selection stays on its subject, or moves to the nearest row if the subject is gone.
    pub(crate) fn replace_sections(&mut self, sections: Vec<TuiListSection>) {
        let subject = self.selected_subject().cloned();
        let (section, row) = self.selected.unwrap_or_default();
        // The list of workers comes and goes, so a list is found by its title.
        let title = self.sections.get(section).map(|old| &old.title);
        let section = sections.iter().position(|new| Some(&new.title) == title).unwrap_or(section);
        self.sections = sections;

        let rows = self.sections.get(section).map_or(&[][..], |section| &section.rows);
        // Several rows can have one subject, so the nearest of them is chosen.
        let same_subject_row = (0..rows.len())
            .filter(|index| Some(&rows[*index].subject) == subject.as_ref())
            .min_by_key(|index| index.abs_diff(row));
        let nearest_row = rows.len().checked_sub(1).map(|last| last.min(row));
        self.selected = same_subject_row
            .or(nearest_row)
            .map(|row| (section, row))
            .or_else(|| self.positions().next());
    }

    /// Adds the selected row to `sections`, at its present place, if they lack it.
    pub(crate) fn keep_selected_row(&self, sections: &mut [TuiListSection]) {
        let Some((section, index)) = self.selected else { return };
        let old = &self.sections[section];
        let row = &old.rows[index];
        if let Some(new) = sections.iter_mut().find(|new| new.title == old.title)
            && new.rows.iter().all(|other| other.subject != row.subject)
        {
            new.rows.insert(index.min(new.rows.len()), row.clone());
        }
    }

    /// Moves the selection by `rows`, across sections.
    pub(crate) fn move_selection(&mut self, rows: isize) {
        let positions: Vec<_> = self.positions().collect();
        let current_index =
            positions.iter().position(|position| Some(*position) == self.selected).unwrap_or(0);
        let target_index =
            current_index.saturating_add_signed(rows).min(positions.len().saturating_sub(1));
        self.selected = positions.get(target_index).copied();
    }

    fn positions(&self) -> impl Iterator<Item = (usize, usize)> {
        let sections = self.sections.iter().enumerate();
        sections.flat_map(|(at, section)| (0..section.rows.len()).map(move |row| (at, row)))
    }
}
