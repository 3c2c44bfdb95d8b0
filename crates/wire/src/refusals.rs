//! The `message` of each refusal whose code does not tell its cause.
//! Spec: §7 "Limits"
//!
//! A client may compare a message with these texts. Other relays may use other texts.

/// The sender has queued too much for this recipient.
pub const SENDER_QUEUE: &str = "envelopes of this sender";
/// The recipient's queue is full.
pub const RECIPIENT_QUEUE: &str = "queue of this recipient";
/// All queues together are full.
pub const QUEUE: &str = "queue";
/// The table of envelope ids is full.
pub const IDS: &str = "remembered envelopes";
/// The sender has filled its share of that table.
pub const SENDER_IDS: &str = "remembered envelopes of this sender";
/// The sender is over its frames or bytes a minute.
pub const SENDER_RATE: &str = "frames of this machine";
/// The sender has written too much today to a person who has not answered.
pub const UNANSWERED: &str = "unsolicited envelopes to this person";
/// The sender has written to too many such persons today.
pub const STRANGERS: &str = "persons who did not write";
/// The sender's sign-in has lapsed.
pub const SIGN_IN: &str = "sign-in";
/// The relay has its maximum number of teams.
pub const TEAMS: &str = "teams";
