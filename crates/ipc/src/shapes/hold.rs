//! Why a message or task waits for the person.
//! Spec: §6.9 "Holds"

use messaging_core::json::utf16_cut;
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::methods::folders::HeldTeam;

/// What the person should know before they answer. It is empty if a request only needs their consent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct HoldReasons {
    /// The judge's own words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub judge: Option<PeerText>,
    /// The passages that the judge proposes to remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub redactions: Vec<PeerText>,
    /// The recipient, if the message is on its way out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outgoing_to: Option<PeerText>,
    /// Why the daemon itself has stopped it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<HoldCause>,
    /// Whether an agent wrote it in a run without a window.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub headless: bool,
    /// Whether it comes from a device under the person's own name that they have not confirmed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// The team of an agent's message, and the folder that sending adds to it.
    #[serde(skip_serializing_if = "HeldTeam::is_empty")]
    pub team: HeldTeam,
}

/// Why the daemon has stopped a message that would otherwise need no approval, or had one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldCause {
    /// Its sender has lost the right that let it in.
    LostRight,
    /// The person allowed it for another conversation, or another conversation asked for it.
    OtherConversation,
    /// The device that sent it was removed. It cannot be allowed.
    RemovedDevice,
    /// It was unsent or unfinished in a snapshot that was restored.
    Restored,
    /// An agent wrote it to somebody for whom the person has given no standing yes.
    Unseen,
    /// An agent wrote it within an hour after the person denied a request that the recipient had sent to that agent.
    AfterDenial,
    /// It is the draft of an answer.
    Draft,
    /// A program wrote it in the person's name, to somebody for whom they have given no standing yes.
    Script,
}

impl HoldCause {
    /// Explains it to the person.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::LostRight => "The permission that let it in has ended.",
            Self::OtherConversation => {
                "It was meant for another conversation, so this one needs your approval."
            }
            Self::RemovedDevice => "The device that sent it was removed, so it cannot be allowed.",
            Self::Restored => {
                "It comes from a restored backup, and may have been delivered, withdrawn or finished since."
            }
            Self::Unseen => "Your agent wrote this, and it leaves only after you have seen it.",
            Self::AfterDenial => "Your agent wrote this after you denied a recipient's request.",
            Self::Script => {
                "A script or an agent's job wrote this in your name, and it leaves only after you have seen it."
            }
            Self::Draft => {
                "A model drafted this answer, and it leaves only after you have seen it."
            }
        }
    }
}

impl HoldReasons {
    /// Words all the reasons, or returns `None` if there is none.
    #[must_use]
    pub fn describe(&self) -> Option<PeerText> {
        let parts = [
            self.outgoing_to.as_ref().map(|to| format!("outgoing to {}:", to.as_untrusted())),
            self.cause.map(|cause| cause.meaning().to_owned()),
            self.describe_verdict(),
        ];
        parts.into_iter().flatten().reduce(|text, part| text + " " + &part).map(PeerText::new)
    }

    /// Whether an agent of the person's or a draft's model wrote it, so that the person can edit it.
    #[must_use]
    pub const fn is_held_message(&self) -> bool {
        matches!(
            self.cause,
            Some(HoldCause::Unseen | HoldCause::AfterDenial | HoldCause::Draft | HoldCause::Script)
        )
    }

    /// Returns the judge's reason with the passages that it proposes to remove, shortened if that is long.
    #[must_use]
    pub fn describe_verdict(&self) -> Option<String> {
        let mut text = self.judge.as_ref()?.as_untrusted().to_owned();
        if !self.redactions.is_empty() {
            let passages: Vec<_> = self.redactions.iter().map(PeerText::as_untrusted).collect();
            text += &format!(" (`allow --redacted` removes {passages:?})");
        }

        let kept = utf16_cut(&text, VERDICT_UNITS);
        Some(if kept.len() < text.len() { format!("{kept}…") } else { text })
    }
}

/// The longest description of a verdict, in UTF-16 units.
const VERDICT_UNITS: usize = 800;
