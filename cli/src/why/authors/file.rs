//! `authors.json` in the home: who the person has said each author of a commit is.
//! Spec: §11 "Answers"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::ids::{MachineId, PersonId};
use messaging_transcripts::CommitAuthor;
use serde::{Deserialize, Serialize};

pub(crate) const FILE: &str = "authors.json";

#[derive(Default, Serialize, Deserialize)]
pub(super) struct AuthorsFile {
    /// The persons that 0.6.0 has recorded, by address in lowercase. Several authors may share one, so these are only proposals.
    #[serde(default)]
    authors: BTreeMap<String, PersonId>,
    /// By `name <address>` in lowercase.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    named: BTreeMap<String, NamedPerson>,
}

/// A person in messaging.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NamedPerson {
    pub(super) person: PersonId,
    /// A team can give a name to somebody else, but not a device.
    pub(super) devices: BTreeSet<MachineId>,
}

impl AuthorsFile {
    pub(super) fn named(&self, author: &CommitAuthor) -> Option<&NamedPerson> {
        self.named.get(&key(author))
    }

    /// Returns the person whom 0.6.0 has recorded for the first of these addresses.
    pub(super) fn proposal(&self, emails: &[&str]) -> Option<&PersonId> {
        emails.iter().find_map(|email| self.authors.get(&email.to_lowercase()))
    }

    pub(super) fn record(&mut self, author: &CommitAuthor, person: NamedPerson) {
        self.named.insert(key(author), person);
    }
}

impl NamedPerson {
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        self.person == other.person && !self.devices.is_disjoint(&other.devices)
    }
}

fn key(author: &CommitAuthor) -> String {
    author.to_string().to_lowercase()
}

#[cfg(test)]
mod tests {
    use messaging_runtime::home_file;

    use super::*;

    #[test]
    fn authors_of_version_99c3fbd2_open_intact_as_proposals() {
        let recorded = include_bytes!(
            "../../../../crates/daemon-engine/src/tests/released/99c3fbd2/answers/authors.json"
        );
        let home = tempfile::tempdir().unwrap();
        messaging_runtime::files::write_new(&home.path().join(FILE), recorded).unwrap();

        let file = home_file::read::<AuthorsFile>(home.path(), FILE).unwrap();
        assert_eq!(file.proposal(&["Alice@example.org"]).unwrap().as_str(), "alice");
        assert!(file.named.is_empty());
    }

    #[test]
    fn confirmed_authors_of_released_version_8e39a492_open_intact() {
        let recorded = include_bytes!(
            "../../../../crates/daemon-engine/src/tests/released/8e39a492/people/authors.json"
        );
        let home = tempfile::tempdir().unwrap();
        messaging_runtime::files::write_new(&home.path().join(FILE), recorded).unwrap();

        let file = home_file::read::<AuthorsFile>(home.path(), FILE).unwrap();
        let author = CommitAuthor { name: "Alice".into(), email: "alice@example.org".into() };
        let named = file.named(&author).unwrap();
        assert_eq!(named.person.as_str(), "alice");
        assert_eq!(named.devices.len(), 2);
    }
}
