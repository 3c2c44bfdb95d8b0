//! The bench with a key directory instead of a relay. Homes are bound to the directory and connect
//! to it.

use messaging_core::roster::Roster;
use messaging_core::testing::SeededRandom;
use serde_json::{Value, json};

use super::{CONN, DaemonEngineFixture, START, TestDaemonEngine};
use crate::config::DaemonConfig;
use crate::identity::IdentityFile;
use crate::tests::key_directory::InMemoryDirectory;
use crate::turn::input::LinkId;

impl DaemonEngineFixture {
    /// Builds connected, ready daemons in a key directory, each bound to the person with its email
    /// address.
    pub(crate) fn of_directory(names: &[(&str, &str)]) -> Self {
        let mut bench = Self::over(Roster::new());
        bench.relay.up = true;
        bench.directory = Some(InMemoryDirectory::new(START));
        for (email, label) in names {
            bench.join(email, label);
        }
        bench.advance(10_000);
        bench
    }

    /// Adds a new home for a person in the key directory, and returns its index.
    pub(crate) fn join(&mut self, email: &str, label: &str) -> usize {
        let at = self.daemons.len();
        let keys = IdentityFile::generate(&mut SeededRandom::new(99 + at as u64));
        let config =
            DaemonConfig { realm: Some(InMemoryDirectory::pins()), ..DaemonConfig::default() };
        self.daemons.push(TestDaemonEngine::new(keys, config, at as u64));
        self.daemons[at].has_keys = false;
        self.daemons[at].email = Some(email.to_owned());
        self.start(at, super::empty_store());
        self.settle();
        let machine = self.machine(at);
        let token = self.directory.as_ref().unwrap().token(email, &machine, self.now.wall);
        self.admin(at);
        let params = json!({"token": token, "label": label});
        self.wait(at, CONN, "device.bind", params).unwrap();
        for _ in 0..60 {
            if self.engine(at).link.is_ready() {
                return at;
            }
            self.advance(1_000);
        }
        panic!("{email} never got into the directory");
    }

    /// Makes a call that may need a directory lookup, and advances time until it is answered.
    pub(crate) fn wait(
        &mut self,
        at: usize,
        conn: u64,
        method: &str,
        params: Value,
    ) -> Result<Value, String> {
        let id = self.begin(at, conn, method, params);
        self.settle();
        for _ in 0..120 {
            if let Some(answer) = self.answer(at, &id) {
                return answer;
            }
            self.advance(500);
        }
        panic!("{method} was not answered");
    }

    pub(super) fn next_frame(&mut self) -> Option<(usize, LinkId, String)> {
        match &mut self.directory {
            Some(directory) => directory.next_frame(),
            None => self.relay.next_frame(),
        }
    }

    pub(super) fn next_hang_up(&mut self) -> Option<(usize, LinkId, u16)> {
        match &mut self.directory {
            Some(directory) => directory.next_hang_up(),
            None => self.relay.next_hang_up(),
        }
    }

    /// Handles a daemon closing its link.
    pub(super) fn hung_up(&mut self, at: usize, link: LinkId) {
        match &mut self.directory {
            Some(directory) => directory.closed(at, link, self.now),
            None => self.relay.closed(at, link),
        }
    }

    /// Handles a daemon's new link.
    pub(super) fn dialled(&mut self, at: usize, link: LinkId) {
        match &mut self.directory {
            Some(directory) => directory.opened(at, link, self.now),
            None => self.relay.opened(at, link),
        }
    }

    /// Handles a frame that a daemon sent.
    pub(super) fn sent_frame(&mut self, at: usize, link: LinkId, text: &str) {
        match &mut self.directory {
            Some(directory) => directory.hear(at, link, text, self.now),
            None => self.relay.hear(at, link, text, self.now.wall),
        }
    }
}
