//! Keeps this server in sync with the daemon: connects, registers the endpoints that are present,
//! and handles the daemon's events.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use messaging_client::{Client, Socket};
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_harness::session_file::SessionFileRecord;
use messaging_harness::session_file::worker::WorkerSessionFile;
use messaging_ipc::call as ipc;
use messaging_ipc::event::Event;
use messaging_ipc::methods::inbox::ListItems;
use messaging_ipc::methods::session::{
    ConfirmCaller, HostLocation, ProcessRef, ProxiedClient, Register,
};
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::{Count, SessionKey};
use messaging_ipc::shapes::{EntryCursor, InboxItem, SessionTier};
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::clock::wall;
use messaging_runtime::log::LogSeverity;
use tokio::sync::oneshot;
use tokio::time::{Duration, sleep};

use crate::address::{MAILBOX, ScpLocalDevice};
use crate::broker::{ScpBroker, ScpDaemonLink, ScpPresence};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::limits::MONTH_S;
use crate::rules::{native, persistent_selectors};
use crate::store::{HUMAN, ScpParticipant};
use crate::{ask, delivery, watch, workers};

/// The most endpoints that are present at once. The rest of the daemon's 200 sessions stay free for native agents.
const MAX_PRESENT: usize = 150;

/// Connects to the daemon and handles its events, reconnecting whenever the connection ends.
/// `tried` is signalled when the first attempt is over.
pub(crate) async fn follow_daemon(
    broker: &Rc<ScpBroker>,
    tried: oneshot::Sender<()>,
) -> Infallible {
    let mut tried = Some(tried);
    loop {
        if let Ok((client, mut events)) =
            Client::connect(&broker.options.place, Socket::Admin).await
        {
            let mut link_result = establish_link(broker, client).await;
            tried.take().map(|tried| tried.send(()));
            while link_result.is_ok()
                && let Some(event) = events.next().await
            {
                link_result = on_daemon_event(broker, event).await;
            }
            *broker.link.borrow_mut() = None;
            // An event that could not be stored is found again with the next connection.
            let close_reason = link_result.err().map_or("closed", |error| error.kind.code());
            broker.options.log.write(
                LogSeverity::Warn,
                "scp.daemon_away",
                &[("error", close_reason.into())],
            );
        }
        tried.take().map(|tried| tried.send(()));
        sleep(Duration::from_millis(250)).await;
    }
}

async fn establish_link(broker: &Rc<ScpBroker>, client: Client) -> ScpResult<()> {
    let _claiming = broker.claiming.lock().await;
    // This server decides by itself which of its clients is the person. If the daemon refuses, it also refuses their calls.
    let _ = client.call::<ipc::CallerConfirm>(&ConfirmCaller { answered: false }).await;
    let identity = client
        .call::<ipc::DaemonStatus>(&Nothing {})
        .await?
        .identity
        .ok_or_else(ScpError::unavailable)?;
    let mailbox = (broker.options.mailbox)().ok_or_else(ScpError::unavailable)?;
    broker.save(&ScpParticipant {
        id: HUMAN.to_owned(),
        key: mailbox.key,
        is_present: true,
        ..ScpParticipant::new(MAILBOX.parse()?, "")?
    })?;
    *broker.link.borrow_mut() = Some(Rc::new(ScpDaemonLink {
        // `worker.watch` waits for as long as the worker runs.
        client: client.with_timeout(Duration::from_secs(MONTH_S)),
        device: ScpLocalDevice { person: identity.person, label: identity.label },
        held: RefCell::default(),
    }));
    for row in broker.endpoints(|row| row.is_present) {
        // One endpoint that the daemon refuses must not keep the others out.
        match register(broker, &row.id).await {
            Err(error) if error.kind == ScpErrorKind::Unavailable || row.is_human() => {
                return Err(error);
            }
            _ => {}
        }
    }
    native::sync_session_files(broker).await?;
    workers::resume_supervision(broker)?;
    watch::report_native_changes(broker).await
}

/// Registers an endpoint's session if it is not registered yet, and assigns sequence numbers to the
/// mail that arrived meanwhile. The caller must hold the `claiming` lock.
pub(crate) async fn register(broker: &ScpBroker, id: &str) -> ScpResult<ScpParticipant> {
    let link = broker.daemon_link()?;
    let row = broker.endpoint(id)?;
    if link.held.borrow().contains(id) {
        return Ok(row);
    }
    if !row.is_present {
        evict_idle_subagent(broker).await?;
    }
    let name = send_registration(broker, &row).await?;
    for other in broker.endpoints(|other| other.handle == name && other.id != id) {
        broker.update_endpoint(&other.id, |other| other.is_gone = true)?;
    }
    if name != row.handle || !row.is_present {
        broker.update_endpoint(id, |row| {
            row.handle = name;
            row.is_present = true;
        })?;
    }
    let row = broker.endpoint(id)?;
    create_session_file(broker, &row);
    broker.with_live_state(id, |live| live.is_caught_up = false);
    broker.call::<ipc::EventsSubscribe>(&KeyOnly { key: row.key.clone() }).await?;
    catch_up(broker, &row).await?;
    link.held.borrow_mut().insert(id.to_owned());
    Ok(row)
}

async fn send_registration(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<SessionName> {
    let link = broker.daemon_link()?;
    let client = describe_client(broker, row);
    let mut params = build_registration(broker, row)?;
    params.proxied = (!row.is_human()).then_some(client);

    let registered = match link.client.call::<ipc::SessionRegister>(&params).await {
        // The programs were upgraded, and the daemon was not restarted yet.
        Err(error) if error.code() == Code::InvalidRequest => {
            params.proxied = None;
            link.client.call::<ipc::SessionRegister>(&params).await?
        }
        first_attempt => first_attempt?,
    };
    broker.with_live_state(&row.id, |live| live.reported_client = client);
    Ok(registered.name)
}

/// Registers each endpoint again whose process or limits have changed.
pub(crate) async fn report_changed_processes(broker: &ScpBroker) -> ScpResult<()> {
    for row in broker.endpoints(|row| row.is_present) {
        let is_held = broker.daemon_link()?.held.borrow().contains(&row.id);
        if is_held
            && broker.with_live_state(&row.id, |live| live.reported_client)
                != describe_client(broker, &row)
        {
            send_registration(broker, &broker.endpoint(&row.id)?).await?;
        }
    }
    Ok(())
}

/// Describes an endpoint's process to the daemon, which sees only this server's.
/// Spec: §8.2 "Sessions"
fn describe_client(broker: &ScpBroker, row: &ScpParticipant) -> ProxiedClient {
    let to_ref = |ProcessIdentity { pid, start }| ProcessRef { pid, start };
    let mut client =
        ProxiedClient { started_by: row.started_by.map(to_ref), ..ProxiedClient::default() };

    if let Some(process) = crate::origin::process_of(broker, row)
        && !row.is_subagent()
    {
        client.process = Some(to_ref(process));
        client.scope = row.scope;
        client.has_rules = row.has_server_limits;
    }
    client
}

fn build_registration(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<Register> {
    if row.is_human() {
        return (broker.options.mailbox)().ok_or_else(ScpError::unavailable);
    }
    let parent =
        row.parent.as_ref().filter(|id| *id != HUMAN).map(|id| broker.endpoint(id)).transpose()?;
    // A worker already got its parent and scope from `worker.spawn`.
    let needs_place = row.keeper.is_none();
    Ok(Register {
        name: Some(row.handle.clone()),
        folder: row.cwd.as_deref().and_then(HostLocation::parse),
        scope: if needs_place { row.scope } else { None },
        parent: if needs_place { parent.map(|parent| parent.key) } else { None },
        ..Register::new(row.key.clone(), row.client_kind()?)
    })
}

/// If too many endpoints are present, unregisters the least recently seen subagent. Its next hook
/// registers it again.
async fn evict_idle_subagent(broker: &ScpBroker) -> ScpResult<()> {
    let present_endpoints = broker.endpoints(|row| row.is_present);
    if present_endpoints.len() < MAX_PRESENT {
        return Ok(());
    }
    match present_endpoints.iter().filter(|row| row.is_subagent()).min_by_key(|row| row.last_seen) {
        Some(subagent) => unregister_session(broker, subagent).await,
        None => Err(ScpErrorKind::RateLimited
            .error(format!("{MAX_PRESENT} endpoints are present, which is the limit"))),
    }
}

/// Makes `messaging` commands that run in the harness's shell act as this endpoint.
pub(crate) fn create_session_file(broker: &ScpBroker, row: &ScpParticipant) {
    broker.with_live_state(&row.id, |live| live.session_file = None);
    let (Some(host), Some(server), Ok(agent)) =
        (row.claimed_process, ProcessIdentity::own(), row.client_kind())
    else {
        return;
    };
    let record = SessionFileRecord {
        key: row.key.clone(),
        server,
        agent,
        name: row.handle.clone(),
        tier: SessionTier::Pull,
        ticket_file: None,
        cwd: None,
        channels: Vec::new(),
        beside: None,
        is_worker: false,
        is_script: false,
        has_scp_rules: broker.with_live_state(&row.id, |live| live.has_server_rules),
    };
    let session_file = WorkerSessionFile::take_for(&broker.options.place, host, &record);
    broker.with_live_state(&row.id, |live| live.session_file = session_file);
}

/// Records the mail and the refusals of which the server has missed the events.
pub(crate) async fn catch_up(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<()> {
    let mut unread: Vec<InboxItem> = Vec::new();
    loop {
        let before = unread.last().map(|last| EntryCursor { at: last.at, id: last.id });
        let list_params = ListItems {
            key: row.key.clone(),
            unread_only: true,
            limit: Count::clamped(200),
            id_suffix: None,
            before,
            by_writing: false,
        };
        let page = broker.call::<ipc::InboxList>(&list_params).await?;
        let is_last = !page.more || page.items.is_empty();
        unread.extend(page.items);
        if is_last {
            break;
        }
    }
    delivery::record_backlog(broker, row, unread.iter().rev()).await?;
    for sent in broker.db.pending_copies(&row.id)? {
        if let Ok(progress) = ask::fetch_delivery_progress(broker, row, &sent).await {
            delivery::record_stage(broker, sent, progress.stage, progress.code)?;
        }
    }
    Ok(())
}

async fn on_daemon_event(broker: &ScpBroker, event: Event) -> ScpResult<()> {
    let endpoint_by_key = |key: &SessionKey| broker.endpoints(|row| row.key == *key).pop();
    match event {
        Event::Inbox { key, item } => match endpoint_by_key(&key) {
            Some(row) => delivery::record_arrival(broker, &row, &item).await,
            None => Ok(()),
        },
        Event::Delivery { key, envelope_id, stage, code, .. } => {
            let sent = endpoint_by_key(&key)
                .map(|row| broker.db.sent_copy(&row.id, &envelope_id))
                .transpose()?
                .flatten();
            sent.map_or(Ok(()), |sent| delivery::record_stage(broker, sent, stage, code))
        }
        Event::Changed {} => watch::report_native_changes(broker).await,
        _ => Ok(()),
    }
}

/// Tells watchers of a change of presence, and releases the session of an endpoint that has gone offline.
pub(crate) async fn sync_presence(broker: &ScpBroker, id: &str) -> ScpResult<()> {
    let _claiming = broker.claiming.lock().await;
    let row = broker.endpoint(id)?;
    let presence = broker.presence(&row);
    if broker.with_live_state(id, |live| live.told.replace(presence)) != Some(presence) {
        let event = watch::ScpWatchEvent::Presence { endpoint: row.address(), presence };
        watch::notify(broker, &row, &event).await;
        broker.wake_waiters();
    }
    if presence == ScpPresence::Offline && row.is_present && row.keeper.is_none() && !row.is_human()
    {
        unregister_session(broker, &row).await?;
    }
    Ok(())
}

/// Unregisters an endpoint's session. The daemon keeps its mail for a day.
async fn unregister_session(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<()> {
    broker.daemon_link()?.held.borrow_mut().remove(&row.id);
    broker.with_live_state(&row.id, |live| live.session_file = None);
    broker.update_endpoint(&row.id, |row| {
        row.is_present = false;
        if !row.is_subagent() {
            row.session = None;
        }
    })?;
    broker.call::<ipc::SessionUnregister>(&KeyOnly { key: row.key.clone() }).await.map(drop)
}

/// Runs the periodic work. What fails is tried again in the next round.
pub(crate) async fn run_periodic_work(broker: &Rc<ScpBroker>) -> Infallible {
    let mut round = 0_u32;
    loop {
        for row in broker.endpoints(|row| row.is_present) {
            let _ = sync_presence(broker, &row.id).await;
        }
        let _ = workers::end_orphans(broker).await;
        // Catches up with `messaging group remove`, of which the daemon sends no event.
        let claim_lock = broker.claiming.lock().await;
        let _ = persistent_selectors::prune(broker).await;
        broker.policy.reload();
        let _ = native::sync_session_files(broker).await;
        for row in broker.endpoints(|row| row.is_present) {
            if broker.policy.check().is_ok() && !delivery::is_caught_up(broker, &row) {
                let _ = catch_up(broker, &row).await;
            }
        }
        drop(claim_lock);
        broker.offers.borrow_mut().retain(|_, hold| hold.is_live());
        if round.is_multiple_of(120) {
            let _ = broker.db.sweep();
            let _ = broker.forget_before(wall().minus(MONTH_S * 1_000));
        }
        round = round.wrapping_add(1);
        sleep(Duration::from_secs(5)).await;
    }
}
