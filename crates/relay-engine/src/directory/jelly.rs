//! The account service's keys as the directory finds them, and the frames that wait for one.
//! Spec: §15.2 "Finding the key", §15.10 "Admission", "Readiness"
//!
//! A frame whose token names a key that nobody looked up yet waits, and with it every later frame of its connection, so that
//! answers keep their order. Keys that cannot be fetched are `jelly_unavailable`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use messaging_core::backoff::Backoff;
use messaging_core::directory::{ArchivedKey, JellyKeyring, JellyKeys, KeyDocument, Prepared};
use messaging_core::ids::Req;
use messaging_core::time::{Mono, Now};
use messaging_store::{Effects, StoreError, Tx};

use super::Errand;
use crate::input::{ConnId, Out};
use crate::prepare;
use crate::store::jelly_keys;

/// Keys, and who waits for them.
#[derive(Debug)]
pub(crate) struct Keyring {
    ring: JellyKeyring,
    /// The archive as it is stored.
    stored: BTreeMap<String, ArchivedKey>,
    fetching: BTreeSet<KeyDocument>,
    waiting: BTreeMap<ConnId, Line>,
    /// What is to be fetched, and who is to go on, when the batch is over: an input that fails takes its own wishes with it.
    wanted: BTreeSet<KeyDocument>,
    going: BTreeSet<ConnId>,
    /// A directory without a key asks for the key set again and again: when next, and how long it then waits.
    first: Option<(Mono, u64)>,
    /// Whether the key set was read since the start.
    answered: bool,
}

/// The frames of a connection whose first one waits for a key.
#[derive(Debug, Default)]
struct Line {
    frames: VecDeque<(usize, prepare::Prepared)>,
    bytes: usize,
    /// It was told to go on.
    resumed: bool,
}

/// Most frames that wait on one connection.
const LINE_FRAMES: usize = 64;
/// Most bytes of frames that wait on one connection, beside the first.
const LINE_BYTES: usize = 1_048_576;
/// The wait before a directory that has no key of the issuer fetches the key set again.
const RETRY: Backoff = Backoff::new(15_000, 300_000);

impl Keyring {
    pub(super) fn new(stored: Vec<(String, ArchivedKey)>, now: Mono) -> Self {
        Self {
            ring: JellyKeyring::new(stored.iter().cloned()),
            first: stored.is_empty().then_some((now, RETRY.first_ms())),
            stored: stored.into_iter().collect(),
            fetching: BTreeSet::new(),
            waiting: BTreeMap::new(),
            wanted: BTreeSet::new(),
            going: BTreeSet::new(),
            answered: false,
        }
    }

    pub(super) fn keys(&self) -> &dyn JellyKeys {
        &self.ring
    }

    /// Whether the directory can admit anybody: a key is known, or the key set was read since the start.
    pub(crate) fn is_ready(&self) -> bool {
        self.answered || self.ring.archive().len() > 0
    }

    /// Whether every key is looked up, as far as it can be. If not, what is missing will be fetched.
    pub(crate) fn is_at_hand(&mut self, kids: &[String], now: Now) -> bool {
        let mut ready = true;
        for kid in kids {
            if let Prepared::Fetch(document) = self.ring.prepare_to_admit(kid, now) {
                self.wanted.insert(document);
                // The time for `hello` goes on meanwhile: what is needed next is fetched beside it.
                if document == KeyDocument::KeySet && self.ring.lacks_history(kid, now.mono) {
                    self.wanted.insert(KeyDocument::History);
                }
                ready = false;
            }
        }
        ready
    }

    /// When the key set is asked for without anybody waiting.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.first.map(|(at, _)| at)
    }

    /// At the end of a batch: asks for the key set while no key is known, and for whatever was missed; whoever can, goes on.
    pub(crate) fn look(&mut self, now: Now, out: &mut Effects<Out>) {
        if let Some((at, wait)) = self.first
            && at <= now.mono
        {
            self.first = Some((now.mono.plus(wait), RETRY.after(wait)));
            self.wanted.insert(KeyDocument::KeySet);
        }
        for document in std::mem::take(&mut self.wanted) {
            if self.fetching.insert(document) {
                out.push(Out::Errand(Errand::Keys(document)));
            }
        }
        let going = std::mem::take(&mut self.going);
        out.extend(going.into_iter().map(|conn| Out::Errand(Errand::Resume(conn))));
    }

    /// Takes a document in, and sends on whoever waits for no other one.
    pub(crate) fn fetched(&mut self, document: KeyDocument, text: Option<&[u8]>, now: Now) {
        self.fetching.remove(&document);
        self.ring.fetched(document, text, now);
        if document == KeyDocument::KeySet && self.ring.has_key_set() {
            self.answered = true;
            self.first = None;
        }
        let heads: Vec<(ConnId, Vec<String>)> = self
            .waiting
            .iter()
            .filter(|(_, line)| !line.resumed)
            .filter_map(|(conn, line)| Some((*conn, line.frames.front()?.1.kids().to_vec())))
            .collect();
        for (conn, kids) in heads {
            if self.is_at_hand(&kids, now) {
                self.resume(conn);
            }
        }
    }

    fn resume(&mut self, conn: ConnId) {
        if let Some(line) = self.waiting.get_mut(&conn) {
            line.resumed = true;
            self.going.insert(conn);
        }
    }

    /// Whether an earlier frame of a connection waits.
    pub(crate) fn holds(&self, conn: ConnId) -> bool {
        self.waiting.contains_key(&conn)
    }

    /// Makes a frame wait behind those before it, of which there are at most `most`; hands it back when too much waits there.
    pub(crate) fn hold(
        &mut self,
        conn: ConnId,
        bytes: usize,
        frame: prepare::Prepared,
        most: usize,
    ) -> Option<prepare::Prepared> {
        let line = self.waiting.entry(conn).or_default();
        if line.frames.len() >= most.min(LINE_FRAMES) || line.bytes > LINE_BYTES {
            return Some(frame);
        }
        line.bytes = line.bytes.saturating_add(bytes);
        line.frames.push_back((bytes, frame));
        None
    }

    /// The id of the frame that [`next`](Self::next) will give.
    pub(crate) fn next_id(&self, conn: ConnId) -> Option<Req> {
        self.waiting.get(&conn)?.frames.front()?.1.id.clone()
    }

    /// The first frame that waits on a connection, if that was told to go on. The others are told to follow.
    pub(crate) fn next(&mut self, conn: ConnId) -> Option<(usize, prepare::Prepared)> {
        let line = self.waiting.get_mut(&conn)?;
        // Another frame may have begun to wait since, at the head of the line.
        if !std::mem::take(&mut line.resumed) {
            return None;
        }
        let (bytes, frame) = line.frames.pop_front()?;
        line.bytes = line.bytes.saturating_sub(bytes);
        if line.frames.is_empty() {
            self.waiting.remove(&conn);
        } else {
            self.resume(conn);
        }
        Some((bytes, frame))
    }

    /// A frame that was told to go on needs another document: it waits again, before the others.
    pub(crate) fn hold_first(&mut self, conn: ConnId, bytes: usize, frame: prepare::Prepared) {
        let line = self.waiting.entry(conn).or_default();
        line.bytes = line.bytes.saturating_add(bytes);
        line.frames.push_front((bytes, frame));
        line.resumed = false;
        self.going.remove(&conn);
    }

    /// A connection is gone.
    pub(crate) fn forget(&mut self, conn: ConnId) {
        self.waiting.remove(&conn);
    }

    /// Stores what was found and is not stored so: whoever restarts verifies every log without a network. Says whether a
    /// stored key's window changed.
    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<bool, StoreError> {
        let mut moved = false;
        for (kid, held) in self.ring.archive() {
            let before = self.stored.get(kid);
            if before == Some(held) {
                continue;
            }
            jelly_keys::put(tx, kid, held)?;
            moved |= before.is_some_and(|before| before.key != held.key);
            self.stored.insert(kid.to_owned(), *held);
        }
        Ok(moved)
    }

    /// What was stored may not be.
    pub(crate) fn doubt(&mut self) {
        self.stored.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::time::Ms;

    const CONN: ConnId = ConnId(1);
    const NOW: Now = Now { wall: Ms(1_700_000_000_000), mono: Mono(1_000) };

    #[test]
    fn a_line_goes_on_when_it_is_told_to_and_never_by_itself() {
        let mut ring = Keyring::new(vec![], NOW.mono);
        // How many words to go on leave with the end of a batch.
        let told = |ring: &mut Keyring| {
            ring.first = None;
            let mut out = Effects::new();
            ring.look(NOW, &mut out);
            out.len()
        };
        let frame = prepare::Prepared::binary;
        ring.hold_first(CONN, 1, frame());
        for _ in 0..2 {
            assert!(ring.hold(CONN, 1, frame(), LINE_FRAMES).is_none());
        }
        assert!(ring.next(CONN).is_none(), "its document did not come yet");
        ring.fetched(KeyDocument::KeySet, None, NOW);
        assert_eq!(told(&mut ring), 1);
        assert!(ring.next(CONN).is_some());
        assert_eq!(told(&mut ring), 1, "those behind it follow");
        // A frame that came back to the head of the line needs another document, while that word is under way.
        ring.hold_first(CONN, 1, frame());
        assert!(ring.next(CONN).is_none());
        assert_eq!(told(&mut ring), 0);
        ring.fetched(KeyDocument::History, None, NOW);
        assert_eq!(told(&mut ring), 1);
        for left in [true, true, false] {
            assert!(ring.next(CONN).is_some());
            assert_eq!(ring.holds(CONN), left);
        }
    }

    #[test]
    fn both_documents_are_fetched_at_once_for_a_key_that_nobody_knows() {
        let mut ring = Keyring::new(vec![], NOW.mono);
        assert!(!ring.is_at_hand(&["k".to_owned()], NOW));
        ring.look(NOW, &mut Effects::new());
        assert_eq!(ring.fetching, [KeyDocument::KeySet, KeyDocument::History].into());
    }
}
