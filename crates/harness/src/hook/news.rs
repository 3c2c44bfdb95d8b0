//! Fetches an agent's news, and writes the note that shows it.
//! Spec: §11 "After-tool delivery"

use messaging_core::b64;
use messaging_core::random::{self, Random};
use messaging_ipc::latest::NewsPage;
use messaging_ipc::latest::call::NewsList;
use messaging_ipc::params::news::ListNews;
use messaging_ipc::results::news::{self, NewsEntry};
use messaging_ipc::scalars::Count;

use super::guard::AdmittedNews;
use super::{Hook, Print, Session};
use crate::guard::schedule::Occasion;
use crate::input::Moment;
use crate::note::{self, Budget, Note, Style, long, reminder};
use crate::seat::Found;
use crate::shown::Shown;
use crate::table::Wake;

/// The maximum number of news entries fetched.
const LOOK: u64 = 100;

/// What one note shows.
pub(super) struct NoteContent<'a> {
    pub(super) entries: &'a [NewsEntry],
    /// The number of unseen items, shown or not.
    pub(super) waits: u64,
    pub(super) budget: Budget,
    pub(super) admitted: AdmittedNews,
}

impl Hook<'_> {
    pub(super) fn list(&self, session: &mut Session<'_>) -> Option<NewsPage> {
        let list = ListNews {
            key: session.key(),
            limit: Count::clamped(LOOK),
            peer_turns: self.waiter(Wake::Plugin).is_some(),
            peer: self.event.peer.clone(),
            at_stop: false,
        };
        session.daemon.call::<NewsList>(&list.into()).ok()
    }

    /// Prints the text for this event, if any, and tells the daemon which entries were offered to
    /// the model. Returns the position in the news that covers those entries.
    pub(super) fn show(
        &self,
        session: &mut Session<'_>,
        shown: &mut Shown,
        page: NewsPage,
        print: Print<'_>,
        rng: &mut impl Random,
    ) -> Option<u64> {
        let event = &self.event;
        let news::NewsPage { mut entries, items, mark, has_waiter, .. } = page.released;
        let is_wake = matches!(&event.moment, Moment::Prompt(prompt) if note::is_bare_wake(prompt));
        let occasion = if is_wake && shown.reminder.is_none() {
            Occasion::Boundary
        } else {
            Occasion::MidTurn
        };
        let count = |entries: &[NewsEntry]| {
            entries.iter().filter(|entry| matches!(entry, NewsEntry::Item { .. })).count()
        };
        let listed = count(&entries);
        if matches!(event.moment, Moment::Start { .. }) {
            entries.clear();
        }
        let admitted = self.admit(session.seat, shown, &mut entries, &page.guarded, occasion)?;
        let deferred = listed - count(&entries);
        let address = session.registered.address.clone();
        let unread = session.registered.unread;

        let mut texts = Vec::new();
        let mut lines = Vec::new();
        let mut pushed = Vec::new();
        match &event.moment {
            // This text would be appended to the prompt, where the harness reads the `@word` in an
            // address as a file to attach. The prompt hook introduces the agent instead.
            Moment::Start { .. }
                if self.harness.row().hooks.start_joins_prompt
                    && self.is_unattended(session.seat) =>
            {
                return Some(mark);
            }
            Moment::Start { .. } => {
                shown.introduced = true;
                texts.push(
                    note::introduction(address.as_ref(), unread)
                        + &note::about_key(key(shown, rng)),
                );
            }
            _ if event.peer.is_none() && !std::mem::replace(&mut shown.introduced, true) => {
                texts.push(
                    note::introduction(address.as_ref(), 0) + &note::about_key(key(shown, rng)),
                );
            }
            _ => {}
        }

        if let Moment::Prompt(prompt) = &event.moment {
            // `messaging-mcp --push` has put these items in front of the model already.
            let is_pushed = |entry: &mut NewsEntry| {
                matches!(entry, NewsEntry::Item { item, .. } if prompt.contains(item.id.as_str()))
                    && !event.moment.is_persons()
                    && !prompt.starts_with(reminder::HEAD)
            };
            pushed.extend(entries.extract_if(.., is_pushed).map(|entry| entry.id()));
            if let Some(reminder) = shown.reminder.take() {
                texts.push(reminder.text);
                lines = reminder.lines;
            }
            if !has_waiter {
                texts.extend(self.waiter_request(session.seat));
            }
        }
        if event.peer.is_none() {
            texts.append(&mut shown.collisions);
            shown.can_wake = has_waiter || self.will_wait(session.seat);
        }

        let waits = items.saturating_sub(u64::try_from(pushed.len() + deferred).ok()?);
        let mut budget = self.options.budget;
        if entries.iter().take(budget.items).any(long::is_steer) {
            budget.bytes = note::MOST_BYTES;
        }
        let note = self
            .compose(
                session,
                shown,
                NoteContent { entries: &entries, waits, budget, admitted },
                rng,
            )
            .unwrap_or_default();
        if !note.text.is_empty() {
            texts.push(note.text.clone());
        }
        lines.extend_from_slice(&note.lines);

        if !texts.is_empty() {
            // Print first, so that a hook that dies in between shows the same entries again.
            print(&self.harness.show(event, &texts.join("\n\n"), &lines)).then_some(())?;
        }
        shown.explained |= event.peer.is_none() && !note.ids.is_empty();
        session.offer(note, pushed, mark)
    }

    /// Writes the note that shows the first entries. A conversation's first note also explains the
    /// fence that delimits untrusted text.
    pub(super) fn compose(
        &self,
        session: &mut Session<'_>,
        shown: &mut Shown,
        NoteContent { entries, waits, budget, admitted }: NoteContent<'_>,
        rng: &mut impl Random,
    ) -> Option<Note> {
        entries.first()?;
        let bodies = session.bodies(entries.iter().take(budget.items));
        let is_explained = shown.explained;
        let key = key(shown, rng);
        // A turn run for a peer has its own context, which may show a guarded sender's text but
        // must not learn the conversation's key.
        let is_own = self.event.peer.is_none();
        let style = Style {
            pointers: (self.options.pointers && is_own) || admitted.needs_pointers,
            budget,
            alone: long::BYTES,
            explains: !is_explained || !is_own,
            key: is_own.then_some(key),
        };
        note::with_bodies(entries, &bodies, waits, style, rng)
            .map(|note| note.followed_by(admitted.notice))
    }

    /// Returns text that asks the model to start the waiter, for harnesses in which only the model
    /// can start it.
    fn waiter_request(&self, seat: &Found) -> Option<String> {
        let command = self.waiter(Wake::Background)?;
        (seat.host().is_some() && !self.is_unattended(seat))
            .then(|| note::start_waiter(&crate::shell::Shell::of(false).line(command)))
    }
}

/// Returns the key that marks the person's own words in this conversation.
fn key<'s>(shown: &'s mut Shown, rng: &mut impl Random) -> &'s str {
    shown.key.get_or_insert_with(|| b64::encode(&random::bytes::<4>(rng)))
}
