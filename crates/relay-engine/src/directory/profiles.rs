//! Finds persons by handle, by email address and by search, within the limits of their
//! organisation.
//! Spec: §15.8, §15.10 "Resolution"

use std::collections::BTreeSet;

use messaging_core::directory::{Profile, email_org, hosted_handle};
use messaging_core::ids::{Email, HostedPerson, RosterPerson};
use messaging_core::limits::DIR_SEARCH_RESULTS;
use messaging_core::search::fold;
use messaging_store::{StoreError, StoreReader, StoreTx};
use messaging_wire::directory::Found;

use crate::store::persons::{self, PersonProfileRow, search_terms};

pub(crate) use crate::store::persons::record_activity;

/// Stores the profile from a person's newest verified token. An address belongs to the person who
/// last signed in with it.
pub(crate) fn store_profile(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    profile: &Profile,
    org_domains: &[String],
) -> Result<(), StoreError> {
    let row = profile_row(profile, org_domains);
    if let Some(email) = &row.email {
        persons::release_email(tx, email, person)?;
    }
    if persons::get(tx, person)?.as_ref() == Some(&row) {
        return Ok(());
    }
    persons::put(tx, person, &row, &search_terms(&row))
}

/// Returns the persons in the asker's organisation who have this handle. An asker without an
/// organisation finds no one.
pub(crate) fn find_by_handle(
    rows: &StoreReader<'_>,
    asker: &HostedPerson,
    handle: &RosterPerson,
) -> Result<Vec<Found>, StoreError> {
    match persons::org(rows, asker)? {
        Some(org) => persons::by_handle(rows, &org, handle, DIR_SEARCH_RESULTS),
        None => Ok(Vec::new()),
    }
}

/// Returns the persons who have this verified email address: always within the asker's
/// organisation, and elsewhere only if they are discoverable.
pub(crate) fn find_by_email(
    rows: &StoreReader<'_>,
    asker: &HostedPerson,
    email: &Email,
) -> Result<Vec<Found>, StoreError> {
    let org = persons::org(rows, asker)?;
    persons::by_email(rows, org.as_deref(), email, DIR_SEARCH_RESULTS)
}

/// Returns up to `limit` persons in the asker's organisation for whom `query` is a prefix of the
/// handle, the name, any word of the name, or the email address.
pub(crate) fn search(
    rows: &StoreReader<'_>,
    asker: &HostedPerson,
    query: &str,
    limit: usize,
) -> Result<Vec<Found>, StoreError> {
    let Some(org) = persons::org(rows, asker)? else { return Ok(Vec::new()) };
    let limit = limit.min(DIR_SEARCH_RESULTS);

    // Somebody whom an older version has stored has only lowercase terms, until they are next active.
    let prefixes = BTreeSet::from([fold(query), query.to_lowercase()]);
    let mut matches = Vec::new();
    for prefix in prefixes.iter().filter(|prefix| !prefix.is_empty()) {
        matches.extend(persons::by_prefix(rows, &org, prefix, limit)?);
    }

    matches
        .sort_by(|left, right| (&left.handle, &left.person).cmp(&(&right.handle, &right.person)));
    matches.dedup_by(|left, right| left.person == right.person);
    matches.truncate(limit);
    Ok(matches)
}

/// Reassigns all persons to the organisations of `org_domains`, if those have changed since the
/// last time.
///
/// Cost: on a change, reads every person with an address and writes those who move.
pub(crate) fn reassign_organisations(
    tx: &mut StoreTx<'_>,
    org_domains: &[String],
) -> Result<(), StoreError> {
    let sorted_domains: BTreeSet<String> =
        org_domains.iter().map(|org| org.to_ascii_lowercase()).collect();
    let domains = serde_json::json!(sorted_domains).to_string();
    if !persons::set_domains(tx, &domains)? {
        return Ok(());
    }
    let mut page_cursor = String::new();
    loop {
        let page = persons::with_email(tx, &page_cursor, PAGE)?;
        let Some(last) = page.last() else { return Ok(()) };
        page_cursor = last.as_str().to_owned();
        for person in &page {
            let Some(mut named) = persons::get(tx, person)? else { continue };
            let org = named.email.as_ref().and_then(|email| org_of(email, org_domains));
            if org != named.org {
                named.org = org;
                persons::put(tx, person, &named, &search_terms(&named))?;
            }
        }
    }
}

const PAGE: usize = 1_000;

fn org_of(email: &Email, org_domains: &[String]) -> Option<String> {
    email_org(email, org_domains.iter().map(String::as_str))
}

fn profile_row(profile: &Profile, org_domains: &[String]) -> PersonProfileRow {
    let email = profile.email.as_ref().map(Email::normalized);
    PersonProfileRow {
        name: profile.name.clone(),
        handle: email.as_ref().map(hosted_handle),
        org: email.as_ref().and_then(|email| org_of(email, org_domains)),
        email,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::testing::{person, store};
    use crate::store::erasure;
    use messaging_core::bounded::Str;
    use messaging_core::time::Ms;
    use messaging_store::SqlStore;

    const DOMAINS: [&str; 2] = ["example.org", "corp.example"];

    fn domains(of: &[&str]) -> Vec<String> {
        of.iter().map(|domain| (*domain).to_owned()).collect()
    }

    fn profile(name: &str, email: &str) -> Profile {
        Profile { name: Str::new(name).ok(), email: Email::parse(email).ok() }
    }

    /// Anna and two Bobs of one organisation, a Bob of another, and Eve, who is an individual.
    fn people() -> SqlStore {
        let store = store();
        store
            .write(|tx| {
                for (account, name, email) in [
                    ("anna", "Anna Maria Müller", "Anna.Mueller@Example.org"),
                    ("bob", "Bob Stone", "bob@example.org"),
                    ("bob2", "Robert", "BOB_@example.org"),
                    ("bob3", "Bob Corp", "bob@corp.example"),
                    ("eve", "Eve Bobbin", "eve@elsewhere.example"),
                    ("ann", "", ""),
                ] {
                    store_profile(tx, &person(account), &profile(name, email), &domains(&DOMAINS))?;
                }
                Ok(())
            })
            .unwrap();
        store
    }

    fn names(found: Result<Vec<Found>, StoreError>) -> Vec<HostedPerson> {
        found.unwrap().into_iter().map(|found| found.person).collect()
    }

    fn sorted(accounts: &[&str]) -> Vec<HostedPerson> {
        let mut persons: Vec<_> = accounts.iter().map(|account| person(account)).collect();
        persons.sort();
        persons
    }

    #[test]
    fn a_handle_is_answered_within_the_askers_organisation_only() {
        let store = people();
        let ask = |asker: &str, handle: &str| {
            names(find_by_handle(&store.view(), &person(asker), &handle.parse().unwrap()))
        };
        assert_eq!(ask("anna", "bob"), sorted(&["bob", "bob2"]));
        assert_eq!(ask("bob3", "bob"), [person("bob3")]);
        assert_eq!(ask("bob3", "anna-mueller"), []);
        assert_eq!(ask("eve", "eve"), [], "an individual finds nobody by handle");
        assert_eq!(ask("nobody", "bob"), []);
    }

    #[test]
    fn an_address_is_answered_to_everybody_while_its_person_is_discoverable() {
        let store = people();
        let ask = |asker: &str, email: &str| {
            names(find_by_email(&store.view(), &person(asker), &Email::parse(email).unwrap()))
        };
        assert_eq!(ask("eve", "anna.mueller@example.org"), [person("anna")]);
        assert_eq!(ask("eve", "bob@example.org"), [person("bob")]);
        store.write(|tx| persons::set_discoverable(tx, &person("anna"), false)).unwrap();
        assert_eq!(ask("eve", "anna.mueller@example.org"), [], "as one that is unknown");
        assert_eq!(ask("bob3", "anna.mueller@example.org"), []);
        assert_eq!(ask("bob", "anna.mueller@example.org"), [person("anna")], "always at home");
        // A new token does not make them discoverable again.
        let again = profile("Anna M", "anna.mueller@example.org");
        store.write(|tx| store_profile(tx, &person("anna"), &again, &domains(&DOMAINS))).unwrap();
        assert_eq!(ask("eve", "anna.mueller@example.org"), []);
    }

    #[test]
    fn a_search_matches_the_start_of_handle_name_word_and_address() {
        let store = people();
        let ask = |asker: &str, query: &str| {
            names(search(&store.view(), &person(asker), query, DIR_SEARCH_RESULTS))
        };
        for query in
            ["anna", "ANNA M", "maria", "mÜl", "anna-m", "anna.mueller@", "Anna Maria Müller"]
        {
            assert_eq!(ask("bob", query), [person("anna")], "{query}");
        }
        for query in ["nna", "maria m", "ueller", "example.org", "anna%", "_nna", "eve", "bobbin"] {
            assert_eq!(ask("bob", query), [], "{query}");
        }
        assert_eq!(ask("anna", "bob"), sorted(&["bob", "bob2"]), "by handle, then by person");
        assert_eq!(ask("eve", "eve"), []);
        assert_eq!(search(&store.view(), &person("anna"), "bob", 1).unwrap().len(), 1);
    }

    #[test]
    fn a_name_is_found_in_any_spelling_once_its_person_is_active() {
        let store = people();
        let count = || {
            ["MÜLLER", "muller", "mu\u{308}ller", "\u{200b}"]
                .map(|query| names(search(&store.view(), &person("bob"), query, 9)).len())
        };
        assert_eq!(count(), [1, 1, 1, 0]);

        let unfold = "UPDATE dir_terms SET term = 'müller' WHERE term = 'muller'";
        store.write(|tx| tx.execute(unfold, ())).unwrap();
        assert_eq!(count(), [1, 0, 0, 0], "as an older version stores it");

        store.write(|tx| record_activity(tx, &person("anna"), Ms(1))).unwrap();
        assert_eq!(count(), [1, 1, 1, 0]);
    }

    #[test]
    fn a_first_letter_is_answered_without_reading_everybody() {
        let store = people();
        let named = |handle: &str| PersonProfileRow {
            handle: handle.parse().ok(),
            org: persons::org(&store.view(), &person("anna")).unwrap(),
            ..PersonProfileRow::default()
        };
        let put = |account: &str, handle: &str, term: &str| {
            let terms = BTreeSet::from([term.to_owned()]);
            store.write(|tx| persons::put(tx, &person(account), &named(handle), &terms)).unwrap();
        };
        for number in 0..1_000 {
            put(&format!("n{number}"), &format!("z{number}"), &format!("q{number:04}"));
        }
        put("last", "a", "qz");
        let ask = |query: &str| names(search(&store.view(), &person("anna"), query, 25));
        assert_eq!(ask("qz"), [person("last")]);
        let found = ask("q");
        assert_eq!(found.len(), 25);
        assert!(
            !found.contains(&person("last")),
            "by handle the first, but a thousand terms are before"
        );
    }

    #[test]
    fn profile_from_the_newest_token_replaces_the_old_one() {
        let store = people();
        let moved = profile("Anna Stein", "anna@corp.example");
        store.write(|tx| store_profile(tx, &person("anna"), &moved, &domains(&DOMAINS))).unwrap();
        let ask =
            |asker: &str, query: &str| names(search(&store.view(), &person(asker), query, 25));
        assert_eq!(ask("bob", "anna"), []);
        assert_eq!(ask("bob3", "stein"), [person("anna")]);
        assert_eq!(ask("bob3", "müller"), []);
    }

    #[test]
    fn email_address_belongs_to_the_last_account_to_sign_in_with_it() {
        let store = people();
        let signed_in = profile("Anna", "anna.mueller@example.org");
        for account in ["anna2", "anna"] {
            store
                .write(|tx| store_profile(tx, &person(account), &signed_in, &domains(&DOMAINS)))
                .unwrap();
            let email = signed_in.email.as_ref().unwrap();
            assert_eq!(
                names(find_by_email(&store.view(), &person("bob"), email)),
                [person(account)]
            );
            assert_eq!(names(search(&store.view(), &person("bob"), "anna", 25)), [person(account)]);
        }
    }

    #[test]
    fn an_operator_may_change_the_organisations() {
        let store = people();
        let ask =
            |asker: &str, query: &str| names(search(&store.view(), &person(asker), query, 25));
        store
            .write(|tx| {
                reassign_organisations(tx, &domains(&["elsewhere.example", "corp.example"]))
            })
            .unwrap();
        assert_eq!(ask("eve", "bobb"), [person("eve")]);
        assert_eq!(ask("anna", "anna"), [], "an individual now");
        assert_eq!(ask("bob3", "bob"), [person("bob3")]);
        store.write(|tx| reassign_organisations(tx, &domains(&DOMAINS))).unwrap();
        assert_eq!(ask("bob", "anna"), [person("anna")]);
    }

    #[test]
    fn an_erased_person_is_never_answered() {
        let store = people();
        store.write(|tx| erasure::erase(tx, &person("anna"), Ms(5))).unwrap();
        let bob = person("bob");
        let anna = person("anna");
        let rows = store.view();
        assert_eq!(names(search(&rows, &bob, "anna", 25)), []);
        assert_eq!(names(find_by_handle(&rows, &bob, &"anna-mueller".parse().unwrap())), []);
        let email = Email::parse("anna.mueller@example.org").unwrap();
        assert_eq!(names(find_by_email(&rows, &bob, &email)), []);
        assert_eq!(names(search(&rows, &anna, "bob", 25)), [], "nor are they in an organisation");
    }
}
