//! The person's notifications.
//! Spec: §8.2

use messaging_core::ids::{Label, MachineId};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::{DeviceKind, Via, Vouch};
use crate::scalars::Conversation;

/// The three kinds of notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoticeCategory {
    /// A chat message.
    Message,
    /// A request that needs an answer.
    Request,
    /// An alarm, a device change, or expiring trust.
    Alert,
}

/// The sender of a notification, as verified by the realm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NoticeFrom {
    /// Their name.
    pub name: PeerText,
    /// Their email.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<PeerText>,
    /// Their organisation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<PeerText>,
}

impl NoticeFrom {
    /// Formats the person's verified details on one line: `carol@home.example, no organisation`.
    #[must_use]
    pub fn verified(&self) -> String {
        let email = self.email.as_ref().map(|email| email.one_line(254));
        let org = self.org.as_ref().map(|org| org.one_line(260));
        let org = match &org {
            Some(org) => format!("organisation {}", org.strip_prefix("domain:").unwrap_or(org)),
            None => "no organisation".to_owned(),
        };
        format!("{}, {org}", email.as_deref().unwrap_or("no email"))
    }
}

/// One notification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Notice {
    /// An id derived from the notification's source, so that a replay has the same id.
    pub id: String,
    /// Its kind.
    pub category: NoticeCategory,
    /// The related conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Conversation>,
    /// The sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<NoticeFrom>,
    /// One line of text, sanitized by the daemon: an alert's fixed text or, if requested, the start
    /// of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
    /// The device that changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<NoticeDevice>,
    /// The notification's time.
    pub at: Ms,
    /// What an alert is about, if clients treat it specially.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<NoticeKind>,
}

/// How a device of the person changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoticeChange {
    /// The device was added.
    Added,
    /// The account service now vouches for the device.
    Vouched,
    /// The device was removed.
    Removed,
    /// The device was replaced by another.
    Replaced,
}

/// How this device can remove another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RemoveBy {
    /// With a fresh token of its host.
    Token,
    /// With a sign-in through the browser.
    SignIn,
    /// As the team's admin.
    Team,
}

/// A change of one of the person's other devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NoticeDevice {
    /// What happened.
    pub change: NoticeChange,
    /// The device that the person may want to remove.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// Its kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<DeviceKind>,
    /// Who vouches for it.
    pub vouch: Vouch,
    /// How the device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<Via>,
    /// The device that approved it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approver: Option<Label>,
    /// The device it replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<MachineId>,
    /// Whether it is current now.
    pub current: bool,
    /// How this device can remove it. Absent if it cannot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<RemoveBy>,
    /// The time of the change.
    pub at: Ms,
}

/// What an alert is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoticeKind {
    /// A browser was paired.
    BrowserPaired,
    /// A restore turned off an approver, a browser or an offer.
    TurnedOff,
}
