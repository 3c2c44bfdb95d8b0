//! What survives a restart. Tokens are stored as hashes, and no body is stored.

use std::collections::BTreeMap;
use std::path::Path;

use messaging_core::time::Ms;
use messaging_runtime::clock::wall;
use messaging_store::types::ToSql;
use messaging_store::{Layout, OpenError, Pages, SchemaAt, Store, StoreError, Tx, params};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::protocol::{WEEK_S, timestamp};

type Stored<T> = Result<T, StoreError>;

const LAYOUT: Layout = Layout {
    records: "meta",
    schema_at: SchemaAt::UserVersion,
    generation: 1,
    schema: 1,
    min_reader: 1,
    marks: &[("kind", "scp")],
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE endpoints(id TEXT PRIMARY KEY, doc TEXT NOT NULL);
        CREATE TABLE grants(id TEXT PRIMARY KEY, doc TEXT NOT NULL);
        CREATE TABLE groups(id TEXT PRIMARY KEY, doc TEXT NOT NULL);
        CREATE TABLE deliveries(seq INTEGER PRIMARY KEY AUTOINCREMENT, endpoint TEXT NOT NULL, envelope TEXT NOT NULL, id TEXT NOT NULL,
            thread TEXT NOT NULL, acked INTEGER NOT NULL, expires INTEGER NOT NULL, doc TEXT NOT NULL, UNIQUE(endpoint, envelope));
        CREATE INDEX deliveries_unread ON deliveries(endpoint, acked, seq);
        CREATE INDEX deliveries_id ON deliveries(id);
        CREATE INDEX deliveries_thread ON deliveries(thread);
        CREATE TABLE sent(envelope TEXT PRIMARY KEY, endpoint TEXT NOT NULL, id TEXT NOT NULL, thread TEXT NOT NULL,
            expires INTEGER NOT NULL, doc TEXT NOT NULL) WITHOUT ROWID;
        CREATE INDEX sent_id ON sent(id);
        CREATE INDEX sent_thread ON sent(thread);
        CREATE TABLE audit(id INTEGER PRIMARY KEY, at INTEGER NOT NULL, doc TEXT NOT NULL);",
    growth: &[],
    ignored: &[],
    pages: Pages::SMALL,
};

/// An agent that has claimed a handle, or the person. Each is a session of the daemon.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Endpoint {
    pub(crate) id: String,
    /// The key of its session.
    pub(crate) key: String,
    pub(crate) handle: String,
    /// Empty for the person.
    pub(crate) harness: String,
    pub(crate) model: Option<String>,
    pub(crate) cwd: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) session: Option<String>,
    pub(crate) harness_session: Option<String>,
    pub(crate) process: Option<String>,
    /// The process for which the server holds a seat.
    pub(crate) seat: Option<messaging_runtime::family::Process>,
    pub(crate) parent: Option<String>,
    pub(crate) scope: Option<messaging_ipc::shapes::WorkerScope>,
    /// The hash of its resume token.
    pub(crate) token: Option<String>,
    /// The hash of the grant that it spent.
    pub(crate) grant: Option<String>,
    /// The keeper's secret, if it is a worker.
    pub(crate) keeper: Option<String>,
    /// A worker that has ended, or an endpoint whose name went to another.
    pub(crate) is_gone: bool,
    /// Whether the daemon is to have its session registered.
    pub(crate) is_present: bool,
    pub(crate) last_seen: Ms,
    pub(crate) hook_at: Option<Ms>,
    pub(crate) budgets: Budgets,
}

/// What hooks have shown since the session or the prompt began.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Budgets {
    pub(crate) stops: u64,
    pub(crate) directives: u64,
    pub(crate) pushes: u64,
    pub(crate) prompts: u64,
    pub(crate) is_briefed: bool,
    pub(crate) is_introduced: bool,
}

/// A token that places a new endpoint.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Grant {
    /// The token's hash.
    pub(crate) id: String,
    pub(crate) issuer: String,
    pub(crate) under: String,
    pub(crate) name: Option<String>,
    pub(crate) title: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) scope: Option<messaging_ipc::shapes::WorkerScope>,
    pub(crate) groups: Vec<String>,
    pub(crate) expires: Ms,
    pub(crate) bind_process: Option<String>,
    /// Set for a spawn.
    pub(crate) steer_key: Option<String>,
    pub(crate) no_push: bool,
    pub(crate) peek: bool,
    pub(crate) spender: Option<String>,
    /// The worker's task.
    pub(crate) task: Option<String>,
    pub(crate) is_over: bool,
}

/// A message in an endpoint's inbox. The daemon has its text.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Delivery {
    pub(crate) seq: i64,
    pub(crate) endpoint: String,
    /// The daemon's id of the mail, or of the task that a hand-back ends.
    pub(crate) envelope: String,
    /// SCP's envelope without `seq` and the body's text.
    pub(crate) head: Value,
    /// The server's own words: a notice, or the first line of a hand-back.
    pub(crate) notice: Option<String>,
    pub(crate) is_handback: bool,
    /// The task that the first reply completes.
    pub(crate) task: Option<String>,
    pub(crate) expires: Ms,
    pub(crate) injected_at: Option<Ms>,
    pub(crate) is_acked: bool,
    pub(crate) is_answered: bool,
    pub(crate) is_nudged: bool,
    pub(crate) is_restated: bool,
}

/// One recipient's copy of a message that an endpoint sent.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Sent {
    pub(crate) envelope: String,
    pub(crate) endpoint: String,
    pub(crate) id: String,
    pub(crate) thread: String,
    /// The recipient, as SCP writes it.
    pub(crate) address: String,
    pub(crate) hop: u64,
    /// A hash of what a repeat under the same `client_id` has to agree with.
    pub(crate) digest: String,
    pub(crate) expires: Ms,
    /// Whether another device may still refuse it.
    pub(crate) is_pending: bool,
}

pub(crate) struct Db(Store);

impl Db {
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        Store::open(path, &LAYOUT, &[]).map(Self)
    }

    pub(crate) fn write<T>(&self, act: impl FnOnce(&mut Tx<'_>) -> Stored<T>) -> Stored<T> {
        self.0.write(act)
    }

    /// Reads the documents that a query selects.
    pub(crate) fn docs<T: DeserializeOwned>(
        &self,
        sql: &str,
        params: &[&dyn ToSql],
    ) -> Stored<Vec<T>> {
        let texts: Vec<String> = self.0.view().rows(sql, params, |row| row.get(0))?;
        texts
            .iter()
            .map(|text| serde_json::from_str(text).map_err(|_| StoreError::Corrupt))
            .collect()
    }

    pub(crate) fn deliveries(&self, filter: &str, params: &[&dyn ToSql]) -> Stored<Vec<Delivery>> {
        self.docs(
            &format!("SELECT json_set(doc, '$.seq', seq) FROM deliveries WHERE {filter}"),
            params,
        )
    }

    pub(crate) fn unread(&self, endpoint: &str) -> Stored<Vec<Delivery>> {
        self.deliveries(
            "endpoint = ?1 AND acked = 0 AND expires > ?2 ORDER BY seq",
            params![endpoint, wall().as_i64()],
        )
    }

    pub(crate) fn delivery(
        &self,
        endpoint: &str,
        column: &str,
        value: &dyn ToSql,
    ) -> Stored<Option<Delivery>> {
        Ok(self.deliveries(&format!("endpoint = ?1 AND {column} = ?2"), &[&endpoint, value])?.pop())
    }

    pub(crate) fn sent(&self, endpoint: &str, column: &str, value: &str) -> Stored<Vec<Sent>> {
        self.docs(
            &format!("SELECT doc FROM sent WHERE endpoint = ?1 AND {column} = ?2"),
            params![endpoint, value],
        )
    }

    pub(crate) fn thread_length(&self, thread: &str) -> Stored<i64> {
        let sql = "SELECT count(*) FROM (SELECT id FROM sent WHERE thread = ?1 UNION SELECT id FROM deliveries WHERE thread = ?1)";
        Ok(self.0.view().row(sql, [thread], |row| row.get(0))?.unwrap_or(0))
    }

    pub(crate) fn sweep(&self) -> Stored<()> {
        self.write(|tx| {
            for (table, column, seconds) in [
                ("deliveries", "expires", WEEK_S),
                ("sent", "expires", WEEK_S),
                ("audit", "at", 30 * 86_400),
                ("grants", "doc ->> 'is_over' AND doc ->> 'expires'", WEEK_S),
            ] {
                tx.execute(
                    &format!("DELETE FROM {table} WHERE {column} < ?1"),
                    [wall().minus(seconds * 1_000).as_i64()],
                )?;
            }
            Ok(())
        })
    }
}

/// Writes a row of `endpoints`, `grants` or `groups`.
pub(crate) fn put(tx: &mut Tx<'_>, table: &str, id: &str, doc: &impl Serialize) -> Stored<()> {
    tx.execute(
        &format!("INSERT OR REPLACE INTO {table} VALUES (?1, ?2)"),
        [id, &json!(doc).to_string()],
    )
    .map(drop)
}

/// Adds a delivery, unless the endpoint has its envelope. Returns its `seq`, and whether it is new.
pub(crate) fn deliver(tx: &mut Tx<'_>, one: &Delivery) -> Stored<(i64, bool)> {
    let key = [&one.endpoint, &one.envelope];
    if let Some(seq) =
        tx.row("SELECT seq FROM deliveries WHERE endpoint = ?1 AND envelope = ?2", key, |row| {
            row.get(0)
        })?
    {
        return Ok((seq, false));
    }
    tx.execute(
        "INSERT INTO deliveries(endpoint, envelope, id, thread, acked, expires, doc) VALUES (?1, ?2, ?3, ?4, 0, ?5, ?6)",
        params![one.endpoint, one.envelope, one.head["id"].as_str(), one.head["thread"].as_str(), one.expires.as_i64(), json!(one).to_string()],
    )?;
    Ok((tx.last_insert_rowid(), true))
}

/// Sets one member of a delivery, unless it is set. Returns whether it was not.
pub(crate) fn mark(
    tx: &mut Tx<'_>,
    endpoint: &str,
    seq: i64,
    member: &str,
    value: &Value,
) -> Stored<bool> {
    let sql = "UPDATE deliveries SET doc = json_set(doc, ?3, json(?4)), acked = acked OR ?3 = '$.is_acked'
        WHERE endpoint = ?1 AND seq = ?2 AND NOT coalesce(doc ->> ?3, 0)";
    Ok(tx.execute(sql, params![endpoint, seq, format!("$.{member}"), value.to_string()])? > 0)
}

pub(crate) fn put_sent(tx: &mut Tx<'_>, one: &Sent) -> Stored<()> {
    let row = params![
        one.envelope,
        one.endpoint,
        one.id,
        one.thread,
        one.expires.as_i64(),
        json!(one).to_string()
    ];
    tx.execute("INSERT OR REPLACE INTO sent VALUES (?1, ?2, ?3, ?4, ?5, ?6)", row).map(drop)
}

pub(crate) fn audit(
    tx: &mut Tx<'_>,
    event: &str,
    endpoint: &str,
    about: Option<&str>,
    detail: &Value,
) -> Stored<()> {
    let doc = json!({"at": timestamp(wall()), "event": event, "endpoint": endpoint, "ref": about, "detail": detail});
    tx.execute(
        "INSERT INTO audit(at, doc) VALUES (?1, ?2)",
        params![wall().as_i64(), doc.to_string()],
    )
    .map(drop)
}

#[cfg(test)]
mod released;
