//! Keeps the daemon in step: connects, registers the endpoints that are present, and takes in its events.

use std::convert::Infallible;
use std::rc::Rc;

use messaging_client::{Client, Socket};
use messaging_harness::seat::Record;
use messaging_harness::seat::worker::WorkerSeat;
use messaging_runtime::clock::wall;
use messaging_runtime::family::Family;
use messaging_runtime::log::Level;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::{Duration, sleep};

use crate::broker::{Broker, HUMAN, Link};
use crate::error::{Error, Result};
use crate::params::{items, text};
use crate::store::{Endpoint, Sent};
use crate::{fleet, grants, inbox};

/// Serves one connection to the daemon after another. `tried` is told when the first attempt is over.
pub(crate) async fn follow(broker: &Rc<Broker>, tried: oneshot::Sender<()>) -> Infallible {
    let mut tried = Some(tried);
    loop {
        if let Ok((client, mut events)) =
            Client::connect(&broker.options.place, Socket::Admin).await
        {
            let link = Rc::new(Link {
                client: client.with_timeout(Duration::from_secs(86_400)),
                held: Default::default(),
            });
            let claiming = broker.claiming.lock().await;
            *broker.link.borrow_mut() = Some(link);
            let mut done = begin(broker).await;
            drop(claiming);
            tried.take().map(|tried| tried.send(()));
            while done.is_ok()
                && let Some(event) = events.next().await
            {
                done = take(broker, &json!(event)).await;
            }
            *broker.link.borrow_mut() = None;
            // An event that could not be stored is found again with the next connection.
            let why = done.err().map_or("closed", |error| error.code);
            broker.options.log.write(Level::Warn, "scp.daemon_away", &[("error", why.into())]);
        }
        tried.take().map(|tried| tried.send(()));
        sleep(Duration::from_millis(250)).await;
    }
}

async fn begin(broker: &Rc<Broker>) -> Result<()> {
    let identity = broker.call("daemon.status", json!({})).await?["identity"].take();
    if identity.is_null() {
        return Err(Error::unavailable());
    }
    *broker.me.borrow_mut() =
        (text(&identity["person"]).to_owned(), text(&identity["label"]).to_owned());
    let mailbox = (broker.options.mailbox)().ok_or_else(Error::unavailable)?;
    let (key, handle) = (text(&json!(mailbox.key)).to_owned(), crate::broker::MAILBOX.to_owned());
    broker.save(&Endpoint {
        id: HUMAN.to_owned(),
        key,
        handle,
        is_present: true,
        ..Endpoint::default()
    })?;
    for row in broker.endpoints(|row| row.is_present) {
        // One endpoint that the daemon refuses must not keep the others out.
        match register(broker, &row.id).await {
            Err(error) if error.code == "unavailable" || row.id == HUMAN => return Err(error),
            _ => {}
        }
    }
    grants::resume(broker)
}

/// Registers an endpoint's session, unless that is done, and takes in the mail that came meanwhile.
pub(crate) async fn register(broker: &Broker, id: &str) -> Result<Endpoint> {
    let (link, mut row) = (broker.link()?, broker.endpoint(id)?);
    if link.held.borrow().contains(id) {
        return Ok(row);
    }
    let parent = row
        .parent
        .as_ref()
        .filter(|parent| *parent != HUMAN)
        .map(|parent| broker.endpoint(parent))
        .transpose()?;
    let kind = if row.harness == "cli" { "scp" } else { &row.harness };
    let folder = row.cwd.as_deref().filter(|cwd| cwd.starts_with('/'));
    let registration = match id {
        HUMAN => json!((broker.options.mailbox)()),
        _ if row.keeper.is_some() => json!({"agent": kind, "name": row.handle, "folder": folder}),
        _ => {
            json!({"agent": kind, "name": row.handle, "folder": folder, "scope": row.scope, "parent": parent.map(|parent| parent.key)})
        }
    };
    let name =
        text(&broker.call_as(&row, "session.register", registration).await?["name"]).to_owned();
    for other in broker.endpoints(|other| other.handle == name && other.id != id) {
        broker.update(&other.id, |other| other.is_gone = true)?;
    }
    if name != row.handle || !row.is_present {
        broker.update(id, |row| (row.handle, row.is_present) = (name, true))?;
    }
    row = broker.endpoint(id)?;
    take_seat(broker, &row);
    broker.call_as(&row, "events.subscribe", json!({})).await?;
    catch_up(broker, &row).await?;
    link.held.borrow_mut().insert(id.to_owned());
    Ok(row)
}

/// Makes `messaging` in the harness's shell speak as the endpoint.
pub(crate) fn take_seat(broker: &Broker, row: &Endpoint) {
    broker.live(&row.id, |live| live.seat = None);
    let kind = if row.harness == "cli" { "scp" } else { &row.harness };
    let record = json!({"key": row.key, "server": Family::mine().map(|family| family.me), "agent": kind, "name": row.handle, "tier": "pull"});
    if let (Some(host), Ok(record)) = (row.seat, serde_json::from_value::<Record>(record)) {
        let seat = WorkerSeat::take_for(&broker.options.place, host, &record);
        broker.live(&row.id, |live| live.seat = seat);
    }
}

async fn catch_up(broker: &Broker, row: &Endpoint) -> Result<()> {
    let (mut unread, mut before) = (Vec::new(), Value::Null);
    loop {
        let page = broker
            .call_as(row, "inbox.list", json!({"unreadOnly": true, "limit": 200, "before": before}))
            .await?;
        unread.extend_from_slice(items(&page["items"]));
        match unread.last() {
            Some(last) if page["more"] == true => {
                before = json!({"at": last["at"], "id": last["id"]})
            }
            _ => break,
        }
    }
    for item in unread.iter().rev() {
        inbox::arrived(broker, row, item).await?;
    }
    for sent in broker.db.docs::<Sent>(
        "SELECT doc FROM sent WHERE endpoint = ?1 AND doc ->> 'is_pending'",
        &[&row.id],
    )? {
        if let Ok(item) = broker.call_as(row, "item.read", json!({"id": sent.envelope})).await {
            inbox::advanced(broker, sent, &item)?;
        }
    }
    Ok(())
}

async fn take(broker: &Broker, event: &Value) -> Result<()> {
    let Some(row) = broker.endpoints(|row| event["key"] == row.key).pop() else { return Ok(()) };
    if event["item"].is_object() {
        return inbox::arrived(broker, &row, &event["item"]).await;
    }
    match broker.db.sent(&row.id, "envelope", text(&event["envelopeId"]))?.pop() {
        Some(sent) => inbox::advanced(broker, sent, event),
        None => Ok(()),
    }
}

/// Tells watchers of a change of presence, and gives up the session of an endpoint that has gone offline.
pub(crate) async fn settle(broker: &Broker, id: &str) -> Result<()> {
    let _claiming = broker.claiming.lock().await;
    let row = broker.endpoint(id)?;
    let presence = broker.presence(&row);
    if broker.live(id, |live| std::mem::replace(&mut live.told, presence)) != presence {
        fleet::notify(
            broker,
            &row,
            json!({"type": "presence", "endpoint": fleet::local(&row.handle), "presence": presence}),
        );
        broker.stir();
    }
    let is_subagent = row.session.as_ref().is_some_and(|session| session.starts_with("sub:"));
    if presence == "offline" && row.is_present && row.keeper.is_none() && id != HUMAN {
        broker.link()?.held.borrow_mut().remove(id);
        broker.live(id, |live| live.seat = None);
        broker.update(id, |row| {
            (row.is_present, row.session) = (false, row.session.take().filter(|_| is_subagent))
        })?;
        broker.call_as(&row, "session.unregister", json!({})).await?;
    }
    Ok(())
}

/// Does what is due with time.
pub(crate) async fn tend(broker: &Rc<Broker>) -> Infallible {
    let mut round = 0_u32;
    loop {
        // What fails here is tried again in the next round.
        for row in broker.endpoints(|row| row.is_present) {
            let _ = settle(broker, &row.id).await;
        }
        let _ = grants::end_orphans(broker).await;
        broker.offers.borrow_mut().retain(|_, until| *until > wall());
        if round.is_multiple_of(120) {
            let _ = broker.db.sweep();
            let old = "SELECT doc FROM endpoints WHERE NOT doc ->> 'is_present' AND doc ->> 'last_seen' < ?1";
            for row in broker
                .db
                .docs::<Endpoint>(old, &[&wall().minus(30 * 86_400_000).as_i64()])
                .unwrap_or_default()
            {
                let _ = broker.forget(&row.id);
            }
        }
        round = round.wrapping_add(1);
        sleep(Duration::from_secs(5)).await;
    }
}
