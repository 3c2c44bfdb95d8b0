//! Dates chat messages so that every device sorts them alike, each after whatever its author had seen.
//! Spec: §6.8 "Order and read state"

use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::store::lines;
use crate::store::rooms::RoomKey;

/// For how long a chat message or a change is sent again, and so how old it can be on arrival.
pub(crate) const RESEND_MS: u64 = 90 * 86_400_000;

/// How far two clocks that the relay accepts can differ.
pub(crate) const AHEAD_MS: u64 = 2 * CLOCK_SKEW_MS;

/// Returns `time`, or the moment after the chat's newest message if a faster clock dated that.
pub(super) fn after_newest(
    view: &StoreReader<'_>,
    room: &RoomKey,
    time: Ms,
) -> Result<Ms, StoreError> {
    let newest = lines::newest_time_before(view, room, time.plus(AHEAD_MS))?;
    Ok(newest.map_or(time, |newest| time.max(newest.plus(1))))
}

/// Returns a payload's `at`, within the limits that its envelope's date sets. A peer that follows only the specification sends none.
pub(crate) fn stated_time(payload: &Value, sent_at: Ms) -> Option<Ms> {
    payload["at"].as_u64().map(|at| Ms(at).clamp(sent_at.minus(RESEND_MS), sent_at.plus(AHEAD_MS)))
}

/// Returns the time of a message without `at`: the chat's end, if that moves it by less than ten minutes.
pub(crate) fn estimate_time(
    view: &StoreReader<'_>,
    room: &RoomKey,
    sent_at: Ms,
) -> Result<Ms, StoreError> {
    let end = lines::newest_time_before(view, room, Ms(i64::MAX.unsigned_abs()))?
        .map(|newest| newest.plus(1));
    Ok(end.filter(|end| *end > sent_at && end.since(sent_at) < AHEAD_MS).unwrap_or(sent_at))
}
