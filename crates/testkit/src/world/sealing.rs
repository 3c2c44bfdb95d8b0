//! Checks that each envelope is sealed as its sender's roster head, or its recipient's keys statement, demands.
//! Spec: §5 "Post-quantum sealing"
//!
//! It reads the entries itself, so that it shares no mistake with the daemon.

use messaging_store::{StoreReader, params};
use serde_json::Value;

use super::InvariantChecker;

/// The kind of a device's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SealingKeyKind {
    /// X25519 alone.
    Classical,
    /// X-Wing.
    Hybrid,
}

impl SealingKeyKind {
    pub(crate) fn of(has_xwing: bool) -> Self {
        if has_xwing { Self::Hybrid } else { Self::Classical }
    }
}

/// A combination of keys and events that a run reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SealingCoverageCase {
    /// An envelope went from a device of the first kind to one of the second.
    Sent(SealingKeyKind, SealingKeyKind),
    /// An envelope went to a device whose last rekey led from the first kind to the second.
    Rotated(SealingKeyKind, SealingKeyKind),
    /// An envelope went to a key whose statement demands this kind.
    Stated(SealingKeyKind),
    /// A backup with a key of this kind was restored.
    Restored(SealingKeyKind),
    /// A sender was told that a device without its seed could not open a message.
    Unopened,
}

impl InvariantChecker {
    /// Records whether a `dir.keys` frame's statement is marked.
    pub(super) fn record_statement(&mut self, frame: &Value) {
        let statement = &frame["stmt"];
        let is_marked =
            statement["seq"].as_u64().is_some_and(|seq| seq > 0 && seq.trailing_zeros() >= 24);
        self.stated_keys.insert(
            statement["enc"].as_str().unwrap_or_default().to_owned(),
            SealingKeyKind::of(is_marked),
        );
    }

    /// Returns what the statement demands for whose key a queued envelope was sealed.
    fn stated_kind(&self, id: &Value, rows: &StoreReader<'_>) -> Option<SealingKeyKind> {
        let sql = "SELECT seal_keys FROM outbox WHERE id = ?1";
        let keys: String = rows.row(sql, params![id.as_str()], |row| row.get(0)).ok()??;
        self.stated_keys.get(keys.split_once('.')?.1).copied()
    }

    /// Checks an envelope that a daemon sends to the relay.
    pub(super) fn check_sealing(&mut self, machine: usize, env: &Value, rows: &StoreReader<'_>) {
        let id = &env["id"];
        let plaintext = (env["body"].as_str().map_or(0, str::len) * 3 / 4).saturating_sub(16);
        if plaintext < 512 || !plaintext.is_multiple_of(256) {
            self.violation(format!("machine {machine} sent {id} without padding"));
        }

        // An envelope that is repeated unchanged was checked on its first try.
        let sql = "SELECT 1 FROM unconfirmed WHERE envelope_id = ?1 AND kind = 'sealed'";
        if rows.row(sql, [id.as_str()], |_| Ok(())) == Ok(Some(())) {
            return;
        }

        let recipient = last_keys(env, "to", rows);
        let stated = self.stated_kind(id, rows);
        let due = recipient.first().copied().or(stated).unwrap_or(SealingKeyKind::Classical);
        self.mixes.extend(stated.map(SealingCoverageCase::Stated));
        let used = SealingKeyKind::of(env.get("xwing").is_some());
        if used != due {
            self.violation(format!("machine {machine} sealed {id} as {used:?}, to a {due:?} key"));
        }

        self.mixes.extend(
            last_keys(env, "from", rows).first().map(|own| SealingCoverageCase::Sent(*own, used)),
        );
        self.mixes
            .extend(recipient.get(1).map(|before| SealingCoverageCase::Rotated(*before, used)));
    }
}

/// Returns the kinds of an end's current and previous key at the envelope's roster head, if it has one.
fn last_keys(env: &Value, end: &str, rows: &StoreReader<'_>) -> Vec<SealingKeyKind> {
    let device = &env[end]["device"];
    let sql = "SELECT entry FROM roster WHERE seq <= ?1 AND instr(entry, ?2) ORDER BY seq DESC";
    let about = format!("\"machine\":{device}");
    let head = env["anchor"]["seq"].as_i64().unwrap_or(-1);
    let texts: Vec<String> =
        rows.rows(sql, params![head, about], |row| row.get(0)).unwrap_or_default();

    texts
        .iter()
        .filter(|text| text.contains("\"enc\":"))
        .filter_map(|text| serde_json::from_str::<Value>(text).ok())
        .map(|entry| SealingKeyKind::of(entry["by"] == *device && entry["xwing"].is_string()))
        .take(2)
        .collect()
}
