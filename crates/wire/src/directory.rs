//! The frames of a key directory: requests, replies and pushes.
//! Spec: §7 "Directory frames", "Wake tickets", §15.10
//!
//! Entries, statements and views stay raw here. The code that verifies them parses them with the
//! types of `core::directory`.

mod reply;
mod request;
pub mod text;

/// Whether a frame of this name is a request to a directory.
#[must_use]
pub fn is_request(t: &str) -> bool {
    request::DirRequest::name(t).is_some()
}

pub use reply::{ChangedPersons, DirReply, Done, Found, NAMES as REPLIES, PersonsAt, SthIs};
pub use request::{
    Arm, Asked, DirAsk, DirRequest, HeadsAsk, Lookup, NAMES as REQUESTS, Resolve, Search, SthAsk,
};
