//! What this device knows of itself: whose it is, and everything that it ever signed.
//! Spec: §15.9 "Self-monitoring", §3
//!
//! Whatever is signed is recorded before it leaves. So an entry in the log that is not recorded was signed by another copy of
//! this home, and a lost answer or a crash never looks like one.

use std::collections::BTreeSet;

use messaging_core::code::Failure;
use messaging_core::directory::{
    Authority, DeviceKind, DeviceLog, KeysStatement, LinkRequest, LogEntry, LogOp, LogSeq,
    VerifiedPerson,
};
use messaging_core::ids::{AccountId, Hash, HostedPerson, Label, MachineId, Sig};
use messaging_core::json;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

/// The row `dir.own`. `trying`, `kind`, `recent`, `links`, `statements`, `restored` and
/// `replace.earlier` are this implementation's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Own {
    /// The person of this home, once a device of it was theirs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) person: Option<HostedPerson>,
    /// This device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) device: Option<MachineId>,
    /// Its name, as it was bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) label: Option<Label>,
    /// What it is, as it was bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<DeviceKind>,
    /// The person's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<AccountId>,
    /// The hashes of the entries that it signed, or took as its own.
    #[serde(default)]
    pub(crate) entries: BTreeSet<Hash>,
    /// Those that it signed last, oldest first. What the directory refused need not be known for ever.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recent: Vec<Hash>,
    /// The signatures of its link requests, oldest first. Somebody may have approved one that this device has given up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) links: Vec<Sig>,
    /// The number of the last keys statement that it signed.
    #[serde(default)]
    pub(crate) keys_seq: u64,
    /// The signatures of the last ones, by number: another copy of this home may use a number, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) statements: Vec<(u64, Sig)>,
    /// A first binding to this person left, and what became of it is not seen in their log yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trying: Option<HostedPerson>,
    /// Since when this home is known to run from an older copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restored: Option<Ms>,
    /// New keys take the place of older ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replace: Option<Replace>,
}

/// A replacement under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replace {
    /// The device that is replaced.
    pub(crate) predecessor: MachineId,
    /// Those whose place this one took before anybody removed them, and those that may have been bound before their keys were lost.
    /// They are removed first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<MachineId>,
    /// The one that takes its place, once it has keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) device: Option<MachineId>,
    /// The directory took its binding.
    #[serde(default)]
    pub(crate) bound: bool,
    /// The directory took the predecessor's removal.
    #[serde(default)]
    pub(crate) unbound: bool,
}

impl Replace {
    /// Whose removal is next.
    pub(crate) fn next(&self) -> MachineId {
        self.earlier.first().copied().unwrap_or(self.predecessor)
    }
}

/// Link requests that are remembered: a person asks for one at a time, and each can be approved for ten minutes.
const LINKS: usize = 256;
/// Entries that are remembered though no log has them: a directory that refuses everything must not fill the store.
const RECENT: usize = 4_096;
/// Keys statements whose signatures are remembered: a device may publish four a day.
const STATEMENTS: usize = 64;
/// Longest row that is read, bytes.
const ROW_BYTES: usize = 4 * 1_048_576;

impl Own {
    /// What a store kept.
    ///
    /// Errors: `invalid_request` for a damaged row. It cannot be read again from anywhere.
    pub(crate) fn read(text: &str) -> Result<Self, Failure> {
        let raw = json::parse(text.as_bytes(), ROW_BYTES)?;
        json::decode(&raw).map_err(|_| Failure::invalid("dir.own"))
    }

    /// The row.
    pub(crate) fn row(&self) -> String {
        messaging_wire::directory::text::json(self)
    }

    /// Whose log says whether this device is bound.
    pub(crate) fn subject(&self) -> Option<&HostedPerson> {
        self.person.as_ref().or(self.trying.as_ref())
    }

    /// Notes an entry before it leaves. `is_logged` says whether the log that is held has an older one, which is never forgotten.
    pub(crate) fn signs(&mut self, entry: Hash, is_logged: impl Fn(&Hash) -> bool) {
        self.entries.insert(entry);
        self.recent.push(entry);
        let surplus = self.recent.len().saturating_sub(RECENT);
        for old in self.recent.drain(..surplus) {
            if !is_logged(&old) {
                self.entries.remove(&old);
            }
        }
    }

    /// Notes a keys statement before it leaves.
    pub(crate) fn says_key(&mut self, statement: &KeysStatement) {
        self.keys_seq = statement.seq.0;
        let surplus = self.statements.len().saturating_add(1).saturating_sub(STATEMENTS);
        self.statements.drain(..surplus);
        self.statements.push((self.keys_seq, statement.sig));
    }

    /// Whether this device signed a keys statement, as far as it can know.
    fn said(&self, statement: &KeysStatement) -> bool {
        let KeysStatement { seq, sig, .. } = statement;
        let own = self.statements.iter().find(|(number, _)| *number == seq.0);
        own.map_or(seq.0 <= self.keys_seq, |(_, own)| own == sig)
    }

    /// Notes a link request before anybody is shown it.
    pub(crate) fn asked_in(&mut self, request: &LinkRequest) {
        let surplus = self.links.len().saturating_add(1).saturating_sub(LINKS);
        self.links.drain(..surplus);
        self.links.push(request.sig);
    }

    /// Whether an entry lets this device in by one of its own requests.
    fn asked_for(&self, entry: &LogEntry) -> bool {
        matches!(entry.authority(), Authority::Device { link, .. } if self.links.contains(&link.sig))
    }

    /// Whether another copy of this home signed something: an entry by or about this device that is not recorded, or a keys
    /// statement that is not. That another device removed this one, or approved what it asked for, is no such thing. Spec: §15.9
    pub(crate) fn has_twin(&self, state: &VerifiedPerson) -> bool {
        let Some(device) = self.device else { return false };
        let is_foreign = |entry: &LogEntry| {
            let concerns = *entry.by() == device || *entry.device() == device;
            let removes = matches!(entry.op(), LogOp::Unbind { .. }) && *entry.by() != device;
            concerns && !removes && !self.entries.contains(entry.hash()) && !self.asked_for(entry)
        };
        state.log.entries().iter().any(|logged| is_foreign(&logged.entry))
            || state.keys.get(&device).is_some_and(|statement| !self.said(statement))
    }
}

/// Finds one of these entries in a log.
pub(crate) fn place_of(log: &DeviceLog, sent: &[Hash]) -> Option<LogSeq> {
    let entries = log.entries().iter().rev().map(|logged| &logged.entry);
    entries.into_iter().find(|entry| sent.contains(entry.hash())).map(LogEntry::seq)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_directory_refuses_for_ever_does_not_fill_the_store() {
        let hash = |number: u32| {
            let mut bytes = [0; 32];
            bytes[..4].copy_from_slice(&number.to_be_bytes());
            Hash::from_bytes(&bytes)
        };
        let logged = hash(7);
        let mut own = Own::default();
        for number in 0..20_000 {
            own.signs(hash(number), |old| *old == logged);
        }
        assert!(own.row().len() < ROW_BYTES / 4);
        assert!(own.entries.contains(&logged), "a log has it");
        assert!(own.entries.contains(&hash(19_999)) && !own.entries.contains(&hash(8)));
        assert_eq!(Own::read(&own.row()), Ok(own));
    }
}
