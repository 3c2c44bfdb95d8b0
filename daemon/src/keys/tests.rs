//! Tests the identity store against an in-memory keychain that can fail at any step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use messaging_core::testing::SeededRandom;
use zeroize::Zeroizing;

use super::*;

#[derive(Default)]
struct MockKeychain {
    /// Secrets by keychain file and account.
    items: RefCell<BTreeMap<(Option<String>, String), String>>,
    /// After this many changes and reads, everything fails, as if the process had ended.
    steps: Cell<Option<usize>>,
    /// Whether the first failing step still takes effect.
    applies: Cell<bool>,
    /// If set, this is stored instead of the secret.
    garbles: RefCell<Option<String>>,
    reads: Cell<usize>,
}

impl MockKeychain {
    fn step<T>(&self, act: impl FnOnce() -> Result<T, KeychainError>) -> Result<T, KeychainError> {
        if self.steps.get() == Some(0) {
            if self.applies.take() {
                let _ = act();
            }
            return Err(KeychainError::Denied);
        }
        self.steps.set(self.steps.get().map(|left| left - 1));
        act()
    }

    fn count(&self) -> usize {
        self.items.borrow().len()
    }
}

fn key(item: &KeychainItemPointer) -> (Option<String>, String) {
    (item.choice.file().map(str::to_owned), item.account.clone())
}

impl KeychainBackend for &MockKeychain {
    fn add(&self, item: &KeychainItemPointer, secret: &str) -> Result<(), KeychainError> {
        self.step(|| {
            let secret = self.garbles.borrow().clone().unwrap_or_else(|| secret.to_owned());
            assert!(self.items.borrow_mut().insert(key(item), secret).is_none(), "a duplicate");
            Ok(())
        })
    }

    fn read(&self, item: &KeychainItemPointer) -> Result<Zeroizing<Vec<u8>>, KeychainError> {
        self.reads.set(self.reads.get() + 1);
        self.step(|| {
            let secret = self.items.borrow().get(&key(item)).map(|secret| format!("{secret}\n"));
            secret.map(|secret| secret.into_bytes().into()).ok_or(KeychainError::NotFound)
        })
    }

    fn delete(&self, item: &KeychainItemPointer) -> Result<(), KeychainError> {
        self.step(|| {
            self.items.borrow_mut().remove(&key(item));
            Ok(())
        })
    }
}

pub(super) fn identity(seed: u64) -> IdentityFile {
    IdentityFile::generate(&mut SeededRandom::new(seed))
}

/// Identity 1 with another encryption key.
fn rotated() -> IdentityFile {
    let mut keys = identity(1);
    keys.identity.enc = identity(2).identity.enc.clone();
    keys
}

fn default_keychain() -> Option<KeychainChoice> {
    KeychainChoice::new(None, false)
}

fn own_keychain() -> Option<KeychainChoice> {
    KeychainChoice::new(Some("/k/own.keychain-db".into()), true)
}

/// A home and its keychain.
struct IdentityStoreFixture {
    _base: tempfile::TempDir,
    home: DaemonHome,
    keychain: MockKeychain,
}

impl IdentityStoreFixture {
    /// Saves identity 1 as a new identity.
    fn new(choice: Option<KeychainChoice>) -> Self {
        let base = tempfile::tempdir().unwrap();
        let home = DaemonHome::open(&base.path().join("home")).unwrap();
        let rig = Self { _base: base, home, keychain: MockKeychain::default() };
        rig.store(choice).save(&identity(1)).unwrap();
        rig
    }

    fn store(&self, for_new: Option<KeychainChoice>) -> IdentityStore<&MockKeychain> {
        IdentityStore::open(&self.home, &self.keychain, for_new).unwrap().0
    }

    fn load(&self) -> Result<Value, DaemonStartError> {
        Ok(IdentityStore::open(&self.home, &self.keychain, None)?.1.unwrap().to_value())
    }

    fn file(&self) -> Value {
        serde_json::from_slice(&std::fs::read(self.home.identity_path()).unwrap()).unwrap()
    }

    fn migrate(&self, to: Option<KeychainChoice>) -> Result<Value, DaemonStartError> {
        migrate_with(&self.home, &self.keychain, to)
    }
}

#[test]
fn a_keychain_pointer_holds_no_private_member() {
    let rig = IdentityStoreFixture::new(own_keychain());
    let file = rig.file();
    let keys = identity(1).to_value();
    let expected = json!({
        "v": "messaging/1", "machine": keys["machine"], "enc": keys["enc"], "store": "keychain",
        "service": "messaging", "account": file["account"], "keychain": "/k/own.keychain-db", "prompt": true,
    });
    assert_eq!(file, expected);
    assert_eq!(rig.load().unwrap(), keys);
    for (member, value) in [
        ("signingKey", keys["signingKey"].clone()),
        ("store", json!("vault")),
        ("v", json!("messaging/2")),
        ("machine", json!("x")),
        ("account", json!("a\nb")),
        ("keychain", json!("-A")),
        ("prompt", json!("yes")),
    ] {
        let mut bad = file.clone();
        bad[member] = value;
        file::save(&rig.home, bad).unwrap();
        assert!(matches!(rig.load(), Err(DaemonStartError::Identity(_))), "{member}");
    }
}

#[test]
fn the_settings_choose_only_for_a_new_identity() {
    let rig = IdentityStoreFixture::new(None);
    let mut store = rig.store(default_keychain());
    store.save(&rotated()).unwrap();
    assert_eq!((rig.file(), rig.keychain.count()), (rotated().to_value(), 0));
    store.save(&identity(3)).unwrap();
    assert_eq!(rig.file()["store"], "keychain");
    rig.store(None).save(&identity(4)).unwrap();
    assert_eq!(rig.keychain.count(), 1, "the replaced device's item is gone");
    assert_eq!(rig.load().unwrap(), identity(4).to_value());
}

#[test]
fn a_rotation_erases_the_old_item_and_shows_no_dialog() {
    let rig = IdentityStoreFixture::new(own_keychain());
    let backup = rig.file();
    let mut store = rig.store(None);
    rig.keychain.reads.set(0);
    store.save(&rotated()).unwrap();
    assert_eq!((rig.keychain.count(), rig.keychain.reads.get()), (1, 0));
    let current = rig.file();
    assert_eq!(current["enc"], rotated().to_value()["enc"]);

    file::save(&rig.home, backup).unwrap();
    assert_eq!(rig.load().unwrap(), rotated().to_value(), "an old pointer finds the current keys");
    assert_eq!((rig.file(), rig.keychain.count()), (current, 1));
}

#[test]
fn an_unreadable_keychain_never_looks_like_a_home_without_keys() {
    let rig = IdentityStoreFixture::new(default_keychain());
    let pointer = rig.file();
    let check = |expected| {
        assert!(matches!(rig.load(), Err(DaemonStartError::Keychain(error)) if error == expected));
        assert!(rig.migrate(None).is_err());
        assert_eq!(rig.file(), pointer);
    };
    rig.keychain.steps.set(Some(0));
    check(KeychainError::Denied);
    rig.keychain.steps.set(None);
    for secret in ["{", &file::to_keychain_secret(&identity(2))] {
        for item in rig.keychain.items.borrow_mut().values_mut() {
            *item = secret.to_owned();
        }
        check(KeychainError::Damaged);
        assert_eq!(rig.keychain.count(), 1);
    }
    rig.keychain.items.borrow_mut().clear();
    check(KeychainError::NotFound);
}

#[test]
fn keys_that_do_not_read_back_stay_where_they_were() {
    let rig = IdentityStoreFixture::new(None);
    rig.keychain.garbles.replace(Some(file::to_keychain_secret(&rotated()).to_string()));
    let refused = rig.migrate(own_keychain());
    assert!(matches!(refused, Err(DaemonStartError::Keychain(KeychainError::Damaged))));
    assert_eq!((rig.file(), rig.keychain.count()), (identity(1).to_value(), 0));
}

#[test]
fn a_pointer_that_cannot_be_written_leaves_the_old_keys() {
    let rig = IdentityStoreFixture::new(default_keychain());
    let mut store = rig.store(None);
    let staged = rig.home.root().join("identity.json.new");
    std::fs::create_dir(&staged).unwrap();
    assert!(store.save(&rotated()).is_err());
    assert_eq!((rig.load().unwrap(), rig.keychain.count()), (identity(1).to_value(), 1));
}

#[test]
fn a_save_that_is_interrupted_at_any_step_loses_no_key() {
    for (steps, applies) in (0..=4).flat_map(|steps| [(steps, false), (steps, true)]) {
        let rig = IdentityStoreFixture::new(default_keychain());
        let mut store = rig.store(None);
        rig.keychain.steps.set(Some(steps));
        rig.keychain.applies.set(applies);
        assert_eq!(store.save(&rotated()).is_ok(), steps == 4);
        rig.keychain.steps.set(None);
        // The first three steps (delete, add, read back) come before the pointer switches to the
        // new item.
        let expected = if steps < 3 { identity(1) } else { rotated() };
        assert_eq!(rig.load().unwrap(), expected.to_value(), "{steps}");
        assert_eq!(rig.keychain.count(), 1, "the start removed the leftover of step {steps}");
    }
}

#[test]
fn a_migration_that_is_interrupted_at_any_step_loses_no_key_and_can_be_repeated() {
    let places = [None, default_keychain(), own_keychain()];
    for (from, to) in places.iter().flat_map(|from| places.iter().map(move |to| (from, to))) {
        for (steps, applies) in (0..=6).flat_map(|steps| [(steps, false), (steps, true)]) {
            let rig = IdentityStoreFixture::new(from.clone());
            rig.keychain.steps.set(Some(steps));
            rig.keychain.applies.set(applies);
            let report = rig.migrate(to.clone());
            rig.keychain.steps.set(None);
            let warned = report.as_ref().is_ok_and(|report| report.get("leftover").is_some());
            if steps == 6 {
                assert_eq!((&report.unwrap()["migrated"], warned), (&json!(from != to), false));
            }
            assert_eq!(rig.load().unwrap(), identity(1).to_value());
            let store = if to.is_some() { "keychain" } else { "file" };
            assert_eq!(rig.migrate(to.clone()).unwrap()["store"], store);
            assert_eq!(rig.load().unwrap(), identity(1).to_value());
            assert_eq!(rig.file().get("signingKey").is_some(), to.is_none());
            assert!(warned || rig.keychain.count() == usize::from(to.is_some()));
        }
    }
}
