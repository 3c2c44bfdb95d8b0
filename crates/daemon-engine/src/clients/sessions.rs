//! Registers and names agent sessions. A session whose client has disconnected is either ended or
//! *kept*, which means that it stays addressable for as long as [`kept`] says.
//! Spec: §8.2 "Sessions"
//!
//! A session's row stores the hash of its key, never the key. [`ipc`](crate::clients::ipc) tracks
//! which connection holds the session.

pub(crate) mod headless;
pub(crate) mod kept;
pub(crate) mod mailbox;
mod names;
pub(crate) mod origin;
pub(crate) mod resume;
pub(crate) mod shares;

use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, ClientKind, SessionName};
use messaging_core::jcs;
use messaging_core::presence::{Activity, TASKS, Tier};
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::methods::peek::Note;
use messaging_ipc::methods::session::GUEST_CLIENT;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::WorkerScope;
use messaging_store::StoreError;
use serde_json::Value;

use crate::agents::news::pending_delivery::{self, PendingDeliveryFilter};
use crate::clients::causal_budget;
use crate::events::LogEvent;
use crate::realm::host;
use crate::store::inbox::InboxEvent;
use crate::store::session_kind::SessionKind;
use crate::store::session_origins::{self, SessionOrigin};
use crate::store::sessions::{self, SessionId, SessionLease, SessionRow, WorkerTreePosition};
use crate::store::{groups, inbox, news, notes, reminders};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::ProcessId;
use names::{choose_name, evict_if_at_limit, first_available_name};

/// The properties that a client requests for a session.
#[derive(Clone, Debug)]
pub(crate) struct NewSessionOptions {
    pub(crate) key_hash: String,
    pub(crate) agent: ClientKind,
    pub(crate) name: SessionName,
    pub(crate) tier: Tier,
    pub(crate) state: Activity,
    pub(crate) repo: Option<String>,
    pub(crate) branch: Option<String>,
    pub(crate) doing: Option<String>,
    pub(crate) features: Vec<String>,
    pub(crate) host: Option<Value>,
    /// The session's owner under a supervising host. The name then comes from the ticket and gets
    /// no suffix.
    pub(crate) lease: Option<SessionLease>,
    /// The working folder. If `None`, a known key keeps its folder.
    pub(crate) folder: Option<String>,
    /// The session's channels. If `None`, a known key keeps its channels.
    pub(crate) channels: Option<Vec<ChannelName>>,
    /// Whether the session has hooks. If `None`, an open session keeps its setting.
    pub(crate) hooks: Option<bool>,
    /// A new session's position in the worker tree, if its client runs under a worker.
    pub(crate) tree: WorkerTreePosition,
    pub(crate) origin: SessionOrigin,
    /// `None` for a window.
    pub(crate) headless: Option<headless::HeadlessRun>,
    pub(crate) is_running: fn(ProcessId) -> bool,
}

impl NewSessionOptions {
    /// Creates the request for an idle session with no optional properties.
    fn minimal(key_hash: String, agent: ClientKind, name: SessionName) -> Self {
        Self {
            key_hash,
            agent,
            name,
            tier: Tier::Pull,
            state: Activity::Idle,
            repo: None,
            branch: None,
            doing: None,
            features: Vec::new(),
            host: None,
            lease: None,
            folder: None,
            channels: None,
            hooks: None,
            tree: WorkerTreePosition::default(),
            origin: SessionOrigin::default(),
            headless: None,
            is_running: |_| false,
        }
    }
}

/// The result of a registration.
#[derive(Debug)]
pub(crate) struct RegisteredSession {
    pub(crate) row: SessionRow,
    /// Whether the session took over a kept session's name and inbox.
    pub(crate) taken_over: bool,
    /// Whether the session is new or has changed.
    pub(crate) changed: bool,
}

/// Returns the hash under which a key is stored.
pub(crate) fn key_hash(key: &SessionKey) -> CallResult<String> {
    Ok(jcs::canonical(&Value::from(key.as_str()))?.hash().as_str().to_owned())
}

/// Registers a session. A known key resumes its session; a new key gets a name.
///
/// Errors: `rate_limited` past 200 sessions or when every suffix is in use; under a host, the
/// ticket's errors.
pub(crate) fn register(
    cx: &mut TurnContext<'_, '_>,
    mut options: NewSessionOptions,
) -> CallResult<RegisteredSession> {
    let now = cx.wall();
    let known = sessions::by_key(cx.tx, &options.key_hash)?;
    if let Some(lease) = &options.lease {
        host::check_key(cx, known.as_ref(), &options.name, lease)?;
    }

    if let Some(known) = &known {
        if known.is_guest {
            return Err(CallError::refused(Code::Forbidden, "this key belongs to a guest"));
        }
        if known.tree.is_worker {
            if known.closed_at.is_some() {
                return Err(CallError::refused(Code::UnknownSession, "this worker has ended"));
            }
            options.agent = known.agent.clone();
        }
        // An old key must not bring back a scope that is wider than its process now has.
        let inherited = if known.closed_at.is_some() { options.tree.scope } else { None };
        options.tree = known.tree;
        options.tree.scope = known.tree.scope.into_iter().chain(inherited).min();
        options.folder = options.folder.or_else(|| known.folder.clone());
        options.channels = options.channels.or_else(|| Some(known.channels.clone()));
    }

    if let Some(open) = known.as_ref().filter(|row| row.closed_at.is_none()) {
        if options.hooks == Some(false) {
            forget_conversation(cx, open)?;
        }
        options.hooks = options.hooks.or(Some(open.hooks));
        let since =
            if open.state == options.state && open.kept_at.is_none() { open.since } else { now };
        let id = open.id;
        let name = open.name.clone();
        let requested_name = open.wished.clone();
        let title = open.title.clone();
        let mut row = SessionRow {
            id,
            since,
            wished: requested_name,
            about: open.about.clone(),
            title,
            ..build_session_row(options, name, now)
        };
        if let (Some(lease), Some(held)) = (&mut row.lease, &open.lease) {
            // An older ticket does not shorten the session's lifetime.
            lease.until = lease.until.max(held.until);
        }
        if row != *open {
            sessions::update(cx.tx, &row)?;
            cx.mark_session_changed(id);
        }
        // A change to the lifetime alone does not count, because presence does not include it.
        let changed = SessionRow { lease: open.lease.clone(), ..row.clone() } != *open;
        return Ok(RegisteredSession { row, taken_over: false, changed });
    }

    let (name, predecessor) = match &options.lease {
        Some(lease) => (options.name.clone(), host::predecessor(cx, &options.name, lease)?),
        None => choose_name(cx, &options)?,
    };
    if predecessor.is_none() {
        evict_if_at_limit(cx)?;
    }
    if let Some(old) = &predecessor {
        forget_conversation(cx, old)?;
        // Free the name first: it must be unique among sessions that have not ended.
        close(cx, old)?;
    }

    let mut row = build_session_row(options, name, now);
    match known {
        // The key of an ended session reopens that same session.
        Some(ended) => {
            row.id = ended.id;
            if let Some(scope) = row.tree.scope {
                sessions::set_scope(cx.tx, ended.id, scope)?;
            }
            sessions::update(cx.tx, &row)?;
        }
        None => row.id = sessions::insert(cx.tx, &row)?,
    }
    match row.tree.parent {
        Some(worker) => causal_budget::share_worker_budget(cx, row.id, worker)?,
        // Starting a client is a person's action.
        None => causal_budget::reset_for_session(cx, row.id)?,
    }

    let name = row.name.clone();
    let agent = row.agent.clone();
    match &predecessor {
        Some(old) => {
            transfer_to_successor(cx, old, row.id)?;
            delete_session_data(cx, old.id)?;
            sessions::delete_if_unused(cx.tx, old.id)?;
            cx.log(LogEvent::SessionTakenOver { name, agent });
        }
        None => cx.log(LogEvent::SessionRegistered { name, agent }),
    }
    Ok(RegisteredSession { row, taken_over: predecessor.is_some(), changed: true })
}

/// Gives a session's work, groups, title and right to replies to the session that takes it over. The
/// status and the peek setting belong to one conversation, and end with it.
fn transfer_to_successor(
    cx: &mut TurnContext<'_, '_>,
    old: &SessionRow,
    to: SessionId,
) -> Result<(), StoreError> {
    let from = old.id;
    sessions::transfer_work(cx.tx, from, to, cx.now.wall.minus(KEPT_MS))?;
    sessions::set_about(cx.tx, to, old.about.as_deref())?;
    let name_held_since = sessions::name_held_since(cx.tx, from)?;
    sessions::set_held_since(cx.tx, to, name_held_since)?;

    for group in groups::list_for_session(cx.tx, from)? {
        groups::add(cx.tx, &group, to)?;
    }
    let note = Note { title: notes::get(cx.tx, from)?.title, ..Note::default() };
    notes::set(cx.tx, to, &note)
}

/// Deletes an ended session's news, groups, allow list, description and note.
fn delete_session_data(cx: &mut TurnContext<'_, '_>, session: SessionId) -> Result<(), StoreError> {
    news::clear(cx.tx, session)?;
    groups::remove(cx.tx, None, session)?;
    crate::store::allowed::delete_for_session(cx.tx, session)?;
    sessions::set_about(cx.tx, session, None)?;
    notes::clear(cx.tx, session)
}

/// The properties of a new worker's session.
pub(crate) struct NewWorker {
    pub(crate) key_hash: String,
    pub(crate) name: SessionName,
    pub(crate) agent: ClientKind,
    pub(crate) parent: SessionId,
    pub(crate) scope: WorkerScope,
    pub(crate) title: String,
}

/// Adds a worker's session under exactly its name: no suffix, and no takeover.
///
/// Errors: `invalid_state` for a name or key in use; `rate_limited` past 200 sessions.
pub(crate) fn add_worker(cx: &mut TurnContext<'_, '_>, new: NewWorker) -> CallResult<SessionRow> {
    let NewWorker { key_hash, name, agent, parent, scope, title } = new;
    // Other devices see only the client kind, and would take the worker for the person's terminal.
    if SessionKind::of(agent.as_str(), false, false) != SessionKind::Agent {
        return Err(Refusal::field("harness", "cli, offer and share are not harnesses").into());
    }
    claim_name_and_key(cx, &name, &key_hash)?;
    let options = NewSessionOptions {
        state: Activity::Busy,
        features: vec![TASKS.to_owned()],
        tree: WorkerTreePosition { parent: Some(parent), scope: Some(scope), is_worker: true },
        ..NewSessionOptions::minimal(key_hash, agent, name.clone())
    };
    let row = SessionRow { title: Some(title), ..build_session_row(options, name, cx.wall()) };
    Ok(SessionRow { id: sessions::insert(cx.tx, &row)?, ..row })
}

/// Adds an offer's session under exactly its name, or gives an existing offer a new key.
///
/// Errors: `invalid_state` for a name or key in use; `rate_limited` past 200 sessions.
pub(crate) fn add_offer(
    cx: &mut TurnContext<'_, '_>,
    key_hash: String,
    name: SessionName,
) -> CallResult<()> {
    if let Some(offer) = sessions::by_name(cx.tx, &name)?.filter(SessionRow::is_offer)
        && sessions::by_key(cx.tx, &key_hash)?.is_none_or(|holder| holder.id == offer.id)
    {
        return Ok(sessions::set_key(cx.tx, offer.id, &key_hash)?);
    }
    claim_name_and_key(cx, &name, &key_hash)?;
    let options = NewSessionOptions {
        tier: Tier::Push,
        features: vec![TASKS.to_owned()],
        ..NewSessionOptions::minimal(key_hash, ClientKind::parse(OFFER_CLIENT)?, name.clone())
    };
    sessions::insert(cx.tx, &build_session_row(options, name, cx.now.wall))?;
    Ok(())
}

/// Makes room for a session with exactly this name and key.
fn claim_name_and_key(
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
    key_hash: &str,
) -> CallResult<()> {
    if let Some(ended) = sessions::finished(cx.tx)?.iter().find(|row| row.name == *name) {
        expire(cx, ended)?;
    }
    if sessions::by_name(cx.tx, name)?.is_some() || sessions::by_key(cx.tx, key_hash)?.is_some() {
        let error_message = format!("the name \"{name}\" is in use by another agent");
        return Err(Refusal::new(Code::InvalidState, error_message)
            .because(Reason::NameTaken)
            .into());
    }
    evict_if_at_limit(cx)
}

/// Registers a guest. A known key resumes its guest, and no guest takes over another session.
///
/// Errors: `forbidden` for the key of a session that is not a guest; `rate_limited` past 1,000
/// guests.
pub(crate) fn register_guest(
    cx: &mut TurnContext<'_, '_>,
    key_hash: String,
    name: SessionName,
) -> CallResult<SessionRow> {
    let ended_session = match sessions::by_key(cx.tx, &key_hash)? {
        Some(known) if !known.is_guest => {
            return Err(CallError::refused(
                Code::Forbidden,
                "this key belongs to a session that is not a guest",
            ));
        }
        Some(open) if open.closed_at.is_none() => return Ok(open),
        ended => ended,
    };
    if sessions::count_open(cx.tx, true)? >= MAX_GUESTS {
        return Err(CallError::refused(
            Code::RateLimited,
            "this device has the maximum of 1,000 guests",
        ));
    }
    let available_name = first_available_name(cx, &name)?;
    let row = build_session_row(
        NewSessionOptions::minimal(key_hash, ClientKind::parse(GUEST_CLIENT)?, name),
        available_name,
        cx.wall(),
    );
    let mut row = SessionRow { is_guest: true, ..row };
    match ended_session {
        Some(ended_session) => {
            row.id = ended_session.id;
            sessions::update(cx.tx, &row)?;
        }
        None => row.id = sessions::insert(cx.tx, &row)?,
    }
    Ok(row)
}

fn build_session_row(options: NewSessionOptions, name: SessionName, now: Ms) -> SessionRow {
    SessionRow {
        id: SessionId(0),
        key_hash: options.key_hash,
        name,
        agent: options.agent,
        tier: options.tier,
        state: options.state,
        repo: options.repo,
        branch: options.branch,
        doing: options.doing,
        features: options.features,
        host: options.host,
        lease: options.lease,
        since: now,
        kept_at: None,
        closed_at: None,
        folder: options.folder,
        wished: Some(options.name),
        channels: options.channels.unwrap_or_default(),
        hooks: options.hooks == Some(true),
        tree: options.tree,
        title: None,
        is_guest: false,
        is_dormant: false,
        about: None,
    }
}

/// Keeps a session addressable after its last connection closes. A terminal's, a worker's,
/// an offer's, a share's or a guest's session needs no connection and stays live. Returns whether this call
/// marked the session as kept.
pub(crate) fn keep_addressable(
    cx: &mut TurnContext<'_, '_>,
    row: &SessionRow,
) -> Result<bool, StoreError> {
    let is_newly_kept = mark_kept(cx, row)?;
    if is_newly_kept {
        forget_conversation(cx, row)?;
    }
    Ok(is_newly_kept)
}

/// Does the same as [`keep_addressable`], for a conversation that may go on. What it has been shown stays shown, until
/// another conversation takes the session over.
pub(crate) fn mark_kept(
    cx: &mut TurnContext<'_, '_>,
    row: &SessionRow,
) -> Result<bool, StoreError> {
    if !row.kind().is_kept() || row.kept_at.is_some() || row.closed_at.is_some() {
        return Ok(false);
    }
    let now = cx.wall();
    let kept_row = SessionRow {
        kept_at: Some(now),
        state: Activity::Idle,
        since: now,
        doing: None,
        hooks: false,
        // The person opens the next window where they opened this one.
        folder: session_origins::get(cx.tx, row.id)?.start_folder.or_else(|| row.folder.clone()),
        ..row.clone()
    };
    sessions::update(cx.tx, &kept_row)?;
    cx.mark_session_changed(row.id);
    cx.log(LogEvent::SessionKept { name: row.name.clone(), agent: row.agent.clone() });
    Ok(true)
}

/// Puts entries back into the session's news if the agent's conversation may have missed them, or
/// was only told that they exist. A turn that was still running has ended without its answers.
fn forget_conversation(cx: &mut TurnContext<'_, '_>, row: &SessionRow) -> Result<(), StoreError> {
    pending_delivery::retract(cx, row.id, PendingDeliveryFilter::default())?;
    if row.hooks {
        reminders::record_interruption(cx.tx, row.id, cx.now.wall)?;
    }
    inbox::apply_to_many(cx.tx, InboxEvent::ConversationEnded(row.id))
}

/// Unregisters a session. An agent's session stays addressable; a terminal's or a guest's session
/// ends.
pub(crate) fn unregister(cx: &mut TurnContext<'_, '_>, row: &SessionRow) -> Result<(), StoreError> {
    if row.kind().is_persons_agent() {
        return keep_addressable(cx, row).map(drop);
    }
    end(cx, row)
}

/// Ends a kept session that no successor has taken over.
fn expire(cx: &mut TurnContext<'_, '_>, row: &SessionRow) -> Result<(), StoreError> {
    forget_conversation(cx, row)?;
    close(cx, row)?;
    delete_session_data(cx, row.id)?;
    cx.log(LogEvent::SessionExpired { name: row.name.clone(), agent: row.agent.clone() });
    Ok(())
}

/// Ends a session and drops its news.
pub(crate) fn end(cx: &mut TurnContext<'_, '_>, row: &SessionRow) -> Result<(), StoreError> {
    close(cx, row)?;
    cx.mark_session_changed(row.id);
    delete_session_data(cx, row.id)?;
    sessions::delete_if_unused(cx.tx, row.id)
}

/// Ends a session. Its name becomes free, the host that could wake it is forgotten, and its unread
/// mail has no owner.
fn close(cx: &mut TurnContext<'_, '_>, row: &SessionRow) -> Result<(), StoreError> {
    let closed_row = SessionRow { closed_at: Some(cx.wall()), host: None, ..row.clone() };
    sessions::update(cx.tx, &closed_row)
}

/// Marks every live session as kept at startup, because no connection holds a key yet.
pub(crate) fn mark_all_kept(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    for row in sessions::open(cx.tx)? {
        if row.kept_at.is_none() && row.kind().is_kept() {
            let origin = session_origins::get(cx.tx, row.id)?;
            if origin.start_folder.is_some() {
                sessions::update(
                    cx.tx,
                    &SessionRow { folder: origin.start_folder.clone(), ..row.clone() },
                )?;
            }
            session_origins::set(cx.tx, row.id, &SessionOrigin { is_interrupted: true, ..origin })?;
        }
    }
    sessions::mark_live_as_kept(cx.tx, cx.now.wall)?;
    crate::store::shares::mark_live(cx.tx)
}

/// The maximum number of guests. Guests do not count toward the session limit.
const MAX_GUESTS: u64 = 1_000;
/// How long a disconnected session is kept before it ends or becomes dormant, in ms.
pub(crate) const KEPT_MS: u64 = 24 * 60 * 60 * 1000;
