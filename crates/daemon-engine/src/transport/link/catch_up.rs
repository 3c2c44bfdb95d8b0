//! Tracks whether a new connection has brought all that waited at the relay. `inbound::catch_up` acts on it.
//! Spec: §6.8 "Catching up"

use messaging_core::time::Mono;
use messaging_store::StoreError;
use messaging_wire::{ClientFrame, Ping};

use super::RelayLink;
use crate::store::notices;
use crate::turn::ctx::TurnContext;

/// The longest time for which a relay or a busy sender can keep this device catching up.
const LIMIT_MS: u64 = 60_000;

/// The progress of catching up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatchUpState {
    pub(crate) until: Mono,
    pub(crate) awaits_pong: bool,
    /// Whether nothing was delivered since the last ping.
    pub(crate) is_quiet: bool,
    /// Whether anything was delivered at all.
    pub(crate) has_backlog: bool,
    /// The number of the last notification before the connection.
    pub(crate) last_notice: i64,
}

impl RelayLink {
    pub(super) fn start_catching_up(&mut self, cx: &TurnContext<'_, '_>) -> Result<(), StoreError> {
        self.catch_up = Some(CatchUpState {
            until: cx.mono().plus(LIMIT_MS),
            awaits_pong: false,
            is_quiet: false,
            has_backlog: false,
            last_notice: notices::last_seq(cx.tx)?,
        });
        Ok(())
    }

    /// Whether the link is ready, and the relay has delivered its queue.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.is_ready() && self.catch_up.is_none()
    }

    /// Whether agents' news waits, because the rest of a backlog may cancel or withdraw it.
    pub(crate) fn holds_news(&self) -> bool {
        self.catch_up.is_some_and(|state| state.has_backlog)
    }

    pub(crate) fn send_catch_up_ping(&mut self, cx: &mut TurnContext<'_, '_>) {
        self.catch_up =
            self.catch_up.map(|state| CatchUpState { awaits_pong: true, is_quiet: true, ..state });
        self.send(cx, ClientFrame::Ping(Ping { id: None }).print());
    }

    pub(super) fn on_pong(&mut self) {
        self.catch_up = self.catch_up.map(|state| CatchUpState { awaits_pong: false, ..state });
    }

    pub(crate) fn on_delivery(&mut self) {
        self.catch_up =
            self.catch_up.map(|state| CatchUpState { is_quiet: false, has_backlog: true, ..state });
    }
}
