//! Layer 3: the relay connection, and the sending of envelopes over it.
//!
//! Owns `link`, `outbox` and `budgets`. [`outbound`] seals and stores, [`outbox`] sends and retries.

pub(crate) mod budgets;
pub(crate) mod chat_credit;
pub(crate) mod link;
pub(crate) mod outbound;
pub(crate) mod outbox;
pub(crate) mod receipts;
