//! Consent: what a person allows others to send, who may grant that, and how incoming envelopes are
//! handled.
//! Spec: §6.9
//!
//! A [`ConsentGrant`] records permissions and is signed by one of the person's devices; a
//! [`VerifiedGrant`] has had its signature checked. [`prefer`] picks between two copies of a grant.
//! When the signing device is removed, [`resign`] re-signs the part of the grant that may be kept.
//! A [`ContactCard`] informs the other person of what they may send. [`EffectivePolicy`] is the
//! policy that applies to a sender, and [`decide`] applies it to one envelope: deliver, hold or
//! refuse.

mod card;
mod decide;
mod grant;
mod merge;
mod policy;
mod resign;
mod signed;
#[cfg(test)]
mod tests;

pub use card::{CardCan, CardSeq, ContactCard, card_can};
pub use decide::{Arrived, ConsentClass, Decision, Sender, decide};
pub use grant::{AgentMailLevel, AskLevel, ChatLevel, ConsentGrant, Levels, Subject};
pub use merge::{merge, prefer};
pub use policy::{EffectiveChat, EffectivePolicy, Relation, relation};
pub use resign::{Resigned, resign, sign_lapse};
pub use signed::{
    CardDraft, GrantDraft, VerifiedCard, VerifiedGrant, sign_card, sign_grant, verify_card,
    verify_grant,
};
