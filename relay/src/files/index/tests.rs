//! Tests the quotas and the lifetimes of files.

use messaging_core::file::{Hex, SEGMENT_BYTES};

use super::*;

fn name(id: u8, segments: u64, device: u8) -> StoredFileKey {
    StoredFileKey {
        id: Hex([id; 16]),
        layout: Layout(segments * SEGMENT_BYTES),
        owner: (Hash::from_bytes(&[0; 32]), MachineId::from_bytes(&[device; 32])),
    }
}

#[test]
fn a_team_or_a_person_cannot_take_all_room_and_idle_uploads_give_theirs_up() {
    let settings = FileSettings {
        team_bytes: 2 * SEGMENT_BYTES,
        ..FileSettings::default_for_db("x".as_ref())
    };
    let mut index = StoredFileIndex::new(&settings);
    let mut refusal = |name, siblings: Option<&[MachineId]>| {
        index.reserve(name, siblings, None, Ms(0)).err().map_or("", |over| over.cap.as_str())
    };
    let [first, second, third] = [1, 2, 3].map(|number| name(number, 1, number));
    assert_eq!([first, second, third].map(|name| refusal(name, None)), ["", "", "team_quota"]);
    assert_eq!(refusal(third, Some(&[first.owner.1, second.owner.1])), "person_quota");
    assert_eq!(refusal(third, Some(&[first.owner.1])), "");
    assert_eq!(
        refusal(
            StoredFileKey { owner: (Hash::from_bytes(&[1; 32]), first.owner.1), ..name(4, 2, 1) },
            None
        ),
        ""
    );

    index.record_stored(first, 0, Ms(0));
    index.expire_idle(Ms(IDLE_MS - 1));
    assert_eq!(index.expired(Ms(IDLE_MS)), []);
    index.expire_idle(Ms(IDLE_MS));
    assert_eq!(index.expired(Ms(IDLE_MS)).len(), 3);
    assert!(index.get(first.id, Ms(IDLE_MS)).is_some());
}

#[test]
fn each_limit_refuses_until_older_files_expire() {
    let [max_bytes, device_bytes, total_bytes] = [2, 3, 5].map(|segments| segments * SEGMENT_BYTES);
    let mut index = StoredFileIndex::new(&FileSettings {
        max_bytes,
        device_bytes,
        total_bytes,
        team_follows_disk: false,
        ..FileSettings::default_for_db("x".as_ref())
    });
    let names = [
        name(1, 3, 1),
        name(1, 2, 1),
        name(1, 2, 1),
        name(2, 2, 1),
        name(2, 2, 2),
        name(3, 2, 3),
        name(3, 1, 3),
    ];
    let refusals = names.map(|name| {
        index
            .reserve(name, None, Some(4 * SEGMENT_BYTES), Ms(0))
            .err()
            .map_or("", |over| over.cap.as_str())
    });
    assert_eq!(refusals, ["too_large", "", "", "device_quota", "", "total_quota", "no_space"]);

    let whole = name(1, 2, 1);
    let unfinished = name(2, 2, 2);
    for (name, segment) in [(whole, 1), (whole, 0), (unfinished, 1)] {
        index.record_stored(name, segment, Ms(5));
    }
    assert_eq!(index.expired(Ms(UNFINISHED_MS + 4)), []);
    assert_eq!(index.expired(Ms(TTL_MS + 5)), [(unfinished.id, unfinished)]);
    assert!(index.get(whole.id, Ms(TTL_MS + GRACE_MS + 5)).is_none());
    for id in [whole.id, unfinished.id] {
        index.remove(id);
    }
    assert_eq!((index.usage(), index.owners()), ((0, 0), vec![]));

    // A segment that arrives after its file was deleted is not served, and the next sweep
    // deletes it.
    index.record_stored(whole, 0, Ms(9));
    assert_eq!(
        (index.expired(Ms(9)), StoredFileKey::parse(&whole.to_string())),
        (vec![(whole.id, whole)], Some(whole))
    );
}

/// Returns a file of a device that is alone in its team.
fn of_team(team: u8, id: u8, segments: u64) -> StoredFileKey {
    let name = name(id, segments, team);
    StoredFileKey { owner: (Hash::from_bytes(&[team; 32]), name.owner.1), ..name }
}

#[test]
fn a_team_gets_half_of_the_real_disk_however_much_it_has_stored() {
    let mut index = StoredFileIndex::new(&FileSettings::default_for_db("x".as_ref()));
    let half = name(1, 20, 1);
    index.reserve(half, None, Some(40 * SEGMENT_BYTES), Ms(0)).unwrap();

    for segment in 0..20 {
        index.record_stored(half, segment, Ms(0));
        let free = u64::from(39 - segment) * SEGMENT_BYTES;
        let over = index.reserve(name(2, 1, 2), None, Some(free), Ms(0)).unwrap_err();
        assert_eq!((over.cap, over.limit), (FileLimitKind::Team, 20 * SEGMENT_BYTES));
    }
    assert_eq!(
        index.reserve(name(2, 1, 2), None, Some(0), Ms(0)).unwrap_err().cap,
        FileLimitKind::Disk
    );
}

#[test]
fn reservations_take_no_room_from_other_teams_or_persons() {
    let room = 40 * SEGMENT_BYTES;
    for (total_bytes, free) in [(room, None), (u64::MAX, Some(room))] {
        let mut index = StoredFileIndex::new(&FileSettings {
            total_bytes,
            ..FileSettings::default_for_db("x".as_ref())
        });
        for number in 1..10 {
            let file = of_team(number, number, 20);
            index.reserve(file, None, free, Ms(0)).unwrap();
            // A first segment does not claim the rest either.
            index.record_stored(file, 0, Ms(0));

            let personal = name(100 + number, 20, number);
            index.reserve(personal, Some(&[personal.owner.1]), free, Ms(0)).unwrap();
        }
    }
}

#[test]
fn overlapping_reservations_never_write_past_the_total_or_the_disk() {
    let settings =
        FileSettings { total_bytes: SEGMENT_BYTES, ..FileSettings::default_for_db("x".as_ref()) };
    let mut index = StoredFileIndex::new(&settings);
    let [first, second] = [1, 2].map(|team| of_team(team, team, 1));
    for file in [first, second] {
        index.reserve(file, None, None, Ms(0)).unwrap();
    }
    assert_eq!(index.begin_write(&first, 0, Some(1)).unwrap_err().cap, FileLimitKind::Disk);

    let writing = index.begin_write(&first, 0, None).unwrap();
    assert_eq!(index.begin_write(&second, 0, None).unwrap_err().cap, FileLimitKind::Total);
    index.record_stored(first, 0, Ms(0));
    index.end_transfer(first.owner, writing);
    assert_eq!(index.begin_write(&second, 0, None).unwrap_err().cap, FileLimitKind::Total);

    index.remove(first.id);
    assert_eq!(index.begin_write(&second, 0, None), Ok(SEGMENT_BYTES));
}

#[test]
fn a_device_has_a_limited_number_of_unfinished_uploads() {
    let mut index = StoredFileIndex::new(&FileSettings::default_for_db("x".as_ref()));
    let file =
        |number: u64| StoredFileKey { id: Hex(u128::from(number).to_be_bytes()), ..name(0, 1, 1) };
    for number in 0..UPLOADS {
        index.reserve(file(number), None, None, Ms(0)).unwrap();
    }
    assert_eq!(
        index.reserve(file(UPLOADS), None, None, Ms(0)).unwrap_err().cap,
        FileLimitKind::Uploads
    );
    index.reserve(name(9, 1, 2), None, None, Ms(0)).unwrap();

    index.record_stored(file(0), 0, Ms(0));
    index.reserve(file(UPLOADS), None, None, Ms(0)).unwrap();
}
