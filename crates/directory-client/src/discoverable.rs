//! Whether others find this person by their address.
//! Spec: §15.10 "Resolution", §15.9

use messaging_core::time::Mono;
use messaging_wire::directory::DirAsk;

use crate::line::About;
use crate::{DirectoryClient, Refused, Step};

/// What the person wants, and what the directory was told.
#[derive(Debug)]
pub(crate) struct Discoverable {
    wanted: bool,
    /// What it took last, on whichever connection.
    taken: Option<bool>,
    /// It is to be said on this connection.
    is_due: bool,
    rest_until: Mono,
}

impl Default for Discoverable {
    fn default() -> Self {
        Self { wanted: true, taken: None, is_due: true, rest_until: Mono(0) }
    }
}

/// Until it is said again when it was refused, ms.
const REFUSED_MS: u64 = 60_000;

impl DirectoryClient {
    /// Says it once a connection, and when it changes.
    pub(crate) fn tend_discoverable(&mut self, step: &mut Step<'_>) {
        let Discoverable { wanted, is_due, rest_until, .. } = self.discoverable;
        if !is_due || self.line.linked().is_none() {
            return;
        }
        if rest_until > step.now.mono {
            return self.wake_at(rest_until);
        }
        self.discoverable.is_due = false;
        self.line.ask(step, About::Discoverable(wanted), DirAsk::Discoverable(wanted));
    }
}

impl Discoverable {
    pub(crate) fn set(&mut self, wanted: bool) {
        self.is_due |= self.wanted != wanted;
        self.wanted = wanted;
    }

    /// The next connection is told again.
    pub(crate) fn unlinked(&mut self) {
        self.is_due = true;
    }

    pub(crate) fn taken(&mut self, said: bool) {
        self.taken = Some(said);
    }

    /// A device may say it ten times a day. Whoever has heard it needs not hear it again.
    pub(crate) fn refused(&mut self, now: Mono, refused: Refused) {
        self.is_due = self.taken != Some(self.wanted);
        self.rest_until = now.plus(refused.retry_after_ms.unwrap_or(REFUSED_MS));
    }
}
