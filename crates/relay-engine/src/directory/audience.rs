//! Who may learn of a person's presence.
//! Spec: §15.10 "Presence"

use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use messaging_store::{StoreError, View};

use super::pacing::MEMORY_MS;
use crate::store::{pairs, persons};

/// One side of a visibility check, with its organisation read once for all checks.
#[derive(Debug)]
pub(crate) struct End<'a> {
    person: &'a HostedPerson,
    org: Option<String>,
}

impl<'a> End<'a> {
    pub(crate) fn of(rows: &View<'_>, person: &'a HostedPerson) -> Result<Self, StoreError> {
        Ok(Self { person, org: persons::org(rows, person)? })
    }
}

/// Whether `other` and `end` may see each other: they are the same person, are in the same
/// organisation, or wrote to each other within 30 days. Receipts do not count as writing.
pub(crate) fn may_see(
    rows: &View<'_>,
    end: &End<'_>,
    other: &HostedPerson,
    now: Ms,
) -> Result<bool, StoreError> {
    let person = end.person;
    if other == person {
        return Ok(true);
    }
    if end.org.is_some() && end.org == persons::org(rows, other)? {
        return Ok(true);
    }
    let wrote = |sender: &HostedPerson, target: &HostedPerson| {
        let line_at = pairs::get(rows, sender, target)?.and_then(|pair| pair.line_at);
        Ok::<_, StoreError>(line_at.is_some_and(|at| now.since(at) < MEMORY_MS))
    };
    Ok(wrote(other, person)? && wrote(person, other)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::profiles;
    use crate::directory::testing::{person, store};
    use crate::store::pairs::Pair;
    use messaging_core::directory::Profile;
    use messaging_core::ids::Email;

    #[test]
    fn oneself_ones_organisation_and_whom_one_talks_with() {
        let store = store();
        let now = Ms(100 * MEMORY_MS);
        store
            .write(|tx| {
                for (account, email) in [
                    ("ann", "ann@example.org"),
                    ("bob", "bob@example.org"),
                    ("eve", "eve@elsewhere.example"),
                    ("eva", "eva@elsewhere.example"),
                ] {
                    let profile = Profile { name: None, email: Email::parse(email).ok() };
                    profiles::keep(tx, &person(account), &profile, &["example.org".to_owned()])?;
                }
                Ok(())
            })
            .unwrap();
        let sees = |watcher: &str, of: &str| {
            let watcher = person(watcher);
            let of = person(of);
            let rows = store.view();
            let one = |end, other| may_see(&rows, &End::of(&rows, end).unwrap(), other, now);
            let seen = one(&watcher, &of).unwrap();
            assert_eq!(seen, one(&of, &watcher).unwrap());
            seen
        };
        let wrote = |sender: &str, target: &str, line_at: Option<Ms>| {
            let pair = Pair { last_at: now, line_at, request_at: None };
            store.write(|tx| pairs::put(tx, &person(sender), &person(target), &pair)).unwrap();
        };
        assert!(sees("eve", "eve"));
        assert!(sees("ann", "bob"));
        assert!(!sees("eve", "eva"), "two individuals are of no organisation");
        assert!(!sees("ann", "eve"));
        wrote("eve", "ann", Some(now));
        assert!(!sees("ann", "eve"), "one side alone");
        wrote("ann", "eve", None);
        assert!(!sees("ann", "eve"), "receipts are nothing that anybody wrote");
        wrote("ann", "eve", Some(now.minus(MEMORY_MS - 1)));
        assert!(sees("ann", "eve"));
        wrote("ann", "eve", Some(now.minus(MEMORY_MS)));
        assert!(!sees("ann", "eve"), "a month ago");
    }
}
