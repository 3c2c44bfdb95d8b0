//! Schema 12: approvals, and what waits because a right has ended.
//! Spec: §8.8

use messaging_store::{MigrationStep, SchemaMigration};

pub(super) const SCHEMA_12: SchemaMigration = SchemaMigration {
    schema: 12,
    steps: &[
        MigrationStep::Column { table: "sessions", name: "harness_conversation", decl: "TEXT" },
        MigrationStep::Column { table: "inbox", name: "withheld", decl: "TEXT" },
        MigrationStep::Create(TABLES),
        MigrationStep::Create(OLDER_APPROVALS),
    ],
};

const TABLES: &str = "
CREATE INDEX IF NOT EXISTS inbox_withheld ON inbox(session_name) WHERE withheld IS NOT NULL;
CREATE INDEX IF NOT EXISTS inbox_approval ON inbox(conversation) WHERE conversation IS NOT NULL;
CREATE TABLE IF NOT EXISTS request_approvals (
  request TEXT PRIMARY KEY, address TEXT NOT NULL, conversation TEXT,
  person TEXT NOT NULL, device TEXT NOT NULL, agent TEXT NOT NULL,
  at INTEGER NOT NULL, until INTEGER, follow_ups INTEGER NOT NULL, quiet_replies INTEGER NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS guarded_senders (
  conversation TEXT NOT NULL, sender TEXT NOT NULL, attended INTEGER NOT NULL DEFAULT 0,
  ran_unattended INTEGER NOT NULL DEFAULT 0, denied INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (conversation, sender)
) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS held_sends (
  id TEXT PRIMARY KEY, session_id INTEGER NOT NULL, agent TEXT NOT NULL, answers TEXT,
  at INTEGER NOT NULL, summary TEXT NOT NULL, call TEXT NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS backlogs (device TEXT PRIMARY KEY, after INTEGER NOT NULL) STRICT;
";

/// Gives each older approval to the window that has its request. No later window gets it, even if that one is closed.
const OLDER_APPROVALS: &str = "
INSERT OR IGNORE INTO request_approvals
  SELECT inbox.id, session_name,
    iif(kept_at IS NOT NULL AND stage = 'delivered', '=', '?' || key_hash),
    from_person, from_device, from_agent, coalesce(older.at, arrived_at),
    coalesce(older.at + 3600000, iif(conversation IS NULL, NULL, 0)), coalesce(remaining, 0),
    coalesce(remaining, iif(conversation IS NULL, 5, 0))
  FROM kv CROSS JOIN inbox JOIN sessions ON sessions.id = inbox.session_id
    LEFT JOIN allowed_conversations AS older ON older.request = inbox.id
  WHERE kv.key = 'schema' AND CAST(kv.value AS INTEGER) < 12 AND approved
    AND (older.request IS NOT NULL OR coalesce(conversation, inbox.id) = inbox.id);
";
