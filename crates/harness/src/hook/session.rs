//! The calls that a hook makes as its agent's session.
//! Spec: §11 "After-tool delivery"

use messaging_client::blocking::Blocking;
use messaging_core::bounded::List;
use messaging_core::ids::Ulid;
use messaging_ipc::call::{InboxGet, NewsAck, SessionRegister, WorkerObserved};
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::methods::news::{AckNews, NewsEntry, SenderEmails};
use messaging_ipc::methods::session::{Register, Registered};
use messaging_ipc::methods::worker::GetObserved;
use messaging_ipc::scalars::SessionKey;

use crate::note::HookNote;
use crate::note::long::{self, FullInboxMessage, FullMessagesById};
use crate::session_file::LoadedSessionFile;

/// A daemon connection and the session that a hook acts as.
pub(super) struct HookDaemonSession<'a> {
    pub(super) daemon: Blocking,
    pub(super) session_file: &'a LoadedSessionFile,
    pub(super) registered: Registered,
    /// The addresses that came with the latest news.
    pub(super) emails: SenderEmails,
}

impl<'a> HookDaemonSession<'a> {
    /// Registers as the session file's session.
    pub(super) fn open(
        mut daemon: Blocking,
        session_file: &'a LoadedSessionFile,
        register: &Register,
    ) -> Option<Self> {
        let registered = daemon.call::<SessionRegister>(register).ok()?;
        Some(Self { daemon, session_file, registered, emails: SenderEmails::new() })
    }

    pub(super) fn key(&self) -> SessionKey {
        self.session_file.record.key.clone()
    }

    /// Fetches the messages of the entries that are shown in full.
    pub(super) fn fetch_bodies<'e>(
        &mut self,
        entries: impl Iterator<Item = &'e NewsEntry>,
    ) -> FullMessagesById {
        let mut bodies = FullMessagesById::new();
        let mut bytes = 0;
        for entry in entries {
            // If the text cannot be fetched, the item's preview is shown.
            let Some(body) = self.fetch_body(entry) else { continue };
            bytes += body.text.len();
            bodies.insert(entry.id(), body);
            if bytes > long::BYTES {
                break;
            }
        }
        bodies
    }

    fn fetch_body(&mut self, entry: &NewsEntry) -> Option<FullInboxMessage> {
        if let NewsEntry::Task { worker: Some(_), .. } = entry {
            let get_request = GetObserved { key: self.key(), task: entry.id() };
            let observed_facts = self.daemon.call::<WorkerObserved>(&get_request).ok()?;
            return Some(FullInboxMessage {
                text: observed_facts.describe(5),
                typed_in: None,
                approved: None,
            });
        }
        let is_guarded = long::may_be_approved(entry);
        (is_guarded || long::needs_body(entry)).then_some(())?;
        let get = GetItem { key: self.key(), id: entry.id(), message: true };
        let message = self.daemon.call::<InboxGet>(&get).ok()?.message?;
        Some(if is_guarded {
            FullInboxMessage {
                text: String::new(),
                typed_in: None,
                approved: Some(message.approved()?),
            }
        } else {
            FullInboxMessage { text: message.text(), typed_in: message.typed_in(), approved: None }
        })
    }

    /// Tells the daemon that the entries of a printed note, and those in `also`, were offered to
    /// the model. Returns the position in the news that covers them.
    pub(super) fn record_pending_delivery(
        &mut self,
        note: HookNote,
        also: Vec<Ulid>,
        mark: u64,
    ) -> Option<u64> {
        let HookNote { whole, pointers, mut ids, .. } = note;
        ids.extend(also);
        let Ok(ids) = List::new(ids) else { return Some(mark) };
        let read_ids = List::new(whole).ok();
        let pointers = List::new(pointers).ok();
        let ack = AckNews { key: self.key(), ids, read: read_ids, pointers, as_of: Some(mark) };
        self.daemon.call::<NewsAck>(&ack).ok().map(|acked| acked.mark)
    }
}
