//! Connects the hub to the daemon. It registers a guest session to represent each contact, delivers
//! the contact's messages as mail from that guest, and reads the guest's inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messaging_client::{Client, Events, Socket};
use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::call;
use messaging_ipc::event::Event;
use messaging_ipc::methods::inbox::{Ack, AckStage, GetItem, ListItems};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::session::{CONTACT_REQUEST_CONTEXT, RegisterGuest};
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::{Count, List, Metadata, Printable, SessionKey, Target};
use messaging_ipc::shapes::{EntryCursor, InboxItem, InboxStage, Part, REPLY_EXTENSION};
use messaging_runtime::clock::wall;
use messaging_runtime::log::LogSeverity;
use messaging_tau::Address;
use serde_json::{Map, json};
use tokio::time::sleep;

use crate::TauHubError;
use crate::guest_mail::{self, GuestInboxMail};
use crate::program::TauHub;
use crate::store::work::{self, TauHubJob as _, TauMailContent, TauMailDeliveryJob};
use crate::store::{contacts, mail};

/// The name and the client kind of the person's mailbox.
pub(crate) const MAILBOX: &str = "cli";
const RETRY: Duration = Duration::from_secs(1);

/// Identifies a guest session by its contact's address, or `None` for the guest that sends the
/// hub's own notices.
type GuestSessionId = Option<Address>;

/// One connection to the daemon.
struct TauDaemonBridge<'a> {
    hub: &'a TauHub,
    client: Client,
    keys: BTreeMap<GuestSessionId, SessionKey>,
    /// The guests whose inboxes have to be read.
    unread: BTreeSet<GuestSessionId>,
}

/// Serves the daemon, reconnecting whenever it is down, until the future is dropped.
pub(crate) async fn serve(hub: &TauHub) {
    loop {
        if let Ok((client, events)) = Client::connect(&hub.place, Socket::Admin).await {
            let bridge =
                TauDaemonBridge { hub, client, keys: BTreeMap::new(), unread: BTreeSet::new() };
            hub.ok_or_log(bridge.run(events).await);
        }
        sleep(RETRY).await;
    }
}

/// Checks a value that the hub built itself.
fn expect_valid<T, E>(value: Result<T, E>) -> Result<T, TauHubError> {
    value.map_err(|_| TauHubError::new(Code::Internal, "the hub built an invalid request"))
}

impl TauDaemonBridge<'_> {
    async fn run(mut self, mut events: Events) -> Result<(), TauHubError> {
        let mut wakes = self.hub.subscribe_to_wakes();
        self.hub.node.write(|tx| Ok(mail::sweep(tx, wall())?))?;
        loop {
            self.register_guests().await?;
            let is_stuck = self.deliver_all().await?;
            for guest in std::mem::take(&mut self.unread) {
                self.read_inbox(guest).await?;
            }
            self.report_relayed().await?;
            tokio::select! {
                event = events.next() => match event {
                    Some(Event::Inbox { key, .. }) => {
                        self.unread.extend(self.keys.iter().filter(|(_, held)| **held == key).map(|(guest, _)| guest.clone()));
                    }
                    Some(_) => {}
                    None => return Ok(()),
                },
                _ = wakes.changed() => {}
                () = sleep(RETRY), if is_stuck => {}
            }
        }
    }

    /// Registers a guest session for each accepted contact, and unregisters the guests of all other
    /// contacts.
    async fn register_guests(&mut self) -> Result<(), TauHubError> {
        self.ensure_guest_key(&None).await?;
        for (address, stays) in contacts::guests(&self.hub.node.view())? {
            let guest = Some(address.clone());
            let key = self.ensure_guest_key(&guest).await?;
            if !stays {
                self.client.call::<call::SessionUnregister>(&KeyOnly { key }).await?;
                self.keys.remove(&guest);
                self.unread.remove(&guest);
                self.hub.node.write(|tx| Ok(contacts::forget_guest(tx, &address)?))?;
            }
        }
        Ok(())
    }

    /// Returns a guest's key, after registering it on this connection.
    async fn ensure_guest_key(
        &mut self,
        guest: &GuestSessionId,
    ) -> Result<SessionKey, TauHubError> {
        if let Some(key) = self.keys.get(guest) {
            return Ok(key.clone());
        }
        let name = guest.as_ref().map_or_else(|| "tau".to_owned(), contacts::guest_name);
        let key = expect_valid(SessionKey::parse(&self.hub.identity.derive_secret(&name)))?;
        self.client
            .call::<call::GuestRegister>(&RegisterGuest {
                key: key.clone(),
                name: expect_valid(SessionName::parse(&name))?,
            })
            .await?;
        self.client.call::<call::EventsSubscribe>(&KeyOnly { key: key.clone() }).await?;
        self.keys.insert(guest.clone(), key.clone());
        self.unread.insert(guest.clone());
        Ok(key)
    }

    /// Delivers all waiting mail. Returns whether some has to be retried later.
    async fn deliver_all(&mut self) -> Result<bool, TauHubError> {
        let mut stuck_contacts = BTreeSet::new();
        loop {
            let mut oldest_jobs =
                work::oldest_per_contact::<TauMailDeliveryJob>(&self.hub.node.view())?;
            oldest_jobs.retain(|(seq, _)| !stuck_contacts.contains(seq));
            if oldest_jobs.is_empty() {
                return Ok(!stuck_contacts.is_empty());
            }
            for (seq, mail) in oldest_jobs {
                if !self.try_deliver(seq, mail).await? {
                    stuck_contacts.insert(seq);
                }
            }
        }
    }

    /// Tries to deliver one mail. Returns whether that made progress.
    async fn try_deliver(
        &mut self,
        seq: i64,
        mut mail: TauMailDeliveryJob,
    ) -> Result<bool, TauHubError> {
        let hub = self.hub;
        let refusal = match self.send(&mail).await {
            Ok((id, None)) => {
                return hub.node.write(|tx| {
                    if let TauMailContent::Message(message) = &mail.about {
                        mail::record_delivered(tx, id, message, wall())?;
                    }
                    Ok(work::remove(tx, seq).map(|_| true)?)
                });
            }
            Ok((_, Some(code))) => code,
            // The mail may have been delivered, so the retry must use the same key.
            Err(error) if matches!(error.code, Code::DaemonUnavailable | Code::Internal) => {
                return Err(error);
            }
            Err(error) if error.code == Code::RateLimited => return Ok(false),
            Err(error) => error.code,
        };

        let is_progress = match refusal {
            // The mail that this one replies to has been deleted, so retry without the reference.
            Code::NotFound if mail.reply_to.take().is_some() => true,
            _ if mail.session.take().is_some() => {
                mail.reply_to = None;
                true
            }
            Code::UnknownSession => {
                self.client.call::<call::SessionRegister>(&(hub.mailbox)()?).await?;
                false
            }
            // The person's mailbox is full.
            Code::RateLimited => false,
            // This happens on a device without a team, for example. The message is still in the
            // network log.
            code => {
                hub.log.write(
                    LogSeverity::Info,
                    "tau.not_filed",
                    &[("code", code.as_str().into())],
                );
                return hub.node.write(|tx| Ok(work::remove(tx, seq).map(|_| true)?));
            }
        };

        mail.attempt = mail.attempt.wrapping_add(1);
        hub.node.write(|tx| Ok(work::update(tx, seq, &mail)?))?;
        Ok(is_progress)
    }

    /// Sends a mail from its contact's guest session. Returns the mail's ID, and the error code if
    /// it was rejected.
    async fn send(
        &mut self,
        mail: &TauMailDeliveryJob,
    ) -> Result<(Ulid, Option<Code>), TauHubError> {
        let key = self.ensure_guest_key(&mail.contact().cloned()).await?;
        let me = self.client.call::<call::DaemonStatus>(&Nothing {}).await?.identity;
        let me =
            me.ok_or_else(|| TauHubError::new(Code::NoIdentity, "this device is in no team"))?;
        let (text, context) = match &mail.about {
            TauMailContent::Message(message) => (&message.text, format!("tau:{}", message.thread)),
            TauMailContent::Request(text) => (text, CONTACT_REQUEST_CONTEXT.to_owned()),
            TauMailContent::Notice(text) => (text, "tau".to_owned()),
        };
        let to = format!(
            "{}/{}@{}",
            me.person,
            mail.session.as_ref().map_or(MAILBOX, SessionName::as_str),
            me.label
        );
        let is_exposed = mail.session.is_some()
            && matches!(&mail.about, TauMailContent::Message(message) if message.own_sub.is_some());
        let send_params = msg::Send {
            context_id: Some(expect_valid(Printable::parse(&context))?),
            reply_to: mail.reply_to,
            wake: Some(mail.wake),
            metadata: is_exposed.then(exposed_mark).transpose()?,
            idempotency_key: Some(expect_valid(Printable::parse(&format!(
                "{}.{}",
                mail.key, mail.attempt
            )))?),
            ..msg::Send::new(
                key,
                expect_valid(Target::parse(&to))?,
                expect_valid(List::new(vec![Part::text(text.as_untrusted())]))?,
            )
        };
        let send_result = expect_valid(
            self.client.call::<call::MsgSend>(&send_params).await?.results.pop().ok_or(()),
        )?;
        Ok((send_result.envelope_id, send_result.code))
    }

    /// Processes a guest's new mail, oldest first.
    async fn read_inbox(&mut self, guest: GuestSessionId) -> Result<(), TauHubError> {
        let node = &self.hub.node;
        let key = self.ensure_guest_key(&guest).await?;
        let items = self.new_items(&key).await?;
        if items.is_empty() {
            return Ok(());
        }

        let sessions = self.client.call::<call::AgentsList>(&Default::default()).await?.agents;
        for item in items {
            if let (Some(address), Some(answered)) = (&guest, item.reply_to)
                && mail::find_delivered(&node.view(), address, answered)?.is_none()
                && work::has_mail(&node.view(), address)?
            {
                // The item may reply to a mail that was delivered but, because of a crash, not yet
                // recorded.
                self.unread.insert(guest);
                return Ok(());
            }

            let full_entry = self
                .client
                .call::<call::InboxGet>(&GetItem { key: key.clone(), id: item.id, message: true })
                .await?;
            let session = expect_valid(item.from.agent.ok_or(()))?;
            let client = sessions
                .iter()
                .find(|view| view.agent == session)
                .and_then(|view| view.client.as_ref());

            let mail = GuestInboxMail {
                id: item.id,
                is_person: client.is_some_and(|client| client.as_str() == MAILBOX),
                session,
                reply_to: item.reply_to,
                text: expect_valid(full_entry.message.ok_or(()))?.text(),
                has_files: item.attachments > 0,
            };
            node.write(|tx| {
                guest_mail::process_guest_mail(node, tx, guest.as_ref(), &mail, wall())
            })?;
            self.hub.wake_loops();
        }
        Ok(())
    }

    /// Lists the unprocessed items, oldest first. Mail is processed in order, so the search stops
    /// at the first processed item.
    async fn new_items(&self, key: &SessionKey) -> Result<Vec<InboxItem>, TauHubError> {
        let mut list_params = ListItems {
            key: key.clone(),
            unread_only: true,
            limit: Count::clamped(50),
            id_suffix: None,
            before: None,
            by_writing: false,
        };
        let mut unprocessed_items = Vec::new();
        let age_cutoff = wall().minus(mail::KEPT_MS);
        loop {
            let page = self.client.call::<call::InboxList>(&list_params).await?;
            list_params.before =
                page.items.last().map(|item| EntryCursor { at: item.at, id: item.id });
            let mut has_more = false;
            for item in page.items {
                has_more = item.stage == InboxStage::Delivered
                    && item.at > age_cutoff
                    && !mail::is_processed(&self.hub.node.view(), item.id)?;
                if has_more {
                    unprocessed_items.push(item);
                }
            }
            if !(has_more && page.more) {
                unprocessed_items.reverse();
                return Ok(unprocessed_items);
            }
        }
    }

    /// Moves relayed mail to `handed_to_agent`. Tau has no receipts, so it never becomes `read`.
    async fn report_relayed(&self) -> Result<(), TauHubError> {
        for (address, id) in mail::unreported_relayed_mail(&self.hub.node.view())? {
            if let Some(key) = self.keys.get(&Some(address)) {
                let ack = Ack {
                    key: key.clone(),
                    ids: expect_valid(List::new(vec![id]))?,
                    stage: AckStage::HandedToAgent,
                };
                self.client.call::<call::InboxAck>(&ack).await?;
            }
            self.hub.node.write(|tx| Ok(mail::mark_reported(tx, id)?))?;
        }
        Ok(())
    }
}

/// Returns the metadata with which the daemon lets an exposed agent's reply leave unseen.
fn exposed_mark() -> Result<Metadata, TauHubError> {
    let member = (REPLY_EXTENSION.to_owned(), json!({"exposed": true}));
    expect_valid(Metadata::parse(Map::from_iter([member])))
}
