//! `judging`: the questions put to the judge, oldest first. The messages themselves wait in `held`
//! or `outbox`.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::ids::{MachineId, Ulid};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JudgedMailDirection {
    /// From another person.
    In,
    /// To another person.
    Out,
}

impl JudgedMailDirection {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::In => "in",
            Self::Out => "out",
        }
    }
}

/// The judge's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MailJudgeDecision {
    Pass,
    Hold,
    Refuse,
}

impl MailJudgeDecision {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Hold => "hold",
            Self::Refuse => "refuse",
        }
    }

    pub(crate) fn parse(word: &str) -> Option<Self> {
        [Self::Pass, Self::Hold, Self::Refuse].into_iter().find(|verdict| verdict.as_str() == word)
    }
}

/// A case: one question to the judge, without its text.
#[derive(Clone, Debug)]
pub(crate) struct MailJudgeCaseRow {
    pub(crate) seq: i64,
    /// The message's envelope id.
    pub(crate) id: Ulid,
    pub(crate) side: JudgedMailDirection,
    /// The other person's device.
    pub(crate) device: MachineId,
    /// Whether the message waits for the verdict.
    pub(crate) waits: bool,
    /// The verdict and its reason, kept until the device's earlier messages have verdicts too.
    pub(crate) verdict: Option<(MailJudgeDecision, String)>,
}

const COLUMNS: &str = "seq, id, side = 'in', device, waits, verdict, reason";

fn read(row: &Row<'_>) -> ColumnResult<MailJudgeCaseRow> {
    let mut columns = ColumnReader::of(row);
    Ok(MailJudgeCaseRow {
        seq: columns.row_id()?,
        id: columns.parse_text()?,
        side: if columns.flag()? { JudgedMailDirection::In } else { JudgedMailDirection::Out },
        device: columns.parse_text()?,
        waits: columns.flag()?,
        verdict: columns.variant_or_none(MailJudgeDecision::parse)?.zip(columns.text_or_none()?),
    })
}

/// Appends a case, ignoring its `seq` and `verdict`.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    case: &MailJudgeCaseRow,
    question: &str,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO judging (id, side, device, waits, bytes, question) VALUES (?1, ?2, ?3, ?4, \
         ?5, ?6)",
        params![
            case.id.as_str(),
            case.side.as_str(),
            case.device.as_str(),
            case.waits,
            to_db_integer(question.len() as u64),
            question
        ],
    )
    .map(drop)
}

/// Lists the cases, oldest first.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<MailJudgeCaseRow>, StoreError> {
    view.rows(&format!("SELECT {COLUMNS} FROM judging ORDER BY seq"), (), read)
}

/// Returns one case.
pub(crate) fn get(
    view: &StoreReader<'_>,
    seq: i64,
) -> Result<Option<MailJudgeCaseRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM judging WHERE seq = ?1"), params![seq], read)
}

/// Returns the JSON line for the judge's command.
pub(crate) fn judge_input(view: &StoreReader<'_>, seq: i64) -> Result<String, StoreError> {
    let sql = "SELECT question FROM judging WHERE seq = ?1";
    view.row(sql, params![seq], |row| ColumnReader::of(row).text())?.ok_or(StoreError::Other)
}

/// Counts the cases of a device, and their bytes.
pub(crate) fn load(view: &StoreReader<'_>, device: &MachineId) -> Result<(u64, u64), StoreError> {
    let sql = "SELECT count(*), coalesce(sum(bytes), 0) FROM judging WHERE device = ?1";
    let usage = view.row(sql, params![device.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.count()?, columns.count()?))
    })?;
    Ok(usage.unwrap_or_default())
}

/// Returns, for each device, the first row of the outbox that waits for a verdict.
pub(crate) fn first_blocked_outbox_rows(
    view: &StoreReader<'_>,
) -> Result<Vec<(MachineId, i64)>, StoreError> {
    let sql = "SELECT device, min(outbox.seq) FROM judging CROSS JOIN outbox USING (id)
               WHERE side = 'out' AND waits GROUP BY device";
    view.rows(sql, (), |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.parse_text()?, columns.row_id()?))
    })
}

/// Stores a verdict, and deletes the question's text.
pub(crate) fn set_verdict(
    tx: &mut StoreTx<'_>,
    seq: i64,
    verdict: MailJudgeDecision,
    reason: &str,
) -> Result<(), StoreError> {
    let sql = "UPDATE judging SET verdict = ?2, reason = ?3, question = '' WHERE seq = ?1";
    tx.execute(sql, params![seq, verdict.as_str(), reason]).map(drop)
}

/// Keeps a hold's passages until it is applied, in the place of its question.
pub(crate) fn set_redactions(
    tx: &mut StoreTx<'_>,
    seq: i64,
    passages: &[String],
) -> Result<(), StoreError> {
    let json = serde_json::to_string(passages).map_err(|_| StoreError::Other)?;
    tx.execute("UPDATE judging SET question = ?2 WHERE seq = ?1", params![seq, json]).map(drop)
}

/// Copies a hold's passages, if it has any, to its held request.
pub(crate) fn copy_redactions_to_request(tx: &mut StoreTx<'_>, seq: i64) -> Result<(), StoreError> {
    let sql = "UPDATE held SET shown = json_set(shown, '$.redactions', json(question))
               FROM judging WHERE seq = ?1 AND waits AND question != '' AND held.id = judging.id";
    tx.execute(sql, params![seq]).map(drop)
}

/// Deletes a case whose verdict was applied.
pub(crate) fn delete(tx: &mut StoreTx<'_>, seq: i64) -> Result<(), StoreError> {
    tx.execute("DELETE FROM judging WHERE seq = ?1", params![seq]).map(drop)
}
