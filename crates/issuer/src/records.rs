//! The issuer's database: its keys and its accounts. Commands may write to it while the server runs.
//! Spec: §15.2

use std::path::Path;

use messaging_core::ids::{AccountId, MachineId};
use messaging_core::keys::{SigningKey, fingerprint};
use messaging_core::random::{self, Random};
use messaging_core::time::Ms;
use messaging_runtime::files;
use messaging_store::{
    MigrationStep, SchemaMigration, SchemaVersionLocation, SqlStore, StoreError, StoreLayout,
    StoreOpenError, StorePageConfig, StoreReader, StoreTx, params,
};

use crate::{AccountEventFeed, KeyRecord, SigningKeyHistory, TokenSigner};

const LAYOUT: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::UserVersion,
    generation: 1,
    schema: 2,
    min_reader: 1,
    marks: &[("kind", "issuer")],
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE keys(number INTEGER PRIMARY KEY, kid TEXT NOT NULL, x TEXT NOT NULL, seed BLOB, nbf INTEGER NOT NULL,
            retired_at INTEGER, revoked_at INTEGER);
        CREATE TABLE accounts(id TEXT PRIMARY KEY, email TEXT NOT NULL, name TEXT, signed_in_at INTEGER NOT NULL);
        CREATE TABLE deletions(number INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, at INTEGER NOT NULL);",
    migrations: &[SchemaMigration {
        schema: 2,
        // A resumed account or device keeps its row, so that a directory that rereads the feed from
        // the start still sees the event.
        steps: &[MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS suspensions(subject TEXT PRIMARY KEY, kind TEXT NOT NULL, \
             at INTEGER NOT NULL)",
        )],
    }],
    ignored: &["_litestream_"],
    pages: StorePageConfig::SMALL,
};
/// How long a replaced key stays valid, in seconds. The server may still be signing with it while a
/// command replaces it.
const GRACE_S: u64 = 60;

/// The size of a test write. It exceeds a sign-in, so that a disk which passes has room for one.
const PROBE_BYTES: usize = 64 * 1_024;

const SUSPENDED: &str = "account.suspended";

/// An open database.
pub struct IssuerDatabase(SqlStore);

/// A person, as the provider described them at their last sign-in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerAccount {
    /// Derived from the provider's issuer and subject.
    pub id: AccountId,
    /// Verified, and in lower case.
    pub email: String,
    /// The display name.
    pub name: Option<String>,
}

impl IssuerDatabase {
    /// Opens the database. A new one gets mode 0600 and its first key.
    pub fn open(path: &Path, random: &mut impl Random) -> Result<Self, StoreOpenError> {
        let store = SqlStore::open(path, &LAYOUT, &[])?;
        store.write(|tx| {
            tx.set_secure_delete(true)?;
            if tx.row("SELECT 1 FROM keys", (), |_| Ok(()))?.is_some() {
                Ok(())
            } else {
                put_keys(tx, &SigningKeyHistory::new(generate_signer(random)))
            }
        })?;
        Ok(Self(store))
    }

    /// Rotates the signing key and destroys the old private key. Returns the new key's ID.
    pub fn rotate_key(
        &self,
        revoke: bool,
        now: Ms,
        random: &mut impl Random,
    ) -> Result<String, StoreError> {
        let kid = self.0.write(|tx| {
            // Take the write lock first with a dummy write, so that two commands cannot both
            // replace the same key.
            tx.execute("UPDATE meta SET value = value", ())?;
            let mut key_history = load_keys(tx)?;
            key_history.rotate(generate_signer(random), revoke, now.0 / 1_000, GRACE_S);
            put_keys(tx, &key_history).map(|()| key_history.signer.kid)
        })?;
        self.0.checkpoint().map(|()| kid)
    }

    /// Lists the accounts by email.
    pub fn accounts(&self) -> Result<Vec<IssuerAccount>, StoreError> {
        self.select_accounts("ORDER BY email, id", None)
    }

    /// Deletes an account permanently, and notifies the directory through the feed.
    pub fn delete_account(&self, id: &AccountId, now: Ms) -> Result<(), StoreError> {
        self.0.write(|tx| {
            // Also suspend it: the directory ignores the deletion of an unknown account, which may
            // still have an unused token.
            tx.execute(
                "INSERT OR REPLACE INTO suspensions VALUES (?1, ?2, ?3)",
                params![id.as_str(), SUSPENDED, now.as_i64()],
            )?;
            tx.execute("DELETE FROM accounts WHERE id = ?1", [id.as_str()])?;
            tx.execute(
                "INSERT OR IGNORE INTO deletions(id, at) VALUES (?1, ?2)",
                params![id.as_str(), now.as_i64()],
            )
        })?;
        self.0.checkpoint()
    }

    /// Suspends or resumes an account, and notifies the directory through the feed.
    pub fn set_account_suspended(
        &self,
        id: &AccountId,
        is_suspended: bool,
        now: Ms,
    ) -> Result<(), StoreError> {
        self.record_suspension(
            id.as_str(),
            if is_suspended { SUSPENDED } else { "account.resumed" },
            now,
        )
    }

    /// Suspends or resumes a device, through the feed.
    pub fn set_device_suspended(
        &self,
        device: &MachineId,
        is_cut_off: bool,
        now: Ms,
    ) -> Result<(), StoreError> {
        self.record_suspension(
            device.as_str(),
            if is_cut_off { "device.suspended" } else { "device.resumed" },
            now,
        )
    }

    /// Whether an account is suspended.
    pub fn is_suspended(&self, id: &AccountId) -> Result<bool, StoreError> {
        let sql = "SELECT 1 FROM suspensions WHERE subject = ?1 AND kind = ?2";
        Ok(self.0.view().row(sql, [id.as_str(), SUSPENDED], |_| Ok(()))?.is_some())
    }

    /// Replaces the file `to` with a consistent copy of the database.
    pub(crate) fn back_up(&self, to: &Path) -> Result<(), StoreError> {
        let mut partial_path = to.to_owned();
        partial_path.as_mut_os_string().push(".part");
        let _ = std::fs::remove_file(&partial_path);
        self.0.copy_to(&partial_path)?;
        files::sync(&partial_path)
            .and_then(|()| files::rename(&partial_path, to))
            .map_err(|_| StoreError::Io)
    }

    /// Writes and deletes [`PROBE_BYTES`], which fails on a full or read-only disk.
    pub(crate) fn write_probe(&self) -> Result<(), StoreError> {
        let filler = "x".repeat(PROBE_BYTES);
        self.0.write(|tx| {
            tx.execute("INSERT INTO meta VALUES ('probe_filler', ?1)", [filler.as_str()])?;
            tx.execute("DELETE FROM meta WHERE key = 'probe_filler'", ()).map(drop)
        })
    }

    fn record_suspension(&self, subject: &str, kind: &str, now: Ms) -> Result<(), StoreError> {
        let sql = "INSERT OR REPLACE INTO suspensions VALUES (?1, ?2, ?3)";
        self.0.write(|tx| tx.execute(sql, params![subject, kind, now.as_i64()]).map(drop))
    }

    pub(crate) fn account(&self, id: &str) -> Result<Option<IssuerAccount>, StoreError> {
        Ok(self.select_accounts("WHERE id = ?1", Some(id))?.pop())
    }

    /// Records a sign-in. Returns `false` for an account that is deleted or suspended.
    pub(crate) fn sign_in(&self, account: &IssuerAccount, now: Ms) -> Result<bool, StoreError> {
        let sql = "INSERT OR REPLACE INTO accounts SELECT ?1, ?2, ?3, ?4 WHERE NOT EXISTS (SELECT \
                   1 FROM deletions WHERE id = ?1)";
        if self.is_suspended(&account.id)? {
            return Ok(false);
        }
        self.0.write(|tx| {
            Ok(tx.execute(
                sql,
                params![account.id.as_str(), account.email, account.name, now.as_i64()],
            )? > 0)
        })
    }

    /// Returns a number that changes when another process writes.
    pub(crate) fn data_version(&self) -> Result<Option<i64>, StoreError> {
        self.0.view().row("PRAGMA data_version", (), |row| row.get(0))
    }

    pub(crate) fn keys(&self) -> Result<SigningKeyHistory, StoreError> {
        load_keys(&self.0.view())
    }

    pub(crate) fn feed(&self) -> Result<AccountEventFeed, StoreError> {
        let mut feed = AccountEventFeed::default();
        for (id, at) in
            self.0.view().rows("SELECT id, at FROM deletions ORDER BY number", (), |row| {
                <(String, i64)>::try_from(row)
            })?
        {
            feed.add("account.deleted", &parse_column(&id)?, Ms::from_i64(at));
        }
        let suspensions_sql = "SELECT kind, subject, at FROM suspensions ORDER BY rowid";
        for (kind, subject, at) in
            self.0.view().rows(suspensions_sql, (), |row| <(String, String, i64)>::try_from(row))?
        {
            feed.push(&kind, &subject, Ms::from_i64(at));
        }
        Ok(feed)
    }

    fn select_accounts(
        &self,
        rest: &str,
        id: Option<&str>,
    ) -> Result<Vec<IssuerAccount>, StoreError> {
        let sql = format!("SELECT id, email, name FROM accounts {rest}");
        let view = self.0.view();
        let read_row =
            |row: &messaging_store::Row<'_>| <(String, String, Option<String>)>::try_from(row);
        let rows = match id {
            Some(id) => view.rows(&sql, [id], read_row)?,
            None => view.rows(&sql, (), read_row)?,
        };
        rows.into_iter()
            .map(|(id, email, name)| Ok(IssuerAccount { id: parse_column(&id)?, email, name }))
            .collect()
    }
}

fn generate_signer(random: &mut impl Random) -> TokenSigner {
    let key = SigningKey::from_seed(&random::bytes(random));
    TokenSigner { kid: fingerprint(key.machine()), key }
}

fn load_keys(view: &StoreReader<'_>) -> Result<SigningKeyHistory, StoreError> {
    type Row = (String, String, Option<[u8; 32]>, i64, Option<i64>, Option<i64>);
    let mut records = Vec::new();
    let mut signer = None;
    let rows = view.rows(
        "SELECT kid, x, seed, nbf, retired_at, revoked_at FROM keys ORDER BY number",
        (),
        |row| Row::try_from(row),
    )?;
    for (kid, x, seed, nbf, retired_at, revoked_at) in rows {
        signer =
            seed.map(|seed| TokenSigner { kid: kid.clone(), key: SigningKey::from_seed(&seed) });
        let retired_at = retired_at.map(i64::unsigned_abs);
        let revoked_at = revoked_at.map(i64::unsigned_abs);
        records.push(KeyRecord {
            kid,
            x: parse_column(&x)?,
            nbf: nbf.unsigned_abs(),
            retired_at,
            revoked_at,
        });
    }
    Ok(SigningKeyHistory { signer: signer.ok_or(StoreError::Corrupt)?, records })
}

fn put_keys(tx: &mut StoreTx<'_>, chain: &SigningKeyHistory) -> Result<(), StoreError> {
    tx.execute("DELETE FROM keys", ())?;
    for key in &chain.records {
        let seed = key.retired_at.is_none().then(|| *chain.signer.key.seed());
        tx.execute(
            "INSERT INTO keys(kid, x, seed, nbf, retired_at, revoked_at) VALUES (?1, ?2, ?3, ?4, \
             ?5, ?6)",
            params![
                key.kid,
                key.x.as_str(),
                seed,
                key.nbf.cast_signed(),
                key.retired_at.map(u64::cast_signed),
                key.revoked_at.map(u64::cast_signed)
            ],
        )?;
    }
    Ok(())
}

fn parse_column<T: std::str::FromStr>(text: &str) -> Result<T, StoreError> {
    text.parse().map_err(|_| StoreError::Corrupt)
}

#[cfg(test)]
mod tests {
    use messaging_runtime::entropy::SystemRandom;

    use super::*;

    #[test]
    fn a_suspension_stops_sign_ins_and_is_in_the_backup() {
        let folder = tempfile::tempdir().unwrap();
        let open =
            |name| IssuerDatabase::open(&folder.path().join(name), &mut SystemRandom).unwrap();
        let records = open("issuer.db");
        let account = IssuerAccount {
            id: "acc_a".parse().unwrap(),
            email: "a@example.org".into(),
            name: None,
        };
        for is_suspended in [true, false] {
            records.set_account_suspended(&account.id, is_suspended, Ms(1)).unwrap();
            records.back_up(&folder.path().join("copy.db")).unwrap();
            assert_eq!(open("copy.db").sign_in(&account, Ms(2)).unwrap(), !is_suspended);
        }
    }

    #[test]
    fn a_replaced_key_and_a_deleted_account_leave_no_bytes_and_a_server_sees_the_change() {
        let folder = tempfile::tempdir().unwrap();
        let open =
            || IssuerDatabase::open(&folder.path().join("issuer.db"), &mut SystemRandom).unwrap();
        let server = open();
        let account = IssuerAccount {
            id: "acc_a".parse().unwrap(),
            email: "gone@example.org".into(),
            name: None,
        };
        assert!(server.sign_in(&account, Ms(1)).unwrap());
        let version = server.data_version().unwrap();
        let old = server.keys().unwrap().signer;
        let are_stored = || {
            let files = std::fs::read_dir(folder.path()).unwrap();
            let bytes: Vec<u8> =
                files.flat_map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
            [&old.key.seed()[..], account.email.as_bytes()]
                .map(|secret| bytes.windows(secret.len()).any(|at| at == secret))
        };
        assert_eq!(are_stored(), [true; 2]);
        let kid = open().rotate_key(true, Ms(9_000), &mut SystemRandom).unwrap();
        open().delete_account(&account.id, Ms(9_000)).unwrap();

        assert_ne!(server.data_version().unwrap(), version);
        let chain = server.keys().unwrap();
        assert_eq!(
            (&chain.signer.kid, chain.records[0].revoked_at, chain.records[1].nbf),
            (&kid, Some(9), 9)
        );
        assert!(!server.sign_in(&account, Ms(10_000)).unwrap());
        assert_eq!(are_stored(), [false; 2]);
    }
}

#[cfg(test)]
mod released;
