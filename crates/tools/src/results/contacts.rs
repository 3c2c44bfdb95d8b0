//! The result of `messaging_contacts`.
//! Spec: §11 "contacts"

use messaging_core::ids::{Label, PersonId, SessionAddress};
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Ask, Expect, OrgTie};
use serde::Serialize;

use super::Notes;

#[derive(Serialize)]
pub(crate) struct ContactsOutput {
    pub(crate) me: OwnIdentity,
    pub(crate) persons: Vec<PersonOutput>,
    pub(crate) channels: Vec<ChannelOutput>,
    pub(crate) more: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursor: Option<String>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
pub(crate) struct OwnIdentity {
    pub(crate) address: SessionAddress,
    pub(crate) person: PersonId,
    pub(crate) agent: String,
    pub(crate) label: String,
    pub(crate) relay: &'static str,
}

#[derive(Serialize)]
pub(crate) struct PersonOutput {
    #[serde(flatten)]
    pub(crate) header: PersonHeader,
    pub(crate) agents: Vec<AgentOutput>,
}

/// The fields that are repeated on every page that has one of the person's agents.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PersonHeader {
    pub(crate) person: PersonId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    pub(crate) org: OrgTie,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) handle: Option<PersonId>,
    pub(crate) presence: &'static str,
    pub(crate) can: Capabilities,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) devices_changed_at: Option<Ms>,
}

/// What a person or an agent accepts from this session.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Capabilities {
    pub(crate) chat: bool,
    pub(crate) agent_mail: bool,
    pub(crate) ask: Ask,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) trusted_until: Option<Ms>,
    /// For a person: whether these come from their card or are the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<&'static str>,
    /// The time of that card.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) card: Option<Ms>,
}

#[derive(Serialize)]
pub(crate) struct AgentOutput {
    pub(crate) address: SessionAddress,
    pub(crate) agent: String,
    pub(crate) label: Label,
    pub(crate) client: String,
    pub(crate) state: &'static str,
    pub(crate) presence: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expect: Option<Expect>,
    pub(crate) can: Capabilities,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) repo: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) folder: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) branch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) doing: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct ChannelOutput {
    pub(crate) channel: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    pub(crate) unread: u64,
    pub(crate) can: &'static str,
    pub(crate) presence: &'static str,
}
