//! Remembers how the latest answers ended, so that a page whose connection dropped can send one again and get that outcome.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use ring::digest::{SHA256, digest};
use serde_json::Value;
use tokio::sync::OnceCell;

/// How many answers are remembered.
const KEPT: usize = 256;

/// The response to one request, once it has succeeded. A repetition waits while the first one runs.
pub(crate) type AnswerOutcome = Rc<OnceCell<Value>>;

/// The outcomes, oldest first, each with the hash of its request.
#[derive(Default)]
pub(crate) struct RecentAnswers(RefCell<VecDeque<(Vec<u8>, AnswerOutcome)>>);

impl RecentAnswers {
    /// Returns the outcome that all requests with this body share. The body has a random key.
    pub(crate) fn outcome_of(&self, body: &[u8]) -> AnswerOutcome {
        let hash = digest(&SHA256, body).as_ref().to_vec();
        let mut answers = self.0.borrow_mut();
        if let Some((_, outcome)) = answers.iter().find(|(known, _)| *known == hash) {
            return Rc::clone(outcome);
        }

        if answers.len() == KEPT {
            answers.pop_front();
        }
        let outcome = AnswerOutcome::default();
        answers.push_back((hash, Rc::clone(&outcome)));
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_is_shared_until_newer_ones_push_it_out() {
        let answers = RecentAnswers::default();
        answers.outcome_of(b"first").set(Value::Null).unwrap();
        for number in 0..KEPT {
            assert!(answers.outcome_of(b"first").initialized());
            assert!(!answers.outcome_of(&number.to_be_bytes()).initialized());
        }
        assert!(!answers.outcome_of(b"first").initialized());
    }
}
