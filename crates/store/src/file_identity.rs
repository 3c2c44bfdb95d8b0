//! A store's file that was deleted under its owner: noticed before the next commit, and put back.
//! Spec: §7 "Store failures"
//!
//! The system lets a process write on into a file that has no name any more. Each commit would succeed, and be gone with the
//! process. What was committed before is still there to read, so nothing needs to be lost.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rusqlite::config::DbConfig;

use crate::error::{OpenError, StoreError};
use crate::layout::Layout;
use crate::open::{Store, beside};
use crate::stat::{Identity, stat};

/// Where a store stood when it was opened, and which files stood there.
#[derive(Debug)]
pub(crate) struct FileIdentity {
    path: PathBuf,
    file: Identity,
    log: Identity,
}

impl Store {
    /// Holds the store to its place: from now on a [`Loop`](crate::Loop) commits nothing while the file or its log is gone from
    /// there, and answers [`StoreError::Gone`].
    ///
    /// Cost: two looks at the file system a commit. A store in memory has no place. Errors: it is gone already.
    pub fn hold_place(&mut self) -> Result<(), StoreError> {
        let Some(path) = self.conn().path().filter(|path| !path.is_empty()) else { return Ok(()) };
        let path = PathBuf::from(path);
        // The log is made with the first read.
        self.view().row("SELECT count(*) FROM sqlite_schema", (), |_| Ok(()))?;
        let file = identity(&path);
        let log = identity(&beside(&path, "-wal"));
        let (Some(file), Some(log)) = (file, log) else { return Err(StoreError::Gone) };
        self.place = Some(FileIdentity { path, file, log });
        Ok(())
    }

    /// Whether the store still stands where it is held.
    pub(crate) fn is_in_place(&self) -> Result<(), StoreError> {
        match &self.place {
            Some(place) if !place.stands() => Err(StoreError::Gone),
            _ => Ok(()),
        }
    }

    /// Writes the store to its place again when its files were deleted; says whether they were.
    ///
    /// Everything that was committed is there again. Errors: [`StoreError::Gone`] while another file stands in its place, which
    /// is left alone; any of writing the copy, and then the store is as before. Cost: a copy of the store, when it was gone.
    pub fn put_back(&mut self, layout: &Layout) -> Result<bool, StoreError> {
        let Some(place) = self.place.as_ref().filter(|place| !place.stands()) else {
            return Ok(false);
        };
        let path = place.path.clone();
        if identity(&path).is_some_and(|found| found != place.file) {
            return Err(StoreError::Gone);
        }
        let copy = beside(&path, "-back");
        // One that was left half written.
        remove(&copy)?;
        self.copy_to(&copy)?;
        sync(&copy)?;
        // They belong to the file that is gone, and would be taken for parts of the new one.
        remove(&beside(&path, "-wal"))?;
        remove(&beside(&path, "-shm"))?;
        fs::rename(&copy, &path).map_err(|_| StoreError::Io)?;
        let opened = path.parent().map_or(Ok(()), sync).and_then(|()| {
            let mut store = Self::open(&path, layout, &[]).map_err(|error| match error {
                OpenError::Failed(error) => error,
                OpenError::Refused(_) => StoreError::Corrupt,
            })?;
            store.hold_place().map(|()| store)
        });
        match opened {
            Ok(store) => {
                // The old connection is not to tidy up behind itself: those are the new one's files now.
                let still = DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
                self.conn().set_db_config(still, true)?;
                *self = store;
            }
            Err(error) => {
                // Else the next attempt would take it for somebody else's.
                remove(&path)?;
                return Err(error);
            }
        }
        Ok(true)
    }
}

impl FileIdentity {
    fn stands(&self) -> bool {
        identity(&self.path) == Some(self.file)
            && identity(&beside(&self.path, "-wal")) == Some(self.log)
    }
}

fn identity(path: &Path) -> Option<Identity> {
    stat(path).map(|found| found.identity)
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(StoreError::Io),
        _ => Ok(()),
    }
}

pub(crate) fn sync(path: &Path) -> Result<(), StoreError> {
    // A path of one name has an empty parent: the present folder.
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    // Windows syncs only what is open for writing, which a folder cannot be in this way.
    if cfg!(windows) && path.is_dir() {
        return Ok(());
    }
    File::options()
        .read(true)
        .write(cfg!(windows))
        .open(path)
        .and_then(|file| file.sync_all())
        .map_err(|_| StoreError::Io)
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use crate::tx::View;

    fn held(path: &Path) -> Store {
        let mut store = Store::open(path, &Layout::PLAIN, &[]).unwrap();
        store.hold_place().unwrap();
        store
    }

    fn add(store: &Store, n: i64) {
        store.write(|tx| tx.execute("INSERT INTO t VALUES (?1)", [n])).unwrap();
    }

    fn sum(view: &View<'_>) -> i64 {
        view.row("SELECT SUM(x) FROM t", (), |row| row.get(0)).unwrap().unwrap()
    }

    #[test]
    fn whichever_of_its_files_is_deleted_it_is_put_back_with_everything_in_it() {
        for gone in [&["", "-wal", "-shm"][..], &[""], &["-wal"], &["", "-wal"]] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("x.db");
            let mut store = held(&path);
            add(&store, 1);
            assert_eq!((store.is_in_place(), store.put_back(&Layout::PLAIN)), (Ok(()), Ok(false)));
            for suffix in gone {
                fs::remove_file(beside(&path, suffix)).unwrap();
            }
            // What was committed before anybody noticed is not lost either.
            add(&store, 2);
            assert_eq!(store.is_in_place(), Err(StoreError::Gone), "{gone:?}");
            assert_eq!(store.put_back(&Layout::PLAIN), Ok(true), "{gone:?}");
            assert_eq!(store.is_in_place(), Ok(()));
            add(&store, 4);
            // As after a crash: another connection reads the files as they stand.
            let copy = folder.path().join("copy.db");
            for suffix in ["", "-wal"] {
                fs::copy(beside(&path, suffix), beside(&copy, suffix)).unwrap();
            }
            assert_eq!(
                sum(&Store::open(&copy, &Layout::PLAIN, &[]).unwrap().view()),
                7,
                "{gone:?}"
            );
            drop(store);
            assert_eq!(
                sum(&Store::open(&path, &Layout::PLAIN, &[]).unwrap().view()),
                7,
                "{gone:?}"
            );
        }
    }

    #[test]
    fn another_file_in_its_place_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.db");
        let mut store = held(&path);
        add(&store, 1);
        fs::rename(&path, folder.path().join("aside.db")).unwrap();
        fs::write(&path, "a backup that an operator has just put here").unwrap();
        assert_eq!(store.put_back(&Layout::PLAIN), Err(StoreError::Gone));
        assert_eq!(fs::read(&path).unwrap(), b"a backup that an operator has just put here");
        assert_eq!(sum(&store.view()), 1);
    }

    #[test]
    fn a_place_that_cannot_be_written_is_tried_again() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("data");
        fs::create_dir(&inner).unwrap();
        let mut store = held(&inner.join("x.db"));
        add(&store, 1);
        fs::remove_dir_all(&inner).unwrap();
        assert_eq!(store.put_back(&Layout::PLAIN), Err(StoreError::Io));
        fs::create_dir(&inner).unwrap();
        assert_eq!(store.put_back(&Layout::PLAIN), Ok(true));
        assert_eq!(sum(&store.view()), 1);
    }
}
