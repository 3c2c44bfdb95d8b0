//! Keeps off the access that a restored snapshot would give back, and tells the person about each
//! permission, approver, linked device, browser, share and offer.
//! Spec: §8.2 "Backups"
//!
//! The person may have removed any of them since the snapshot, and nothing else records that.

pub(crate) mod mail;

use std::collections::BTreeMap;

use messaging_core::ids::{MachineId, SessionName};
use messaging_core::jcs;
use messaging_ipc::scalars::SessionKey;
use messaging_store::{StoreError, StoreTx};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::feature_files::{FEATURE_FILES, RELAY_KEY, TAU_CONTACTS};
use crate::agents::offers;
use crate::agents::tasks::requester;
use crate::clients::sessions::key_hash;
use crate::engine::DaemonEngine;
use crate::membership::{host_wait, team_move};
use crate::people::approvers;
use crate::people::browsers::PairedBrowserRecord;
use crate::people::notices::{self, NewAlert};

use crate::store::sessions::{self, SessionRow};
use crate::store::{history_links, kv, notices as notice_rows, send_grants, unconfirmed};
use crate::turn::ctx::{TurnContext, split_refusal};

/// The key of each offer in `offers.json`.
pub type OfferKeys = BTreeMap<SessionName, SessionKey>;

/// Something that the person gave access to this device.
pub(crate) enum RestoredAccess<'a> {
    Approver(&'a MachineId),
    HistoryLink(&'a MachineId),
    Browser(&'a SessionName),
    Offer(&'a SessionName),
    Share(&'a SessionName),
    FeatureFile(&'a str),
}

impl RestoredAccess<'_> {
    /// Withdraws the alert that this is off, because the person has added it again.
    pub(crate) fn clear_alert(&self, tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
        notice_rows::delete(tx, &format!("a_{}", self.alert_source()?))
    }

    fn alert(
        &self,
        engine: &DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        text: String,
    ) -> Result<(), StoreError> {
        // The person may have acknowledged the same alert after an earlier restore.
        self.clear_alert(cx.tx)?;
        let source = self.alert_source()?;
        let at = cx.wall();
        notices::alert(engine, cx, NewAlert { source, person: None, device: None, text, at })
    }

    /// Returns the alert's source. It is a hash, because an id has at most 64 characters.
    fn alert_source(&self) -> Result<String, StoreError> {
        let subject_json = match self {
            Self::Approver(id) => json!({"approver": id}),
            Self::HistoryLink(id) => json!({"history": id}),
            Self::Browser(name) => json!({"browser": name}),
            Self::Offer(name) => json!({"offer": name}),
            Self::Share(name) => json!({"share": name}),
            Self::FeatureFile(path) => json!({"file": path}),
        };
        let hash = jcs::canonical(&subject_json).map_err(|_| StoreError::Other)?.hash();
        Ok(format!("off_{}", hash.as_str()))
    }
}

/// Takes over a snapshot, if the database is one, and ends the offers that `offers.json` lacks.
/// `stored` is `None` if that file is unreadable.
pub(crate) fn run(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    stored: Option<&OfferKeys>,
) -> Result<(), StoreError> {
    unconfirmed::adopt_older(cx.tx)?;
    // Other files come back by themselves, but empty, so only the person dismisses their alerts.
    for path in engine
        .lifecycle
        .feature_files
        .iter()
        .filter(|path| path.ends_with(".json") || **path == RELAY_KEY)
    {
        RestoredAccess::FeatureFile(path).clear_alert(cx.tx)?;
    }

    let Some(earlier_files) = kv::take(cx.tx, kv::SNAPSHOT)? else {
        // The person may still repair an unreadable file, so its offers stay.
        return stored.map_or(Ok(()), |stored| end_missing_offers(engine, cx, stored));
    };
    alert_missing_files(engine, cx, &earlier_files)?;

    // The relay's roster is then as old as this device's.
    if let Some(own) = engine.home.machine
        && engine.lifecycle.feature_files.contains(&RELAY_KEY)
    {
        team_move::start(cx, own, cx.wall())?;
        host_wait::start(cx, true)?;
    }

    mail::keep_unsent_chats_here(engine, cx)?;
    unconfirmed::clear(cx.tx)?;
    crate::store::renewals::clear(cx.tx)?;
    turn_off_access(engine, cx, Some(stored.unwrap_or(&OfferKeys::new())))
}

/// Treats a plain copy of a home like a snapshot, once its person has confirmed the restore.
pub(crate) fn on_confirmed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    kv::turn_off_as_in_snapshot(cx.tx)?;
    engine.presence.mark_changed();
    turn_off_access(engine, cx, None)
}

/// Tells the person what is off, and ends the shares. With `offers`, it also ends every other offer.
fn turn_off_access(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    offers: Option<&OfferKeys>,
) -> Result<(), StoreError> {
    let has_tau = engine.lifecycle.feature_files.contains(&TAU_CONTACTS);
    let lists = if has_tau {
        "`messaging grant list` and `messaging tau contacts`"
    } else {
        "`messaging grant list`"
    };
    let text = format!(
        "This device was restored from a backup, so later messages, blocks and lists of agents may be missing. Check {lists}."
    );
    notices::alert(
        engine,
        cx,
        NewAlert::new(format!("restored_{}", cx.wall().0), text, cx.wall()),
    )?;

    kv::set(cx.tx, kv::GRANTS_RESTORED, "1")?;
    kv::set(cx.tx, kv::SNAPSHOT_RESTORED_AT, &cx.now.wall.0.to_string())?;
    engine.consent.mark_due();
    if !send_grants::all(cx.tx)?.is_empty() {
        let text = "Since a restore, all that your agents write to untrusted people waits for you. See `messaging grant review`.";
        let source = format!("restored_send_{}", cx.wall().0);
        notices::alert(engine, cx, NewAlert::new(source, text.to_owned(), cx.wall()))?;
    }

    for id in take_list::<MachineId>(cx.tx, kv::SNAPSHOT_APPROVERS)? {
        let device = approvers::other_own_device(engine, &id);
        let name = device.map_or(id.as_str(), |device| device.label.as_str());
        let text = format!(
            "The approver {name} is off since a restore. To add it again, run `messaging device approver add {name}`."
        );
        RestoredAccess::Approver(&id).alert(engine, cx, text)?;
    }

    for id in history_links::take_restored(cx.tx)? {
        let Some(device) = approvers::other_own_device(engine, &id) else { continue };
        let text = format!(
            "Chats are not exchanged with {0} since a restore. To link it again, run `messaging device history add {0}`.",
            device.label
        );
        RestoredAccess::HistoryLink(&id).alert(engine, cx, text)?;
    }

    for PairedBrowserRecord { view, tasks, .. } in take_list(cx.tx, kv::SNAPSHOT_BROWSERS)? {
        requester::cancel_browser_tasks(engine, cx, &tasks)?;
        let name = &view.name;
        let text = format!(
            "The browser {name} is unpaired since a restore. To pair it again, run `messaging web pair`."
        );
        RestoredAccess::Browser(name).alert(engine, cx, text)?;
    }

    for name in offers.into_iter().flat_map(OfferKeys::keys) {
        // The offer is newer than the snapshot.
        if !sessions::by_name(cx.tx, name)?.is_some_and(|row| row.is_offer()) {
            alert_offer(engine, cx, name)?;
        }
    }
    offers.map_or(Ok(()), |stored| end_missing_offers(engine, cx, stored))?;

    // The tasks of browsers and missing offers have ended by now, so they do not wait.
    mail::hold_all(engine, cx)?;

    for share in sessions::open(cx.tx)?.into_iter().filter(SessionRow::is_share) {
        crate::clients::sessions::end(cx, &share)?;
        let text = format!(
            "The share {} is off since a restore. To add it again, run `messaging share` in its repository.",
            share.name
        );
        RestoredAccess::Share(&share.name).alert(engine, cx, text)?;
    }
    Ok(())
}

fn alert_missing_files(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    earlier_files: &str,
) -> Result<(), StoreError> {
    // An older version's snapshot lists no files, but its guests show that it had tau contacts.
    let has_guests = sessions::count_open(cx.tx, true)? > 0;
    for (path, text) in FEATURE_FILES {
        let had_file = earlier_files.split(' ').any(|earlier| earlier == path)
            || (path.starts_with("tau/") && has_guests);
        if had_file && !engine.lifecycle.feature_files.contains(&path) {
            RestoredAccess::FeatureFile(path).alert(engine, cx, text.to_owned())?;
        }
    }
    Ok(())
}

/// Takes over a snapshot, if the commit of the daemon's start failed.
pub(crate) fn finish_interrupted(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if kv::get(cx.tx, kv::SNAPSHOT)?.is_none() {
        return Ok(());
    }
    let offers = engine.lifecycle.offers.clone();
    run(engine, cx, offers.as_ref())
}

/// Ends each offer whose key is not stored. No server could attach to it, so its tasks would wait
/// for ever. `offer add` makes a new key each time, so an equal key means equal settings.
fn end_missing_offers(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    stored: &OfferKeys,
) -> Result<(), StoreError> {
    for offer in sessions::open(cx.tx)?.into_iter().filter(SessionRow::is_offer) {
        let hash = stored.get(&offer.name).map(|key| split_refusal(key_hash(key))).transpose()?;
        if hash.and_then(Result::ok).as_ref() != Some(&offer.key_hash) {
            offers::remove(engine, cx, &offer)?;
            alert_offer(engine, cx, &offer.name)?;
        }
    }
    Ok(())
}

fn alert_offer(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
) -> Result<(), StoreError> {
    let text = format!(
        "The offer {name} is off, and its tasks are refused. To add it again, run `messaging offer add {name}`."
    );
    RestoredAccess::Offer(name).alert(engine, cx, text)
}

/// Deletes a JSON list and returns it. A damaged one counts as empty, so that the daemon starts.
fn take_list<T: DeserializeOwned>(tx: &mut StoreTx<'_>, key: &str) -> Result<Vec<T>, StoreError> {
    Ok(kv::take(tx, key)?.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default())
}
