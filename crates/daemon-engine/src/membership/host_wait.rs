//! Postpones a hosted team's key rotations after its host was away, until the members have connected (R62).
//! Spec: §4 "Sequencing and forks"
//!
//! A host cannot tell its sleep from a restore of its disk, or from a takeover. In those cases the members hold entries that its
//! relay lacks, and any new entry forks the roster. The host's presence tells the relay and the members that it waits.

use std::collections::BTreeSet;

use messaging_core::ids::MachineId;
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::roster::{Entry, Member, Op};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};
use messaging_wire::hosting::{self, ABSENCE_MS};
use serde::{Deserialize, Serialize};

use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::presence::PresenceRow;
use crate::store::{kv, presence};
use crate::transport::link::RelayLink;
use crate::turn::ctx::TurnContext;

const DAY_MS: u64 = 86_400_000;
const WAIT_DAYS: u8 = 7;

/// The wait after less than a day away, in which the members that are online reconnect.
const SHORT_WAIT_MS: u64 = 900_000;

#[derive(Serialize, Deserialize)]
struct HostWait {
    /// Since when the relay may lack entries.
    lost_since: Ms,
    returned_at: Ms,
    /// How many more days must begin while the relay runs.
    days_left: u8,
    /// The latest day on which it ran.
    day: u64,
    connected: BTreeSet<MachineId>,
    /// Whether the person knows why entries are missing.
    is_explained: bool,
}

impl HostWait {
    fn load(view: &StoreReader<'_>) -> Result<Option<Self>, StoreError> {
        kv::get(view, kv::HOST_WAIT)?
            .map(|text| serde_json::from_str(&text).or(Err(StoreError::Corrupt)))
            .transpose()
    }

    fn save(&self, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
        kv::set(cx.tx, kv::HOST_WAIT, &serde_json::json!(self).to_string())
    }
}

/// Starts or renews the wait. `is_explained` is set after a snapshot's restore or a takeover, which always wait for a week.
pub(crate) fn start(cx: &mut TurnContext<'_, '_>, is_explained: bool) -> Result<(), StoreError> {
    let now = cx.wall();
    let lost_since = last_presence_at(cx.tx)?;
    let mut wait = HostWait {
        lost_since,
        returned_at: now,
        days_left: 0,
        day: now.0 / DAY_MS,
        connected: BTreeSet::new(),
        is_explained,
    };
    if is_explained || now.since(lost_since) >= DAY_MS {
        wait.days_left = WAIT_DAYS;
    }

    if let Some(earlier) = HostWait::load(cx.tx)? {
        wait.is_explained |= earlier.is_explained;
        wait.lost_since = earlier.lost_since;
        if earlier.days_left > 0 && !is_explained {
            wait.days_left = earlier.days_left;
            wait.day = earlier.day;
        }
    }
    wait.save(cx)
}

pub(crate) fn finish(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    engine.presence.mark_changed();
    kv::delete(cx.tx, kv::HOST_WAIT)
}

/// Starts or ends a host's wait, and returns the features for a host's or a member's next presence.
pub(crate) fn update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<Vec<String>, StoreError> {
    if !engine.link.is_to_own_relay {
        let needs_key = engine.realm.team_roster().is_some() && engine.is_restored();
        return Ok(if needs_key { vec![hosting::NEEDS_NEW_KEY.to_owned()] } else { Vec::new() });
    }
    notice_absence(cx)?;
    if let Some(url) = &engine.config.relay
        && !has_hosted_relay(engine, cx.tx)?
    {
        kv::set(cx.tx, kv::HOSTED_RELAY, url.as_str())?;
    }

    let mut features = vec![hosting::HOST.to_owned()];
    if let Some(mut wait) = HostWait::load(cx.tx)? {
        // After the clock was set back, no member's presence would count as later.
        if wait.returned_at > cx.wall() {
            wait.returned_at = cx.wall();
            wait.save(cx)?;
        }

        let today = cx.wall().0 / DAY_MS;
        if wait.day != today {
            wait.day = today;
            wait.days_left = wait.days_left.saturating_sub(1);
            wait.save(cx)?;
        }

        let is_over = wait.days_left == 0 && cx.wall().distance(wait.returned_at) >= SHORT_WAIT_MS;
        if is_over || awaited_members(engine, cx.tx)?.is_empty() {
            kv::delete(cx.tx, kv::HOST_WAIT)?;
        } else {
            features.push(format!("{}{}", hosting::WAITS_SINCE, wait.lost_since.0));
        }
    }
    // Each copy's relay would accept other entries.
    if features.len() == 1 && engine.link.has_duplicate_instance(cx.mono()) {
        features.push(format!("{}{}", hosting::WAITS_SINCE, cx.wall().0));
    }
    Ok(features)
}

fn notice_absence(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let returned_at = HostWait::load(cx.tx)?.map_or(Ms(0), |wait| wait.returned_at);
    let last_sign = last_presence_at(cx.tx)?.max(returned_at);
    if last_sign > Ms(0) && cx.wall().since(last_sign) >= ABSENCE_MS {
        start(cx, false)
    } else {
        Ok(())
    }
}

/// A presence is sent each minute. Version 0.5.0 has recorded only its number, which is at least its time.
fn last_presence_at(view: &StoreReader<'_>) -> Result<Ms, StoreError> {
    match kv::get_number(view, kv::PRESENCE_SENT_AT)? {
        0 => kv::get_number(view, kv::PRESENCE_SEQ).map(Ms),
        sent_at => Ok(Ms(sent_at)),
    }
}

/// Records that a member is connected, and has no entry that this device lacks.
pub(crate) fn on_member_connected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    member: MachineId,
    signed_at: Ms,
) -> Result<(), StoreError> {
    if !engine.link.is_to_own_relay {
        return Ok(());
    }
    notice_absence(cx)?;

    // A restored relay repeats the presences that it had.
    if let Some(mut wait) = HostWait::load(cx.tx)?
        && signed_at >= wait.returned_at
        && wait.connected.insert(member)
    {
        engine.presence.mark_changed();
        wait.save(cx)?;
    }
    Ok(())
}

/// Tells a host's person of an entry that was made while their relay, by its own record, was not running.
pub(crate) fn on_entry_applied(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    entry: &Entry,
) -> Result<(), StoreError> {
    if !engine.link.is_to_own_relay {
        return Ok(());
    }
    notice_absence(cx)?;

    let wait = HostWait::load(cx.tx)?;
    let is_from_absence =
        wait.as_ref().is_some_and(|wait| entry.ts().plus(CLOCK_SKEW_MS) < wait.returned_at);
    let is_forgotten = engine.is_this_device(entry.by()) && !engine.was_running_at(entry.ts());
    let (source, text) = match entry.op() {
        Op::InviteRedeem { member, .. } if is_from_absence => (
            format!("lost_join_{}", entry.seq()),
            format!(
                "Your relay had no record that {0}@{1} joined the team, and has taken it from a \
                 member. Unless you expected that, run `messaging team remove {0}@{1}`.",
                member.person, member.label
            ),
        ),
        _ if (is_from_absence || is_forgotten) && !wait.is_some_and(|wait| wait.is_explained) => (
            format!("restored_{}", engine.facts.started.wall.0),
            "This computer seems to have been restored from an older copy, because the members \
             knew changes to the team that it lacked. Later messages, blocks and removals may be \
             missing. Check `messaging grant list`, `messaging device approver list` and \
             `messaging web list`."
                .to_owned(),
        ),
        _ => return Ok(()),
    };
    notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))
}

/// Lists the members for which this host waits.
pub(crate) fn awaited_members<'a>(
    engine: &'a DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<&'a Member>, StoreError> {
    let Some((roster, wait)) = engine.realm.team_roster().zip(HostWait::load(view)?) else {
        return Ok(Vec::new());
    };
    let is_awaited = |member: &&Member| {
        engine.link.is_to_own_relay
            && !engine.is_this_device(&member.machine)
            && !wait.connected.contains(&member.machine)
    };
    Ok(roster.members().filter(is_awaited).collect())
}

/// Whether this device has ever hosted the team's present relay.
pub(crate) fn has_hosted_relay(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<bool, StoreError> {
    let hosted = kv::get(view, kv::HOSTED_RELAY)?;
    Ok(engine.config.relay.as_ref().is_some_and(|url| hosted.as_deref() == Some(url.as_str())))
}

/// Lists the members that say that they need a new key, which this host's wait keeps them from publishing.
pub(crate) fn blocked_members(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<String>, StoreError> {
    if awaited_members(engine, view)?.is_empty() {
        return Ok(Vec::new());
    }
    let needs_key = |row: &PresenceRow| {
        row.body.features.iter().any(|feature| feature.as_str() == hosting::NEEDS_NEW_KEY)
    };
    let devices = presence::all(view)?
        .into_iter()
        .filter(needs_key)
        .filter_map(|row| engine.realm.device(&row.device));
    Ok(devices.map(|device| engine.realm.describe_device(device)).collect())
}

/// Whether a host's scheduled rotation must wait. Its relay refuses those of the members.
pub(crate) fn postpones_rotation(
    link: &RelayLink,
    cx: &TurnContext<'_, '_>,
) -> Result<bool, StoreError> {
    if !link.is_to_own_relay {
        return Ok(false);
    }

    let has_just_returned = cx.wall().since(last_presence_at(cx.tx)?) >= ABSENCE_MS;
    Ok(has_just_returned
        || HostWait::load(cx.tx)?.is_some()
        || link.has_duplicate_instance(cx.mono()))
}

/// Returns the latest presence of a member that says that it hosts the relay. It is only shown, because any member could say so.
pub(crate) fn hosts_presence(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Option<PresenceRow>, StoreError> {
    if engine.link.is_to_own_relay || engine.config.relay_access.key.is_none() {
        return Ok(None);
    }

    let is_host = |row: &PresenceRow| {
        engine.realm.device(&row.device).is_some()
            && row.body.features.iter().any(|feature| feature.as_str() == hosting::HOST)
    };
    Ok(presence::all(view)?.into_iter().filter(is_host).max_by_key(|row| row.body.seq.0))
}
