//! Directory access control: a suspension refuses the `hello`, and a lapsed sign-in holds mail
//! back.
//! Spec: §15.10 "Admission"
//!
//! A device whose sign-in has lapsed stays connected, because it needs the connection to renew the
//! sign-in. Its incoming and outgoing mail waits.

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{HostedPerson, MachineId};
use messaging_core::time::Ms;
use messaging_store::{InputContext, PendingEffects, StoreError, StoreReader, StoreTx};
use messaging_wire::{CloseCode, refusals};
use serde_json::Value;

use super::KeyDirectoryState;
use crate::engine::RelayEngine;
use crate::frame_error::{FrameHandlingError, refuse};
use crate::input::{ConnId, RelayEffect};
use crate::staged::StagedChange;
use crate::store::blocks::{self, SuspensionSubject};
use crate::store::{RealmDeviceId, devices, logs, wakes};

const DAY_MS: u64 = 86_400_000;
/// How long before its sign-in lapses a device is warned, at most.
const WARNING_MS: u64 = 7 * DAY_MS;

/// How long a sign-in lasts, unless the operator says otherwise.
const DEFAULT_DAYS: u64 = 45;
/// How long the default limit spares everybody after it first applies to a directory, so that an upgrade locks nobody out.
const GRACE_MS: u64 = 2 * WARNING_MS;

/// How long a sign-in lets a device send and receive.
#[derive(Clone, Copy, Debug, Default)]
pub struct SignInLimit {
    age_ms: u64,
    /// No sign-in lapses before this.
    not_before: Ms,
}

impl SignInLimit {
    /// Returns the limit for the operator's number of days, of which 0 means none. Without a number it is the default,
    /// which counts from the time that [`Self::record_start`] has stored, or else from `now`.
    ///
    /// Errors: the database cannot be read.
    pub fn of(
        days: Option<u64>,
        rows: &StoreReader<'_>,
        now: Ms,
    ) -> Result<Option<Self>, StoreError> {
        let not_before = if days.is_some() {
            Ms(0)
        } else {
            let sql = "SELECT CAST(value AS BIGINT) FROM meta WHERE key = 'sign_in_limit_since'";
            rows.row(sql, (), |row| row.get(0))?.map_or(now, Ms::from_i64).plus(GRACE_MS)
        };
        let age_ms = days.unwrap_or(DEFAULT_DAYS).saturating_mul(DAY_MS);
        Ok((age_ms > 0).then_some(Self { age_ms, not_before }))
    }

    /// Stores when a directory first ran with a default limit.
    ///
    /// Errors: the database cannot be written.
    pub fn record_start(tx: &mut StoreTx<'_>, now: Ms) -> Result<(), StoreError> {
        let sql = "INSERT INTO meta(key, value) VALUES ('sign_in_limit_since', ?1) ON CONFLICT(key) DO NOTHING";
        tx.execute(sql, [now.0.to_string().as_str()]).map(drop)
    }

    /// Returns when a sign-in lapses.
    #[must_use]
    pub fn lapse_of(self, signed_in_at: Ms) -> Ms {
        signed_in_at.plus(self.age_ms).max(self.not_before)
    }
}

/// When a link's sign-in lapses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SignInExpiry {
    warns_at: Ms,
    at: Ms,
    /// The last warning sent to the device.
    told: Option<Code>,
}

impl SignInExpiry {
    pub(crate) fn is_due(self, now: Ms) -> bool {
        self.at <= now
    }
}

/// Returns a device's last sign-in time. For a device that was approved by another device and never
/// signed in, returns its person's latest sign-in.
pub(super) fn last_sign_in_time(
    rows: &StoreReader<'_>,
    person: &HostedPerson,
    device: &MachineId,
) -> Result<Ms, StoreError> {
    let mut latest = None;
    for text in logs::entries_with_token(rows, person)? {
        let entry: Value = serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)?;
        let entry_time =
            entry.get("ts").and_then(Value::as_u64).map(Ms).ok_or(StoreError::Corrupt)?;
        if entry.get("by").is_some_and(|by| by == device.as_str()) {
            return Ok(entry_time);
        }
        latest.get_or_insert(entry_time);
    }
    Ok(latest.unwrap_or(Ms(0)))
}

impl KeyDirectoryState {
    /// Returns when a device's sign-in lapses; `None` without a limit.
    pub(crate) fn sign_in_expiry(
        &self,
        rows: &StoreReader<'_>,
        person: &HostedPerson,
        device: &MachineId,
    ) -> Result<Option<SignInExpiry>, StoreError> {
        let Some(limit) = self.sign_in_limit else { return Ok(None) };
        let expires_at = limit.lapse_of(last_sign_in_time(rows, person, device)?);
        Ok(Some(SignInExpiry {
            warns_at: expires_at.minus(WARNING_MS.min(limit.age_ms / 4)),
            at: expires_at,
            told: None,
        }))
    }
}

impl RelayEngine {
    /// Sets how long a sign-in lets a device send and receive. `None` is for ever.
    pub fn limit_sign_in_age(&mut self, limit: Option<SignInLimit>) {
        if let Some(directory) = self.realms.directory.as_deref_mut() {
            directory.sign_in_limit = limit;
        }
    }

    /// Blocks or unblocks a person or a device. Their mail stays queued.
    pub(super) fn set_blocked(
        &mut self,
        turn: &mut InputContext<'_>,
        subject: &SuspensionSubject,
        is_blocked: bool,
    ) -> Result<(), StoreError> {
        blocks::set(&mut turn.tx, subject, is_blocked)?;
        let devices = match subject {
            _ if !is_blocked => return Ok(()),
            SuspensionSubject::Person(person) => devices::ever_bound(&turn.tx, person)?,
            SuspensionSubject::Device(device) => vec![*device],
        };
        for device in devices {
            // An erased device is notified of its removal instead.
            if devices::get(&turn.tx, &device)?.is_some_and(|known| known.current) {
                wakes::delete(&mut turn.tx, &device)?;
                self.staged.push(StagedChange::Blocked(device));
            }
        }
        Ok(())
    }

    /// Closes a device's connection once its block has been stored.
    pub(crate) fn on_blocked(&mut self, machine: MachineId, out: &mut PendingEffects<RelayEffect>) {
        let Some(directory) = self.realms.directory.as_deref() else { return };
        if let Some(conn) =
            self.conns.online_conn(&RealmDeviceId { realm: directory.realm.realm, machine })
        {
            self.close_with(
                conn,
                Failure::new(Code::Forbidden, "suspended"),
                CloseCode::AuthFailed,
                out,
            );
        }
    }

    /// Sets when a link's sign-in lapses, and warns the device if that is near or past.
    pub(crate) fn set_sign_in_expiry(
        &mut self,
        conn: ConnId,
        lapse: Option<SignInExpiry>,
        now: Ms,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let Some(link) = self.conns.link_mut(conn) else { return };
        link.lapse = lapse;
        self.dirty.insert(conn);
        self.warn_of_expiry(conn, now, out);
    }

    /// Warns each linked device once before its sign-in lapses, and once after.
    pub(crate) fn warn_all(&mut self, now: Ms, out: &mut PendingEffects<RelayEffect>) {
        let directory = self.realms.directory.as_deref();
        if directory.is_some_and(|directory| directory.sign_in_limit.is_some()) {
            for conn in self.conns.ids() {
                self.warn_of_expiry(conn, now, out);
            }
        }
    }

    fn warn_of_expiry(&mut self, conn: ConnId, now: Ms, out: &mut PendingEffects<RelayEffect>) {
        let Some(sign_in_expiry) = self.conns.link_mut(conn).and_then(|link| link.lapse.as_mut())
        else {
            return;
        };
        let code = if sign_in_expiry.is_due(now) {
            Code::AdmissionRequired
        } else {
            Code::AdmissionInvalid
        };
        if sign_in_expiry.warns_at <= now && sign_in_expiry.told.replace(code) != Some(code) {
            self.refuse(conn, None, Failure::new(code, "sign-in").into(), out);
        }
    }

    /// Refuses a link whose sign-in has lapsed, with a code that makes the device try again later.
    pub(crate) fn check_sign_in(&self, conn: ConnId, now: Ms) -> Result<(), FrameHandlingError> {
        if self.conns.link(conn).is_some_and(|link| link.is_sign_in_expired(now)) {
            return refuse(Code::RelayUnavailable, refusals::SIGN_IN);
        }
        Ok(())
    }
}
