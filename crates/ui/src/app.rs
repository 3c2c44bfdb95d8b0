//! The screen's state, and how daemon updates change it. The caller supplies the time and runs the
//! resulting actions.

mod keys;
mod review;

use messaging_actions::action::{MessageDestination, UserAction};
use messaging_actions::content::{
    ContentRequest, ConversationRef, DiffRequest, LoadedContent, PAGE,
};
use messaging_actions::overview::DeviceOverview;
use messaging_actions::review::WorkerReviewStep;
use messaging_actions::search::{MORE_HITS, MessageSearchHit};
use messaging_actions::time::LocalTimeFormatter;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::time::{Mono, Ms, Now};
use ratatui::layout::Rect;
use ratatui::style::Style;

use crate::backend::TuiBackendUpdate;
use crate::bindings::{self, InputBoxPurpose, KeyBinding, TuiEnvironment};
use crate::detail::DetailPaneWriter;
use crate::editor::LineEditor;
use crate::lists::{TuiListBuilder, TuiRowSubject, TuiTab, TuiTabLists};
use crate::other_teams::TuiTeams;
use crate::pane::DetailPane;
use crate::theme::{BAD, GOOD, WARN};
use review::ReviewState;

/// The most pages that are loaded to reach the first unread message.
const UNREAD_PAGES: u64 = 10;

/// The whole state of the screen.
pub(crate) struct TuiApp {
    pub(crate) color: bool,
    pub(crate) overview: Option<DeviceOverview>,
    /// Why the daemon cannot be used.
    pub(crate) away: Option<String>,
    pub(crate) view: TuiTab,
    /// The lists of each view.
    views: [TuiTabLists; 4],
    /// The last search and its results, while they are shown.
    pub(crate) found: Option<(String, Vec<MessageSearchHit>)>,
    /// Whether keys go to the detail pane instead of the lists.
    pub(crate) is_open: bool,
    pub(crate) pane: DetailPane,
    pub(crate) mode: TuiInputMode,
    /// The outcome of the last action. The next key clears it.
    pub(crate) flash: Option<(String, Style)>,
    /// Where the detail pane was last drawn, for the mouse wheel.
    pub(crate) detail_area: Rect,
    pub(crate) around: TuiEnvironment,
    pub(crate) teams: TuiTeams,
    pub(crate) review: ReviewState,
    /// The name of the worker whose prompt is being typed.
    new_name: Option<SessionName>,
    /// The content that a key selected, shown instead of the selection's details.
    chosen: Option<ContentRequest>,
    clock: LocalTimeFormatter,
    today: Ms,
    /// The subject that `content` and `pane` belong to.
    shown: Option<TuiRowSubject>,
    content: Option<Result<LoadedContent, String>>,
    /// The first message that was unread when the chat was opened.
    first_new: Option<Ulid>,
    /// How many pages of the conversation are wanted, and how many are loaded.
    pages: (usize, usize),
    /// The width that the pane's text is wrapped to; `None` when the text is out of date.
    wrapped: Option<usize>,
    /// When the selection last moved without a key.
    moved_at: Option<Mono>,
    /// Unsent text, by purpose.
    pub(crate) drafts: Vec<(InputBoxPurpose, LineEditor)>,
    /// The last mark-as-read action that was sent, so that it is not sent again.
    marked: Option<UserAction>,
    acts: Vec<UserAction>,
}

/// The input mode, which determines what keys do.
pub(crate) enum TuiInputMode {
    Browse,
    Help,
    /// This action runs, and may end in a question. Keys are ignored, so that the person cannot
    /// confirm that before seeing it.
    Awaiting(UserAction),
    /// A confirmation prompt. `y` runs the action, but only once the question has been drawn.
    Confirm {
        question: String,
        act: UserAction,
        is_drawn: bool,
    },
    Input {
        title: String,
        purpose: InputBoxPurpose,
        editor: Box<LineEditor>,
    },
    Quit,
}

impl TuiApp {
    pub(crate) fn new(clock: LocalTimeFormatter, color: bool) -> Self {
        Self {
            color,
            overview: None,
            away: None,
            view: TuiTab::NeedsYou,
            views: Default::default(),
            found: None,
            is_open: false,
            pane: DetailPane::default(),
            mode: TuiInputMode::Browse,
            flash: None,
            detail_area: Rect::default(),
            around: TuiEnvironment::default(),
            teams: TuiTeams::default(),
            review: ReviewState::default(),
            new_name: None,
            chosen: None,
            clock,
            today: Ms(0),
            shown: None,
            content: None,
            first_new: None,
            pages: (1, 0),
            wrapped: None,
            moved_at: None,
            drafts: Vec::new(),
            marked: None,
            acts: Vec::new(),
        }
    }

    /// Applies an update from the backend.
    pub(crate) fn update(&mut self, update: TuiBackendUpdate, now: Now) {
        self.today = now.wall;
        match update {
            TuiBackendUpdate::Overview(overview) => {
                let previous_needs_count =
                    self.overview.as_ref().map_or(0, |overview| overview.attention_items().len());
                let is_first_need =
                    previous_needs_count == 0 && !overview.attention_items().is_empty();
                self.overview = Some(*overview);
                self.away = None;
                self.rebuild_lists();
                let is_idle = matches!(self.mode, TuiInputMode::Browse) && !self.is_open;
                if is_first_need && (is_idle || self.view != TuiTab::NeedsYou) {
                    self.views[TuiTab::NeedsYou as usize].move_selection(isize::MIN);
                }
                if self.show_selection() {
                    self.moved_at = Some(now.mono);
                }
                self.drop_stale_question();
            }
            TuiBackendUpdate::Away(why) => self.away = Some(why),
            TuiBackendUpdate::OtherTeam(index, needs) => self.teams.others[index].1 = needs,
            TuiBackendUpdate::Content(wanted, content, names)
                if Some(&wanted) == self.content_request().as_ref() =>
            {
                self.pages.1 = self.pages.0;
                if let Some(overview) = &mut self.overview {
                    overview.names = names;
                }
                // Wrapping a long patch again at every refresh would delay the keys.
                if !self.is_reviewing() || self.content.as_ref() != Some(&content) {
                    self.wrapped = None;
                }
                if let Ok(LoadedContent::Lines { lines, .. }) = &content
                    && (!self.is_open || self.first_new.is_none())
                {
                    self.first_new = lines.iter().find(|line| line.unread).map(|line| line.id);
                }
                self.content = Some(content);
                self.show_loaded_file();
            }
            TuiBackendUpdate::Content(..) => {}
            TuiBackendUpdate::Found(query, results) => {
                self.found = Some((query, results.hits));
                self.flash = results.more.then(|| (MORE_HITS.to_owned(), WARN));
                self.switch_tab(TuiTab::Conversations);
                self.lists_mut().move_selection(isize::MIN);
                self.show_selection();
            }
            TuiBackendUpdate::Ask(asked, question, act) => match &self.mode {
                TuiInputMode::Awaiting(awaited) if *awaited == asked => {
                    self.flash = None;
                    self.mode = TuiInputMode::Confirm { question, act, is_drawn: false };
                }
                _ => self.keep_declined_text(act),
            },
            TuiBackendUpdate::Done(text) if text.is_empty() => {}
            TuiBackendUpdate::Done(text) => {
                self.flash = Some((text, GOOD));
                if matches!(self.mode, TuiInputMode::Awaiting(UserAction::Review(_))) {
                    self.mode = TuiInputMode::Browse;
                }
            }
            TuiBackendUpdate::Failed(act, why) => self.handle_failure(act, &why),
        }
        self.mark_read();
    }

    /// Returns the content that the selection needs.
    pub(crate) fn content_request(&self) -> Option<ContentRequest> {
        let overview = self.overview.as_ref()?;
        match self.shown.clone()? {
            _ if self.chosen.is_some() => self.chosen.clone(),
            TuiRowSubject::Agent(name) => {
                Some(ContentRequest::Output(overview.worker(&name)?.task))
            }
            TuiRowSubject::Work(task) => {
                let worker = &overview.worker_awaiting_review(task)?.record.worker;
                Some(
                    DiffRequest::of(worker)
                        .map_or(ContentRequest::Output(task), ContentRequest::Diff),
                )
            }
            TuiRowSubject::Thread(thread, before) => {
                Some(ContentRequest::Thread { thread, before, pages: self.pages.0 })
            }
            TuiRowSubject::Answer(thread, id) => Some(ContentRequest::Answer(thread, id)),
            TuiRowSubject::Task(id) => Some(ContentRequest::Task(id)),
            _ => None,
        }
    }

    /// Takes the queued actions for the backend to run.
    pub(crate) fn take_acts(&mut self) -> Vec<UserAction> {
        std::mem::take(&mut self.acts)
    }

    pub(crate) fn has_quit(&self) -> bool {
        matches!(self.mode, TuiInputMode::Quit)
    }

    pub(crate) fn lists(&self) -> &TuiTabLists {
        &self.views[self.view as usize]
    }

    pub(crate) fn lists_mut(&mut self) -> &mut TuiTabLists {
        &mut self.views[self.view as usize]
    }

    /// Lists the keys that act on the selection.
    pub(crate) fn bindings(&self) -> Vec<KeyBinding> {
        let message = if self.is_open { self.pane.message().map(|(id, _)| *id) } else { None };
        let selection = self.overview.as_ref().zip(self.shown.as_ref());
        let bindings_for = |(overview, subject)| {
            bindings::bindings(overview, subject, self.loaded_content(), message, &self.around)
        };
        let mut keys = selection.map(bindings_for).unwrap_or_default();
        if self.is_reviewing() {
            keys.retain(|binding| !['v', 'n', 'N'].contains(&binding.key));
        } else if keys.iter().all(|binding| binding.key != 'n') {
            keys.extend(self.around.spawn_bindings(None));
        }
        keys
    }

    /// Refreshes the relative times shown in the lists.
    pub(crate) fn tick(&mut self, now: Now) {
        self.today = now.wall;
        let wrapped = self.wrapped;
        self.rebuild_lists();
        self.wrapped = wrapped;
    }

    /// Lists the unsent texts, including the one that is being typed.
    pub(crate) fn unsent_drafts(&self) -> Vec<(InputBoxPurpose, String)> {
        let current_draft = match &self.mode {
            TuiInputMode::Input { purpose, editor, .. }
                if purpose.keeps_draft() && !editor.is_empty() =>
            {
                Some((purpose, &**editor))
            }
            _ => None,
        };
        let saved_drafts = self.drafts.iter().map(|(purpose, editor)| (purpose, editor));
        saved_drafts
            .chain(current_draft)
            .map(|(purpose, editor)| (purpose.clone(), editor.text()))
            .collect()
    }

    /// Wraps the detail text to a width, if it has changed.
    pub(crate) fn wrap_detail(&mut self, width: usize) {
        if self.wrapped.replace(width) == Some(width) {
            return;
        }
        if self.is_reviewing() {
            return self.wrap_review(width);
        }
        let document =
            self.overview.as_ref().zip(self.shown.as_ref()).map(|(overview, subject)| {
                DetailPaneWriter::new(overview, &self.clock, width, self.first_new).write(
                    subject,
                    self.content.as_ref(),
                    self.chosen.is_some(),
                )
            });
        self.pane.replace_document(document.unwrap_or_default());
    }

    pub(crate) fn selected_conversation(&self) -> Option<&ConversationRef> {
        match &self.shown {
            Some(TuiRowSubject::Thread(thread, _)) => Some(thread),
            _ => None,
        }
    }

    /// Returns how many pages the selected chat's unread messages fill.
    fn unread_pages(&self) -> Option<usize> {
        let Some(TuiRowSubject::Thread(chat @ ConversationRef::Room(_), None)) = &self.shown else {
            return None;
        };
        let unread = self.overview.as_ref()?.conversation(chat)?.unread;
        usize::try_from((unread / PAGE + 1).min(UNREAD_PAGES)).ok()
    }

    fn has_open_answer(&self) -> bool {
        self.is_open && matches!(self.shown, Some(TuiRowSubject::Answer(..)))
    }

    fn loaded_content(&self) -> Option<&LoadedContent> {
        self.content.as_ref()?.as_ref().ok()
    }

    /// Rebuilds the lists of every view.
    fn rebuild_lists(&mut self) {
        let Some(overview) = &self.overview else { return };
        let selected = self.selected_conversation().cloned();
        let builder = TuiListBuilder {
            overview,
            selected: selected.as_ref(),
            clock: &self.clock,
            now: self.today,
        };
        let has_open_answer = self.has_open_answer();
        for (view, lists) in TuiTab::ALL.into_iter().zip(&mut self.views) {
            let mut sections = builder.sections(view, self.found.as_ref());
            // Opening an answer marks it as read, which would otherwise replace it with the next.
            if has_open_answer && view == self.view {
                lists.keep_selected_row(&mut sections);
            }

            // A hidden list that was left at its top opens at its top.
            let stays_on_top = view != self.view && lists.selected == Some((0, 0));
            lists.replace_sections(sections);
            if stays_on_top {
                lists.move_selection(isize::MIN);
            }
        }
        if !self.is_reviewing() {
            self.wrapped = None;
        }
    }

    fn switch_tab(&mut self, view: TuiTab) {
        if self.is_reviewing() {
            self.set_detail_content(None);
        }
        self.view = view;
        self.is_open = false;
        self.moved_at = None;
        self.rebuild_lists();
    }

    /// Points the detail pane at the selected row. Returns whether the subject changed.
    fn show_selection(&mut self) -> bool {
        let subject = self.lists().selected_subject().cloned();
        if subject == self.shown {
            return false;
        }
        self.shown = subject;
        self.content = None;
        self.set_detail_content(None);
        true
    }

    /// Resets the detail pane. With `wanted` it opens on that content. Otherwise it is closed and
    /// shows the selection.
    fn set_detail_content(&mut self, wanted: Option<ContentRequest>) {
        let previous_request = self.content_request();
        self.is_open = wanted.is_some();
        self.chosen = wanted;
        // The backend sends content again only when the request changes.
        if self.content_request() != previous_request {
            self.content = None;
        }
        self.review = ReviewState::default();
        self.wrapped = None;
        self.pane = DetailPane::default();
        self.first_new = None;
        self.pages = (self.unread_pages().unwrap_or(1), 0);
        self.show_loaded_file();
    }

    /// Closes the question about a request that was answered elsewhere, or has expired.
    fn drop_stale_question(&mut self) {
        if let TuiInputMode::Confirm {
            act:
                UserAction::Answer(id, _)
                | UserAction::SendHeld(id)
                | UserAction::DiscardHeld(id)
                | UserAction::Draft(id, _)
                | UserAction::Copy(id, _)
                | UserAction::Allow(id, _)
                | UserAction::AllowAlways(id),
            ..
        } = self.mode
            && self.overview.as_ref().is_some_and(|overview| {
                overview.request(id).is_none()
                    && overview.approval(id).is_none()
                    && !overview.is_answerable(id)
            })
        {
            self.mode = TuiInputMode::Browse;
            self.flash = Some(("That request is no longer waiting.".to_owned(), WARN));
        }
    }

    fn handle_failure(&mut self, act: UserAction, why: &str) {
        if matches!(&self.mode, TuiInputMode::Awaiting(awaited) if *awaited == act) {
            self.mode = TuiInputMode::Browse;
        }

        let failure_label = match act {
            UserAction::Send(to, text) => {
                let is_closed = matches!((&to, &self.overview), (MessageDestination::Answer(id), Some(overview))
                    if !overview.is_answerable(*id))
                    || matches!((&to, &self.overview), (MessageDestination::Held(id), Some(overview))
                    if overview.request(*id).is_none());
                self.restore_draft(InputBoxPurpose::Write(to), &text);
                if is_closed {
                    "Not sent; your text is printed when you quit"
                } else {
                    "Not sent; your text is kept"
                }
            }
            UserAction::Spawn(_, folder, _, prompt) => {
                self.restore_draft(InputBoxPurpose::Spawn(folder), &prompt);
                "Not started; your text is kept"
            }
            UserAction::Review(
                WorkerReviewStep::Write(name, text) | WorkerReviewStep::Restart { name, text, .. },
            ) => {
                self.restore_draft(InputBoxPurpose::Continue(name), &text);
                "Not sent; your text is kept"
            }
            UserAction::Preview(..) => "Not answered",
            UserAction::Draft(..) => "No draft",
            UserAction::Copy(..) => "No copy",
            // The mark-as-read action is sent again with the next update.
            UserAction::ReadRoom(..)
            | UserAction::ReadLines(..)
            | UserAction::ReadMail(_)
            | UserAction::DismissOutcomes(_)
                if self.away.is_some() =>
            {
                return self.marked = None;
            }
            _ => "Failed",
        };
        self.flash = Some((format!("{failure_label}: {why}."), BAD));
    }

    /// Keeps the text of an action that was not confirmed.
    fn keep_declined_text(&mut self, act: UserAction) {
        if matches!(act, UserAction::Review(WorkerReviewStep::Restart { .. })) {
            self.handle_failure(act, "the worker was not started again");
        } else if let UserAction::Send(to, text) = act {
            self.restore_draft(InputBoxPurpose::Write(to), &text);
        }
    }

    fn restore_draft(&mut self, sent: InputBoxPurpose, text: &str) {
        match &mut self.mode {
            TuiInputMode::Input { purpose, editor, .. } if *purpose == sent => {
                editor.restore_text(text)
            }
            _ => {
                let mut editor = self.take_draft(&sent);
                editor.restore_text(text);
                self.drafts.push((sent, editor));
            }
        }
    }

    fn take_draft(&mut self, purpose: &InputBoxPurpose) -> LineEditor {
        let at = self.drafts.iter().position(|(other, _)| other == purpose);
        at.map(|at| self.drafts.swap_remove(at).1).unwrap_or_default()
    }

    /// Marks the open conversation as read while its end is in view, if it is the person's own.
    fn mark_read(&mut self) {
        if !self.is_open || !self.pane.is_following_newest() || self.away.is_some() {
            return;
        }
        let action = match (&self.shown, self.loaded_content()) {
            (
                Some(TuiRowSubject::Thread(thread, None) | TuiRowSubject::Answer(thread, _)),
                Some(content),
            ) => messaging_actions::action::mark_read_action(thread, content),
            _ => None,
        };
        if action.is_some() && action != self.marked {
            self.acts.extend(action.clone());
            self.marked = action;
        }
    }
}
