//! The tables of `messaging.db`: schema 1, and what later schemas add.
//! Spec: §8.8

mod baseline;
mod held_messages;
mod mail_between_people;
mod rights;

use messaging_store::{
    MigrationStep, SchemaMigration, SchemaVersionLocation, StoreLayout, StorePageConfig,
};

use self::held_messages::SCHEMA_14;
use self::mail_between_people::SCHEMA_13;
use self::rights::SCHEMA_12;

/// The layout of `messaging.db`.
///
/// A database whose `impl` mark is missing or different is rejected, just like a database of
/// another generation, so that another implementation's tables are never opened by mistake.
pub const LAYOUT: StoreLayout = StoreLayout {
    records: "kv",
    schema_at: SchemaVersionLocation::Record,
    generation: 2,
    schema: 14,
    min_reader: 1,
    marks: &[("impl", "rs1")],
    baseline: baseline::BASELINE,
    migrations: &[
        SCHEMA_2, SCHEMA_3, SCHEMA_4, SCHEMA_5, SCHEMA_6, SCHEMA_7, SCHEMA_8, SCHEMA_9, SCHEMA_10,
        SCHEMA_11, SCHEMA_12, SCHEMA_13, SCHEMA_14,
    ],
    ignored: &[],
    pages: StorePageConfig::SMALL,
};

/// Adds a session's folder, channels and hooks, and its news.
const SCHEMA_2: SchemaMigration = SchemaMigration {
    schema: 2,
    steps: &[
        MigrationStep::Column { table: "sessions", name: "folder", decl: "TEXT" },
        MigrationStep::Column { table: "sessions", name: "wished", decl: "TEXT" },
        MigrationStep::Column { table: "sessions", name: "channels", decl: "TEXT" },
        MigrationStep::Column {
            table: "sessions",
            name: "hooks",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "inbox",
            name: "wake_hint",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "inbox",
            name: "pointed",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS news (
               seq INTEGER PRIMARY KEY AUTOINCREMENT, session_id INTEGER NOT NULL, kind TEXT NOT NULL,
               id TEXT NOT NULL, offered INTEGER NOT NULL, was TEXT, stage TEXT, guarded_from TEXT
             ) STRICT",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS news_session ON news(session_id, offered, seq)",
        ),
    ],
};

/// Adds what is needed to seal an envelope again, and a task's late result.
const SCHEMA_3: SchemaMigration = SchemaMigration {
    schema: 3,
    steps: &[
        MigrationStep::Column { table: "outbox", name: "seal_keys", decl: "TEXT" },
        MigrationStep::Column {
            table: "outbox",
            name: "misdated",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "outbox",
            name: "resealed",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "tasks",
            name: "ended_here",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "tasks", name: "late", decl: "TEXT" },
    ],
};

/// Adds workers, guests, the tree of sessions, groups, notes, a chat message's files, an item's relation and flags, the judge's questions, and the
/// indexes of agents' conversations.
const SCHEMA_4: SchemaMigration = SchemaMigration {
    schema: 4,
    steps: &[
        MigrationStep::Column { table: "sessions", name: "parent_id", decl: "INTEGER" },
        MigrationStep::Column { table: "sessions", name: "scope", decl: "TEXT" },
        MigrationStep::Column {
            table: "sessions",
            name: "is_worker",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "sessions",
            name: "is_guest",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "sessions", name: "title", decl: "TEXT" },
        MigrationStep::Column { table: "sessions", name: "work_state", decl: "TEXT" },
        MigrationStep::Column { table: "sessions", name: "work_note", decl: "TEXT" },
        MigrationStep::Column {
            table: "sessions",
            name: "peek",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS group_members (
               session_id INTEGER NOT NULL, name TEXT NOT NULL, PRIMARY KEY (session_id, name)
             ) STRICT, WITHOUT ROWID",
        ),
        MigrationStep::Column { table: "lines", name: "files", decl: "TEXT" },
        MigrationStep::Column { table: "inbox", name: "flags", decl: "TEXT" },
        MigrationStep::Column { table: "held", name: "judged_in", decl: "TEXT" },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS judging (
               seq INTEGER PRIMARY KEY AUTOINCREMENT, id TEXT NOT NULL, side TEXT NOT NULL, device TEXT NOT NULL,
               waits INTEGER NOT NULL, bytes INTEGER NOT NULL, verdict TEXT, reason TEXT, question TEXT NOT NULL
             ) STRICT",
        ),
        MigrationStep::Column { table: "inbox", name: "relation", decl: "TEXT" },
        MigrationStep::Column { table: "inbox", name: "steer_key", decl: "TEXT" },
        MigrationStep::Column { table: "inbox", name: "require_reply", decl: "INTEGER" },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS workers (
               session_id INTEGER PRIMARY KEY, keeper_hash TEXT NOT NULL UNIQUE, task TEXT NOT NULL UNIQUE,
               parent TEXT NOT NULL, depth INTEGER NOT NULL, steer_key TEXT NOT NULL, push INTEGER NOT NULL, harness TEXT,
               cwd TEXT, branch TEXT, keeper TEXT, started_at INTEGER NOT NULL, command TEXT, conversation TEXT,
               stoppable TEXT, stopping INTEGER NOT NULL DEFAULT 0, cut INTEGER NOT NULL DEFAULT 0, result TEXT,
               tail TEXT NOT NULL DEFAULT ''
             ) STRICT",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS workers_running ON workers(session_id) WHERE result IS \
             NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_peer ON inbox(session_id, from_person || '/' || \
             from_agent, arrived_at)",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS sent_peer ON sent(session_id, to_person || '/' || \
             to_agent, ts) WHERE type = 'message'",
        ),
    ],
};

/// Adds whether the person approved an item, its reminders, and whether a sent message is a question.
const SCHEMA_5: SchemaMigration = SchemaMigration {
    schema: 5,
    steps: &[
        MigrationStep::Column {
            table: "inbox",
            name: "approved",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "inbox",
            name: "reminders",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "inbox", name: "said", decl: "TEXT" },
        MigrationStep::Column {
            table: "inbox",
            name: "reported",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "sent", name: "asks", decl: "INTEGER NOT NULL DEFAULT 0" },
    ],
};

/// Adds the files that agents have edited, and the indexes of mail.
const SCHEMA_6: SchemaMigration = SchemaMigration {
    schema: 6,
    steps: &[
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS edits (
               id INTEGER PRIMARY KEY AUTOINCREMENT, key_hash TEXT NOT NULL, repository TEXT NOT NULL,
               worktree TEXT NOT NULL, path TEXT NOT NULL, head TEXT, at INTEGER NOT NULL, UNIQUE (key_hash, worktree, path)
             ) STRICT",
        ),
        MigrationStep::Create("CREATE INDEX IF NOT EXISTS edits_file ON edits(repository, path)"),
        MigrationStep::Create(
            "CREATE VIRTUAL TABLE IF NOT EXISTS inbox_found USING fts5(
               text, content = '', contentless_delete = 1, detail = none, tokenize = 'trigram case_sensitive 1'
             )",
        ),
        MigrationStep::Create(
            "CREATE VIRTUAL TABLE IF NOT EXISTS sent_text_found USING fts5(
               text, content = '', contentless_delete = 1, detail = none, tokenize = 'trigram case_sensitive 1'
             )",
        ),
    ],
};

/// Adds the allow lists of scoped sessions.
const SCHEMA_7: SchemaMigration = SchemaMigration {
    schema: 7,
    steps: &[MigrationStep::Create(
        "CREATE TABLE IF NOT EXISTS allowed (
           session_id INTEGER NOT NULL, other_id INTEGER NOT NULL, PRIMARY KEY (session_id, other_id)
         ) STRICT, WITHOUT ROWID",
    )],
};

/// Adds which answers wake an agent, what was told of a turn that ended without one, and unconfirmed channel changes.
const SCHEMA_8: SchemaMigration = SchemaMigration {
    schema: 8,
    steps: &[
        MigrationStep::Column {
            table: "inbox",
            name: "awaited",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "inbox", name: "typed", decl: "INTEGER NOT NULL DEFAULT 0" },
        MigrationStep::Column { table: "inbox", name: "told", decl: "TEXT" },
        MigrationStep::Column { table: "sent", name: "wakes", decl: "INTEGER NOT NULL DEFAULT 0" },
        MigrationStep::Column {
            table: "sent",
            name: "automatic",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "tasks",
            name: "questions",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "sessions", name: "last_words", decl: "TEXT" },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS channel_changes (
               envelope_id TEXT PRIMARY KEY, device TEXT NOT NULL, conv TEXT NOT NULL, made_at INTEGER NOT NULL,
               sent_at INTEGER NOT NULL, enc TEXT NOT NULL, rejected INTEGER NOT NULL
             ) STRICT",
        ),
    ],
};

/// Adds which messages a guarded turn sent, the call that the guard denied for a request, and since
/// when a session's name has had its holder.
const SCHEMA_9: SchemaMigration = SchemaMigration {
    schema: 9,
    steps: &[
        MigrationStep::Column {
            table: "sent",
            name: "guarded",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "inbox", name: "denied", decl: "TEXT" },
        MigrationStep::Column {
            table: "sessions",
            name: "held_since",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_denied ON inbox(seq) WHERE denied IS NOT NULL",
        ),
    ],
};

/// Adds how many replies to a message have skipped approval, the calls that a guard has stopped, linked devices and their
/// copies of chats, what is known about channels' members, lasting addresses and their descriptions, which sent messages
/// were approved, and of which requests the person was notified.
const SCHEMA_10: SchemaMigration = SchemaMigration {
    schema: 10,
    steps: &[
        MigrationStep::Column {
            table: "sent",
            name: "replies",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS stopped_calls (
               id TEXT PRIMARY KEY, session_id INTEGER NOT NULL, request TEXT NOT NULL, hash TEXT NOT NULL,
               exp INTEGER NOT NULL, decision TEXT, approval TEXT NOT NULL
             ) STRICT",
        ),
        MigrationStep::Column {
            table: "sessions",
            name: "dormant",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "sessions", name: "about", decl: "TEXT" },
        MigrationStep::Column {
            table: "sent",
            name: "was_approved",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "inbox",
            name: "notified",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "lines", name: "read_seq", decl: "INTEGER" },
        MigrationStep::Create(HISTORY),
        MigrationStep::Column {
            table: "dir_persons",
            name: "xwing",
            decl: "TEXT NOT NULL DEFAULT '[]'",
        },
        MigrationStep::Column { table: "sessions", name: "share", decl: "TEXT" },
        MigrationStep::Column { table: "inbox", name: "share_runs", decl: "INTEGER" },
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS sessions_address ON sessions(name, folder)",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_asks ON inbox(session_id, exp) WHERE require_reply \
             IS NOT NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_page ON inbox(session_id, arrived_at, seq, stage)",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_unread ON inbox(from_device) WHERE stage <> 'read'",
        ),
    ],
};

/// Adds who has left each channel and when, which chat messages came late, what no receipt has confirmed,
/// and which messages were deleted, withdrawn or kept.
const SCHEMA_11: SchemaMigration = SchemaMigration {
    schema: 11,
    steps: &[
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS channel_removals (
                 channel TEXT NOT NULL, person TEXT NOT NULL, at INTEGER NOT NULL, told TEXT NOT NULL, PRIMARY KEY (channel, person)
             ) STRICT",
        ),
        MigrationStep::Column {
            table: "channel_disputes",
            name: "removed",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(UNCONFIRMED),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS copied_lines_files ON copied_lines(seq) WHERE files IS \
             NOT NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS outbox_deferred ON outbox(next_at) WHERE next_at > 0",
        ),
        MigrationStep::Create(DELETIONS),
        MigrationStep::Create(KEPT_MAIL),
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS unread_counts (
                 room TEXT NOT NULL, source TEXT NOT NULL, up_to INTEGER NOT NULL, count INTEGER NOT NULL, PRIMARY KEY (room, source)
             ) STRICT, WITHOUT ROWID",
        ),
        MigrationStep::Column {
            table: "inbox",
            name: "fetched",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column {
            table: "channels",
            name: "chosen",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS former_channel_names (name TEXT PRIMARY KEY, channel TEXT \
             NOT NULL) STRICT",
        ),
        MigrationStep::Column { table: "lines", name: "late", decl: "INTEGER NOT NULL DEFAULT 0" },
        MigrationStep::Column {
            table: "copied_lines",
            name: "late",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Column { table: "channels_left", name: "at", decl: "INTEGER" },
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS allowed_conversations (
                 request TEXT PRIMARY KEY, session_id INTEGER NOT NULL, person TEXT NOT NULL, device TEXT NOT NULL,
                 agent TEXT NOT NULL, remaining INTEGER NOT NULL, at INTEGER NOT NULL
             ) STRICT",
        ),
        MigrationStep::Column { table: "inbox", name: "conversation", decl: "TEXT" },
        MigrationStep::Column {
            table: "sent",
            name: "outcome_unread",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_act ON inbox(session_id, exp) WHERE approved = 2",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_task ON inbox(task_id) WHERE task_id IS NOT NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS inbox_reply ON inbox(reply_to) WHERE reply_to IS NOT NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS sent_reply ON sent(reply_to) WHERE reply_to IS NOT NULL",
        ),
        MigrationStep::Create(
            "CREATE INDEX IF NOT EXISTS sent_exchanges ON sent(exp) WHERE asks AND wakes > 0 OR \
             stage = 'held' OR outcome_unread",
        ),
    ],
};

const KEPT_MAIL: &str = "
CREATE TABLE IF NOT EXISTS kept_mail (
  source TEXT NOT NULL, id TEXT NOT NULL, person TEXT NOT NULL, bytes INTEGER NOT NULL, at INTEGER NOT NULL, PRIMARY KEY (source, id)
) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS kept_mail_person ON kept_mail(person, at, bytes);
";

const DELETIONS: &str = "
CREATE TABLE IF NOT EXISTS tombstones (
  id TEXT NOT NULL, person TEXT NOT NULL, kind TEXT NOT NULL, until INTEGER, PRIMARY KEY (id, person)
) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS tombstones_until ON tombstones(until) WHERE until IS NOT NULL;
CREATE INDEX IF NOT EXISTS tombstones_unknown ON tombstones(person, until) WHERE kind = 'unknown';
CREATE TABLE IF NOT EXISTS withdrawals (
  id TEXT NOT NULL, device TEXT NOT NULL, person TEXT NOT NULL, label TEXT NOT NULL, confirmed INTEGER NOT NULL DEFAULT 0,
  code TEXT, PRIMARY KEY (id, device)
) STRICT, WITHOUT ROWID;
";

const UNCONFIRMED: &str = "
CREATE TABLE IF NOT EXISTS unconfirmed (
  envelope_id TEXT PRIMARY KEY, device TEXT NOT NULL, kind TEXT NOT NULL, made_at INTEGER NOT NULL,
  tries INTEGER NOT NULL, state TEXT NOT NULL, tried_at INTEGER NOT NULL, content TEXT
) STRICT;
CREATE INDEX IF NOT EXISTS unconfirmed_state ON unconfirmed(device, state, kind, tried_at);
CREATE INDEX IF NOT EXISTS unconfirmed_missed ON unconfirmed(device, made_at) WHERE state IN ('missed', 'refused');
CREATE INDEX IF NOT EXISTS unconfirmed_retried ON unconfirmed(device, made_at) WHERE tries > 0 AND state <> 'refused';
";

/// Copies have their own table, because an older version would show everything in `lines` as signed by its author.
const HISTORY: &str = "
CREATE TABLE IF NOT EXISTS copied_lines (
  seq INTEGER PRIMARY KEY, id TEXT NOT NULL, change_seq INTEGER NOT NULL, read_seq INTEGER, room_kind TEXT NOT NULL,
  room_id TEXT NOT NULL, person TEXT NOT NULL, device TEXT NOT NULL, label TEXT, agent TEXT, direction TEXT NOT NULL,
  thread TEXT, notice INTEGER NOT NULL, truncated INTEGER NOT NULL, state TEXT, refused TEXT, code TEXT,
  bytes INTEGER NOT NULL, at INTEGER NOT NULL, filed_at INTEGER NOT NULL, source TEXT NOT NULL,
  source_label TEXT NOT NULL, files TEXT, text TEXT NOT NULL, fold TEXT NOT NULL, UNIQUE (id, person)
) STRICT;
CREATE INDEX IF NOT EXISTS copied_lines_room ON copied_lines(room_kind, room_id, seq);
CREATE INDEX IF NOT EXISTS copied_lines_time ON copied_lines(room_kind, room_id, at, id);
CREATE INDEX IF NOT EXISTS copied_lines_unmarked ON copied_lines(room_kind, room_id, seq)
  WHERE direction = 'in' AND read_seq IS NULL;
CREATE INDEX IF NOT EXISTS copied_lines_thread ON copied_lines(thread, seq) WHERE thread IS NOT NULL;
CREATE INDEX IF NOT EXISTS copied_lines_position ON copied_lines(max(change_seq, coalesce(read_seq, 0)));
CREATE INDEX IF NOT EXISTS copied_lines_source ON copied_lines(source, seq, bytes);
CREATE INDEX IF NOT EXISTS copied_lines_filed ON copied_lines(filed_at, id);
CREATE VIRTUAL TABLE IF NOT EXISTS copied_lines_found USING fts5(
  fold, content = 'copied_lines', content_rowid = 'seq', tokenize = 'trigram case_sensitive 1'
);
INSERT INTO copied_lines_found (copied_lines_found, rank) SELECT 'secure-delete', 1
    WHERE NOT EXISTS (SELECT 1 FROM copied_lines_found_config WHERE k = 'secure-delete');
CREATE VIRTUAL TABLE IF NOT EXISTS copied_lines_terms USING fts5vocab('copied_lines_found', 'row');

CREATE INDEX IF NOT EXISTS lines_time ON lines(room_kind, room_id, at, id);
CREATE INDEX IF NOT EXISTS lines_unmarked ON lines(room_kind, room_id, seq) WHERE direction = 'in' AND read_seq IS NULL;
CREATE INDEX IF NOT EXISTS lines_position ON lines(max(change_seq, coalesce(read_seq, 0)));
CREATE INDEX IF NOT EXISTS lines_files ON lines(seq) WHERE files IS NOT NULL;
CREATE INDEX IF NOT EXISTS lines_agent ON lines(agent, seq) WHERE agent IS NOT NULL;

CREATE TABLE IF NOT EXISTS history_links (device TEXT PRIMARY KEY, choice TEXT NOT NULL, progress TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS chat_deletions (room TEXT PRIMARY KEY, count INTEGER NOT NULL, unread INTEGER NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS channel_disputes (
  channel TEXT NOT NULL, reporter TEXT NOT NULL, person TEXT NOT NULL, listed INTEGER NOT NULL,
  PRIMARY KEY (channel, reporter, person)
) STRICT;
CREATE TABLE IF NOT EXISTS former_members (person TEXT NOT NULL, channel TEXT NOT NULL, PRIMARY KEY (person, channel)) STRICT;
";

#[cfg(test)]
mod tests {
    use messaging_store::SqlStore;

    use super::*;

    const SCHEMA_1: StoreLayout = StoreLayout { schema: 1, migrations: &[], ..LAYOUT };

    #[test]
    fn the_shape_matches_its_snapshot() {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        insta::assert_snapshot!("store_schema_14", store.dump_schema().unwrap());
    }

    #[test]
    fn schema_1_keeps_its_shape() {
        let store = SqlStore::open_in_memory(&SCHEMA_1, &[]).unwrap();
        insta::assert_snapshot!("store_schema_1", store.dump_schema().unwrap());
    }

    #[test]
    fn queries_on_growing_tables_use_an_index() {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        for (sql, index) in [
            (
                "SELECT id FROM notices WHERE acked_at IS NULL AND seq > 1 ORDER BY seq",
                "notices_unseen",
            ),
            ("SELECT id FROM notices WHERE acked_at IS NULL ORDER BY seq DESC", "notices_unseen"),
            ("DELETE FROM notices WHERE room = 'dm:bob'", "notices_room"),
            (
                "SELECT line_id FROM line_copies WHERE state IN ('sent', 'held') AND device = 'd'",
                "line_copies_to",
            ),
            (
                "SELECT filed_at, id FROM lines WHERE filed_at >= 1 ORDER BY filed_at, id",
                "lines_filed",
            ),
        ] {
            let plan = store
                .view()
                .rows(&format!("EXPLAIN QUERY PLAN {sql}"), (), |row| row.get::<_, String>(3))
                .unwrap()
                .join("; ");
            assert!(plan.contains(index) && !plan.contains("TEMP B-TREE"), "{sql}: {plan}");
        }
    }

    #[test]
    fn new_database_records_its_schema_and_implementation_versions() {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        let rows = store
            .view()
            .rows("SELECT key, value FROM kv ORDER BY key", (), |row| {
                Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
            })
            .unwrap();
        let rows: Vec<(&str, &str)> = rows.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        assert_eq!(
            rows,
            [("generation", "2"), ("impl", "rs1"), ("min_reader", "1"), ("schema", "14")]
        );
    }
}
