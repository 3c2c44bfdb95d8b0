//! The queue of work caused by received envelopes: mail to deliver, automatic replies (turns) to
//! run and contact requests to check. Each kind runs in order per contact.

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_runtime::entropy::SystemRandom;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use messaging_tau::{Address, Id};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::log::TauLogEntry;
use super::{decode_all, encode};

/// A kind of work.
pub(crate) trait TauHubJob: Serialize + DeserializeOwned {
    const KIND: &str;

    /// Returns the contact whose queue orders this work. The hub's own notices have none.
    fn contact(&self) -> Option<&Address>;
}

/// Mail to deliver through the daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TauMailDeliveryJob {
    /// Together with `attempt`, forms the daemon's idempotency key.
    pub(crate) key: Id,
    /// Incremented after a refusal, because the daemon remembers the refusal under the key.
    pub(crate) attempt: u32,
    pub(crate) about: TauMailContent,
    /// The recipient; the person's mailbox if there is none.
    pub(crate) session: Option<SessionName>,
    pub(crate) wake: bool,
    /// The recipient's own mail that this answers.
    pub(crate) reply_to: Option<Ulid>,
}

/// The content of a mail.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TauMailContent {
    /// A contact's message.
    Message(TauLogEntry),
    /// The hub announces a contact request.
    Request(PeerText),
    /// Any other notice of the hub.
    Notice(PeerText),
}

/// A message that a command is to answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TauAutoReplyJob {
    pub(crate) message: TauLogEntry,
    /// The message's number in the log.
    pub(crate) seq: i64,
}

/// A stranger's contact request, whose card is still to be fetched.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TauContactCheckJob {
    pub(crate) from: Address,
    pub(crate) envelope: serde_json::Value,
}

impl TauHubJob for TauContactCheckJob {
    const KIND: &str = "unchecked";

    fn contact(&self) -> Option<&Address> {
        Some(&self.from)
    }
}

impl TauHubJob for TauMailDeliveryJob {
    const KIND: &str = "mail";

    fn contact(&self) -> Option<&Address> {
        match &self.about {
            TauMailContent::Message(message) => Some(&message.address),
            TauMailContent::Request(_) | TauMailContent::Notice(_) => None,
        }
    }
}

impl TauHubJob for TauAutoReplyJob {
    const KIND: &str = "turn";

    fn contact(&self) -> Option<&Address> {
        Some(&self.message.address)
    }
}

pub(crate) fn push<W: TauHubJob>(tx: &mut StoreTx<'_>, work: &W) -> Result<(), StoreError> {
    let address = work.contact().map_or("", Address::as_str);
    tx.execute(
        "INSERT INTO work (kind, address, data) VALUES (?1, ?2, ?3)",
        [W::KIND, address, &encode(work)],
    )
    .map(drop)
}

/// Queues a notice from the hub, for a session or else for the person.
pub(crate) fn queue_notice(
    tx: &mut StoreTx<'_>,
    session: Option<SessionName>,
    about: TauMailContent,
) -> Result<(), StoreError> {
    push(
        tx,
        &TauMailDeliveryJob {
            key: Id::random(&mut SystemRandom),
            attempt: 0,
            about,
            session,
            wake: false,
            reply_to: None,
        },
    )
}

/// Lists the oldest work of each contact, oldest first.
pub(crate) fn oldest_per_contact<W: TauHubJob>(
    view: &StoreReader<'_>,
) -> Result<Vec<(i64, W)>, StoreError> {
    let sql = "SELECT seq, data FROM work WHERE seq IN (SELECT min(seq) FROM work WHERE kind = ?1 GROUP BY address) ORDER BY seq";
    decode_all(view.rows(sql, [W::KIND], |row| row.try_into())?)
}

pub(crate) fn count<W: TauHubJob>(view: &StoreReader<'_>) -> Result<u32, StoreError> {
    Ok(view
        .row("SELECT count(*) FROM work WHERE kind = ?1", [W::KIND], |row| row.get(0))?
        .unwrap_or(0))
}

/// Whether any of the contact's messages is still queued, and so not yet recorded as delivered.
pub(crate) fn has_mail(view: &StoreReader<'_>, address: &Address) -> Result<bool, StoreError> {
    Ok(view
        .row(
            "SELECT 1 FROM work WHERE kind = ?1 AND address = ?2",
            [TauMailDeliveryJob::KIND, address.as_str()],
            |_| Ok(()),
        )?
        .is_some())
}

pub(crate) fn update(
    tx: &mut StoreTx<'_>,
    seq: i64,
    work: &impl TauHubJob,
) -> Result<(), StoreError> {
    tx.execute("UPDATE work SET data = ?2 WHERE seq = ?1", params![seq, encode(work)]).map(drop)
}

/// Removes a piece of work. Returns whether it was still there.
pub(crate) fn remove(tx: &mut StoreTx<'_>, seq: i64) -> Result<bool, StoreError> {
    Ok(tx.execute("DELETE FROM work WHERE seq = ?1", [seq])? > 0)
}

/// Removes all work for a contact.
pub(crate) fn clear(tx: &mut StoreTx<'_>, address: &Address) -> Result<(), StoreError> {
    tx.execute("DELETE FROM work WHERE address = ?1", [address.as_str()]).map(drop)
}
