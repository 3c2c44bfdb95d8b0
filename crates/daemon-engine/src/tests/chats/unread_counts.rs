//! Tests that a saved count of unread messages stays true.
//! Spec: §6.8 "Order and read state"

use messaging_ipc::shapes::CopySource;
use messaging_store::{StoreError, StoreTx};
use serde_json::json;

use super::{ALICE, CONN, engines, filed, id};
use crate::access::Permit;
use crate::store::lines::{self, ChatTable, ReadScope};
use crate::store::rooms::{self, RoomKey};

/// Stores 100 originals, and then 100 copies of other messages.
fn fill(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    for n in 0..100 {
        filed(tx, n, "hi")?;
    }
    let mut copy = lines::get(tx, &id(0))?.unwrap();
    copy.copied_from = Some(CopySource::new(copy.device, "desk".parse().unwrap()));
    for n in 100..200 {
        copy.id = id(n);
        copy.seq = lines::next_seq(tx)?;
        lines::insert(tx, &Permit::for_test(copy.clone()), "hi")?;
    }
    lines::save_unread_counts(tx)
}

#[test]
fn saved_counts_follow_every_kind_of_change() {
    type Change = fn(&mut StoreTx<'_>, &RoomKey) -> Result<(), StoreError>;
    let changes: [(Change, u64); 7] = [
        (|tx, _| filed(tx, 200, "new"), 201),
        (|tx, _| filed(tx, 150, "the original of a copy"), 201),
        (|tx, room| lines::mark_read(tx, ChatTable::Originals, room, ReadScope::Only(&[50])), 200),
        (|tx, room| lines::mark_read(tx, ChatTable::Copies, room, ReadScope::Only(&[120])), 199),
        (|tx, room| rooms::mark_read(tx, room, 10), 189),
        (rooms::forget_cursor, 199),
        (|tx, room| lines::forget_room(tx, room, 5).map(drop), 194),
    ];
    let room = "dm:bob".parse().unwrap();
    let store = engines().kill(ALICE);
    store.write(fill).unwrap();

    for (change, unread) in changes {
        store.write(lines::save_unread_counts).unwrap();
        store.write(|tx| change(tx, &room)).unwrap();
        assert_eq!(lines::count_unread(&store.view(), ChatTable::BOTH, &room).unwrap(), unread);
    }
}

#[test]
fn saved_counts_are_replaced_after_a_downgrade() {
    let mut engines = engines();
    let store = engines.kill(ALICE);
    store.write(fill).unwrap();
    store.write(|tx| tx.execute("UPDATE lines SET read_seq = seq WHERE seq <= 30", ())).unwrap();

    engines.start(ALICE, store);
    engines.admin(ALICE);

    assert_eq!(
        engines.call(ALICE, CONN, "notice.list", json!({})).unwrap()["counts"]["unread"],
        70
    );
    assert_eq!(engines.count(ALICE, "SELECT sum(count) FROM unread_counts"), 170);
}
