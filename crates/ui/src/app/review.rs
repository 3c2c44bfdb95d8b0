//! The review of a worker's changes, which takes the whole screen and shows one file at a time.

use messaging_actions::content::{ContentRequest, DiffRequest, LoadedContent};
use messaging_actions::text::safe_line;
use messaging_worker::{ChangedFile, ChangesByFile};
use ratatui::crossterm::event::KeyCode;
use ratatui::text::Line;

use super::{TuiApp, TuiInputMode};
use crate::bindings::InputBoxPurpose;
use crate::lists::TuiRowSubject;
use crate::pane::{DetailPane, DetailPaneText};
use crate::patch;
use crate::theme::{BAD, DIM, WARN};

/// The search within a review.
#[derive(Debug, Default)]
pub(crate) struct ReviewState {
    /// The lines of the shown patch at which a match starts.
    matches: Vec<usize>,
    /// The line of the match that was last moved to.
    pub(crate) current_match: Option<usize>,
    /// The move that waits for its file or its search to load.
    pending: Option<SearchDirection>,
    /// Whether the search has opened this file.
    is_following: bool,
    /// Whether the content answers the current request.
    is_loaded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchDirection {
    Forward,
    Backward,
}

impl TuiApp {
    pub(crate) fn is_reviewing(&self) -> bool {
        self.diff_request().is_some()
    }

    /// Returns the changed files, and the position of the selected one.
    pub(crate) fn reviewed_files(&self) -> (&[ChangedFile], usize) {
        let Some(changes) = self.changes() else { return (&[], 0) };
        let selected_path = self.diff_request().and_then(|request| request.file.as_ref());
        let position = changes.files.iter().position(|file| Some(&file.path) == selected_path);
        (&changes.files, position.unwrap_or(changes.current))
    }

    /// Returns the name of the worker under review.
    pub(crate) fn reviewed_name(&self) -> Option<String> {
        match self.shown.as_ref()? {
            TuiRowSubject::Work(task) => Some(
                self.overview.as_ref()?.worker_awaiting_review(*task)?.record.handle().to_string(),
            ),
            TuiRowSubject::Agent(name) => Some(name.to_string()),
            _ => None,
        }
    }

    /// Handles a key that only a review has, and returns whether it was one.
    pub(super) fn handle_review_key(&mut self, key: KeyCode) -> bool {
        match key {
            KeyCode::Right | KeyCode::Tab | KeyCode::Char(']') => self.step_file(1),
            KeyCode::Left | KeyCode::BackTab | KeyCode::Char('[') => self.step_file(-1),
            KeyCode::Char(' ') => self.pane.scroll(self.pane.page_height()),
            KeyCode::Char('n') => self.find_next_match(SearchDirection::Forward),
            KeyCode::Char('N') => self.find_next_match(SearchDirection::Backward),
            KeyCode::Char('/') => {
                self.mode = TuiInputMode::Input {
                    title: "Search the changed lines of every file".to_owned(),
                    purpose: InputBoxPurpose::SearchChanges,
                    editor: Box::default(),
                }
            }
            _ => return false,
        }
        true
    }

    pub(super) fn search_changes(&mut self, text: &str) {
        let Some(ContentRequest::Diff(request)) = &mut self.chosen else { return };
        if request.search == text {
            return self.find_next_match(SearchDirection::Forward);
        }
        text.clone_into(&mut request.search);
        self.review =
            ReviewState { pending: Some(SearchDirection::Forward), ..ReviewState::default() };
    }

    pub(super) fn step_file(&mut self, by: isize) {
        let (files, position) = self.reviewed_files();
        let next = position.saturating_add_signed(by).min(files.len().saturating_sub(1));
        if next != position {
            self.open_file(next, None);
        }
    }

    /// Notes that the content answers the current request.
    pub(super) fn show_loaded_file(&mut self) {
        if self.is_reviewing() && !self.review.is_loaded && self.content.is_some() {
            self.review.is_loaded = true;
            self.wrapped = None;
        }
    }

    /// Writes the selected file's patch, and makes a move that has waited for it.
    pub(super) fn wrap_review(&mut self, width: usize) {
        let (files, position) = self.reviewed_files();
        let title = files
            .get(position)
            .map(|file| format!("{} of {}: {}", position + 1, files.len(), patch::name(file)));
        let search = self.diff_request().map_or("", |request| &request.search);

        let (lines, matches) = match (&self.content, self.changes()) {
            (Some(Err(why)), _) => (
                vec![Line::styled(safe_line(&format!("Cannot show this: {why}.")), BAD)],
                Vec::new(),
            ),
            (_, Some(changes)) if self.review.is_loaded => {
                patch::render_patch(changes, search, width)
            }
            _ => (vec![Line::styled("Loading…", DIM)], Vec::new()),
        };
        self.pane.replace_document(DetailPaneText {
            title: title.unwrap_or_default(),
            lines,
            messages: Vec::new(),
        });
        self.review.matches = matches;

        if self.review.is_loaded
            && let Some(direction) = self.review.pending.take()
        {
            self.find_next_match(direction);
        }
    }

    /// Moves to the next match, in this file or else in another, and around the ends.
    fn find_next_match(&mut self, direction: SearchDirection) {
        let ReviewState { matches, current_match, .. } = &self.review;
        let is_forward = direction == SearchDirection::Forward;
        let next_match = if is_forward {
            matches.iter().find(|line| Some(**line) > *current_match)
        } else {
            matches.iter().rfind(|line| current_match.is_none_or(|at| **line < at))
        };
        if let Some(&line) = next_match {
            return self.move_to_match(line);
        }

        let (files, position) = self.reviewed_files();
        let mut other_matching_files =
            (position + 1..files.len()).chain(0..position).filter(|at| files[*at].has_match);
        let wraparound_match = if is_forward { matches.first() } else { matches.last() };
        match (
            if is_forward { other_matching_files.next() } else { other_matching_files.next_back() },
            wraparound_match,
        ) {
            // A file that was opened for a match and shows none must not start an endless round.
            (Some(other), _) if !self.review.is_following || current_match.is_some() => {
                self.open_file(other, Some(direction))
            }
            (_, Some(&line)) => self.move_to_match(line),
            _ => {
                self.flash =
                    Some(("No changed line has that text. Press / to search.".to_owned(), WARN))
            }
        }
    }

    fn move_to_match(&mut self, line: usize) {
        const LINES_ABOVE: usize = 2;
        self.review.current_match = Some(line);
        self.pane.top = line.saturating_sub(LINES_ABOVE);
    }

    fn open_file(&mut self, position: usize, pending: Option<SearchDirection>) {
        let file = self.reviewed_files().0.get(position).map(|file| file.path.clone());
        if let Some(ContentRequest::Diff(request)) = &mut self.chosen {
            request.file = file;
        }
        self.review =
            ReviewState { pending, is_following: pending.is_some(), ..ReviewState::default() };
        self.pane = DetailPane::default();
        self.wrapped = None;
    }

    fn diff_request(&self) -> Option<&DiffRequest> {
        match &self.chosen {
            Some(ContentRequest::Diff(request)) => Some(request),
            _ => None,
        }
    }

    fn changes(&self) -> Option<&ChangesByFile> {
        match self.loaded_content() {
            Some(LoadedContent::Diff(changes)) => Some(changes),
            _ => None,
        }
    }
}
