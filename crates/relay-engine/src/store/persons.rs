//! The tables `dir_persons` and `dir_terms`: persons' profiles and their search terms.
//! Spec: §15.10 "Resolution", "Store", §7

use std::collections::BTreeSet;

use messaging_core::bounded::Str;
use messaging_core::ids::{Email, HostedPerson, RosterPerson};
use messaging_core::search::fold;
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use messaging_wire::directory::Found;

use super::{IdColumn, saturating_i64};

/// A person's profile from their newest verified token, with the fields derived from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PersonProfileRow {
    pub(crate) name: Option<Str<1, 200>>,
    /// Verified by the account service, in lower case.
    pub(crate) email: Option<Email>,
    /// Derived from the email address.
    pub(crate) handle: Option<RosterPerson>,
    pub(crate) org: Option<String>,
}

const FOUND: &str = "person, handle, name, email, org";

fn read_found_person(row: &Row<'_>) -> rusqlite::Result<Found> {
    Ok(Found {
        person: row.get::<_, IdColumn<_>>(0)?.0,
        handle: row.get::<_, IdColumn<_>>(1)?.0,
        name: read_text_column(row, 2)?,
        email: row.get::<_, Option<IdColumn<_>>>(3)?.map(|id| id.0),
        org: row.get(4)?,
    })
}

fn read_text_column(row: &Row<'_>, index: usize) -> rusqlite::Result<Option<Str<1, 200>>> {
    Ok(row.get::<_, Option<String>>(index)?.and_then(|text| Str::new(text).ok()))
}

/// Returns a person's profile, or `None` if they are unknown or erased.
pub(crate) fn get(
    view: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Option<PersonProfileRow>, StoreError> {
    view.row(
        "SELECT name, email, handle, org FROM dir_persons WHERE person = ?1 AND erased_at IS NULL",
        [person.as_str()],
        |row| {
            Ok(PersonProfileRow {
                name: read_text_column(row, 0)?,
                email: row.get::<_, Option<IdColumn<_>>>(1)?.map(|id| id.0),
                handle: row.get::<_, Option<IdColumn<_>>>(2)?.map(|id| id.0),
                org: row.get(3)?,
            })
        },
    )
}

/// The organisation of a person; none for an individual.
pub(crate) fn org(
    view: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Option<String>, StoreError> {
    let org = view.row(
        "SELECT org FROM dir_persons WHERE person = ?1 AND erased_at IS NULL",
        [person.as_str()],
        |row| row.get::<_, Option<String>>(0),
    )?;
    Ok(org.flatten())
}

/// Stores a person's profile and search terms. `terms` must be lowercase.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    named: &PersonProfileRow,
    terms: &BTreeSet<String>,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_persons(person, name, email, handle, org) VALUES (?1, ?2, ?3, ?4, ?5)
         ON CONFLICT(person) DO UPDATE SET
         name = excluded.name, email = excluded.email, handle = excluded.handle, org = excluded.org",
        params![
            person.as_str(),
            named.name.as_ref().map(Str::as_str),
            named.email.as_ref().map(Email::as_str),
            named.handle.as_ref().map(RosterPerson::as_str),
            named.org
        ],
    )?;
    tx.execute("DELETE FROM dir_terms WHERE person = ?1", [person.as_str()])?;
    let (Some(org), Some(handle)) = (&named.org, &named.handle) else { return Ok(()) };
    for term in terms {
        tx.execute(
            "INSERT INTO dir_terms(org, term, handle, person) VALUES (?1, ?2, ?3, ?4)
             ON CONFLICT DO NOTHING",
            params![org, term, handle.as_str(), person.as_str()],
        )?;
    }
    Ok(())
}

/// Deletes a person who no longer has a log. They may register again.
pub(crate) fn delete(tx: &mut StoreTx<'_>, person: &HostedPerson) -> Result<(), StoreError> {
    tx.execute("DELETE FROM dir_terms WHERE person = ?1", [person.as_str()])?;
    tx.execute("DELETE FROM dir_persons WHERE person = ?1", [person.as_str()])?;
    Ok(())
}

/// Sets whether persons of other organisations can find this person by their address.
pub(crate) fn set_discoverable(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    discoverable: bool,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE dir_persons SET discoverable = ?2 WHERE person = ?1 AND erased_at IS NULL",
        params![person.as_str(), discoverable],
    )?;
    Ok(())
}

/// Returns the persons in an organisation who have this handle.
pub(crate) fn by_handle(
    view: &StoreReader<'_>,
    org: &str,
    handle: &RosterPerson,
    most: usize,
) -> Result<Vec<Found>, StoreError> {
    view.rows(
        &format!(
            "SELECT {FOUND} FROM dir_persons WHERE org = ?1 AND handle = ?2 AND erased_at IS NULL
             ORDER BY person LIMIT ?3"
        ),
        params![org, handle.as_str(), saturating_i64(most as u64)],
        read_found_person,
    )
}

/// Returns the persons who have this email address and are in `org` or are discoverable.
pub(crate) fn by_email(
    view: &StoreReader<'_>,
    org: Option<&str>,
    email: &Email,
    most: usize,
) -> Result<Vec<Found>, StoreError> {
    view.rows(
        &format!(
            "SELECT {FOUND} FROM dir_persons
             WHERE email = ?1 AND erased_at IS NULL AND (discoverable <> 0 OR org = ?2)
             ORDER BY handle, person LIMIT ?3"
        ),
        params![email.as_str(), org, saturating_i64(most as u64)],
        read_found_person,
    )
}

/// Returns the persons of an organisation with a term that starts with `prefix`, ordered by handle.
///
/// Cost: scans at most [`WALKED`] terms, and reads only the persons returned. If more terms match,
/// as for a single letter, the results come from the first terms in sort order.
pub(crate) fn by_prefix(
    view: &StoreReader<'_>,
    org: &str,
    prefix: &str,
    most: usize,
) -> Result<Vec<Found>, StoreError> {
    // The prefix followed by the largest character is the upper bound of all terms with that
    // prefix.
    let prefix_upper_bound = format!("{prefix}{}", char::MAX);
    view.rows(
        "SELECT p.person, p.handle, p.name, p.email, p.org FROM
            (SELECT DISTINCT handle, person FROM
                (SELECT handle, person FROM dir_terms WHERE org = ?1 AND term >= ?2 AND term < ?3
                 ORDER BY term, handle, person LIMIT ?5) AS walked
             ORDER BY handle, person LIMIT ?4) AS t
         JOIN dir_persons AS p ON p.person = t.person WHERE p.erased_at IS NULL ORDER BY t.handle, t.person",
        params![org, prefix, prefix_upper_bound, saturating_i64(most as u64), WALKED],
        read_found_person,
    )
}

/// Maximum number of terms that a search scans: about a millisecond of work.
const WALKED: i64 = 1_000;

/// Records the domains that the organisations were derived from. Returns `false` if they are
/// unchanged.
pub(crate) fn set_domains(tx: &mut StoreTx<'_>, domains: &str) -> Result<bool, StoreError> {
    let unchanged_sql = "SELECT 1 FROM meta WHERE key = 'org_domains' AND value = ?1";
    if tx.row(unchanged_sql, [domains], |_| Ok(()))?.is_some() {
        return Ok(false);
    }
    tx.execute(
        "INSERT INTO meta(key, value) VALUES ('org_domains', ?1)
         ON CONFLICT(key) DO UPDATE SET value = excluded.value",
        [domains],
    )?;
    Ok(true)
}

/// Returns up to `most` persons who have an email address, in ID order, starting after the ID
/// `after`.
pub(crate) fn with_email(
    view: &StoreReader<'_>,
    after: &str,
    most: usize,
) -> Result<Vec<HostedPerson>, StoreError> {
    view.rows(
        "SELECT person FROM dir_persons WHERE person > ?1 AND email IS NOT NULL AND erased_at IS NULL
         ORDER BY person LIMIT ?2",
        params![after, saturating_i64(most as u64)],
        |row| Ok(row.get::<_, IdColumn<_>>(0)?.0),
    )
}

/// Records that one of the person's devices was bound, vouched for or connected. Writes at most
/// once a day.
pub(crate) fn record_activity(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    now: Ms,
) -> Result<(), StoreError> {
    let is_due = tx.row(
        "SELECT 1 FROM dir_persons
         WHERE person = ?1 AND erased_at IS NULL AND (active_at IS NULL OR active_at <= ?2)",
        params![person.as_str(), now.minus(DAY_MS).as_i64()],
        |_| Ok(()),
    )?;
    if is_due.is_some() {
        tx.execute(
            "UPDATE dir_persons SET active_at = ?2 WHERE person = ?1",
            params![person.as_str(), now.as_i64()],
        )?;
        refresh_terms(tx, person)?;
    }
    Ok(())
}

/// Migrates a person's search terms to their folded form.
fn refresh_terms(tx: &mut StoreTx<'_>, person: &HostedPerson) -> Result<(), StoreError> {
    let Some(profile) = get(tx, person)? else { return Ok(()) };
    // ASCII has always been folded in the same way.
    if profile.name.as_ref().is_none_or(|name| name.is_ascii())
        && profile.email.as_ref().is_none_or(|email| email.as_str().is_ascii())
    {
        return Ok(());
    }
    put(tx, person, &profile, &search_terms(&profile))
}

/// Returns a person's search terms, folded.
pub(crate) fn search_terms(profile: &PersonProfileRow) -> BTreeSet<String> {
    let mut words: Vec<&str> = Vec::new();
    if let Some(name) = &profile.name {
        words.extend(name.split_whitespace());
        words.push(name);
    }
    words.extend(profile.handle.as_ref().map(|handle| handle.as_str()));
    words.extend(profile.email.as_ref().map(|email| email.as_str()));
    words.into_iter().map(fold).collect()
}

/// Returns all persons who were not erased, ordered by address.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<HostedPerson>, StoreError> {
    let sql = "SELECT person FROM dir_persons WHERE erased_at IS NULL ORDER BY email, person";
    view.rows(sql, (), |row| Ok(row.get::<_, IdColumn<_>>(0)?.0))
}

/// Removes an address and its handle from every person except `holder`.
pub(crate) fn release_email(
    tx: &mut StoreTx<'_>,
    email: &Email,
    holder: &HostedPerson,
) -> Result<(), StoreError> {
    for sql in [
        "DELETE FROM dir_terms WHERE person IN (SELECT person FROM dir_persons WHERE email = ?1 \
         AND person <> ?2)",
        "UPDATE dir_persons SET email = NULL, handle = NULL WHERE email = ?1 AND person <> ?2",
    ] {
        tx.execute(sql, [email.as_str(), holder.as_str()])?;
    }
    Ok(())
}

/// Returns all erased persons.
pub(crate) fn list_erased(view: &StoreReader<'_>) -> Result<Vec<HostedPerson>, StoreError> {
    let sql = "SELECT person FROM dir_persons WHERE erased_at IS NOT NULL ORDER BY person";
    view.rows(sql, (), |row| Ok(row.get::<_, IdColumn<_>>(0)?.0))
}

/// Returns up to `most` persons who have been inactive since `before`, in ID order, starting after
/// the ID `after`.
pub(crate) fn list_dormant(
    view: &StoreReader<'_>,
    before: Ms,
    after: &str,
    most: usize,
) -> Result<Vec<HostedPerson>, StoreError> {
    view.rows(
        "SELECT person FROM dir_persons WHERE person > ?2 AND erased_at IS NULL AND active_at <= ?1
         ORDER BY person LIMIT ?3",
        params![before.as_i64(), after, saturating_i64(most as u64)],
        |row| Ok(row.get::<_, IdColumn<_>>(0)?.0),
    )
}

const DAY_MS: u64 = 86_400_000;
