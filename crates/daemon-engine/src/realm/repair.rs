//! Makes the rows salvaged from a damaged store consistent again.
//! Spec: §8.8; the repair is ours
//!
//! Rows are salvaged one by one, so this restores the rules that span rows: the roster verifies,
//! the search index matches the messages, and counters continue from the highest value.

use messaging_core::ids::MachineId;
use messaging_core::json;
use messaging_core::limits::ROSTER_FRAME_BYTES;
use messaging_core::roster::Roster;
use messaging_store::{SqlStore, StoreError, StoreTx, params};

use crate::realm::RealmState;
use crate::store::kv;

/// The tables that are derived from other tables.
pub const DERIVED: &[&str] = &[
    "lines_found",
    "lines_terms",
    "copied_lines_found",
    "copied_lines_terms",
    "inbox_found",
    "sent_text_found",
    "unread_counts",
];

/// Whether the data needed at startup is readable, and the search index matches the chat messages.
#[must_use]
pub fn is_intact(store: &SqlStore) -> bool {
    let integrity_sql = "INSERT INTO lines_found (lines_found, rank) VALUES ('integrity-check', 1)";
    kv::machine(&store.view()).is_ok()
        && RealmState::load(&store.view()).is_ok()
        && store.write(|tx| tx.execute(integrity_sql, ())).is_ok()
}

/// Makes the salvaged rows consistent. `machine` is the device whose keys the home has. Returns the
/// number of roster entries kept; the relay has the later ones.
///
/// Errors: those of the database, in which case nothing was changed.
pub fn make_consistent(store: &SqlStore, machine: Option<&MachineId>) -> Result<u64, StoreError> {
    let (roster, entries) = longest_valid_roster(store)?;
    store.write(|tx| {
        tx.execute("DELETE FROM roster WHERE seq >= ?1", params![as_i64(entries)])?;
        let recorded_device = match kv::machine(tx) {
            Ok(named) => named,
            Err(StoreError::Corrupt) => None,
            Err(error) => return Err(error),
        };
        if let (None, Some(machine), Some(team)) = (recorded_device, machine, roster.team_id())
            && roster.member(machine).is_some()
        {
            kv::set(tx, kv::IDENTITY_MACHINE, machine.as_str())?;
            kv::set(tx, kv::REALM_ID, team.as_str())?;
        }
        advance_counters(tx)?;
        tx.execute("INSERT INTO lines_found (lines_found) VALUES ('rebuild')", ())?;
        tx.execute("INSERT INTO copied_lines_found (copied_lines_found) VALUES ('rebuild')", ())?;
        Ok(entries)
    })
}

/// Returns the longest prefix of the roster that verifies, and its length.
pub fn longest_valid_roster(store: &SqlStore) -> Result<(Roster, u64), StoreError> {
    let mut roster = Roster::new();
    let mut count = 0;
    store.view().for_each_row("SELECT seq, entry FROM roster ORDER BY seq", (), |row| {
        let seq: i64 = row.get(0)?;
        let text: String = row.get(1)?;
        let extends_chain = seq == as_i64(count)
            && json::parse(text.as_bytes(), ROSTER_FRAME_BYTES)
                .is_ok_and(|entry| roster.apply(&entry, None).is_ok());
        count += u64::from(extends_chain);
        Ok(extends_chain)
    })?;
    Ok((roster, count))
}

/// Advances the change counters, so that no number is used twice.
fn advance_counters(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let highest = "SELECT coalesce(max(max(seq, change_seq, coalesce(read_seq, 0))), 0) FROM (
        SELECT seq, change_seq, read_seq FROM lines UNION ALL SELECT seq, change_seq, read_seq FROM copied_lines)";
    let highest: i64 = tx.row(highest, (), |row| row.get(0))?.unwrap_or_default();
    let stored_chat_seq = kv::get_number(tx, kv::CHAT_SEQ).unwrap_or_default();
    if stored_chat_seq < highest.unsigned_abs() {
        kv::set(tx, kv::CHAT_SEQ, &highest.to_string())?;
    }
    Ok(())
}

fn as_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::LAYOUT;
    use crate::tests::fixture::{home, team};

    const THREE: [(&str, &str); 3] = [("alice", "laptop"), ("bob", "desk"), ("carol", "home")];

    #[test]
    fn the_history_is_kept_as_far_as_it_verifies() {
        let (roster, keys) = team(&THREE);
        let machine = *keys[0].machine();
        for (damage, left) in [
            ("DELETE FROM roster WHERE seq > 99", 3),
            ("DELETE FROM roster WHERE seq = 1", 1),
            ("UPDATE roster SET entry = replace(entry, 'carol', 'carox')", 2),
            ("UPDATE roster SET entry = '{' WHERE seq = 0", 0),
        ] {
            let store = home(&roster, &keys[0]);
            store.write(|tx| tx.execute(damage, ()).map(drop)).unwrap();
            assert_eq!(make_consistent(&store, Some(&machine)).unwrap(), left, "{damage}");
            assert!(is_intact(&store));
        }
    }

    #[test]
    fn repair_restores_a_lost_device_id_from_the_keys() {
        let (roster, keys) = team(&THREE);
        let store = home(&roster, &keys[1]);
        store.write(|tx| kv::delete(tx, kv::IDENTITY_MACHINE)).unwrap();
        make_consistent(&store, Some(keys[1].machine())).unwrap();
        assert_eq!(kv::machine(&store.view()).unwrap(), Some(*keys[1].machine()));
        let store = home(&roster, &keys[1]);
        make_consistent(&store, Some(keys[0].machine())).unwrap();
        assert_eq!(kv::machine(&store.view()).unwrap(), Some(*keys[1].machine()), "it was there");
    }

    #[test]
    fn repair_reindexes_saved_chat_messages_and_continues_their_numbering() {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        store
            .write(|tx| {
                tx.execute(
                    "INSERT INTO lines (seq, id, change_seq, room_kind, room_id, person, device, direction, text, fold,
                       bytes, at, filed_at) VALUES (7, 'x', 9, 'dm', 'bob', 'bob', 'd', 'in', 'hello', 'hello', 5, 1, 1)",
                    (),
                )
            })
            .unwrap();
        assert!(!is_intact(&store), "the index knows no such line");
        make_consistent(&store, None).unwrap();
        assert!(is_intact(&store));
        let found = "SELECT rowid FROM lines_found WHERE lines_found MATCH 'hello'";
        assert_eq!(store.view().row(found, (), |row| row.get::<_, i64>(0)).unwrap(), Some(7));
        assert_eq!(kv::get_number(&store.view(), kv::CHAT_SEQ).unwrap(), 9);
    }
}
