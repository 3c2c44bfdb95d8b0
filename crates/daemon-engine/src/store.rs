//! The daemon's tables and their SQL, one file per table. Only `realm::repair` has statements of
//! its own.
//! Spec: §8.8
//!
//! A value that does not parse as its column's type means a damaged store. JSON columns hold wire
//! JSON.

pub(crate) mod agent_history;
pub(crate) mod agent_lists;
pub(crate) mod allowed;
pub(crate) mod allowed_calls;
pub(crate) mod archive;
pub(crate) mod arrived_mail;
pub(crate) mod awaited;
pub(crate) mod cards;
pub(crate) mod causal_budget;

pub(crate) mod backlogs;
pub(crate) mod channel_members;
pub(crate) mod channel_removals;
pub(crate) mod channels;
mod columns;
pub(crate) mod confirmed_devices;
pub(crate) mod contacts;
pub(crate) mod conversation_purposes;
pub(crate) mod conversations;
pub(crate) mod copies;
pub(crate) mod edits;
pub(crate) mod erasure;
pub(crate) mod evidence;
pub(crate) mod exchanges;
pub(crate) mod grants;
pub(crate) mod groups;
pub(crate) mod guarded_mail;
pub(crate) mod held;
pub(crate) mod held_sends;
pub(crate) mod history_links;
pub(crate) mod idempotency;
pub(crate) mod inbox;
mod item_rules;
pub(crate) mod judging;
pub(crate) mod kept_mail;
pub(crate) mod key_directory;
pub(crate) mod kv;
pub(crate) mod lines;
pub(crate) mod mail_copies;
pub(crate) mod mail_index;
pub(crate) mod news;
pub(crate) mod notes;
pub(crate) mod notices;
pub(crate) mod outbox;
pub(crate) mod presence;
pub(crate) mod read_lock;
pub(crate) mod references;
pub(crate) mod reminders;
pub(crate) mod renewals;
pub(crate) mod request_approvals;
pub(crate) mod rooms;
pub(crate) mod roster;
mod schema;
pub(crate) mod seen;
pub(crate) mod send_grants;
pub(crate) mod sent;
pub(crate) mod sent_text;
pub(crate) mod session_kind;
pub(crate) mod session_origins;
pub(crate) mod sessions;
pub(crate) mod shares;
pub(crate) mod stalled;
pub(crate) mod suggestions;
pub(crate) mod sweep;
pub(crate) mod tasks;
pub(crate) mod team_folders;
pub(crate) mod tombstones;
mod trigrams;
pub(crate) mod unconfirmed;
pub(crate) mod used_grants;
pub(crate) mod waiting_mail;
pub(crate) mod withdrawals;
pub(crate) mod workers;

pub use schema::LAYOUT;
