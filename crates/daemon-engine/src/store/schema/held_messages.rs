//! Schema 14: every message from an agent to a colleague is held, and the guard of tool calls is gone.
//! Spec: §8.8

use messaging_store::{MigrationStep, SchemaMigration};

pub(super) const SCHEMA_14: SchemaMigration = SchemaMigration {
    schema: 14,
    steps: &[
        MigrationStep::Column { table: "held_sends", name: "outcome", decl: "TEXT" },
        MigrationStep::Column { table: "sent", name: "conversation", decl: "TEXT" },
        MigrationStep::Column {
            table: "inbox",
            name: "interrupted",
            decl: "INTEGER NOT NULL DEFAULT 0",
        },
        MigrationStep::Create(MAIL_WITH_FILES),
        MigrationStep::Create(SHORT_IDS),
        MigrationStep::Create(ORDER_AND_SHORT_WORDS),
        MigrationStep::Create(FROM_SCHEMA_13),
    ],
};

/// The indexes that `people::kept_files` reads.
const MAIL_WITH_FILES: &str = "
CREATE INDEX IF NOT EXISTS inbox_files ON inbox(id) WHERE instr(message, 'messaging-file:');
CREATE INDEX IF NOT EXISTS tasks_files ON tasks(id)
  WHERE role = 'requester' AND (instr(artifacts, 'messaging-file:') OR instr(status, 'messaging-file:'));
";

/// The indexes that find a message by the end of its id.
const SHORT_IDS: &str = "
CREATE INDEX IF NOT EXISTS inbox_short_id ON inbox(substr(id, -4));
CREATE INDEX IF NOT EXISTS sent_short_id ON sent(substr(id, -4));
CREATE INDEX IF NOT EXISTS tasks_short_id ON tasks(substr(id, -4));
CREATE INDEX IF NOT EXISTS lines_short_id ON lines(substr(id, -4));
CREATE INDEX IF NOT EXISTS copied_lines_short_id ON copied_lines(substr(id, -4));
";

/// Lists a mailbox in the order of writing, and finds the trigrams that start with a word of one or two letters.
const ORDER_AND_SHORT_WORDS: &str = "
CREATE INDEX IF NOT EXISTS inbox_written ON inbox(session_id, ts);
CREATE VIRTUAL TABLE IF NOT EXISTS inbox_terms USING fts5vocab('inbox_found', 'row');
CREATE VIRTUAL TABLE IF NOT EXISTS sent_text_terms USING fts5vocab('sent_text_found', 'row');
";

/// Converts the held calls, confirms the known devices, empties the guard's tables and columns, and sets the mark for
/// `process::upgrade`. The statements run at every later upgrade too, so the mark limits those that would do harm then.
const FROM_SCHEMA_13: &str = "
INSERT OR IGNORE INTO kv SELECT 'guard.removed', '1' FROM kv
  WHERE key = 'schema' AND CAST(value AS INTEGER) < 14 AND EXISTS (SELECT 1 FROM kv WHERE key = 'identity.machine');
UPDATE held_sends SET call = json_remove(call, '$.send.guarded'), summary = json_set(summary,
    '$.cause', iif(summary ->> 'cause' = 'after_denial', 'after_denial', 'unseen'),
    '$.to', summary ->> 'recipient', '$.new_task', iif(summary ->> 'is_task', id, NULL),
    '$.asks', json('false'), '$.is_headless', json('false'))
  WHERE summary ->> 'to' IS NULL;
UPDATE kv SET value = json_set(value, '$.model', 'window')
  WHERE key GLOB 'session.origin.*' AND value ->> 'process' IS NOT NULL AND value ->> 'model' IS NULL
    AND EXISTS (SELECT 1 FROM kv WHERE key = 'guard.removed');
INSERT OR IGNORE INTO kv SELECT 'device.confirmed.' || coalesce(entry ->> '$.member.machine', entry ->> '$.founder.machine'), 'known'
  FROM roster WHERE entry ->> 'op' IN ('genesis', 'member.add', 'invite.redeem')
    AND EXISTS (SELECT 1 FROM kv WHERE key = 'guard.removed');
UPDATE sent SET wakes = 0, guarded = 0 WHERE guarded;
UPDATE inbox SET awaited = 0 WHERE awaited = 2;
UPDATE inbox SET denied = NULL WHERE denied IS NOT NULL;
DELETE FROM stopped_calls;
DELETE FROM guarded_senders;
DELETE FROM kv WHERE key GLOB 'guard.exposure.*';
DELETE FROM notices WHERE id GLOB 'a_exposure_*';
";
