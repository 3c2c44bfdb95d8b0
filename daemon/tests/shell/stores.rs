//! Tests stores of other versions: an older store opens completely, and a newer one keeps the data
//! that this version does not know.
//! Spec: §8.8 "When stores grow"

use std::path::Path;

use messaging_daemon_engine::LAYOUT;
use messaging_store::{MigrationStep, SchemaMigration, SqlStore, StoreLayout};
use serde_json::json;

use super::fixture::{InProcessDaemonFixture, fresh_home, refusal};

/// The next version's layout, with an extra table, column and index.
const LATER: StoreLayout = StoreLayout {
    schema: LAYOUT.schema + 1,
    migrations: &[SchemaMigration {
        schema: LAYOUT.schema + 1,
        steps: &[
            MigrationStep::Create(
                "CREATE TABLE IF NOT EXISTS moods (id TEXT PRIMARY KEY, mood TEXT NOT NULL) STRICT",
            ),
            MigrationStep::Column { table: "sessions", name: "mood", decl: "TEXT DEFAULT 'calm'" },
            MigrationStep::Create("CREATE INDEX IF NOT EXISTS sessions_mood ON sessions(mood)"),
        ],
    }],
    ..LAYOUT
};

fn text(store: &SqlStore, sql: &str) -> Option<String> {
    store.view().row(sql, (), |row| row.get(0)).unwrap()
}

fn later(path: &Path) -> SqlStore {
    SqlStore::open(path, &LATER, &[]).unwrap()
}

#[test]
fn a_store_of_schema_1_opens_with_its_session_and_mail() {
    let (folder, home) = fresh_home();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    rig.stop();
    let path = home.join("messaging.db");
    for end in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(format!("{}{end}", path.display()));
    }
    let old =
        SqlStore::open(&path, &StoreLayout { schema: 1, migrations: &[], ..LAYOUT }, &[]).unwrap();
    let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    old.write(|tx| {
        tx.execute(
            "INSERT INTO sessions (id, key_hash, name, agent, tier, state, features, since)
             VALUES (1, 'h', 'api', 'codex', 'pull', 'idle', '[]', 1)",
            (),
        )?;
        tx.execute(
            "INSERT INTO inbox (id, from_device, from_person, from_label, from_agent, session_id, session_name, kind,
               message_id, context_id, preview, attachments, consent, wake, stage, bytes, ts, arrived_at, exp, message)
             VALUES (?1, ?2, 'bob', 'desk', 'web', 1, 'api', 'message', 'm', 'c', 'old mail', 0, 'trusted', 0,
               'delivered', 2, 1, 1, 1, '{}')",
            (id, "A".repeat(43)),
        )
    })
    .unwrap();
    drop(old);

    rig.launch();
    let key = "the-key-of-the-next-session";
    let mut admin = rig.admin();
    let register = json!({"key": key, "agent": "codex", "name": "api", "folder": "/shop"});
    assert_eq!(admin.call("session.register", &register).unwrap()["takenOver"], true);
    let news = admin.call("news.list", &json!({"key": key})).unwrap();
    assert_eq!(news["entries"][0]["item"]["preview"], "old mail");
}

#[test]
fn a_release_that_was_rolled_back_works_on_a_later_store_and_harms_nothing_in_it() {
    let (folder, home) = fresh_home();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    let register =
        json!({"key": "the-key-of-the-first-session", "agent": "codex", "name": "first"});
    rig.admin().call("session.register", &register).unwrap();
    rig.stop();

    // The next version upgrades the store, and writes data that only it knows.
    let store = later(&home.join("messaging.db"));
    let shape = store.dump_schema().unwrap();
    store
        .write(|tx| {
            tx.execute("UPDATE sessions SET mood = 'keen' WHERE name = 'first'", ())?;
            tx.execute("INSERT INTO moods VALUES ('m1', 'keen')", ())
        })
        .unwrap();
    store.checkpoint().unwrap();
    drop(store);

    // This version then runs on the store twice, and works normally.
    for name in ["second", "third"] {
        rig.launch();
        let key = format!("the-key-of-the-{name}-session");
        let register = json!({"key": key, "agent": "codex", "name": name});
        let mut admin = rig.admin();
        admin.call("session.register", &register).unwrap();
        admin.call("session.update", &json!({"key": key, "state": "busy"})).unwrap();
        assert!(admin.call("daemon.snapshot", &json!({})).is_ok());
        rig.stop();
    }

    let store = later(&home.join("messaging.db"));
    assert_eq!(store.dump_schema().unwrap(), shape);
    let schema = text(&store, "SELECT value FROM kv WHERE key = 'schema'");
    assert_eq!(schema, Some(LATER.schema.to_string()));
    assert_eq!(text(&store, "SELECT mood FROM moods").as_deref(), Some("keen"));
    assert_eq!(
        text(&store, "SELECT mood FROM sessions WHERE name = 'first'").as_deref(),
        Some("keen")
    );
    assert_eq!(
        text(&store, "SELECT mood FROM sessions WHERE name = 'third'").as_deref(),
        Some("calm")
    );
}

#[test]
fn a_store_that_only_a_later_release_reads_is_refused_and_unchanged() {
    let (folder, home) = fresh_home();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    rig.stop();
    let path = home.join("messaging.db");
    let store = later(&path);
    let raise = "UPDATE kv SET value = ?1 WHERE key = 'min_reader'";
    store.write(|tx| tx.execute(raise, (LATER.schema.to_string(),))).unwrap();
    store.checkpoint().unwrap();
    drop(store);
    let before = std::fs::read(&path).unwrap();
    let error = refusal(&home);
    assert_eq!(error.exit_status(), 65);
    assert_eq!(std::fs::read(&path).unwrap(), before);
}
