//! Holds the keepers that wait to run a finished worker again.
//! Spec: §11 "Workers"

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::time::Mono;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::worker::Spawn;
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::store::sessions::SessionId;
use crate::store::workers;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;
use crate::turn::input::ConnId;

/// The longest rest, in ms.
pub(crate) const REST_MS: u64 = 86_400_000;

/// The resting keepers. They are in memory, so that none outlives its process: after a restart they
/// call again.
#[derive(Debug, Default)]
pub(crate) struct IdleKeepers(Vec<IdleKeeper>);

/// One resting keeper.
#[derive(Clone, Debug)]
pub(crate) struct IdleKeeper {
    /// The session of the last run.
    pub(crate) session: SessionId,
    pub(crate) next: Spawn,
    pub(crate) reply: ReplyHandle,
    /// Whether `reply` is still unanswered.
    pub(crate) is_waiting: bool,
    pub(crate) until: Mono,
}

/// The refusal that makes a keeper exit.
pub(crate) fn exit_refusal() -> Refusal {
    Refusal::new(Code::InvalidState, "this worker no longer rests")
}

impl IdleKeepers {
    /// Adds a keeper, and ends the oldest rests beyond `max`.
    pub(crate) fn add(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        resting: IdleKeeper,
        max: u64,
    ) -> Result<(), StoreError> {
        self.dismiss(cx, resting.session);
        self.0.push(resting);
        self.0.sort_by_key(|resting| (resting.until, resting.session));

        while self.0.len() as u64 > max
            && let Some(oldest) = self.0.first()
        {
            self.retire(cx, oldest.session)?;
        }
        Ok(())
    }

    pub(crate) fn find_by_name(&self, name: &SessionName) -> Option<&IdleKeeper> {
        self.0.iter().find(|resting| resting.next.name == *name)
    }

    pub(crate) fn sessions(&self) -> Vec<SessionId> {
        self.0.iter().map(|resting| resting.session).collect()
    }

    /// Removes a keeper without an answer.
    pub(crate) fn remove(&mut self, session: SessionId) -> Option<IdleKeeper> {
        self.0.extract_if(.., |resting| resting.session == session).next()
    }

    /// Ends a worker's rest for good, also if its keeper has not reconnected yet.
    pub(crate) fn retire(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        session: SessionId,
    ) -> Result<(), StoreError> {
        self.dismiss(cx, session);
        workers::end_rest(cx.tx, session)
    }

    fn dismiss(&mut self, cx: &mut TurnContext<'_, '_>, session: SessionId) {
        if let Some(resting) = self.remove(session).filter(|resting| resting.is_waiting) {
            resting.reply.refuse(cx, exit_refusal());
        }
    }

    /// Drops the keepers that are gone, and ends the rests that have lasted a day.
    pub(super) fn run_due(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        is_connected: impl Fn(ConnId) -> bool,
    ) -> Result<(), StoreError> {
        self.0.retain(|resting| is_connected(resting.reply.conn));
        while let Some(oldest) = self.0.first().filter(|resting| resting.until <= cx.mono()) {
            self.retire(cx, oldest.session)?;
        }
        Ok(())
    }

    /// Drops the keeper of a call that was already answered with an `internal` error.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.0.retain(|resting| !resting.reply.is_for_call(call));
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.0.first().map(|resting| resting.until)
    }
}
