//! Publishes this device's encryption key to the directory.
//! Spec: §15.4, §15.9 "Binding", §4

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{KeysSeq, StatementDraft};
use messaging_core::ids::EncKey;
use messaging_core::limits::EPOCH_MIN_MS;
use messaging_core::time::Mono;
use messaging_wire::directory::DirAsk;

use crate::binding::BindingPhase;
use crate::companions::is_hybrid;
use crate::connection::DirectoryRequestPurpose;
use crate::{ClientStepContext, DirectoryClient, DirectoryOpError, DirectoryOpOutput};

/// The last keys statement sent.
#[derive(Debug, Default)]
pub(crate) struct KeysStatementState {
    sent: Option<(EncKey, KeysSeq)>,
    /// Its result, or `None` until the answer arrives.
    end: Option<Result<(), DirectoryOpError>>,
    /// The next statement is sent only after the person was read at a tree head from this time or
    /// later.
    after: Mono,
}

/// How long to wait for the epoch that commits a statement, in ms.
const COMMITTED_MS: u64 = EPOCH_MIN_MS + 1_500;
/// Retry delay for a refused statement, in ms.
const REFUSED_MS: u64 = 60_000;

impl DirectoryClient {
    /// Publishes this device's key unless the directory already has one. A device is unusable
    /// without a statement.
    pub(crate) fn poll_statement(&mut self, step: &mut ClientStepContext<'_>) {
        let (Some(keys), Some(_)) = (step.keys, self.line.authenticated_at()) else { return };
        if self.binding_phase() != BindingPhase::Current
            || self.restored.is_some()
            || self.is_directory_inconsistent()
        {
            return;
        }
        let enc = *keys.enc.public();
        if self.published_key().is_none() && self.may_publish(step) {
            self.send_statement(step, &enc);
        }
    }

    /// Publishes a key on the caller's request. Returns `None` while that is in progress.
    pub(crate) fn publish(
        &mut self,
        step: &mut ClientStepContext<'_>,
        enc: &EncKey,
    ) -> Option<Result<DirectoryOpOutput, DirectoryOpError>> {
        if let Some((held, seq)) = self.published_key()
            && held == *enc
        {
            return Some(Ok(DirectoryOpOutput::Published { seq }));
        }
        let backoff_left_ms = self.statement.after.since(step.now.mono);
        match (self.statement.sent, self.statement.end) {
            (Some((sent, seq)), Some(Ok(()))) if sent == *enc => {
                return Some(Ok(DirectoryOpOutput::Published { seq }));
            }
            (_, Some(Err(refused))) if backoff_left_ms > 0 => {
                return Some(Err(DirectoryOpError {
                    retry_after_ms: Some(backoff_left_ms),
                    ..refused
                }));
            }
            _ => {}
        }
        if self.would_lose_xwing() && is_hybrid(step.seeds, enc) {
            return Some(Err(Failure::new(
                Code::DirectoryUnavailable,
                "the relay no longer stores post-quantum keys",
            )
            .into()));
        }
        if self.line.authenticated_at().is_some() && self.may_publish(step) {
            self.send_statement(step, enc);
        }
        None
    }

    /// Returns this device's key and statement number from its person's verified state.
    pub(crate) fn published_key(&self) -> Option<(EncKey, KeysSeq)> {
        let (state, bound) = self.own_bound_device()?;
        state.keys.get(&bound.device).map(|statement| (statement.enc, statement.seq))
    }

    /// Whether the directory's current state is known. If not, schedules a read.
    fn may_publish(&mut self, step: &ClientStepContext<'_>) -> bool {
        let now = step.now.mono;
        let (Some(linked), Some(person)) = (self.line.authenticated_at(), self.own.person.clone())
        else {
            return false;
        };
        if self.line.has_pending_matching(|about| *about == DirectoryRequestPurpose::Statement)
            || self.own_bound_device().is_none()
        {
            return false;
        }
        if self.statement.after > now {
            self.wake_at(self.statement.after);
            return false;
        }
        let since = self.statement.after.max(linked);
        let is_own_record_fresh =
            self.persons.get(&person).is_some_and(|known| known.at.is_at_or_after(since));
        if !is_own_record_fresh {
            self.schedule_read(&person, since);
        }
        is_own_record_fresh
    }

    fn send_statement(&mut self, step: &mut ClientStepContext<'_>, enc: &EncKey) {
        let (Some(keys), Some(person)) = (step.keys, self.own.person.clone()) else { return };
        let published_seq = self.published_key().map_or(0, |(_, KeysSeq(seq))| seq);
        let is_marked = !self.is_relay_classical() && is_hybrid(step.seeds, enc);
        let seq = KeysSeq(self.own.keys_seq.max(published_seq)).next(is_marked);
        let draft = StatementDraft {
            realm: self.pins.realm.realm,
            person: &person,
            enc: *enc,
            seq,
            ts: step.now.wall,
        };
        let Ok(signed_statement) = draft.sign(&keys.signing) else { return };
        let Ok(statement) = messaging_core::jcs::to_value(&signed_statement) else { return };
        // Record the statement before sending it: a lost answer must not look like another copy of
        // this home.
        self.own.record_statement(&signed_statement);
        self.save_own(step);
        if self.line.try_send(
            step,
            DirectoryRequestPurpose::Statement,
            DirAsk::Keys { stmt: statement, xwing: None },
        ) {
            self.statement.sent = Some((*enc, seq));
            self.statement.end = None;
            self.statement.after = step.now.mono.plus(COMMITTED_MS);
        }
    }

    /// Records that the directory accepted the statement. The next epoch commits it.
    pub(crate) fn on_statement_accepted(&mut self, step: &ClientStepContext<'_>) {
        self.statement.end = Some(Ok(()));
        self.statement.after = step.now.mono.plus(COMMITTED_MS);
    }

    /// Records that the directory refused the statement.
    pub(crate) fn on_statement_refused(
        &mut self,
        step: &ClientStepContext<'_>,
        refused: DirectoryOpError,
    ) {
        let retry_delay_ms = refused.retry_after_ms.unwrap_or(REFUSED_MS);
        self.statement.end = Some(Err(refused));
        self.statement.after = step.now.mono.plus(retry_delay_ms);
    }
}
