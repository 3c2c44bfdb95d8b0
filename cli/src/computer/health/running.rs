//! Checks of the status that a running daemon reports for itself, its device, its team and its
//! relay.
//! Spec: §11

use messaging_actions::team_repair::{describe_repair, describe_silent_host};
use messaging_actions::wording::{count_with_noun, describe_judge_failure};
use messaging_core::limits::RETAINED_KEYS;
use messaging_daemon_engine::{LAYOUT, TWIN};
use messaging_ipc::shapes::TeamRepair;
use messaging_ipc::shapes::{
    Binding, Cause, DaemonAlarm, DaemonState, DeviceStatus, DirectoryHealth, RelayState,
};

use crate::computer::health::{DoctorCheck, encryption};
use crate::computer::status_report::{
    ADD_AN_ADMIN, ONLY_ADMIN, PERSONAL, RECOVERING, StatusCommandData, current_relay_error_cause,
};
use crate::people::team::reach;
use crate::terminal::render::{format_past_time, format_since};
use crate::terminal::screen::OutputSettings;

/// Runs all checks on a daemon of this version.
pub(super) fn run_daemon_checks(
    overview: &StatusCommandData,
    screen: &OutputSettings,
) -> Vec<DoctorCheck> {
    let Some(device) = &overview.device else {
        // If the database is unreadable, no other status is available.
        return vec![check_store(overview)];
    };
    let realm_check = if overview.is_in_directory() {
        check_directory(
            overview.health.directory,
            overview.is_directory_check_overdue(),
            device,
            screen,
        )
    } else {
        check_team(overview)
    };
    let mut checks = vec![
        check_state(overview),
        check_store(overview),
        check_identity(overview, device.binding),
        check_alarms(overview),
        // Listed before the relay check, because a duplicate instance disconnects this one from the
        // relay.
        check_duplicate_instance(overview.status.twin_since.is_some()),
        check_relay(overview, device.binding, screen),
        realm_check,
        check_key_rotation(overview),
    ];
    checks.extend(encryption::check(&overview.status));
    checks.extend(overview.status.judge_failure.as_ref().map(|failure| {
        DoctorCheck::fail(
            "judge",
            describe_judge_failure(failure),
            "repair the judge's command; its next verdict clears this.",
        )
    }));
    for text in overview.turned_off.iter().filter_map(|notice| notice.line.as_ref()) {
        checks.push(DoctorCheck::warn(
            "restore",
            crate::terminal::render::safe_line(text),
            "turn on what you still want, and dismiss the rest with `messaging notices ack`.",
        ));
    }
    checks.extend(
        overview
            .describe_move()
            .map(|text| DoctorCheck::warn("move", text, crate::error::FINISH_THE_MOVE)),
    );
    checks
}

fn check_state(overview: &StatusCommandData) -> DoctorCheck {
    match overview.status.state {
        DaemonState::Running => DoctorCheck::ok("state", "running"),
        DaemonState::Starting => {
            DoctorCheck::warn("state", "still starting", "wait a moment, then run this again.")
        }
        DaemonState::Stopping => DoctorCheck::warn(
            "state",
            "stopping",
            "run `messaging daemon start` after it has stopped.",
        ),
    }
}

fn check_store(overview: &StatusCommandData) -> DoctorCheck {
    if overview.status.damaged.is_some() {
        let remedy = "run `messaging daemon stop`, then `messaging daemon repair`.";
        return DoctorCheck::fail("store", "the database is damaged", remedy)
            .with_code("store_damaged");
    }
    let schema = overview.health.store_schema;
    if schema == u64::from(LAYOUT.schema) {
        DoctorCheck::ok("store", format!("in use, schema {schema}"))
    } else {
        DoctorCheck::fail(
            "store",
            format!("schema {schema} is from another version"),
            "run `messaging daemon restart`.",
        )
    }
}

fn check_identity(overview: &StatusCommandData, binding: Binding) -> DoctorCheck {
    if overview.is_in_directory() {
        return check_account(overview, binding);
    }
    match (&overview.status.identity, binding) {
        (_, Binding::Removed) => DoctorCheck::fail(
            "identity",
            crate::error::LEFT_OR_REMOVED,
            "to join again, run `messaging join -` with a new invite, which archives the old team.",
        ),
        (Some(identity), _) => DoctorCheck::ok("identity", overview.device_name(identity)),
        (None, _) if keys_are_missing(overview) => DoctorCheck::warn(
            "identity",
            "unknown, because the keys are missing",
            alarm_remedy(overview),
        ),
        (None, _) if overview.lacks_database() => {
            DoctorCheck::warn("identity", RECOVERING, "see the relay check.")
                .with_code("recovering")
        }
        (None, _) => DoctorCheck::warn(
            "identity",
            "this device has not joined a team or a key directory",
            "run `messaging init`, `messaging join -` with an invitation, or `messaging login \
             <directory>`.",
        ),
    }
}

/// Checks this device's membership in its person's account.
fn check_account(overview: &StatusCommandData, binding: Binding) -> DoctorCheck {
    let id = "identity";
    match (&overview.status.identity, binding) {
        (_, Binding::Removed) => DoctorCheck::fail(
            id,
            "this device was removed from its account",
            "run `messaging login` with another folder (--home); this one can still be read.",
        )
        .with_code("removed"),
        (_, Binding::Replace) => DoctorCheck::warn(
            id,
            "this device's key replacement is unfinished",
            "run `messaging replace` to resume.",
        )
        .with_code("replace"),
        _ if keys_are_missing(overview) => {
            DoctorCheck::warn(id, "unknown, because the keys are missing", alarm_remedy(overview))
        }
        (_, Binding::AttestDue) => DoctorCheck::warn(
            id,
            "this device must sign in again: its last sign-in is 30 days old, or near the \
             directory's limit",
            "run `messaging login`.",
        )
        .with_code("attest_due"),
        (Some(identity), _) => DoctorCheck::ok(id, overview.device_name(identity)),
        (None, Binding::Bound) => DoctorCheck::warn(
            id,
            "signed in, but this device's keys are not in the directory yet",
            "wait a minute, then run this again.",
        ),
        (None, Binding::None) => {
            DoctorCheck::warn(id, "this device is not signed in", "run `messaging login`.")
        }
    }
}

/// Checks that the directory was verified recently and is consistent.
fn check_directory(
    health: DirectoryHealth,
    is_unchecked: bool,
    device: &DeviceStatus,
    screen: &OutputSettings,
) -> DoctorCheck {
    let id = "directory";
    let epoch = device
        .head
        .as_ref()
        .map(|head| format!(", epoch of {}", format_past_time(screen, head.ts)));
    if epoch.is_none() && health == DirectoryHealth::Ok {
        return DoctorCheck::ok(id, "not fetched yet");
    }
    let epoch = epoch.unwrap_or_default();
    match health {
        DirectoryHealth::Ok => DoctorCheck::ok(id, format!("checked{epoch}")),
        DirectoryHealth::Unavailable => DoctorCheck::warn(
            id,
            if is_unchecked {
                format!("unreachable for two hours{epoch}")
            } else {
                format!("cannot be checked now{epoch}")
            },
            "see the relay check above; if the relay is fine, contact the directory's operator.",
        )
        .with_code("directory_unavailable"),
        DirectoryHealth::Alarm => DoctorCheck::fail(id, TWO_HISTORIES, AFTER_TWO_HISTORIES)
            .with_code("directory_inconsistent"),
    }
}

const TWO_HISTORIES: &str = "the directory showed two different histories";
const AFTER_TWO_HISTORIES: &str = "contact the directory's operator, and confirm new devices with \
                                   their owners through another channel; the alarm clears only in \
                                   a new messaging folder.";

fn keys_are_missing(overview: &StatusCommandData) -> bool {
    overview.status.alarm == Some(DaemonAlarm::KeysMissing)
}

fn check_alarms(overview: &StatusCommandData) -> DoctorCheck {
    match overview.alarms().into_iter().next() {
        None => DoctorCheck::ok("alarm", "none"),
        // A damaged database and a duplicate instance each have their own check.
        Some(_) if overview.status.damaged.is_some() || overview.status.twin_since.is_some() => {
            DoctorCheck::ok("alarm", "see below")
        }
        Some(alarm) => DoctorCheck::fail("alarm", alarm, alarm_remedy(overview)),
    }
}

fn alarm_remedy(overview: &StatusCommandData) -> &'static str {
    if overview.status.key_revoked.is_some() {
        return "ask the admin why. If this device is safe, run `messaging identity rotate-enc`.";
    }
    remedy_for(overview.status.alarm, overview.is_in_directory())
}

/// Returns the fix for an alarm. An `alarm` of `None` stands for the alarm about two conflicting
/// histories, which is not about the home's keys.
const fn remedy_for(alarm: Option<DaemonAlarm>, in_directory: bool) -> &'static str {
    match alarm {
        Some(DaemonAlarm::KeysMissing) if in_directory => {
            "run `messaging replace`; or restore identity.json from a backup, then run `messaging \
             daemon restart`."
        }
        Some(DaemonAlarm::Restored) if in_directory => {
            "run `messaging replace`, which gives this device new keys."
        }
        None if in_directory => AFTER_TWO_HISTORIES,
        Some(DaemonAlarm::KeysMissing) => {
            "restore identity.json from a backup, then run `messaging daemon restart`; without a \
             backup, ask an admin to run `messaging team remove PERSON@DEVICE` for this device, \
             move messaging's folder aside and join again."
        }
        Some(DaemonAlarm::Restored) => describe_repair(TeamRepair::ConfirmRestore),
        None => {
            "compare `messaging team list` with your teammates before you continue. A device with \
             the wrong history must be removed and invited again."
        }
    }
}

fn check_relay(
    overview: &StatusCommandData,
    binding: Binding,
    screen: &OutputSettings,
) -> DoctorCheck {
    let relay = &overview.status.relay;
    let Some(url) = &relay.url else {
        let no_relay_message =
            if overview.status.is_personal() { PERSONAL } else { "none configured yet" };
        return DoctorCheck::ok("relay", no_relay_message);
    };
    let relay_name = match &overview.status.relay_route {
        Some(_) if overview.hosts_route => "this computer".to_owned(),
        Some(route) => format!("the host behind {}", reach::server_name(&route.rendezvous)),
        None => url.to_string(),
    };
    if overview.is_in_directory() && overview.device.as_ref().is_some_and(needs_sign_in) {
        return DoctorCheck::ok(
            "relay",
            format!("{relay_name}, connects once this device is signed in"),
        );
    }
    if binding == Binding::Removed {
        return DoctorCheck::ok("relay", format!("{relay_name}, no longer used by this device"));
    }
    if keys_are_missing(overview) {
        let message = format!("{relay_name}, cannot connect without this device's keys");
        return DoctorCheck::warn("relay", message, alarm_remedy(overview));
    }

    if overview.has_lost_relay_folder {
        let option = match &overview.status.relay_route {
            Some(route) => format!("--rendezvous {}", route.rendezvous),
            None => format!("--address {url}"),
        };
        // The old relay holds its port until the daemon stops.
        let restart = if overview.status.hosts_relay.is_some() {
            "`messaging daemon restart` and then "
        } else {
            ""
        };
        let remedy = format!(
            "run {restart}`messaging team host {option}`, and send the members the line that it prints."
        );
        let message = "this computer has hosted the team's relay, but that relay's files are gone";
        return DoctorCheck::fail("relay", message, remedy).with_code("host_folder_lost");
    }

    let since_suffix =
        relay.since.map(|at| format!(", {}", format_since(screen, at))).unwrap_or_default();
    let mut last_failure_suffix =
        relay.last_error.as_ref().map(|why| format!(", last failure: {why}")).unwrap_or_default();
    let cause = current_relay_error_cause(&overview.status);
    let silent_host = describe_silent_host(&overview.status);
    if let Some(cause) = cause
        && cause != Cause::Behind
        && (relay.state != RelayState::Connected
            || matches!(cause, Cause::SignInLapsed | Cause::RosterForked))
    {
        let (code, meaning, next) = crate::remedy::explain_relay_failure(cause);
        let meaning = match cause {
            // The daemon's own words say which step failed.
            Cause::RendezvousUnreachable => relay.last_error.as_deref(),
            _ => silent_host.as_deref(),
        }
        .unwrap_or(meaning);
        return DoctorCheck::fail("relay", format!("{meaning}; the relay is {relay_name}"), next)
            .with_code(code);
    }
    if relay.state == RelayState::Connected && cause == Some(Cause::Behind) {
        let (code, meaning, next) = crate::remedy::explain_relay_failure(Cause::Behind);
        return DoctorCheck::warn("relay", format!("{meaning}; the relay is {relay_name}"), next)
            .with_code(code);
    }

    if let Some(delay) = overview.status.delay {
        let make_check = if delay.stops_all() { DoctorCheck::fail } else { DoctorCheck::warn };
        let message =
            format!("messages wait, because {}; the relay is {relay_name}", delay.meaning());
        return make_check("relay", message, crate::mail::waiting::remedy(delay))
            .with_code("messages_wait");
    }

    last_failure_suffix.extend(silent_host.map(|words| format!("; {words}")));
    let remedy = match overview.status.twin_since {
        Some(_) => STOP_THE_OTHER,
        None => "check the network and the relay; the daemon keeps retrying.",
    };
    match relay.state {
        RelayState::Connected => {
            DoctorCheck::ok("relay", format!("connected to {relay_name}{since_suffix}"))
        }
        RelayState::Connecting => DoctorCheck::warn(
            "relay",
            format!("trying to reach {relay_name}{since_suffix}{last_failure_suffix}"),
            remedy,
        ),
        RelayState::Offline => DoctorCheck::fail(
            "relay",
            format!("cannot reach {relay_name}{since_suffix}{last_failure_suffix}"),
            remedy,
        ),
    }
}

/// Whether this device has not signed in yet.
fn needs_sign_in(device: &DeviceStatus) -> bool {
    device.binding == Binding::None
}

/// The fix for two instances that compete for the relay connection.
const STOP_THE_OTHER: &str = describe_repair(TeamRepair::StopDuplicate);

/// Checks whether a duplicate instance of this home competes for the relay connection.
fn check_duplicate_instance(stands: bool) -> DoctorCheck {
    if stands {
        DoctorCheck::fail("twin", TWIN, STOP_THE_OTHER).with_code("twin")
    } else {
        DoctorCheck::ok("twin", "no duplicate instance of this messaging folder was detected")
    }
}

fn check_team(overview: &StatusCommandData) -> DoctorCheck {
    match &overview.status.team {
        Some(team) if team.only_admin.is_some() => {
            DoctorCheck::warn("team", ONLY_ADMIN, ADD_AN_ADMIN).with_code("only_admin")
        }
        Some(team) => DoctorCheck::ok(
            "team",
            format!("{}, entry {}", count_with_noun(team.members, "device"), team.seq),
        ),
        None => DoctorCheck::ok("team", "none"),
    }
}

fn check_key_rotation(overview: &StatusCommandData) -> DoctorCheck {
    let Some(rotation) = &overview.status.rotation else {
        return DoctorCheck::ok("key rotation", "not yet");
    };
    if overview.status.is_personal() {
        return DoctorCheck::ok("key rotation", "not needed without a relay");
    }
    let max_retained_keys = u64::try_from(RETAINED_KEYS).unwrap_or(u64::MAX);
    if rotation.retained >= max_retained_keys {
        let message = format!("{} old keys are kept, which is the maximum", rotation.retained);
        return DoctorCheck::fail("key rotation", message, "wait until the oldest key is erased.");
    }
    if let [first, ..] = &overview.status.blocked_members[..] {
        let message = format!(
            "{first} was restored and waits to publish a new key, but this computer was away, and first waits for {}",
            overview.status.rotation_waits_for.as_deref().unwrap_or_default().join(", ")
        );
        return DoctorCheck::fail(
            "key rotation",
            message,
            describe_repair(TeamRepair::StopWaiting),
        )
        .with_code("member_waits");
    }
    if let Some(awaited) = &overview.status.rotation_waits_for {
        return check_postponed_rotation(awaited);
    }
    match rotation.days {
        0 => DoctorCheck::warn(
            "key rotation",
            "off",
            "set identity.rotateEncDays in the settings, and restart the daemon.",
        ),
        days => DoctorCheck::ok(
            "key rotation",
            format!(
                "every {days} days, {} kept",
                count_with_noun(rotation.retained, "replaced key")
            ),
        ),
    }
}

/// Reports that the team's host waits for the members. Only the host knows which are `awaited`.
fn check_postponed_rotation(awaited: &[String]) -> DoctorCheck {
    let id = "key rotation";
    if awaited.is_empty() {
        return DoctorCheck::ok(
            id,
            "postponed until every device has connected to the host, which was away",
        );
    }

    let message = format!(
        "postponed for up to a week, because this computer was away or has a new relay, and has not seen {} since",
        awaited.join(", ")
    );
    let remedy = "nothing, if they are only switched off and have the relay's present address and key; \
                  but if you have restored this computer, \
                  do not invite or remove anybody yet. If one of them is on, have its owner run \
                  `messaging doctor`. If the team has a new host, run `messaging team host \
                  --stop`, and then the `messaging team relay` line that its owner sent.";
    DoctorCheck::warn(id, message, remedy).with_code("rotation_postponed")
}

#[cfg(test)]
mod tests {
    use super::super::DoctorCheckStatus;
    use super::*;

    #[test]
    fn detected_duplicate_instance_fails_the_check() {
        assert_eq!(check_duplicate_instance(true).state, DoctorCheckStatus::Fail);
        assert_eq!(check_duplicate_instance(false).state, DoctorCheckStatus::Ok);
    }

    #[test]
    fn every_alarm_names_the_step_that_ends_it() {
        let alarms = [None, Some(DaemonAlarm::Restored), Some(DaemonAlarm::KeysMissing)];
        let in_team =
            ["`messaging team list`", "rotate-enc --restored`", "`messaging daemon restart`"];
        let in_directory =
            ["contact the directory's operator", "`messaging replace`", "`messaging replace`"];
        for (steps, is_directory) in [(in_team, false), (in_directory, true)] {
            for (alarm, step) in alarms.into_iter().zip(steps) {
                let next = remedy_for(alarm, is_directory);
                assert!(next.contains(step), "{next}");
                assert!(next.ends_with('.') && !next.contains("  "), "{next}");
            }
        }
    }
}
