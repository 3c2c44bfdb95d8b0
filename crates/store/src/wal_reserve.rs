//! Preallocates space in the write-ahead log before commits need it.
//! Spec: §7 "Group commit"
//!
//! A commit that extends the log file must also sync the file's length, which takes longer than
//! syncing its rows. A new store would pay that cost for its first few thousand pages, which is a
//! day of use for a small team. So once a log is in use, it is padded with zeros to the length at
//! which it restarts. SQLite overwrites the zeros, and stops reading at the last valid frame.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use rusqlite::Connection;

use crate::open::sidecar_path;
use crate::stat::{free_bytes, stat};

/// Bytes per write. The OS caches a file in chunks as large as the writes that created it, and
/// walks a whole chunk for each later write into it.
const WRITE: usize = 1 << 16;
/// Bytes in front of each page in the log.
const FRAME_HEADER: u64 = 24;
/// Preallocate only if the free disk space is at least this many times a full log. The zeros must
/// not take the last free bytes from a checkpoint, a key file or a replica.
const AMPLE: u64 = 8;

/// The log's file, and how long it is known to be.
#[derive(Debug)]
pub(crate) struct WalReserve {
    log: Option<PathBuf>,
    length: u64,
    /// The length at which the log restarts.
    most: u64,
}

impl WalReserve {
    /// Creates the reserve for an open store. It does nothing for an in-memory store.
    pub(crate) fn of(conn: &Connection) -> Self {
        let path = conn.path().filter(|path| !path.is_empty());
        let read_pragma = |name| {
            conn.pragma_query_value(None, name, |row| row.get::<_, u32>(0)).map_or(0, u64::from)
        };
        let most = read_pragma("wal_autocheckpoint") * (FRAME_HEADER + read_pragma("page_size"));
        Self { log: path.map(|path| sidecar_path(Path::new(path), "-wal")), length: 0, most }
    }

    /// Preallocates space if a commit has used up the previous reserve. On a nearly full disk the
    /// log grows commit by commit instead.
    pub(crate) fn preallocate(&mut self) {
        self.preallocate_within(free_bytes);
    }

    fn preallocate_within(&mut self, free: impl FnOnce(&Path) -> Option<u64>) {
        let Some(wal_path) = &self.log else { return };
        let wal_size = || stat(wal_path).map_or(0, |found| found.bytes);
        let previous_length = std::mem::replace(&mut self.length, wal_size());
        if self.length > previous_length
            && self.length < self.most
            && free(wal_path) >= Some(AMPLE * self.most)
        {
            // Open in append mode, so that the zeros follow anything that another writer adds.
            let _ = OpenOptions::new().append(true).open(wal_path).and_then(|mut file| {
                let zeros = vec![0; WRITE];
                for _ in (self.length..self.most).step_by(WRITE) {
                    file.write_all(&zeros)?;
                }
                // Sync now, so that no commit has to wait for it.
                file.sync_data()
            });
            self.length = wal_size();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::StoreLayout;
    use crate::open::SqlStore;

    /// Adds rows, preallocating after each. Returns how often the log file grew, and its maximum
    /// length.
    fn add(store: &SqlStore, room: &mut WalReserve, rows: u32) -> (u32, u64) {
        let mut grew = 0;
        let mut longest = store.view().log_bytes();
        for _ in 0..rows {
            let before = store.view().log_bytes();
            store.write(|tx| tx.execute("INSERT INTO t VALUES (randomblob(2000))", ())).unwrap();
            grew += u32::from(store.view().log_bytes() > before);
            room.preallocate();
            longest = longest.max(store.view().log_bytes());
        }
        (grew, longest)
    }

    #[test]
    #[cfg(unix)]
    fn most_commits_do_not_grow_the_wal_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.db");
        let store = SqlStore::open(&path, &StoreLayout::PLAIN, &[]).unwrap();
        let mut room = WalReserve::of(store.conn());
        let (grew, _) = add(&store, &mut room, 500);
        assert!((1..4).contains(&grew), "{grew} of 500");
        // The log is emptied and grows again.
        assert!(store.view().truncate_wal().unwrap());
        let (grew, longest) = add(&store, &mut room, 5_000);
        assert!((1..6).contains(&grew), "{grew} of 5,000");
        assert!(longest < u64::from(StoreLayout::PLAIN.pages.log_bytes) + (1 << 20), "{longest}");
    }

    #[test]
    fn the_last_bytes_of_a_disk_are_left_to_others() {
        let folder = tempfile::tempdir().unwrap();
        let store = SqlStore::open(&folder.path().join("x.db"), &StoreLayout::PLAIN, &[]).unwrap();
        let mut room = WalReserve::of(store.conn());
        let ample = AMPLE * room.most;
        for free in [None, Some(0), Some(ample - 1), Some(ample)] {
            store.write(|tx| tx.execute("INSERT INTO t VALUES (1)", ())).unwrap();
            let before = store.view().log_bytes();
            room.preallocate_within(|_| free);
            assert_eq!(store.view().log_bytes() > before, free == Some(ample), "{free:?}");
        }
    }

    #[test]
    fn crash_with_reserved_wal_space_loses_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.db");
        let store = SqlStore::open(&path, &StoreLayout::PLAIN, &[]).unwrap();
        add(&store, &mut WalReserve::of(store.conn()), 70);
        let copy = folder.path().join("copy.db");
        for suffix in ["", "-wal"] {
            std::fs::copy(sidecar_path(&path, suffix), sidecar_path(&copy, suffix)).unwrap();
        }
        let back = SqlStore::open(&copy, &StoreLayout::PLAIN, &[]).unwrap();
        let count = |store: &SqlStore| {
            store.view().row("SELECT count(*) FROM t", (), |row| row.get::<_, i64>(0)).unwrap()
        };
        assert_eq!(count(&back), Some(70));
        add(&back, &mut WalReserve::of(back.conn()), 70);
        assert_eq!(count(&back), Some(140));
    }

    #[test]
    fn in_memory_database_needs_no_wal_reserve() {
        let store = SqlStore::open_in_memory(&StoreLayout::PLAIN, &[]).unwrap();
        WalReserve::of(store.conn()).preallocate();
    }
}
