//! Delays the answer to `msg.send` until the judge's verdict, so that the result shows a refusal.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::ids::Ulid;
use messaging_core::time::Mono;
use messaging_ipc::methods::msg::Sent;
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::store::{news, sent};
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;

/// How long a call waits, in ms. After that the message is reported as `accepted`, and a later
/// refusal arrives as news.
const WAIT_MS: u64 = 5_000;

/// The calls of `msg.send` whose messages wait for a verdict.
#[derive(Debug, Default)]
pub(crate) struct SendsAwaitingVerdict(Vec<SendAwaitingVerdict>);

#[derive(Debug)]
struct SendAwaitingVerdict {
    reply: ReplyHandle,
    result: Sent,
    until: Mono,
}

impl SendsAwaitingVerdict {
    /// Keeps a call's result until its verdict.
    pub(crate) fn add(&mut self, reply: ReplyHandle, result: Sent, now: Mono) {
        self.0.push(SendAwaitingVerdict { reply, result, until: now.plus(WAIT_MS) });
    }

    /// Drops a call whose turn failed.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.0.retain(|sender| !sender.reply.is_for_call(call));
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.0.iter().map(|sender| sender.until).min()
    }

    /// Answers the sender of the `judged` message, and the senders whose wait has timed out.
    pub(super) fn answer_due_senders(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        judged: Option<&Ulid>,
    ) -> Result<(), StoreError> {
        let now = cx.mono();
        let is_wait_over = |sender: &mut SendAwaitingVerdict| {
            sender.until <= now
                || sender.result.results.iter().any(|result| Some(&result.envelope_id) == judged)
        };
        for SendAwaitingVerdict { reply, mut result, .. } in
            self.0.extract_if(.., is_wait_over).collect::<Vec<_>>()
        {
            for one in &mut result.results {
                let row = sent::get(cx.tx, &one.envelope_id)?.ok_or(StoreError::Other)?;
                one.stage = row.stage;
                if row.stage.is_final() {
                    news::forget_sent(cx.tx, &row)?;
                    one.code = row.code;
                    one.expect = None;
                }
            }
            reply.send_result(cx, &result);
        }
        Ok(())
    }
}
