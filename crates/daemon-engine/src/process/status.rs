//! Builds the daemon's status and health reports.
//! Spec: §8.2 `daemon.status`, `daemon.health`, §8.9
//!
//! They never contain text from the relay.

use messaging_core::keys::fingerprint;
use messaging_core::realm::RealmKind as Kind;
use messaging_core::roster::{Role, Roster};
use messaging_core::time::Ms;
use messaging_directory_client::{self as directory, ConnectionNeed};
use messaging_ipc::hello::{self, Deployment};
use messaging_ipc::scalars::{OrNull, True};
use messaging_ipc::shapes::{
    AlarmKind, Binding, DaemonAlarm, DaemonHealth, DaemonState, DaemonStatus, DeviceAlarm,
    DeviceStatus, DirectoryHead, DirectoryHealth, Divergence, HealthAlarm, IdentityView, RealmKind,
    RealmSummary, RelayState, RelayView, TeamSummary, Via, Vouch,
};
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::membership::rotation;
use crate::realm::home::{MemberStatus, RESTORED, TWO_HISTORIES, alarm};
use crate::realm::{self, DirectoryRealmState, RealmDevice};
use crate::store::{LAYOUT, inbox, outbox};
use crate::transport::link::{LinkState, RelayLink};
use crate::turn::ctx::TurnContext;

/// Caches what `daemon.health` needs, so that it never waits for the store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HealthCache {
    outbox: bool,
    inbox: bool,
    /// The database's change count when the two flags above were read.
    read_at: Option<u64>,
    /// Whether this device's status could not be checked with the key directory for two hours.
    unchecked: bool,
}

impl HealthCache {
    /// Invalidates the cache after a rollback, which the change count does not reflect.
    pub(crate) fn invalidate(&mut self) {
        self.read_at = None;
    }
}

/// Refreshes the cache after an input has been handled.
pub(crate) fn refresh(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let cache = &mut engine.health_cache;
    let directory = engine.realm.directory();
    cache.unchecked =
        directory.is_some_and(|directory| !directory.client.was_recently_checked(cx.now));
    let change_count = Some(cx.tx.total_changes());
    if cache.read_at != change_count {
        cache.outbox = outbox::has_rows(cx.tx)?;
        cache.inbox = inbox::any_waiting(cx.tx)?;
        cache.read_at = change_count;
    }
    Ok(())
}

/// Builds the full status report.
pub(crate) fn daemon_status(engine: &DaemonEngine, now: Ms) -> DaemonStatus {
    let own_device = engine.own_device();
    let member_status = engine.member_status();
    let kind = match engine.realm.kind() {
        None => RealmKind::None,
        Some(Kind::Roster) => RealmKind::Roster,
        Some(Kind::Directory) => RealmKind::Directory,
    };
    let alarms: Vec<Divergence> = engine.realm.divergence().iter().map(divergence).collect();
    DaemonStatus {
        version: engine.facts.version.to_owned(),
        protocol: hello::PROTOCOL,
        store_schema: u64::from(LAYOUT.schema),
        pid: engine.facts.pid,
        started_at: engine.facts.started.wall,
        state: state(engine),
        deployment: engine.supervisor.as_ref().map(|_| Deployment::Jelly),
        realm: RealmSummary { kind, id: engine.realm.id().copied() },
        identity: match member_status {
            MemberStatus::Member => own_device.map(identity),
            MemberStatus::Outside | MemberStatus::KeysMissing | MemberStatus::Removed => None,
        },
        team: own_device
            .zip(engine.realm.team_roster())
            .and_then(|(own_device, roster)| team(roster, own_device)),
        relay: relay(engine),
        directory: engine.realm.directory().map(|_| device_status(engine, now)),
        alarm: alarm(engine),
        twin_since: None,
        unchecked: engine.health_cache.unchecked.then_some(True),
        damaged: engine.is_damaged().then_some(True),
        divergence: (!alarms.is_empty()).then_some(alarms),
        rotation: rotation::view(engine),
        relay_cause: None,
        delay: None,
        encryption: None,
        key_revoked: None,
        tls_group: None,
        relay_route: None,
        route_path: None,
        judge_failure: None,
        awaited_devices: None,
        rotation_waits_for: None,
        relay_host: None,
        hosts_relay: None,
        has_hosted_relay: None,
        blocked_members: Vec::new(),
        missing_key_at: None,
    }
}

/// Builds the short health report, without reading the database.
pub(crate) fn health(engine: &DaemonEngine) -> DaemonHealth {
    let relay = relay_state(&engine.link);
    let connected = relay == RelayState::Connected;
    let alarm = alarm(engine).map(|alarm| match alarm {
        DaemonAlarm::Restored => HealthAlarm::Restored,
        DaemonAlarm::KeysMissing => HealthAlarm::KeysMissing,
    });
    let directory = directory_health(engine, connected);
    let alarm = alarm.or((directory == DirectoryHealth::Alarm).then_some(HealthAlarm::Directory));
    DaemonHealth {
        state: state(engine),
        relay,
        directory,
        alarm: OrNull(alarm),
        busy: (engine.health_cache.outbox && connected) || engine.health_cache.inbox,
        version: engine.facts.version.to_owned(),
        store_schema: u64::from(LAYOUT.schema),
    }
}

/// Returns the key directory's health. Always OK in a team, which has no directory.
///
/// The directory is unavailable while the connection is down, or once this device could not be
/// checked there for two hours.
fn directory_health(engine: &DaemonEngine, connected: bool) -> DirectoryHealth {
    let Some(directory) = engine.realm.directory() else { return DirectoryHealth::Ok };
    let needs_connection = directory.client.needed_connection() != ConnectionNeed::Nothing;
    if directory.has_contradicted_itself() {
        DirectoryHealth::Alarm
    } else if (needs_connection && !connected) || engine.health_cache.unchecked {
        DirectoryHealth::Unavailable
    } else {
        DirectoryHealth::Ok
    }
}

/// Returns this device's status in its realm. In a roster realm, the binding reflects team
/// membership.
pub(crate) fn device_status(engine: &DaemonEngine, now: Ms) -> DeviceStatus {
    if let Some(directory) = engine.realm.directory() {
        return directory_device_status(engine, directory, now);
    }
    let device_id = engine.home.keys.as_ref().map(|keys| keys.machine());
    let device = engine.home.machine.as_ref().or(device_id);
    let me = device.and_then(|device| engine.realm.device(device));
    DeviceStatus {
        // A home whose configuration has no directory realm counts as a roster realm.
        kind: RealmKind::Roster,
        realm: engine.realm.id().copied(),
        device: device.copied(),
        fingerprint: device.map(fingerprint),
        binding: match engine.member_status() {
            MemberStatus::Outside => Binding::None,
            MemberStatus::Member | MemberStatus::KeysMissing => Binding::Bound,
            MemberStatus::Removed => Binding::Removed,
        },
        person: me.map(|me| me.person.clone()),
        label: me.map(|me| me.label.clone()),
        device_kind: None,
        vouch: me.map(|_| Vouch::Roster),
        via: None,
        head: None,
        predecessor: None,
        alarm: engine.restored_at().map(|at| DeviceAlarm {
            kind: AlarmKind::Restored,
            at,
            reason: RESTORED.to_owned(),
        }),
    }
}

/// Returns this device's status in its key directory.
fn directory_device_status(
    engine: &DaemonEngine,
    realm: &DirectoryRealmState,
    now: Ms,
) -> DeviceStatus {
    let client = &realm.client;
    let device = engine.home.machine.as_ref().or(client.device());
    let mut status = DeviceStatus {
        kind: RealmKind::Directory,
        realm: engine.realm.id().copied(),
        device: device.copied(),
        fingerprint: device.map(fingerprint),
        binding: Binding::None,
        person: None,
        label: None,
        device_kind: None,
        vouch: None,
        via: None,
        head: client.head().map(|head| DirectoryHead {
            size: head.size.get(),
            root: head.root,
            ts: head.ts,
        }),
        predecessor: None,
        alarm: client.alarm().map(|alarm| match alarm.kind {
            directory::AlarmKind::Directory => DeviceAlarm {
                kind: AlarmKind::Directory,
                at: alarm.at,
                reason: TWO_HISTORIES.to_owned(),
            },
            directory::AlarmKind::Restored => {
                DeviceAlarm { kind: AlarmKind::Restored, at: alarm.at, reason: RESTORED.to_owned() }
            }
        }),
    };

    match client.binding() {
        directory::BindingState::Unbound | directory::BindingState::Binding { .. } => {}
        directory::BindingState::Removed { person } => {
            status.binding = Binding::Removed;
            status.person = Some(person.into());
        }
        directory::BindingState::Replacing { predecessor, .. } => {
            status.binding = Binding::Replace;
            status.person = client.person().map(Into::into);
            status.predecessor = Some(predecessor);
        }
        directory::BindingState::Bound(bound) => {
            let is_sign_in_due =
                engine.link.is_sign_in_due || bound.attest_due.is_some_and(|due| due <= now);
            status.binding = if is_sign_in_due { Binding::AttestDue } else { Binding::Bound };
            status.person = Some(bound.person.into());
            status.label = Some(bound.label);
            status.device_kind = Some(bound.kind);
            status.vouch = bound.vouch.map(|vouch| match vouch {
                messaging_core::directory::Vouch::Jelly => Vouch::Jelly,
                messaging_core::directory::Vouch::Device => Vouch::Device,
            });
            status.via = bound.via.map(|via| match via {
                directory::DeviceBindMethod::Host => Via::Host,
                directory::DeviceBindMethod::Browser => Via::Browser,
                directory::DeviceBindMethod::Link => Via::Link,
            });
        }
    }
    status
}

fn state(engine: &DaemonEngine) -> DaemonState {
    if engine.is_stopping() {
        DaemonState::Stopping
    } else if engine.lifecycle.is_running() {
        DaemonState::Running
    } else {
        DaemonState::Starting
    }
}

fn identity(me: &RealmDevice) -> IdentityView {
    IdentityView {
        device: me.machine,
        person: me.person.clone(),
        label: me.label.clone(),
        enc: me.enc,
    }
}

fn team(roster: &Roster, me: &RealmDevice) -> Option<TeamSummary> {
    let head = roster.head()?;
    let admins = roster.members().filter(|member| member.role == Role::Admin).count();
    Some(TeamSummary {
        id: *roster.team_id()?,
        name: roster.name()?.clone(),
        seq: head.seq,
        hash: head.hash,
        members: roster.members().len() as u64,
        role: me.role,
        only_admin: (me.role == Role::Admin && roster.members().len() > 1 && admins == 1)
            .then_some(True),
    })
}

fn relay(engine: &DaemonEngine) -> RelayView {
    let error = engine.link.last_error();
    let state_changed_at = engine.link.state().1;
    RelayView {
        url: engine.relay().cloned(),
        state: relay_state(&engine.link),
        since: (state_changed_at.0 > 0).then_some(state_changed_at),
        last_error: error.map(|error| error.failure.message().to_owned()),
        last_error_at: error.map(|error| error.at),
    }
}

fn relay_state(link: &RelayLink) -> RelayState {
    match link.state().0 {
        LinkState::Connected => RelayState::Connected,
        LinkState::Connecting => RelayState::Connecting,
        LinkState::Offline => RelayState::Offline,
    }
}

fn divergence(alarm: &realm::DivergenceAlarm) -> Divergence {
    Divergence {
        device: alarm.device,
        person: alarm.person.clone(),
        seq: alarm.seq,
        ours: alarm.ours,
        theirs: alarm.theirs,
        at: alarm.at,
        envelope_id: alarm.envelope_id,
    }
}
