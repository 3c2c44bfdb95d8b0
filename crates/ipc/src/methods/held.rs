//! `held.*` and `grant.send.*`: what an agent has written to a colleague, and its person has yet to see.
//! Spec: §11 "Held messages"

use messaging_core::ids::Ulid;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_core::random::Random;
use serde::{Deserialize, Serialize};

use crate::methods::answer::AnswerText;
use crate::methods::consent::Subject;
use crate::params::{Params, keyed};
use crate::scalars::SessionKey;
use crate::shapes::GrantSubject;

/// The tool whose dialog in Claude Code confirms a held message.
pub const CONFIRM_TOOL: &str = "messaging_confirm";

/// How the model of a session runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ModelRun {
    /// In front of a person.
    Window,
    /// Without a window, as under `claude -p`.
    Headless,
}

/// What became of a held message that did not leave as its agent wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HeldOutcome {
    /// The person sent a text of their own, and nothing else of the message.
    Edited,
    /// The person did not send it.
    Discarded,
    /// The person did not decide within seven days.
    Expired,
}

impl HeldOutcome {
    /// Tells a model what became of its message. `text` is what was sent in its place.
    pub fn describe(self, text: Option<&PeerText>, rng: &mut (impl Random + ?Sized)) -> String {
        match self {
            Self::Edited => {
                let sent = text.map(|text| {
                    PeerText::new(text.one_line(1_000)).fenced("me", FenceKind::Preview, rng)
                });
                format!(
                    "Your person edited it, and sent this instead: {}",
                    sent.unwrap_or_default()
                )
            }
            Self::Discarded => {
                "Your person discarded it. Do not send it again unless they ask.".into()
            }
            Self::Expired => "It was not sent, because your person did not read it in time.".into(),
        }
    }
}

/// The parameters of `held.get`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GetHeld {
    /// The session that wrote the message.
    pub key: SessionKey,
    /// The message.
    pub id: Ulid,
}

/// A held message, as a window has to show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HeldText {
    /// The recipient's verified name. A channel's is followed by its members.
    pub to: PeerText,
    /// All that the recipient could read.
    pub text: PeerText,
    /// Names the team, if the person is in several, and the folder that sending adds to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<PeerText>,
}

/// The parameters of `held.confirm`, which reports the person's yes in a window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfirmHeld {
    /// The session that wrote the message.
    pub key: SessionKey,
    /// The message.
    pub id: Ulid,
    /// What the person has seen. The message leaves only if it is exactly this.
    pub shown: HeldText,
}

keyed!(GetHeld, ConfirmHeld);

/// What a draft's model could read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DraftBasis {
    /// Only committed files.
    Commits,
    /// Also saved conversations or uncommitted changes. No standing yes releases such a draft.
    PrivateWork,
}

/// The parameters of `request.draft`, which holds a model's answer to a question until the person has seen it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SubmitDraft {
    /// The id of an exchange that is `answerable`. An earlier draft for it is replaced.
    pub id: Ulid,
    /// The draft.
    pub text: AnswerText,
    /// What its model could read.
    pub basis: DraftBasis,
}

impl Params for SubmitDraft {}

/// The result of `request.draft`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SubmittedDraft {
    /// The id under which the draft waits. Absent if a standing yes has sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<Ulid>,
}

/// The parameters of `grant.send.set`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetSendGrant {
    /// The person or channel.
    pub subject: Subject,
    /// Whether this device's agents may write there unseen.
    pub open: bool,
}

impl Params for SetSendGrant {
    fn check(&self) -> Result<(), &'static str> {
        if self.subject.has_exactly_one_target() { Ok(()) } else { Err("subject") }
    }
}

/// A standing yes for what this device's agents write to a person or a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SendGrant {
    /// The person or channel.
    pub subject: GrantSubject,
    /// Whether it has stopped counting, because the person left the team or a backup was restored.
    pub lapsed: bool,
}
