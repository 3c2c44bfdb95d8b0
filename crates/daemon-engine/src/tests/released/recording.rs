//! Reads the recordings in this folder. Each crate with a stored format includes this file in its `released` tests.
#![allow(dead_code, reason = "each crate uses a part of it")]

use std::fs;
use std::path::{Path, PathBuf};

use messaging_core::b64;
use messaging_core::file::{FileCipher, StoredFile};
use messaging_core::keys::SigningKey;
use messaging_core::time::Ms;
use messaging_store::{SqlStore, StoreLayout, StoreReader, types};
use serde_json::Value;
use tempfile::TempDir;

/// One recording, and a folder for copies of its files.
pub(super) struct ReleasedDataFixture(PathBuf, TempDir);

impl ReleasedDataFixture {
    pub(super) fn of(name: &str) -> Self {
        let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let mut places = above.map(|root| root.join("crates/daemon-engine/src/tests/released"));
        let folder = places.find(|place| place.is_dir()).unwrap();
        Self(folder.join(name), tempfile::tempdir().unwrap())
    }

    pub(super) fn text(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).unwrap()
    }

    pub(super) fn json(&self, file: &str) -> Value {
        serde_json::from_str(&self.text(file)).unwrap()
    }

    /// Returns a time just after the recording.
    pub(super) fn time(&self) -> Ms {
        Ms(self.json("time").as_u64().unwrap() + 1_000)
    }

    /// Reads a signing key from a field of a JSON file.
    pub(super) fn key(&self, file: &str, member: &str) -> SigningKey {
        let seed = b64::decode(self.json(file)[member].as_str().unwrap()).unwrap();
        SigningKey::from_seed(&seed.try_into().unwrap())
    }

    /// Copies a file or a folder, and returns the copy's path.
    pub(super) fn copy(&self, name: impl AsRef<Path>) -> PathBuf {
        let from = self.0.join(&name);
        let to = self.1.path().join(&name);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        if from.is_dir() {
            fs::create_dir(&to).unwrap();
            for entry in fs::read_dir(from).unwrap() {
                self.copy(name.as_ref().join(entry.unwrap().file_name()));
            }
        } else {
            fs::copy(from, &to).unwrap();
        }
        to
    }

    /// Opens a database to read it as it was recorded.
    pub(super) fn original(&self, file: &str, layout: &StoreLayout) -> SqlStore {
        let oldest = StoreLayout { schema: 1, ..*layout };
        SqlStore::open_to_read(&self.0.join(file), &oldest).unwrap().unwrap()
    }

    /// Opens a copy of a database, and checks that the migration kept every row.
    pub(super) fn open(&self, file: &str, layout: &StoreLayout) -> SqlStore {
        let store = SqlStore::open(&self.copy(file), layout, &[]).unwrap();
        self.check_rows(file, layout, store.view());
        store
    }

    /// Checks that `new` has every row of a recorded database. Columns may be added.
    pub(super) fn check_rows(&self, file: &str, layout: &StoreLayout, new: StoreReader<'_>) {
        let old = self.original(file, layout);
        let texts = |sql: &str| old.view().rows(sql, (), |row| row.get::<_, String>(0)).unwrap();
        let mut count = 0;
        for table in texts("SELECT name FROM sqlite_schema WHERE type = 'table'") {
            let columns = texts(&format!("SELECT name FROM pragma_table_info('{table}')"));
            let kept: Vec<_> = columns.iter().map(|column| kept_part(&table, column)).collect();
            let mut all = format!("SELECT {} FROM {table}", kept.join(", "));
            // The schema's version changes, and the records of the deleted guard go.
            match table.as_str() {
                "stopped_calls" | "guarded_senders" => continue,
                "notices" => all.push_str(" WHERE id NOT GLOB 'a_exposure_*'"),
                "kv" => all.push_str(" WHERE key <> 'schema' AND key NOT GLOB 'guard.exposure.*'"),
                records if records == layout.records => all.push_str(" WHERE key <> 'schema'"),
                _ => {}
            }
            let rows = |view: StoreReader<'_>| -> Vec<Vec<types::Value>> {
                let read =
                    view.rows(&all, (), |row| (0..columns.len()).map(|at| row.get(at)).collect());
                read.unwrap_or_else(|error| panic!("{file}: {all}: {error:?}"))
            };
            let before = rows(old.view());
            let after = rows(new);
            let lost = before.iter().find(|row| !after.contains(row));
            assert_eq!(lost, None, "{file}: {table} lost a row");
            count += before.len();
        }
        assert!(count > 5, "{file} is nearly empty");
    }

    /// Returns a stored file's id and key, as given in its message.
    pub(super) fn file(&self, name: &str) -> StoredFile {
        let files: Vec<StoredFile> = serde_json::from_value(self.json("files.json")).unwrap();
        files.into_iter().find(|file| file.name.as_untrusted() == name).unwrap()
    }
}

/// Returns the SQL for a column without what schema 14 changes on purpose. The engine's tests check those changes.
fn kept_part(table: &str, column: &str) -> String {
    match (table, column) {
        ("kv", "value") => "iif(key GLOB 'session.origin.*', json_remove(value, '$.model'), value)",
        ("held_sends", "call") => "json_remove(call, '$.send.guarded')",
        ("held_sends", "summary") => "json_extract(summary, '$.recipient', '$.preview')",
        ("inbox", "denied") => "NULL",
        _ => return format!("\"{column}\""),
    }
    .to_owned()
}

/// Decrypts a stored file of one segment.
pub(super) fn decrypt(file: &StoredFile, mut bytes: Vec<u8>) -> String {
    let layout = messaging_core::file::Layout(file.size);
    FileCipher::new(file.id, &file.key, layout).open(0, &mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// Checks that `new` has every value of `old`. Fields may be added.
pub(super) fn contains(new: &Value, old: &Value, path: &str) {
    // Presence is not stored, and the daemon's own sentences may be reworded.
    const VOLATILE: [&str; 2] = ["online", "sentence"];
    match (new, old) {
        (_, Value::Object(members)) => {
            for (name, value) in
                members.iter().filter(|(name, _)| !VOLATILE.contains(&name.as_str()))
            {
                contains(&new[name], value, &format!("{path}.{name}"));
            }
        }
        (Value::Array(new), Value::Array(old)) => {
            assert_eq!(new.len(), old.len(), "{path}");
            for (new, old) in new.iter().zip(old) {
                contains(new, old, path);
            }
        }
        _ => assert_eq!(new, old, "{path}"),
    }
}
