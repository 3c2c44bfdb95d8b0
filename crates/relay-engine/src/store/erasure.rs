//! Erases a person. Only their ID, the hashes that the Merkle trees commit to, and the hashes of
//! their device IDs remain.
//! Spec: §15.10 "Erasure"

use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreTx};
use rusqlite::params;

/// Deletes all of a person's data, and records that they were erased. Idempotent.
///
/// Their devices have been unbound before, which emptied their queues; the next epoch commits the tombstone.
pub(crate) fn erase(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    now: Ms,
) -> Result<(), StoreError> {
    let person = person.as_str();
    for sql in [
        "DELETE FROM dir_wakes WHERE device IN (SELECT device FROM dir_devices WHERE person = ?1)",
        "UPDATE dir_devices SET device = NULL, person = NULL, label = NULL, kind = NULL, vouch = NULL, hst = NULL,
            bound_seq = NULL, unbound_seq = NULL WHERE person = ?1",
        "UPDATE dir_log SET entry = NULL, value = NULL, map_proof = NULL WHERE person = ?1",
        "DELETE FROM dir_keys WHERE person = ?1",
        "DELETE FROM dir_pairs WHERE sender = ?1",
        "DELETE FROM dir_pairs WHERE target = ?1",
        "DELETE FROM dir_terms WHERE person = ?1",
    ] {
        tx.execute(sql, [person])?;
    }
    tx.execute(
        "INSERT INTO dir_persons(person, discoverable, erased_at) VALUES (?1, 0, ?2)
         ON CONFLICT(person) DO UPDATE SET name = NULL, email = NULL, handle = NULL, org = NULL, discoverable = 0,
         active_at = NULL, erased_at = COALESCE(dir_persons.erased_at, excluded.erased_at)",
        params![person, now.as_i64()],
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::testing::{person, store};
    use messaging_store::SqlStore;

    /// Every cell of every table of the directory, as text.
    fn cells(store: &SqlStore) -> Vec<String> {
        let copy = SqlStore::copy_of(&store.view(), &crate::DIRECTORY_RELAY).unwrap();
        let rows = copy.view();
        let tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name LIKE 'dir_%'";
        let tables = rows.rows(tables, (), |row| row.get::<_, String>(0)).unwrap();
        let mut cells = Vec::new();
        for table in tables {
            rows.for_each_row(&format!("SELECT * FROM {table}"), (), |row| {
                for index in 0..row.as_ref().column_count() {
                    cells.push(format!(
                        "{table}: {:?}",
                        row.get::<_, rusqlite::types::Value>(index)?
                    ));
                }
                Ok(true)
            })
            .unwrap();
        }
        cells
    }

    #[test]
    fn erasure_leaves_only_hashes_and_does_not_touch_other_persons() {
        let store = store();
        let add = |account: &str| {
            let other = person("other");
            let person = person(account);
            store.write(|tx| {
                for sql in [
                    "INSERT INTO dir_persons(person, name, email, handle, org, active_at)
                     VALUES (?1, 'secret' || ?1, 'secret' || ?1, 'secret' || ?1, 'secret' || ?1, 7)",
                    "INSERT INTO dir_terms VALUES ('secret' || ?1, 'secret' || ?1, 'secret' || ?1, ?1)",
                    "INSERT INTO dir_log(person, seq, hash, entry, first_epoch, value, map_proof)
                     VALUES (?1, 0, 'hash', 'secret' || ?1, 3, 'secret' || ?1, 'secret' || ?1)",
                    "INSERT INTO dir_devices(device_hash, device, person, label, kind, vouch, hst, bound_seq)
                     VALUES (CAST('hash' || ?1 AS BLOB), 'secret' || ?1, ?1, 'secret' || ?1, 'secret' || ?1, 'secret' || ?1,
                         'secret' || ?1, 0)",
                    "INSERT INTO dir_keys(device, seq, person, hash, stmt)
                     VALUES ('secret' || ?1, 0, ?1, 'hash', 'secret' || ?1)",
                    "INSERT INTO dir_wakes(device, url, ticket, agents, awaiting, exp, next_at, presented)
                     VALUES ('secret' || ?1, 'secret' || ?1, 'secret' || ?1, '[]', '[]', 9, 9, 'secret' || ?1)",
                ] {
                    let sql = if tx.is_remote() { sql.replace("BLOB", "BYTEA") } else { sql.to_owned() };
                    tx.execute(&sql, [person.as_str()])?;
                }
                let pair = "INSERT INTO dir_pairs VALUES (?1, ?2, 1, 1, 1)";
                tx.execute(pair, [person.as_str(), other.as_str()])?;
                tx.execute(pair, [other.as_str(), person.as_str()])?;
                Ok(())
            })
        };
        add("bob").unwrap();
        let before = cells(&store);
        add("alice").unwrap();
        assert!(cells(&store).iter().any(|cell| cell.contains("secret") && !before.contains(cell)));
        store.write(|tx| erase(tx, &person("alice"), Ms(5))).unwrap();

        let alice = person("alice");
        let left: Vec<String> =
            cells(&store).into_iter().filter(|cell| !before.contains(cell)).collect();
        assert!(left.iter().all(|cell| !cell.contains("secret")), "{left:?}");
        let named: Vec<&String> =
            left.iter().filter(|cell| cell.contains(alice.as_str())).collect();
        assert_eq!(named.len(), 2, "their id, and again with the hash of their log: {named:?}");
        for cell in &before {
            assert!(cells(&store).contains(cell), "somebody else's: {cell}");
        }
        let again = cells(&store);
        store.write(|tx| erase(tx, &alice, Ms(9))).unwrap();
        assert_eq!(cells(&store), again, "erasing twice is erasing once");
    }
}
