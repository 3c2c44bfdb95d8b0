//! Fetches an agent's news, and writes the note that shows it.
//! Spec: §11 "After-tool delivery"

use messaging_core::b64;
use messaging_core::random::{self, Random};
use messaging_ipc::call::NewsList;
use messaging_ipc::methods::news::{ListNews, NewsEntry, NewsPage};
use messaging_ipc::scalars::Count;

use super::session::HookDaemonSession;
use super::{HookHandler, HookPrintFn};
use crate::hook_state::HookState;
use crate::input::HookEventKind;
use crate::note::{self, HookNote, HookNoteLimits, HookNoteStyle, long, reminder};
use crate::session_file::LoadedSessionFile;
use crate::table::WakeMethod;
use crate::why_tool;

/// The maximum number of news entries fetched.
const LOOK: u64 = 100;

/// What one note shows.
pub(super) struct HookNoteContent<'a> {
    pub(super) entries: &'a [NewsEntry],
    /// The number of unseen items, shown or not.
    pub(super) waits: u64,
    pub(super) budget: HookNoteLimits,
}

impl HookHandler<'_> {
    pub(super) fn fetch_news(&self, session: &mut HookDaemonSession<'_>) -> Option<NewsPage> {
        let list_params = ListNews {
            key: session.key(),
            limit: Count::clamped(LOOK),
            peer_turns: self.waiter_command(WakeMethod::Plugin).is_some(),
            peer: self.event.peer.clone(),
            at_stop: false,
        };
        let page = session.daemon.call::<NewsList>(&list_params).ok()?;
        session.emails.clone_from(&page.emails);
        Some(page)
    }

    /// Prints the text for this event, if any, and tells the daemon which entries were offered to
    /// the model. Returns the position in the news that covers those entries.
    pub(super) fn print_news(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &mut HookState,
        page: NewsPage,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) -> Option<u64> {
        let event = &self.event;
        let NewsPage { mut entries, items, mark, has_waiter, .. } = page;
        if matches!(event.kind, HookEventKind::Start { .. }) {
            entries.clear();
        }
        let address = session.registered.address.clone();
        let unread = session.registered.unread;

        let has_why =
            why_tool::is_offered_by(self.harness) && !session.session_file.record.is_worker;
        let introduce = |unread, key: &str| {
            let why_sentence = if has_why { why_tool::INTRODUCTION } else { "" };
            note::introduction(address.as_ref(), unread)
                + why_sentence
                + &note::explain_person_key(key)
        };

        let mut texts = Vec::new();
        let mut lines = Vec::new();
        let mut pushed_entries = Vec::new();
        match &event.kind {
            // This text would be appended to the prompt, where the harness reads the `@word` in an
            // address as a file to attach. The prompt hook introduces the agent instead.
            HookEventKind::Start { .. }
                if self.harness.row().hooks.start_joins_prompt
                    && self.is_unattended(session.session_file) =>
            {
                return Some(mark);
            }
            HookEventKind::Start { .. } => {
                shown.introduced = true;
                texts.push(introduce(unread, person_text_key(shown, rng)));
            }
            _ if event.peer.is_none() && !std::mem::replace(&mut shown.introduced, true) => {
                texts.push(introduce(0, person_text_key(shown, rng)));
            }
            _ => {}
        }

        if let HookEventKind::Prompt(prompt) = &event.kind {
            // `messaging-mcp --push` has put these items in front of the model already.
            let is_pushed = |entry: &mut NewsEntry| {
                matches!(entry, NewsEntry::Item { item, .. } if prompt.contains(item.id.as_str()))
                    && !event.kind.is_human_prompt()
                    && !prompt.starts_with(reminder::HEAD)
            };
            pushed_entries.extend(entries.extract_if(.., is_pushed).map(|entry| entry.id()));
            if let Some(reminder) = shown.reminder.take() {
                texts.push(reminder.text);
                lines = reminder.lines;
            }
            if !has_waiter {
                texts.extend(self.waiter_request(session.session_file));
            }
        }
        if event.peer.is_none() {
            texts.append(&mut shown.collisions);
            shown.can_wake = has_waiter || self.will_start_waiter(session.session_file);
        }

        let unseen_count = items.saturating_sub(u64::try_from(pushed_entries.len()).ok()?);
        let mut budget = self.options.budget;
        if entries.iter().take(budget.items).any(long::is_from_parent) {
            budget.bytes = note::MOST_BYTES;
        }
        let note = self
            .compose_note(
                session,
                shown,
                HookNoteContent { entries: &entries, waits: unseen_count, budget },
                rng,
            )
            .unwrap_or_default();
        if !note.text.is_empty() {
            texts.push(note.text.clone());
        }
        lines.extend_from_slice(&note.lines);

        if !texts.is_empty() {
            // Print first, so that a hook that dies in between shows the same entries again.
            print(&self.harness.note_output(event, &texts.join("\n\n"), &lines)).then_some(())?;
        }
        shown.explained |= event.peer.is_none() && !note.ids.is_empty();
        session.record_pending_delivery(note, pushed_entries, mark)
    }

    /// Writes the note that shows the first entries. A conversation's first note also explains the
    /// fence that delimits untrusted text.
    pub(super) fn compose_note(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &mut HookState,
        HookNoteContent { entries, waits, budget }: HookNoteContent<'_>,
        rng: &mut impl Random,
    ) -> Option<HookNote> {
        entries.first()?;
        let bodies = session.fetch_bodies(entries.iter().take(budget.items));
        let is_explained = shown.explained;
        let key = person_text_key(shown, rng);
        // A turn run for a peer has its own context, which may show a guarded sender's text but
        // must not learn the conversation's key.
        let is_own_turn = self.event.peer.is_none();
        // A model gives a hook's text a privileged role, so a guarded sender's mail never gets there.
        let needs_pointers = self.options.pointers || entries.iter().any(long::may_be_approved);
        let style = HookNoteStyle {
            pointers: needs_pointers && is_own_turn,
            budget,
            alone: long::BYTES,
            explains: !is_explained || !is_own_turn,
            key: is_own_turn.then_some(key),
            emails: &session.emails,
        };
        note::with_bodies(entries, &bodies, waits, style, rng)
    }

    /// Returns text that asks the model to start the waiter, for harnesses in which only the model
    /// can start it.
    fn waiter_request(&self, session_file: &LoadedSessionFile) -> Option<String> {
        let command = self.waiter_command(WakeMethod::Background)?;
        (session_file.host().is_some() && !self.is_unattended(session_file))
            .then(|| note::start_waiter(&crate::shell::HookShell::of(false).command_line(command)))
    }
}

/// Returns the key that marks the person's own words in this conversation.
fn person_text_key<'s>(shown: &'s mut HookState, rng: &mut impl Random) -> &'s str {
    shown.key.get_or_insert_with(|| b64::encode(&random::bytes::<4>(rng)))
}
