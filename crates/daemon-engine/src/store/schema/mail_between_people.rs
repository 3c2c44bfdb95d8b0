//! Schema 13: mail to each of a person's devices, and mail that waits for people who are away.
//! Spec: §8.8

use messaging_store::{MigrationStep, SchemaMigration};

pub(super) const SCHEMA_13: SchemaMigration = SchemaMigration {
    schema: 13,
    steps: &[
        MigrationStep::Column { table: "sent", name: "first_copy", decl: "TEXT" },
        MigrationStep::Column {
            table: "inbox",
            name: "shown_to_person",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(TABLES),
    ],
};

const TABLES: &str = "
CREATE INDEX IF NOT EXISTS sent_copies ON sent(first_copy) WHERE first_copy IS NOT NULL;
CREATE TABLE IF NOT EXISTS renewals (id TEXT PRIMARY KEY, due INTEGER, until INTEGER, payload TEXT) STRICT;
CREATE INDEX IF NOT EXISTS renewals_due ON renewals(due) WHERE due IS NOT NULL;
CREATE TABLE IF NOT EXISTS arrived_mail (
  id TEXT NOT NULL, person TEXT NOT NULL, refusal TEXT, until INTEGER NOT NULL, PRIMARY KEY (id, person)
) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS arrived_mail_until ON arrived_mail(until);
CREATE TABLE IF NOT EXISTS conversation_purposes (
  conversation TEXT PRIMARY KEY, serves_colleague INTEGER NOT NULL, is_in_that_turn INTEGER NOT NULL,
  has_colleagues_text INTEGER NOT NULL, is_own_worker INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
INSERT OR IGNORE INTO conversation_purposes SELECT conversation, 0, 0, 1, 0 FROM guarded_senders
  WHERE (SELECT CAST(value AS INTEGER) FROM kv WHERE key = 'schema') < 13;
";
