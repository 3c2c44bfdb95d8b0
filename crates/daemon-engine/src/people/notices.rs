//! Records the person's notifications: chat messages, requests and alerts.
//! Spec: §8.2 "Notices"
//!
//! A notification's id derives from its source, so a repeated event notifies once. Message text is
//! not copied; it is read from the conversation when needed, then sanitized and truncated.

mod alarms;
mod devices;
mod loops;
mod mentions;
mod notify;
mod undecrypted;

use messaging_core::file::FileId;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::peer_text::{PeerText, one_line};
use messaging_core::roster::Role;
use messaging_core::time::Ms;
use messaging_ipc::event::Event;
use messaging_ipc::methods::notice::Counts;
use messaging_ipc::scalars::{Conversation, Room};
use messaging_ipc::shapes::{
    Notice, NoticeCategory, NoticeDevice, NoticeFrom, NoticeKind, RemoveBy,
};
use messaging_store::{StoreError, StoreReader};

use crate::engine::DaemonEngine;
use crate::realm::{RealmState, VerifiedProfile};
use crate::store::inbox::{self, InboxRow};
use crate::store::notices::{self, NoticeRow};
use crate::store::rooms::{NoticeOrigin, RoomKey};
use crate::store::tasks::TaskRow;
use crate::store::{channels, lines};
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

pub(crate) use alarms::sync_alarm_notices;
pub(crate) use devices::{init_history_cursor, notify_changes};
pub(crate) use loops::{alert_loop_stopped, alert_quota_full};
pub(crate) use mentions::mentions;
pub(crate) use notify::{mentions_person, notification_for_task_end, verified_name};
pub(crate) use undecrypted::{alert_peer_lacks_key, alert_undecryptable_receipt};

/// Records a notification for an incoming chat message.
pub(crate) fn record_chat_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    room: RoomKey,
    from: &PersonId,
) -> Result<(), StoreError> {
    let row = NoticeRow {
        id: format!("m_{id}"),
        category: NoticeCategory::Message,
        place: Some(NoticeOrigin::Room(room)),
        person: Some(from.clone()),
        line: Some(*id),
        device: None,
        text: None,
        at: cx.wall(),
    };
    record_notice(engine, cx, row)
}

/// Records a notification for a message in one of the person's mailboxes.
pub(crate) fn record_mail_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    let Some(agent) = item.from_agent.clone() else { return Ok(()) };
    let row = NoticeRow {
        id: format!("m_{}", item.id),
        category: NoticeCategory::Message,
        place: Some(NoticeOrigin::Agent(item.from_person.clone(), agent)),
        person: Some(item.from_person.clone()),
        line: Some(item.id),
        device: None,
        text: None,
        at: cx.wall(),
    };
    record_notice(engine, cx, row)
}

/// Acknowledges the notification of a message that the person has read.
pub(crate) fn ack_mail_notice(cx: &mut TurnContext<'_, '_>, id: &Ulid) -> Result<(), StoreError> {
    notices::ack(cx.tx, &format!("m_{id}"), cx.now.wall).map(drop)
}

/// Records a notification that a task requested by the person is waiting for their input.
pub(crate) fn record_question_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: &TaskRow,
) -> Result<(), StoreError> {
    let row = NoticeRow {
        id: format!("q_{}_{}", task.id, task.updated_at),
        category: NoticeCategory::Message,
        place: Some(NoticeOrigin::Agent(task.peer_person.clone(), task.peer_agent.clone())),
        person: Some(task.peer_person.clone()),
        line: None,
        device: None,
        text: Some(format!("A task is waiting for your input: `messaging task show {}`.", task.id)),
        at: cx.wall(),
    };
    record_notice(engine, cx, row)
}

/// Records a notification for a request that awaits the person's answer: a request or suggestion
/// from `agent`, or a person's own contact request.
pub(crate) fn record_request_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    from: &PersonId,
    agent: Option<&SessionName>,
) -> Result<(), StoreError> {
    let origin = match agent {
        Some(agent) => NoticeOrigin::Agent(from.clone(), agent.clone()),
        None => NoticeOrigin::Room(RoomKey::Dm(from.clone())),
    };
    let row = NoticeRow {
        id: format!("r_{id}"),
        category: NoticeCategory::Request,
        place: Some(origin),
        person: Some(from.clone()),
        line: None,
        device: None,
        text: None,
        at: cx.wall(),
    };
    record_notice(engine, cx, row)
}

/// Marks a request's notification as seen, because the person answered it.
///
/// The notification of an expired request stays.
pub(crate) fn ack_request_notice(
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    notices::ack(cx.tx, &format!("r_{id}"), cx.now.wall).map(drop)
}

/// A warning for the person. Its id is `a_<source>`.
pub(crate) struct NewAlert {
    pub(crate) source: String,
    /// The person that the alert is about.
    pub(crate) person: Option<PersonId>,
    /// The device that the alert is about.
    pub(crate) device: Option<NoticeDevice>,
    /// A fixed text from §8.2.
    pub(crate) text: String,
    pub(crate) at: Ms,
}

impl NewAlert {
    /// Creates an alert that is about no person or device.
    pub(crate) const fn new(source: String, text: String, at: Ms) -> Self {
        Self { source, person: None, device: None, text, at }
    }
}

/// The start of the id of each alert about an approver, a browser or an offer that was turned off.
pub const TURNED_OFF: &str = "a_off_";
/// The start of the source of an alert about a paired browser.
pub(crate) const BROWSER_PAIRED: &str = "web_";

/// Returns the kind of a stored alert, whose id starts with its source.
pub(crate) fn alert_kind(id: &str) -> Option<NoticeKind> {
    if id.starts_with(TURNED_OFF) {
        return Some(NoticeKind::TurnedOff);
    }
    id.strip_prefix("a_")?.starts_with(BROWSER_PAIRED).then_some(NoticeKind::BrowserPaired)
}

/// Records an alert.
pub(crate) fn alert(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    alert: NewAlert,
) -> Result<(), StoreError> {
    let row = NoticeRow {
        id: format!("a_{}", alert.source),
        category: NoticeCategory::Alert,
        place: None,
        person: alert.person,
        line: None,
        device: alert.device,
        text: Some(alert.text),
        at: alert.at,
    };
    record_notice(engine, cx, row)
}

/// Raises an alert for each upload that this device has given up. One is forgotten only when a later call finds its alert.
pub(crate) fn alert_failed_uploads(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for (file, why) in engine.store_health.failed_uploads.clone() {
        if !engine.store_health.is_failing() && has_upload_failed(cx.tx, file)? {
            engine.store_health.failed_uploads.remove(&file);
            continue;
        }
        let text = format!(
            "A file that you or your agent sent could not be uploaded, so its recipient cannot save it: {why}."
        );
        alert(engine, cx, NewAlert::new(format!("file_{file}"), text, cx.wall()))?;
    }
    Ok(())
}

/// Whether a file has that alert, acknowledged or not. By default the alert outlives the file's seven days at the relay.
pub(crate) fn has_upload_failed(view: &StoreReader<'_>, file: FileId) -> Result<bool, StoreError> {
    Ok(notices::seq_of(view, &format!("a_file_{file}"))?.is_some())
}

/// Says that a file did not follow the team to its new relay. This device does not know whether it was saved before.
pub(crate) fn alert_upload_left_behind(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    file: FileId,
) -> Result<(), StoreError> {
    let text = "A large file that you or your agent sent this week has stayed at the team's old relay. If its recipient has not saved it yet, send it again.";
    alert(engine, cx, NewAlert::new(format!("left_{file}"), text.to_owned(), cx.wall()))
}

fn record_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: NoticeRow,
) -> Result<(), StoreError> {
    if !notices::insert(cx.tx, &row)? {
        return Ok(());
    }
    for (conn, with_lines) in engine.ipc.notice_followers(cx.now) {
        let event = Event::Notice { notice: view(engine, cx.tx, row.clone(), with_lines)? };
        cx.emit(DaemonEffect::IpcSend { conn, line: event.line(), answers: false });
    }
    if engine.link.catch_up.is_some() && row.category != NoticeCategory::Alert {
        return Ok(());
    }
    notify_person(engine, cx, row)
}

/// Sends the notifications that waited while this device caught up, unless they are gone or seen by now.
pub(crate) fn notify_after(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    seq: i64,
) -> Result<(), StoreError> {
    let rows = notices::unseen_after(cx.tx, seq, u32::MAX)?;
    for row in rows.into_iter().filter(|row| row.category != NoticeCategory::Alert) {
        notify_person(engine, cx, row)?;
    }
    Ok(())
}

fn notify_person(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: NoticeRow,
) -> Result<(), StoreError> {
    if let Some(notification) = notify::notification_for_notice(engine, cx.tx, row, cx.wall())? {
        cx.emit(DaemonEffect::Notify(notification));
    }
    Ok(())
}

/// Converts a notification to its IPC view. Includes the start of the message if `with_lines` is
/// set.
pub(crate) fn view(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    row: NoticeRow,
    with_lines: bool,
) -> Result<Notice, StoreError> {
    let line = match (row.text, &row.line) {
        (Some(text), _) => Some(text),
        (None, Some(id)) if with_lines => {
            let text = match row.place {
                Some(NoticeOrigin::Agent(..)) => inbox::by_id(view, id)?.map(|item| item.preview),
                _ => lines::get(view, id)?.map(|line| line.text),
            };
            text.map(|text| one_line(first_line(&text), LINE_UNITS))
        }
        (None, _) => None,
    };
    Ok(Notice {
        id: row.id,
        category: row.category,
        conversation: match row.place {
            Some(place) => conversation(view, place)?,
            None => None,
        },
        from: row.person.as_ref().map(|person| notice_sender(&engine.realm, person)),
        line,
        device: row.device.map(|device| as_of_now(engine, device)),
        at: row.at,
        kind: None,
    })
}

/// Returns the first line that is not blank.
fn first_line(text: &str) -> &str {
    text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default()
}

/// Returns a person's verified name, or else their id.
pub(crate) fn notice_sender(realm: &RealmState, person: &PersonId) -> NoticeFrom {
    let VerifiedProfile { name, email, org, .. } = realm.profile(person);
    // A blank name counts as none.
    let name = name.filter(|name| !name.as_untrusted().trim().is_empty());
    NoticeFrom { name: name.unwrap_or_else(|| PeerText::new(person.as_str())), email, org }
}

fn conversation(
    view: &StoreReader<'_>,
    place: NoticeOrigin,
) -> Result<Option<Conversation>, StoreError> {
    Ok(match place {
        NoticeOrigin::Room(RoomKey::Dm(person)) => Some(Conversation::Room(Room::Dm(person))),
        NoticeOrigin::Room(RoomKey::Channel(id)) => {
            let name = channels::local_name(view, &id)?;
            name.map(|name| Conversation::Room(Room::Channel(name)))
        }
        NoticeOrigin::Agent(person, agent) => Some(Conversation::Agent { person, agent }),
    })
}

/// Fills in whether the device is still current, and how this device can remove it.
fn as_of_now(engine: &DaemonEngine, mut device: NoticeDevice) -> NoticeDevice {
    device.current = engine.realm.device(&device.device).is_some();
    device.remove = if device.current { remove_by(engine) } else { None };
    device
}

/// Returns how this device can remove another of its person's devices, if it can.
fn remove_by(engine: &DaemonEngine) -> Option<RemoveBy> {
    let active_member = engine.active_member().ok()?;
    match engine.realm.directory() {
        Some(directory) if !directory.is_vouched() => None,
        Some(_) if engine.has_host() => Some(RemoveBy::Token),
        Some(_) => Some(RemoveBy::SignIn),
        None => (active_member.me.role == Role::Admin).then_some(RemoveBy::Team),
    }
}

/// Returns the counts of the person's unread messages, requests, questions and alerts.
pub(crate) fn counts(view: &StoreReader<'_>, now: Ms) -> Result<Counts, StoreError> {
    let [mail, questions, alerts] = notices::count_mail_questions_alerts(view)?;
    let unread = crate::store::lines::count_all_unread(view)?;
    let requests = notices::count_pending_requests(view, now)?;
    Ok(Counts { unread, requests, mail, questions, alerts })
}

/// The maximum length of the message preview in a notification, in UTF-16 units.
const LINE_UNITS: usize = 120;

/// Ends the title of a notification about a question.
pub(crate) const HOW_TO_ANSWER: &str = " (messaging answer)";
