//! Reads the keys in `offers.json`, by which the engine finds the offers that no server would run.
//! Spec: §11 "Offers"

use std::collections::BTreeMap;
use std::io::ErrorKind;

use messaging_core::ids::SessionName;
use messaging_core::input;
use messaging_daemon_engine::OfferKeys;
use messaging_ipc::scalars::SessionKey;
use serde::Deserialize;

use crate::home::DaemonHome;

#[derive(Deserialize)]
struct OfferKeysJson {
    offers: BTreeMap<SessionName, OfferKeyJson>,
}

#[derive(Deserialize)]
struct OfferKeyJson {
    key: SessionKey,
}

/// Returns each offer's key, or `None` if the file is unreadable. A missing file holds no offers.
pub(crate) fn keys(home: &DaemonHome) -> Option<OfferKeys> {
    let bytes = match std::fs::read(home.root().join("offers.json")) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Some(OfferKeys::new()),
        read => read.ok()?,
    };
    let file: OfferKeysJson = serde_json::from_str(&input::text(&bytes).ok()?).ok()?;
    Some(file.offers.into_iter().map(|(name, offer)| (name, offer.key)).collect())
}
