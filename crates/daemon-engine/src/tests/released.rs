//! Opens the homes and relay databases that released versions wrote, and finds everything in them.
//!
//! `released/record` made each folder with that version's programs. The clock starts at the time of the recording.

use std::fs;
use std::path::{Path, PathBuf};

use messaging_core::b64;
use messaging_core::keys::SigningKey;
use messaging_core::time::{Ms, Now};
use messaging_core::url::origin;
use messaging_relay_engine::{
    DIRECTORY_RELAY, DirectoryConfig, RelayEngine, ServiceKey, TEAM_RELAY,
};
use messaging_store::{Layout, Store, View};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::bench::{Bench, CONN, START, URL};
use super::key_directory::{Directory, ORG};
use crate::config::Config;
use crate::identity::IdentityFile;
use crate::store::LAYOUT;

/// One recording, and a folder for copies of its databases.
struct Recording(PathBuf, TempDir);

impl Recording {
    fn of(name: &str) -> Self {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/released").join(name);
        Self(folder, tempfile::tempdir().unwrap())
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).unwrap()
    }

    fn json(&self, file: &str) -> Value {
        serde_json::from_str(&self.text(file)).unwrap()
    }

    fn now(&self) -> Now {
        Now { wall: Ms(self.json("time").as_u64().unwrap() + 1_000), ..START }
    }

    fn key(&self, file: &str) -> SigningKey {
        let seed = b64::decode(self.json(file)["d"].as_str().unwrap()).unwrap();
        SigningKey::from_seed(&seed.try_into().unwrap())
    }

    /// Opens a copy of a database, and checks that the migration kept every row.
    fn open(&self, file: &str, layout: &Layout) -> Store {
        let [copy, original] = [file, "original.db"].map(|name| self.1.path().join(name));
        for path in [&copy, &original] {
            fs::copy(self.0.join(file), path).unwrap();
        }
        let store = Store::open(&copy, layout, &[]).unwrap();
        let old = rusqlite::Connection::open(original).unwrap();
        let texts = |sql: &str| -> Vec<String> {
            let mut query = old.prepare(sql).unwrap();
            query.query_map((), |row| row.get(0)).unwrap().map(Result::unwrap).collect()
        };
        let mut rows = 0;
        for table in texts("SELECT name FROM sqlite_schema WHERE type = 'table'") {
            let columns =
                format!("SELECT 'quote(\"' || name || '\")' FROM pragma_table_info('{table}')");
            let all = format!("SELECT {} FROM {table}", texts(&columns).join(" || ',' || "));
            let (before, after) = (texts(&all), column(store.view(), &all));
            // Only the schema's version may change.
            let lost = before.iter().find(|row| !after.contains(row) && !row.contains("'schema"));
            assert_eq!(lost, None, "{file}: {table}");
            rows += before.len();
        }
        assert!(rows > 5, "{file} is nearly empty");
        store
    }

    /// Checks the home against its recorded answers, then connects it to the relay.
    fn check(&self, relay: Directory) {
        let keys = IdentityFile::read(&self.json("identity.json")).unwrap();
        let (config, unknown) = Config::read(&self.json("config.json")).unwrap();
        assert!(unknown.is_empty());
        let mut bench =
            Bench::of_home(self.now(), keys, config, self.open("messaging.db", &LAYOUT));
        bench.admin(0);
        for line in self.text("answers.jsonl").lines() {
            let call: Value = serde_json::from_str(line).unwrap();
            let method = call["method"].as_str().unwrap();
            let result = bench.wait(0, CONN, method, call["params"].clone()).unwrap();
            contains(&result, &call["result"], method);
        }

        bench.directory = Some(relay);
        bench.relay.up = true;
        bench.advance(120_000);
        assert!(bench.engine(0).link.is_ready());
        let queued = bench.wait(0, CONN, "search", json!({"query": "while you were away"}));
        assert!(queued.unwrap().to_string().contains("While you were away."));
    }
}

fn column(view: View<'_>, sql: &str) -> Vec<String> {
    view.rows(sql, (), |row| row.get(0)).unwrap()
}

/// Checks that `new` has every value of `old`. Members may be added.
fn contains(new: &Value, old: &Value, path: &str) {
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
            new.iter().zip(old).for_each(|(new, old)| contains(new, old, path));
        }
        _ => assert_eq!(new, old, "{path}"),
    }
}

fn relay_config() -> messaging_relay_engine::Config {
    messaging_relay_engine::Config::new(origin(URL).unwrap())
}

#[test]
fn a_team_of_22670d1_opens_whole() {
    let old = Recording::of("22670d1/team");
    let store = old.open("relay.db", &TEAM_RELAY);
    let engine = RelayEngine::load(relay_config(), store.view(), old.now()).unwrap();
    old.check(Directory::over(store, engine, None, old.now()));
}

#[test]
fn a_directory_of_22670d1_opens_whole() {
    let old = Recording::of("22670d1/directory");
    let store = old.open("relay.db", &DIRECTORY_RELAY);
    let kid = old.json("service.jwk")["kid"].as_str().unwrap().to_owned();
    let config = DirectoryConfig {
        url: URL.to_owned(),
        issuer: "http://127.0.0.1:8090".to_owned(),
        resource: "https://messaging.example".to_owned(),
        org_domains: vec![ORG.to_owned()],
        epoch_key: old.key("epoch.jwk"),
        previous_epoch_key: None,
        service_keys: vec![ServiceKey { kid, key: old.key("service.jwk") }],
        deletion_feed: false,
    };
    let (engine, _) =
        RelayEngine::load_directory(relay_config(), config, &store, None, old.now()).unwrap();
    old.check(Directory::over(store, engine, Some(old.text("jwks.json")), old.now()));
}
