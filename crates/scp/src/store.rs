//! The database: what survives a restart. Tokens are stored as hashes, and no body is stored.

mod records;
#[cfg(test)]
mod released;

use std::path::Path;

use messaging_core::ids::{GroupName, Ulid};
use messaging_core::time::Ms;
use messaging_runtime::clock::wall;
use messaging_store::types::ToSql;
use messaging_store::{
    SchemaVersionLocation, SqlStore, StoreError, StoreLayout, StoreOpenError, StorePageConfig,
    StoreTx, params,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::audit::ScpAuditEntry;
use crate::limits::{MONTH_S, WEEK_S};

pub(crate) use records::{
    HUMAN, SYSTEM, ScpDelivery, ScpEndpointGrant, ScpGroupRecord, ScpHookCounters, ScpParticipant,
    ScpSentCopy, ScpThreadPosition,
};

type ScpStoreResult<T> = Result<T, StoreError>;

/// The most rows of the audit log, so that refused calls cannot fill the disk.
const AUDIT_ROWS: i64 = 200_000;

const LAYOUT: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::UserVersion,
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
    migrations: &[],
    ignored: &[],
    pages: StorePageConfig::SMALL,
};

pub(crate) struct ScpDatabase(SqlStore);

impl ScpDatabase {
    pub(crate) fn open(path: &Path) -> Result<Self, StoreOpenError> {
        SqlStore::open(path, &LAYOUT, &[]).map(Self)
    }

    pub(crate) fn write<T>(
        &self,
        act: impl FnOnce(&mut StoreTx<'_>) -> ScpStoreResult<T>,
    ) -> ScpStoreResult<T> {
        self.0.write(act)
    }

    /// Reads the documents that a query selects.
    fn query_documents<T: DeserializeOwned>(
        &self,
        sql: &str,
        params: &[&dyn ToSql],
    ) -> ScpStoreResult<Vec<T>> {
        let texts: Vec<String> = self.0.view().rows(sql, params, |row| row.get(0))?;
        texts
            .iter()
            .map(|text| serde_json::from_str(text).map_err(|_| StoreError::Corrupt))
            .collect()
    }

    pub(crate) fn endpoints(&self) -> ScpStoreResult<Vec<ScpParticipant>> {
        self.query_documents("SELECT doc FROM endpoints", &[])
    }

    pub(crate) fn groups(&self) -> ScpStoreResult<Vec<ScpGroupRecord>> {
        self.query_documents("SELECT doc FROM groups ORDER BY id", &[])
    }

    pub(crate) fn grant(&self, id: &str) -> ScpStoreResult<Option<ScpEndpointGrant>> {
        Ok(self.query_documents("SELECT doc FROM grants WHERE id = ?1", &[&id])?.pop())
    }

    /// Returns the grants that are not over, the oldest first.
    pub(crate) fn open_grants(&self) -> ScpStoreResult<Vec<ScpEndpointGrant>> {
        self.query_documents(
            "SELECT doc FROM grants WHERE NOT doc ->> 'is_over' ORDER BY rowid",
            &[],
        )
    }

    /// Returns an endpoint's spawns, also those that have ended.
    pub(crate) fn spawns_of(&self, issuer: &str) -> ScpStoreResult<Vec<ScpEndpointGrant>> {
        let sql = "SELECT doc FROM grants WHERE doc ->> 'issuer' = ?1 AND doc ->> 'steer_key' IS \
                   NOT NULL";
        self.query_documents(sql, &[&issuer])
    }

    fn deliveries(&self, filter: &str, params: &[&dyn ToSql]) -> ScpStoreResult<Vec<ScpDelivery>> {
        self.query_documents(
            &format!("SELECT json_set(doc, '$.seq', seq) FROM deliveries WHERE {filter}"),
            params,
        )
    }

    fn latest_matching_delivery(
        &self,
        filter: &str,
        params: &[&dyn ToSql],
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        Ok(self.deliveries(&format!("{filter} ORDER BY seq DESC LIMIT 1"), params)?.pop())
    }

    pub(crate) fn unread_deliveries(&self, endpoint: &str) -> ScpStoreResult<Vec<ScpDelivery>> {
        self.deliveries(
            "endpoint = ?1 AND acked = 0 AND expires > ?2 ORDER BY seq",
            params![endpoint, wall().as_i64()],
        )
    }

    pub(crate) fn delivery_by_seq(
        &self,
        endpoint: &str,
        seq: i64,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        self.latest_matching_delivery("endpoint = ?1 AND seq = ?2", params![endpoint, seq])
    }

    pub(crate) fn delivery_by_id(
        &self,
        endpoint: &str,
        id: &str,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        // The `+` keeps SQLite from scanning the endpoint's whole inbox.
        self.latest_matching_delivery("+endpoint = ?1 AND id = ?2", params![endpoint, id])
    }

    pub(crate) fn delivery_by_envelope(
        &self,
        endpoint: &str,
        envelope: &Ulid,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        self.latest_matching_delivery(
            "endpoint = ?1 AND envelope = ?2",
            params![endpoint, envelope.as_str()],
        )
    }

    /// Returns up to five deliveries whose id ends with `suffix`, which has only letters and digits.
    pub(crate) fn deliveries_by_id_suffix(
        &self,
        endpoint: &str,
        suffix: &str,
    ) -> ScpStoreResult<Vec<ScpDelivery>> {
        self.deliveries("endpoint = ?1 AND id LIKE '%' || ?2 LIMIT 5", params![endpoint, suffix])
    }

    pub(crate) fn newest_delivery(&self, endpoint: &str) -> ScpStoreResult<Option<ScpDelivery>> {
        self.latest_matching_delivery(
            "endpoint = ?1 AND expires > ?2",
            params![endpoint, wall().as_i64()],
        )
    }

    pub(crate) fn newest_delivery_from(
        &self,
        endpoint: &str,
        sender: &str,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        self.latest_matching_delivery(
            "endpoint = ?1 AND doc ->> '$.head.from.endpoint' = ?2",
            params![endpoint, sender],
        )
    }

    /// Returns the delivery of a sent copy, if its recipient is an endpoint.
    pub(crate) fn delivery_of_copy(
        &self,
        sent: &ScpSentCopy,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        self.latest_matching_delivery(
            "id = ?1 AND envelope = ?2",
            params![sent.id, sent.envelope.as_str()],
        )
    }

    /// Returns the replies and notices that answer a sent message.
    pub(crate) fn replies_to(&self, sent: &ScpSentCopy) -> ScpStoreResult<Vec<ScpDelivery>> {
        let filter = "endpoint = ?1 AND thread = ?2 AND doc ->> '$.head.reply_to' = ?3 AND \
                      expires > ?4 ORDER BY seq";
        self.deliveries(filter, params![sent.endpoint, sent.thread, sent.id, wall().as_i64()])
    }

    /// Returns the requests and the parent's messages, which can keep an agent from stopping.
    pub(crate) fn stop_candidates(&self, endpoint: &str) -> ScpStoreResult<Vec<ScpDelivery>> {
        let filter = "endpoint = ?1 AND expires > ?2
            AND (doc ->> '$.head.kind' = 'request' OR doc ->> '$.head.relation' = 'parent') ORDER BY seq";
        self.deliveries(filter, params![endpoint, wall().as_i64()])
    }

    /// Finds any endpoint's message in a thread of which `member` is a member.
    pub(crate) fn find_in_member_threads(
        &self,
        member: &str,
        id: &str,
    ) -> ScpStoreResult<Option<ScpDelivery>> {
        let filter = "id = ?2 AND (thread IN (SELECT thread FROM deliveries WHERE endpoint = ?1)
            OR thread IN (SELECT thread FROM sent WHERE endpoint = ?1))";
        self.latest_matching_delivery(filter, params![member, id])
    }

    /// Returns up to five messages whose id ends with `suffix`, in the threads of which `member` is a member.
    pub(crate) fn thread_messages_by_suffix(
        &self,
        member: &str,
        suffix: &str,
    ) -> ScpStoreResult<Vec<ScpThreadPosition>> {
        let sql = "WITH own AS (SELECT thread FROM deliveries WHERE endpoint = ?1 UNION SELECT thread FROM sent WHERE endpoint = ?1)
            SELECT json_object('id', id, 'thread', thread, 'hop', max(hop)) FROM (
                SELECT id, thread, doc ->> 'hop' AS hop FROM sent WHERE thread IN own
                UNION ALL SELECT id, thread, doc ->> '$.head.hop' FROM deliveries WHERE thread IN own
            ) WHERE substr(id, -length(?2)) = ?2 GROUP BY id LIMIT 5";
        self.query_documents(sql, params![member, suffix])
    }

    pub(crate) fn is_in_thread(&self, id: &str, thread: &str) -> ScpStoreResult<bool> {
        let sql = "SELECT 1 FROM sent WHERE id = ?1 AND thread = ?2 UNION ALL SELECT 1 FROM \
                   deliveries WHERE id = ?1 AND thread = ?2 LIMIT 1";
        Ok(self.0.view().row(sql, [id, thread], |_| Ok(()))?.is_some())
    }

    fn query_sent_copies(
        &self,
        filter: &str,
        params: &[&dyn ToSql],
    ) -> ScpStoreResult<Vec<ScpSentCopy>> {
        self.query_documents(&format!("SELECT doc FROM sent WHERE {filter}"), params)
    }

    /// Returns each recipient's copy of a message.
    pub(crate) fn sent_copies(&self, endpoint: &str, id: &str) -> ScpStoreResult<Vec<ScpSentCopy>> {
        self.query_sent_copies("endpoint = ?1 AND id = ?2", params![endpoint, id])
    }

    pub(crate) fn sent_copy(
        &self,
        endpoint: &str,
        envelope: &Ulid,
    ) -> ScpStoreResult<Option<ScpSentCopy>> {
        Ok(self
            .query_sent_copies(
                "endpoint = ?1 AND envelope = ?2",
                params![endpoint, envelope.as_str()],
            )?
            .pop())
    }

    pub(crate) fn sent_in_thread(
        &self,
        endpoint: &str,
        thread: &str,
    ) -> ScpStoreResult<Vec<ScpSentCopy>> {
        self.query_sent_copies("endpoint = ?1 AND thread = ?2", params![endpoint, thread])
    }

    pub(crate) fn pending_copies(&self, endpoint: &str) -> ScpStoreResult<Vec<ScpSentCopy>> {
        self.query_sent_copies("endpoint = ?1 AND doc ->> 'is_pending'", params![endpoint])
    }

    pub(crate) fn thread_length(&self, thread: &str) -> ScpStoreResult<u64> {
        let sql = "SELECT count(*) FROM (SELECT id FROM sent WHERE thread = ?1 UNION SELECT id \
                   FROM deliveries WHERE thread = ?1)";
        let count: Option<i64> = self.0.view().row(sql, [thread], |row| row.get(0))?;
        Ok(count.map_or(0, i64::unsigned_abs))
    }

    /// Returns up to 1,000 rows of the audit log that follow `cursor`, forwards or backwards.
    pub(crate) fn audit_page(
        &self,
        cursor: i64,
        is_forward: bool,
    ) -> ScpStoreResult<Vec<ScpAuditEntry>> {
        let range_clause =
            if is_forward { "id > ?1 ORDER BY id" } else { "id < ?1 ORDER BY id DESC" };
        self.query_documents(
            &format!("SELECT json_set(doc, '$.id', id) FROM audit WHERE {range_clause} LIMIT 1000"),
            &[&cursor],
        )
    }

    /// Returns the last 50 peeks at an address, the newest first.
    pub(crate) fn peeks(&self, address: &str) -> ScpStoreResult<Vec<ScpAuditEntry>> {
        let sql = "SELECT doc FROM audit WHERE doc ->> 'event' = 'peek' AND doc ->> 'endpoint' = \
                   ?1 ORDER BY id DESC LIMIT 50";
        self.query_documents(sql, &[&address])
    }

    pub(crate) fn sweep(&self) -> ScpStoreResult<()> {
        let unused_grant_filter = "(doc ->> 'is_over' OR doc ->> 'steer_key' IS NULL AND doc ->> \
                                   'spender' IS NULL) AND doc ->> 'expires'";
        self.write(|tx| {
            for (table, time, seconds) in [
                ("deliveries", "expires", WEEK_S),
                ("sent", "expires", WEEK_S),
                ("audit", "at", MONTH_S),
                ("grants", unused_grant_filter, WEEK_S),
            ] {
                tx.execute(
                    &format!("DELETE FROM {table} WHERE {time} < ?1"),
                    [wall().minus(seconds * 1_000).as_i64()],
                )?;
            }
            tx.execute(
                "DELETE FROM audit WHERE id <= (SELECT max(id) FROM audit) - ?1",
                [AUDIT_ROWS],
            )
            .map(drop)
        })
    }
}

fn to_json(doc: &impl Serialize) -> ScpStoreResult<String> {
    serde_json::to_string(doc).map_err(|_| StoreError::Other)
}

fn upsert_document(
    tx: &mut StoreTx<'_>,
    table: &str,
    id: &str,
    doc: &impl Serialize,
) -> ScpStoreResult<()> {
    let sql = format!("INSERT INTO {table} VALUES (?1, ?2) ON CONFLICT DO UPDATE SET doc = ?2");
    tx.execute(&sql, [id, &to_json(doc)?]).map(drop)
}

pub(crate) fn put_endpoint(tx: &mut StoreTx<'_>, row: &ScpParticipant) -> ScpStoreResult<()> {
    upsert_document(tx, "endpoints", &row.id, row)
}

pub(crate) fn put_grant(tx: &mut StoreTx<'_>, grant: &ScpEndpointGrant) -> ScpStoreResult<()> {
    upsert_document(tx, "grants", &grant.id, grant)
}

pub(crate) fn put_group(tx: &mut StoreTx<'_>, group: &ScpGroupRecord) -> ScpStoreResult<()> {
    upsert_document(tx, "groups", group.name.as_str(), group)
}

pub(crate) fn delete_group(tx: &mut StoreTx<'_>, name: &GroupName) -> ScpStoreResult<()> {
    tx.execute("DELETE FROM groups WHERE id = ?1", [name.as_str()]).map(drop)
}

/// Deletes an endpoint, and the grant that it spent unless that is a spawn.
pub(crate) fn delete_endpoint(tx: &mut StoreTx<'_>, id: &str) -> ScpStoreResult<()> {
    tx.execute(
        "DELETE FROM grants WHERE doc ->> 'spender' = ?1 AND doc ->> 'steer_key' IS NULL",
        [id],
    )?;
    tx.execute("DELETE FROM endpoints WHERE id = ?1", [id]).map(drop)
}

pub(crate) fn put_sent(tx: &mut StoreTx<'_>, sent: &ScpSentCopy) -> ScpStoreResult<()> {
    let doc = to_json(sent)?;
    let ScpSentCopy { envelope, endpoint, id, thread, expires, .. } = sent;
    let row = params![envelope.as_str(), endpoint, id, thread, expires.as_i64(), doc];
    tx.execute("INSERT OR REPLACE INTO sent VALUES (?1, ?2, ?3, ?4, ?5, ?6)", row).map(drop)
}

pub(crate) fn append_audit_entry(
    tx: &mut StoreTx<'_>,
    entry: &ScpAuditEntry,
) -> ScpStoreResult<()> {
    tx.execute(
        "INSERT INTO audit(at, doc) VALUES (?1, ?2)",
        params![entry.at.0.as_i64(), to_json(entry)?],
    )
    .map(drop)
}

/// Adds a delivery, unless the endpoint already has one for the same envelope. Returns its `seq`,
/// and whether it is new.
pub(crate) fn insert_delivery(
    tx: &mut StoreTx<'_>,
    delivery: &ScpDelivery,
) -> ScpStoreResult<(i64, bool)> {
    let ScpDelivery { endpoint, envelope, head, expires, .. } = delivery;
    let existing_seq_sql = "SELECT seq FROM deliveries WHERE endpoint = ?1 AND envelope = ?2";
    if let Some(seq) = tx.row(existing_seq_sql, [endpoint, envelope.as_str()], |row| row.get(0))? {
        return Ok((seq, false));
    }
    let sql = "INSERT INTO deliveries(endpoint, envelope, id, thread, acked, expires, doc) VALUES \
               (?1, ?2, ?3, ?4, 0, ?5, ?6)";
    tx.execute(
        sql,
        params![
            endpoint,
            envelope.as_str(),
            head.id,
            head.thread,
            expires.as_i64(),
            to_json(delivery)?
        ],
    )?;
    Ok((tx.last_insert_rowid(), true))
}

/// A step in a delivery's life.
#[derive(Clone, Copy)]
pub(crate) enum ScpDeliveryStage {
    Injected(Ms),
    Acked,
    Answered,
    Nudged,
    Restated,
}

/// Records a step for some of an endpoint's deliveries. Returns how many of them did not have that
/// step yet.
pub(crate) fn mark_stage(
    tx: &mut StoreTx<'_>,
    endpoint: &str,
    seqs: &[i64],
    mark: ScpDeliveryStage,
) -> ScpStoreResult<usize> {
    let json_path = match mark {
        ScpDeliveryStage::Injected(_) => "$.injected_at",
        ScpDeliveryStage::Acked => "$.is_acked",
        ScpDeliveryStage::Answered => "$.is_answered",
        ScpDeliveryStage::Nudged => "$.is_nudged",
        ScpDeliveryStage::Restated => "$.is_restated",
    };
    let value =
        if let ScpDeliveryStage::Injected(at) = mark { to_json(&at)? } else { to_json(&true)? };
    let sql = "UPDATE deliveries SET doc = json_set(doc, ?3, json(?4)), acked = acked OR ?3 = '$.is_acked'
        WHERE endpoint = ?1 AND seq = ?2 AND NOT coalesce(doc ->> ?3, 0)";
    seqs.iter()
        .map(|seq| Ok(usize::from(tx.execute(sql, params![endpoint, seq, json_path, value])? > 0)))
        .sum()
}
