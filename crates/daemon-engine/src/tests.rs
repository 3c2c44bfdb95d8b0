//! Black-box tests of the engine's rules, with daemons and a relay on one simulated clock.

mod addresses;
mod agent_history;
mod ancestry;
mod appends;
mod approvals;
mod approvers;
mod archive;
mod browsers;
mod budget;
mod chat_replies;
mod chats;
mod clocks;
mod closing;
mod collisions;
mod consent;
mod conversations;
mod faults;
pub(crate) mod fixture;
pub(crate) mod forge;
mod groups;
mod guests;
mod headless;
mod heads;
mod hostile;
mod idle_keepers;
pub(crate) mod key_directory;
mod link;
mod mail;
mod mail_between_people;
mod moves;
mod names;
mod news;
mod notices;
mod offers;
mod orphans;
mod outgoing;
mod people;
mod presence;
mod realm;
pub(crate) mod relay;
mod released;
mod reminders;
mod restarted_names;
mod roster;
mod rotation;
mod sent;
mod shares;
mod snapshot;
mod stalls;
mod start;
mod status;
mod tasks;
mod verification;
mod wake;
mod why;
mod workers;

use serde_json::Value;

/// Returns the object `base` with the members of `more` added or replaced.
pub(crate) fn merged(mut base: Value, more: &Value) -> Value {
    for (name, value) in more.as_object().unwrap() {
        base[name] = value.clone();
    }
    base
}
