//! Handles keys, pastes and the mouse wheel.

use messaging_actions::action::{AttachmentSource, MessageDestination, UserAction};
use messaging_actions::content::LoadedContent;
use messaging_actions::review::WorkerReviewStep;
use messaging_actions::text::{safe_with_tabs, wrap_with_prefix};
use messaging_actions::{permission, wording};
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_core::time::Now;
use ratatui::crossterm::event::{
    Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers, MouseEvent, MouseEventKind,
};

use super::{TuiApp, TuiInputMode};
use crate::bindings::{self, InputBoxPurpose, KeyAction};
use crate::draw::INPUT_ROWS;
use crate::editor::LineEditorOutcome;
use crate::lists::{TuiRowSubject, TuiTab};
use crate::theme::{DIM, WARN};

/// How long action keys are ignored after the selection moved by itself. A key within that time was meant for the row
/// that was selected before.
const SETTLE_MS: u64 = 500;
/// The columns of the input box in a narrow terminal.
const NARROW_BOX: usize = 56;
/// The lines that one notch of the wheel scrolls.
const WHEEL: isize = 3;

impl TuiApp {
    /// Applies an event from the terminal.
    pub(crate) fn on_event(&mut self, event: &Event, now: Now) {
        let had_open_answer = self.has_open_answer();
        match (event, &self.mode) {
            (Event::Mouse(mouse), _) => self.on_mouse_wheel(*mouse),
            (Event::Key(key), _) if key.kind == KeyEventKind::Release => {}
            (Event::Key(_) | Event::Paste(_), TuiInputMode::Input { .. }) => {
                self.on_input_event(event)
            }
            (Event::Key(key), TuiInputMode::Browse) => self.on_browse_key(*key, now),
            (Event::Key(_), TuiInputMode::Help) => self.mode = TuiInputMode::Browse,
            (Event::Key(key), _) => self.on_confirm_key(*key),
            _ => {}
        }

        if self.show_selection() {
            self.moved_at = None;
        }
        // A read answer leaves the list with the key that closes it, and not at some later refresh.
        if had_open_answer && !self.has_open_answer() {
            self.rebuild_lists();
            self.show_selection();
        }
        self.load_older();
        self.mark_read();
    }

    fn on_browse_key(&mut self, key: KeyEvent, now: Now) {
        self.flash = None;
        let page_height = self.pane.page_height();
        let current_tab = self.view;
        let tab_at_offset =
            |by: usize| TuiTab::ALL[(current_tab as usize + by) % TuiTab::ALL.len()];

        if key.modifiers.intersects(KeyModifiers::CONTROL | KeyModifiers::ALT) {
            return match key.code {
                KeyCode::Char('d' | 'f') => self.scroll_or_select(page_height),
                KeyCode::Char('u' | 'b') => self.scroll_or_select(-page_height),
                _ => {}
            };
        }

        if self.is_reviewing() && self.handle_review_key(key.code) {
            return;
        }

        match key.code {
            KeyCode::Char('q') => self.mode = TuiInputMode::Quit,
            KeyCode::Char('T') if !self.teams.others.is_empty() => {
                self.teams.wants_next = true;
                self.mode = TuiInputMode::Quit;
            }
            KeyCode::Char('?') => self.mode = TuiInputMode::Help,
            KeyCode::Char(digit @ '1'..='4') => {
                self.switch_tab(TuiTab::ALL[digit as usize - '1' as usize])
            }
            KeyCode::Tab => self.switch_tab(tab_at_offset(1)),
            KeyCode::BackTab => self.switch_tab(tab_at_offset(TuiTab::ALL.len() - 1)),
            KeyCode::Down | KeyCode::Char('j') if self.is_open => self.pane.move_cursor(true),
            KeyCode::Up | KeyCode::Char('k') if self.is_open => self.pane.move_cursor(false),
            KeyCode::Down | KeyCode::Char('j') => self.scroll_or_select(1),
            KeyCode::Up | KeyCode::Char('k') => self.scroll_or_select(-1),
            KeyCode::PageDown => self.scroll_or_select(page_height),
            KeyCode::PageUp => self.scroll_or_select(-page_height),
            KeyCode::End | KeyCode::Char('G') => self.scroll_or_select(isize::MAX),
            KeyCode::Home | KeyCode::Char('g') => self.scroll_or_select(isize::MIN),
            KeyCode::Enter | KeyCode::Right | KeyCode::Char('l') => {
                self.is_open = self.shown.is_some()
            }
            KeyCode::Esc if !self.is_open && self.found.take().is_some() => self.rebuild_lists(),
            KeyCode::Esc | KeyCode::Left | KeyCode::Char('h') if self.chosen.is_some() => {
                self.set_detail_content(None)
            }
            KeyCode::Esc | KeyCode::Left | KeyCode::Char('h') => self.is_open = false,
            KeyCode::Char('/') => self.start_key_action(bindings::search_binding().intent),
            KeyCode::Char(typed) => {
                let Some(binding) =
                    self.bindings().into_iter().find(|binding| binding.key == typed)
                else {
                    return;
                };
                // Never ignore a key that opens an input box. The box shows its recipient anyway,
                // and without the box the words typed next would act as shortcuts.
                let is_input = matches!(binding.intent, KeyAction::Type(..));
                if !is_input && self.moved_at.is_some_and(|at| now.mono.since(at) < SETTLE_MS) {
                    let text =
                        "The selection has just changed. Check it, then press the key again.";
                    return self.flash = Some((text.to_owned(), WARN));
                }
                self.start_key_action(binding.intent);
            }
            _ => {}
        }
    }

    /// Scrolls the open pane, or else moves the selection.
    fn scroll_or_select(&mut self, rows: isize) {
        if self.is_open {
            return self.pane.scroll(rows);
        }
        let previous_selection = self.lists().selected;
        self.lists_mut().move_selection(rows);
        // Home and End count as a deliberate selection even if the row is already selected.
        if self.lists().selected != previous_selection || rows.unsigned_abs() > 1 {
            self.moved_at = None;
        }
    }

    fn on_mouse_wheel(&mut self, mouse: MouseEvent) {
        let direction = match mouse.kind {
            MouseEventKind::ScrollDown => 1,
            MouseEventKind::ScrollUp => -1,
            _ => return,
        };
        if self.detail_area.contains((mouse.column, mouse.row).into()) {
            self.pane.scroll(direction * WHEEL);
        } else if self.is_reviewing() {
            self.step_file(direction);
        } else if matches!(self.mode, TuiInputMode::Browse) {
            self.lists_mut().move_selection(direction);
        }
    }

    /// Requests one more page when the top of a conversation is reached.
    fn load_older(&mut self) {
        let has_more = matches!(
            self.loaded_content(),
            Some(LoadedContent::Lines { more: true, .. } | LoadedContent::Mail { more: true, .. })
        );
        if has_more && self.pane.top == 0 && !self.pane.is_following_newest() {
            self.pages.0 = self.pages.1 + 1;
        }
    }

    fn start_key_action(&mut self, intent: KeyAction) {
        match intent {
            KeyAction::Run(act) => self.run(act),
            KeyAction::Show(wanted) => self.set_detail_content(Some(wanted)),
            KeyAction::Confirm(
                _,
                UserAction::Allow(..)
                | UserAction::AllowAlways(_)
                | UserAction::Instruct(_)
                | UserAction::SendHeld(_),
            )
            | KeyAction::Type(_, InputBoxPurpose::Write(MessageDestination::Held(_)))
                if !self.pane.has_shown_end =>
            {
                self.is_open = true;
                self.flash = Some(("Scroll to the end of the input first.".to_owned(), WARN));
            }
            KeyAction::Confirm(mut question, act) => {
                if let UserAction::Allow(id, _) | UserAction::AllowAlways(id) = act
                    && self.pane.top > 0
                    && let Some(approval) =
                        self.overview.as_ref().and_then(|overview| overview.approval(id))
                {
                    question = format!("{question}\n{}", permission::input_reminder(approval));
                }
                if let UserAction::SendHeld(id) = act
                    && self.has_unsent_edit(id)
                {
                    question = format!("This is the original, without your edit. {question}");
                }
                self.mode = TuiInputMode::Confirm { question, act, is_drawn: false }
            }
            KeyAction::Type(mut title, purpose) => {
                self.new_name = None;
                let mut editor = Box::new(self.take_draft(&purpose));
                match purpose {
                    InputBoxPurpose::Save(
                        AttachmentSource::Mail(id)
                        | AttachmentSource::Task(id)
                        | AttachmentSource::Held(id),
                    ) if editor.is_empty() => {
                        editor.restore_text(&format!("messaging-{id}"));
                    }
                    InputBoxPurpose::Write(MessageDestination::Held(id)) if editor.is_empty() => {
                        editor.restore_text(&self.original_text(id));
                    }
                    InputBoxPurpose::Write(MessageDestination::Held(id))
                        if editor.text() != self.original_text(id) =>
                    {
                        title = format!("Your earlier edit. {title}");
                    }
                    InputBoxPurpose::Write(_)
                        if matches!(self.shown, Some(TuiRowSubject::Thread(..))) =>
                    {
                        self.is_open = true
                    }
                    _ => {}
                }
                self.mode = TuiInputMode::Input { title, purpose, editor };
            }
        }
    }

    /// Returns the text with which the edit of a held message starts.
    fn original_text(&self, id: Ulid) -> String {
        let content = self.overview.as_ref().and_then(|all| all.request_texts.get(&id));
        let text = content.and_then(|content| content.editable.as_ref());
        text.map(|text| safe_with_tabs(text.as_untrusted())).unwrap_or_default()
    }

    fn has_unsent_edit(&self, id: Ulid) -> bool {
        let edit = InputBoxPurpose::Write(MessageDestination::Held(id));
        let mut drafts = self.drafts.iter().filter(|(purpose, _)| *purpose == edit);
        drafts.any(|(_, editor)| editor.text() != self.original_text(id))
    }

    /// Handles a key while a question is open.
    fn on_confirm_key(&mut self, key: KeyEvent) {
        let is_yes = match (key.code, &self.mode) {
            (KeyCode::Char('y' | 'Y'), TuiInputMode::Confirm { is_drawn: true, .. }) => true,
            (KeyCode::Esc | KeyCode::Char('n' | 'N' | 'q'), _) => false,
            _ => return,
        };
        match std::mem::replace(&mut self.mode, TuiInputMode::Browse) {
            TuiInputMode::Confirm { act, .. } if is_yes => self.run(act),
            TuiInputMode::Confirm { act, .. } => self.keep_declined_text(act),
            _ => {}
        }
    }

    fn run(&mut self, act: UserAction) {
        if matches!(
            act,
            UserAction::Review(_) | UserAction::Draft(_, None) | UserAction::Copy(_, None)
        ) {
            self.flash = Some(("Working…".to_owned(), DIM));
        }
        if matches!(
            act,
            UserAction::Preview(..)
                | UserAction::Review(_)
                | UserAction::Draft(_, None)
                | UserAction::Copy(_, None)
        ) {
            self.mode = TuiInputMode::Awaiting(act.clone());
        }
        self.acts.push(act);
    }

    fn on_input_event(&mut self, event: &Event) {
        self.flash = None;
        let TuiInputMode::Input { title, purpose, editor } = &mut self.mode else { return };
        if let (InputBoxPurpose::Spawn(folder), Event::Key(KeyEvent { code: KeyCode::Tab, .. })) =
            (&purpose, event)
        {
            self.around.harnesses.rotate_left(1);
            *title = self.around.spawn_title(folder, self.new_name.as_ref()).unwrap_or_default();
            return;
        }

        let is_escape = matches!(event, Event::Key(key) if key.code == KeyCode::Esc);
        let editor_outcome =
            if is_escape { Some(LineEditorOutcome::End) } else { editor.handle_event(event) };
        match (editor_outcome, purpose.clone()) {
            (None, _) => return,
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Deny(id)) => {
                let approval = self.overview.as_ref().and_then(|overview| overview.approval(id));
                let success_message = approval
                    .map(|approval| wording::describe_answer(approval, false))
                    .unwrap_or_default();
                self.acts.push(UserAction::Deny(id, text.trim().to_owned(), success_message));
            }
            (Some(LineEditorOutcome::Line(text)), _) if text.trim().is_empty() => return,
            (Some(LineEditorOutcome::End), purpose)
                if purpose.keeps_draft() && !editor.is_empty() =>
            {
                self.drafts.push((purpose, std::mem::take(editor)));
            }
            (Some(LineEditorOutcome::End), _) => {}
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Answers(id)) => {
                self.acts.push(UserAction::AnswerQuestions(id, text));
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Spawn(folder)) => {
                let name = self.new_name.take();
                let preset = self.around.harnesses.first();
                self.acts
                    .extend(preset.map(|preset| UserAction::Spawn(*preset, folder, name, text)));
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Name(folder)) => {
                let Ok(name) = SessionName::parse(&text.trim().to_lowercase()) else {
                    editor.restore_text(&text);
                    let error_message =
                        "A name has 1 to 64 characters of a-z, 0-9, '.', '_' and '-'.";
                    return self.flash = Some((error_message.to_owned(), WARN));
                };
                let title = self.around.spawn_title(&folder, Some(&name)).unwrap_or_default();
                self.start_key_action(KeyAction::Type(title, InputBoxPurpose::Spawn(folder)));
                return self.new_name = Some(name);
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Continue(name)) => {
                return self.run(UserAction::Review(WorkerReviewStep::Write(name, text)));
            }
            // The agent's words may be in the rows that the box has scrolled away.
            (
                Some(LineEditorOutcome::Line(text)),
                InputBoxPurpose::Write(to @ MessageDestination::Held(_)),
            ) if wrap_with_prefix(NARROW_BOX, "", "", &text).len() > INPUT_ROWS => {
                let question = format!(
                    "Your edit may be longer than the box. Send all of it, from \"{}\" on.",
                    one_line(&text, 60)
                );
                let act = UserAction::Send(to, text);
                return self.mode = TuiInputMode::Confirm { question, act, is_drawn: false };
            }
            (
                Some(LineEditorOutcome::Line(text)),
                InputBoxPurpose::Write(
                    to @ (MessageDestination::Task(_)
                    | MessageDestination::Answer(_)
                    | MessageDestination::Held(_)),
                ),
            ) => self.acts.push(UserAction::Send(to, text)),
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Write(to)) => {
                self.acts.push(UserAction::Send(to, text));
                self.pane.scroll(isize::MAX);
                // Keep the box open, or further typing would be treated as shortcuts.
                return;
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Search) => {
                self.acts.push(UserAction::Search(text.trim().to_owned()));
                self.flash = Some(("Searching…".to_owned(), DIM));
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::SearchChanges) => {
                self.search_changes(text.trim())
            }
            (Some(LineEditorOutcome::Line(text)), InputBoxPurpose::Save(source)) => {
                self.acts.push(UserAction::Save(source, text.trim().to_owned()))
            }
        }
        self.mode = TuiInputMode::Browse;
    }
}
