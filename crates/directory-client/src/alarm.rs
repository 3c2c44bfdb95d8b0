//! Alarms: the directory contradicted itself, or this home runs from an older copy.
//! Spec: §15.9 "Alarms", "Self-monitoring"

use messaging_core::code::Failure;
use messaging_core::json;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{DirectoryClient, Effect, Event, Record, Step};

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlarmKind {
    /// The directory contradicted what was verified. Nothing is adopted any more, and only setting the home up again ends it.
    Directory,
    /// Another copy of this home signed something. No key is published until this device is replaced.
    Restored,
}

/// An alarm that stands.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// What is wrong.
    pub kind: AlarmKind,
    /// Since when.
    pub at: Ms,
    /// What shows it: an object. It may hold entries, and with them names and addresses: it belongs into no log. None for a
    /// restored home.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub evidence: Value,
}

impl std::fmt::Debug for Alarm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Alarm({:?} at {})", self.kind, self.at)
    }
}

/// Longest alarm that is read, bytes: evidence may hold a person's whole view, or an envelope.
const ALARM_BYTES: usize = 16 * 1_048_576;

impl Alarm {
    /// What a store kept.
    ///
    /// Errors: `invalid_request` for a damaged row. An alarm does not end by that.
    pub(crate) fn read(text: &str) -> Result<Self, Failure> {
        let raw = json::parse(text.as_bytes(), ALARM_BYTES)?;
        json::decode(&raw).map_err(|_| Failure::invalid("dir.alarm"))
    }
}

impl DirectoryClient {
    /// The alarm that stands: the directory's before that of a restored home.
    #[must_use]
    pub fn alarm(&self) -> Option<&Alarm> {
        self.alarm.as_ref().or(self.restored.as_ref())
    }

    /// Whether this home runs from an older copy. It goes on sending and receiving, removes devices, and admits none (§8.9).
    #[must_use]
    pub fn is_restored(&self) -> bool {
        self.restored.is_some()
    }

    /// Since when this home is known to run from an older copy; none when it does not.
    #[must_use]
    pub fn restored_at(&self) -> Option<Ms> {
        self.restored.as_ref().map(|alarm| alarm.at)
    }

    /// Whether the directory contradicted itself: what is held stands, and nothing new is taken from it.
    pub(crate) fn is_frozen(&self) -> bool {
        self.alarm.is_some()
    }

    /// Raises the directory's alarm. The first one stands.
    pub(crate) fn raise(&mut self, step: &mut Step<'_>, evidence: Value) {
        if self.alarm.is_some() {
            return;
        }
        let alarm = Alarm { kind: AlarmKind::Directory, at: step.now.wall, evidence };
        step.out.push(Effect::Keep(Record::Alarm(messaging_wire::directory::text::json(&alarm))));
        self.alarm = Some(alarm);
        step.out.push(Effect::Told(Event::Alarm(AlarmKind::Directory)));
    }

    /// This home runs from an older copy.
    pub(crate) fn raise_restored(&mut self, step: &mut Step<'_>) {
        if self.restored.is_some() {
            return;
        }
        self.own.restored = Some(step.now.wall);
        self.restored = Some(restored(step.now.wall));
        self.keep_own(step);
        step.out.push(Effect::Told(Event::Alarm(AlarmKind::Restored)));
    }
}

/// The alarm of a home that runs from an older copy.
pub(crate) fn restored(at: Ms) -> Alarm {
    Alarm { kind: AlarmKind::Restored, at, evidence: Value::Null }
}
