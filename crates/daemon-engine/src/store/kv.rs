//! `kv`: the home's key-value table.
//! Spec: §8.8

use messaging_core::ids::{Label, MachineId, PersonId, RelayUrl};
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use crate::config::RelayAccess;

/// The device that this database belongs to, written once its keys are stored.
pub(crate) const IDENTITY_MACHINE: &str = "identity.machine";
/// The membership settings that `config.json` must contain, written with [`IDENTITY_MACHINE`].
pub(crate) const IDENTITY_CONFIG: &str = "identity.config";
/// The team membership that this device is about to get. Deleted once it has joined.
pub(crate) const INTENT: &str = "identity.intent";
/// The id of the realm that the stored roster or log belongs to.
pub(crate) const REALM_ID: &str = "realm.id";
/// Set while the person is away from their agents' terminals.
pub(crate) const AWAY: &str = "approvals.away";
/// The ids of the devices that may answer permission prompts, as a JSON list.
pub(crate) const APPROVERS: &str = "approvals.approvers";
/// The calls that workers may repeat without a prompt, as a JSON list. Backups of the home omit it.
pub(crate) const ALLOWED_CALLS: &str = "approvals.always";
/// The browsers that are paired with the phone page, as a JSON list.
pub(crate) const BROWSERS: &str = "web.browsers";
/// The prefix of an offer's policy, which is JSON. The offer's name follows.
pub(crate) const OFFER: &str = "offer.";
/// The prefix of a person's list of agents, which is JSON. The person's id follows.
pub(crate) const AGENT_LIST: &str = "grant.agents.";
/// Set only in a snapshot, until a daemon opens it. Lists the home's feature files, separated by spaces.
pub(crate) const SNAPSHOT: &str = "snapshot";
/// Set after a restore, until the permissions that it brought back have been moved to the review list.
pub(crate) const GRANTS_RESTORED: &str = "grants.restored";
/// When a sweep last looked at all kept mail.
pub(crate) const FULL_SWEEP_AT: &str = "sweep.full_at";
/// When this database was last restored from a snapshot.
pub(crate) const SNAPSHOT_RESTORED_AT: &str = "snapshot.restored_at";
/// A snapshot's [`APPROVERS`].
pub(crate) const SNAPSHOT_APPROVERS: &str = "snapshot.approvals.approvers";
/// A snapshot's [`BROWSERS`].
pub(crate) const SNAPSHOT_BROWSERS: &str = "snapshot.web.browsers";
/// The last presence sequence number used.
pub(crate) const PRESENCE_SEQ: &str = "presence.seq";
/// When the last presence was sent. Unlike its number, this follows a clock that is set back.
pub(crate) const PRESENCE_SENT_AT: &str = "presence.sent_at";
/// The prefix of the state that another of the person's devices has sent besides its presence, as JSON. Its id follows.
pub(crate) const OWN_STATE: &str = "presence.own_state.";
/// The prefix of the hash of the last such state that was sent to a device.
pub(crate) const OWN_STATE_SENT: &str = "presence.own_state_sent.";
/// The active divergence alarms, as a JSON list.
pub(crate) const DIVERGENCE: &str = "divergence";
/// The sequence number of the latest change to the person's conversations.
pub(crate) const CHAT_SEQ: &str = "chat.seq";
/// The sequence number of the latest local channel deletion.
pub(crate) const CHAT_DELETED_SEQ: &str = "chat.deleted_seq";
/// The prefix of a mark that a person's messages are near their size limit. The person's id follows.
pub(crate) const NEAR_LIMIT: &str = "chat.near_limit.";
/// The time before which no scheduled key rotation starts.
pub(crate) const ROTATION_POSTPONED_UNTIL: &str = "rotation.postponed_until";
/// The members that have moved to the team's new relay, as JSON.
pub(crate) const TEAM_MOVE: &str = "team.move";
/// When this device last had all its mail, to within an hour.
pub(crate) const ONLINE_AT: &str = "link.online_at";
/// The members that have connected since this host was last away.
pub(crate) const HOST_WAIT: &str = "team.host_wait";
/// The URL of the relay that this device has last hosted. It outlasts the relay's own folder.
pub(crate) const HOSTED_RELAY: &str = "team.hosted_relay";
/// When its last absence of more than seven days began.
pub(crate) const OFFLINE_SINCE: &str = "link.offline_since";
/// When that absence ended.
pub(crate) const RETURNED_AT: &str = "link.returned_at";
/// Before a chat table's name, the sequence number up to which its search index has this version's folding.
pub(crate) const SEARCH_SEQ_PREFIX: &str = "search.12.";
/// Set while the write-ahead log may hold a deleted message.
pub(crate) const ERASED: &str = "store.erased";
/// Set in an upgraded home until the permissions that relied on the guard of tool calls have been taken back.
pub(crate) const GUARD_REMOVED: &str = "guard.removed";
/// The sequence number of the last card that this device signed.
pub(crate) const CARD_SEQ: &str = "card.seq";
/// The history position of the last change to the person's devices that they were notified of.
pub(crate) const DEVICE_CURSOR: &str = "notice.deviceCursor";
/// A completed replacement of this device's keys that was not reported to any caller, as JSON.
pub(crate) const REPLACED: &str = "identity.replaced";
/// The device that this one last replaced, and when, as JSON.
pub(crate) const PREDECESSOR: &str = "identity.predecessor";
/// The wake ticket that has yet to be sent to the relay, as JSON. Backups of the home omit it.
pub(crate) const WAKE_PENDING: &str = "wake.pending";
/// The state of this device's wake ticket at the relay. Set while the relay may have one.
pub(crate) const WAKE_ARMED: &str = "wake.armed";
/// When this device's keys were found missing. Set only while they are.
pub(crate) const KEYS_MISSING_AT: &str = "alarm.keysMissing";
/// When this home was found to be restored from an older backup. Set only while the alarm is
/// active.
pub(crate) const RESTORED_AT: &str = "alarm.restored";
/// When the key directory was found to have contradicted itself.
pub(crate) const DIRECTORY_AT: &str = "alarm.directory";
/// When a duplicate instance of this home was detected. Set only while it runs.
pub(crate) const TWIN_AT: &str = "alarm.twin";
/// The failure of the judge's command since its last verdict, as JSON.
pub(crate) const JUDGE_FAILURE: &str = "judge.failure";

/// The statements that turn a copy of the database into a snapshot. They delete the wake ticket
/// and the allowed calls, end the permissions to send unseen, unlink the devices, move the approvers and browsers to keys that authorize nobody, and set the mark. The copy
/// therefore gives no access back even to a version that does not know the mark.
pub const SNAPSHOT_EDITS: [&str; 5] = [
    "UPDATE history_links SET choice = 'restored' WHERE choice = 'linked'",
    "UPDATE kv SET value = json_set(value, '$.restored', json('true')) WHERE key GLOB 'grant.send.*'",
    "DELETE FROM kv WHERE key IN ('wake.pending', 'approvals.always')",
    "UPDATE OR REPLACE kv SET key = 'snapshot.' || key WHERE key IN ('approvals.approvers', \
     'web.browsers')",
    "INSERT OR REPLACE INTO kv (key, value) VALUES ('snapshot', '')",
];

/// The values that joining writes to the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdentityConfig {
    /// The team's relay, or `None` for a personal team.
    pub(crate) relay: Option<RelayUrl>,
    #[serde(flatten)]
    pub(crate) relay_access: RelayAccess,
    pub(crate) person: PersonId,
    pub(crate) label: Label,
}

/// Returns the text at `key`.
pub(crate) fn get(view: &StoreReader<'_>, key: &str) -> Result<Option<String>, StoreError> {
    view.row("SELECT value FROM kv WHERE key = ?1", params![key], |row| row.get(0))
}

/// Sets `key`.
pub(crate) fn set(tx: &mut StoreTx<'_>, key: &str, value: &str) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO kv (key, value) VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET value = \
         excluded.value",
        params![key, value],
    )?;
    Ok(())
}

/// Deletes `key`.
pub(crate) fn delete(tx: &mut StoreTx<'_>, key: &str) -> Result<(), StoreError> {
    tx.execute("DELETE FROM kv WHERE key = ?1", params![key])?;
    Ok(())
}

/// Deletes `key`, and returns its text.
pub(crate) fn take(tx: &mut StoreTx<'_>, key: &str) -> Result<Option<String>, StoreError> {
    let text = get(tx, key)?;
    if text.is_some() {
        delete(tx, key)?;
    }
    Ok(text)
}

/// Returns the device that this database belongs to.
pub(crate) fn machine(view: &StoreReader<'_>) -> Result<Option<MachineId>, StoreError> {
    match get(view, IDENTITY_MACHINE)? {
        Some(text) => text.parse().map(Some).map_err(|_| StoreError::Corrupt),
        None => Ok(None),
    }
}

/// Returns the membership settings that the configuration must contain.
pub(crate) fn identity_config(
    view: &StoreReader<'_>,
) -> Result<Option<IdentityConfig>, StoreError> {
    match get(view, IDENTITY_CONFIG)? {
        Some(text) => serde_json::from_str(&text).map(Some).map_err(|_| StoreError::Corrupt),
        None => Ok(None),
    }
}

/// Stores the membership settings that the configuration must contain.
pub(crate) fn set_identity_config(
    tx: &mut StoreTx<'_>,
    config: &IdentityConfig,
) -> Result<(), StoreError> {
    let text = serde_json::to_string(config).map_err(|_| StoreError::Other)?;
    set(tx, IDENTITY_CONFIG, &text)
}

/// Returns the number at `key`, or 0 if it is not set.
pub(crate) fn get_number(view: &StoreReader<'_>, key: &str) -> Result<u64, StoreError> {
    match get(view, key)? {
        Some(text) => text.parse().map_err(|_| StoreError::Corrupt),
        None => Ok(0),
    }
}

/// Turns off what a snapshot would have turned off.
pub(crate) fn turn_off_as_in_snapshot(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    for sql in &SNAPSHOT_EDITS {
        tx.execute(sql, ())?;
    }
    delete(tx, SNAPSHOT)
}
