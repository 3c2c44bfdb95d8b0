//! Decides whether to deliver, hold or refuse an incoming envelope.
//! Spec: §6.9 "Evaluation"
//!
//! | what                                 | outcome                                                                |
//! |--------------------------------------|------------------------------------------------------------------------|
//! | anything of the own person           | deliver `self`                                                         |
//! | an answer to the person's traffic    | deliver, `trusted` under trust and the chain rule, else `guarded`      |
//! | anything else of a blocked person    | refuse `refused`                                                       |
//! | a message request                    | of a stranger: hold; else as the person's line                         |
//! | the person's line                    | by `chat`: deliver, deliver silently, refuse `request_required`        |
//! | an agent's line                      | by `agentMail`: deliver, refuse                                        |
//! | a channel's change                   | deliver; of a stranger refuse `request_required`                       |
//! | an ask                               | by `ask`: deliver, hold, refuse                                        |

use serde::{Deserialize, Serialize};

use super::{AgentMailLevel, AskLevel, EffectiveChat, EffectivePolicy, Relation};
use crate::code::Code;

/// The kind of an incoming envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrived<'a> {
    /// A response to something that this person or their agents sent: a receipt, a task update, a
    /// reply or a follow-up.
    ///
    /// A chat message, channel change or message request never counts as a response, even if it is
    /// a reply.
    Answer {
        /// For a task request, the persons in its delegation chain. Empty for anything else.
        chain: &'a [&'a str],
    },
    /// A direct chat message, or a post in a channel.
    Line {
        /// Whether an agent wrote it.
        agent: bool,
    },
    /// A change to a channel, such as an invitation or a removal.
    Change,
    /// Mail or a task for one of the person's agents.
    Ask {
        /// The persons in the request's delegation chain. For mail, empty or only the sender.
        chain: &'a [&'a str],
    },
    /// A request for permission to send messages. A roster realm refuses these at an earlier step.
    Request,
}

/// The sender and receiver of an envelope, and the receiver's policy for that sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender<'a> {
    /// The sender's relation to the receiver.
    pub relation: Relation,
    /// What the receiver accepts from them.
    pub policy: EffectivePolicy,
    /// The sender's person.
    pub person: &'a str,
    /// The receiver's person.
    pub receiver: &'a str,
}

/// The trust level of a delivered item. The receiver always sets it, never the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConsentClass {
    /// From the person's own agents.
    #[serde(rename = "self")]
    Own,
    /// Delivered, but to be treated with caution.
    Guarded,
    /// From someone the person trusts.
    Trusted,
}

impl ConsentClass {
    /// Returns the name used for storage and display.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Own => "self",
            Self::Guarded => "guarded",
            Self::Trusted => "trusted",
        }
    }

    /// Parses a class name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Own, Self::Guarded, Self::Trusted].into_iter().find(|class| class.as_str() == name)
    }
}

/// The decision for an incoming envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Deliver the envelope.
    Deliver {
        /// The trust level.
        class: ConsentClass,
        /// Whether to suppress the notification.
        silent: bool,
    },
    /// Hold the envelope for the person's approval.
    Hold,
    /// Refuse the envelope with this code.
    Refuse(Code),
}

/// Decides how to handle an envelope. Never fails.
#[must_use]
pub fn decide(what: &Arrived<'_>, sender: &Sender<'_>) -> Decision {
    let policy = &sender.policy;
    if sender.relation == Relation::Own {
        return deliver_with_notification(ConsentClass::Own);
    }
    if let Arrived::Answer { chain } = what {
        return deliver_with_notification(sender.consent_class(chain));
    }
    if policy.chat == EffectiveChat::Blocked {
        return Decision::Refuse(Code::Refused);
    }
    match what {
        Arrived::Request if sender.relation == Relation::Stranger => Decision::Hold,
        Arrived::Request | Arrived::Line { agent: false } => match policy.chat {
            EffectiveChat::RequestRequired => Decision::Refuse(Code::RequestRequired),
            _ => sender.deliver_guarded(),
        },
        Arrived::Line { agent: true } => match policy.agent_mail {
            AgentMailLevel::Open => sender.deliver_guarded(),
            AgentMailLevel::Blocked => {
                let first = sender.relation == Relation::Stranger && policy.agent_mail_by_default;
                Decision::Refuse(if first { Code::RequestRequired } else { Code::Refused })
            }
        },
        Arrived::Change if sender.relation == Relation::Stranger => {
            Decision::Refuse(Code::RequestRequired)
        }
        Arrived::Change => deliver_with_notification(ConsentClass::Guarded),
        Arrived::Ask { chain } | Arrived::Answer { chain } => match policy.ask {
            AskLevel::Open => deliver_with_notification(sender.consent_class(chain)),
            AskLevel::Request => Decision::Hold,
            AskLevel::No => {
                let is_outside_org =
                    matches!(sender.relation, Relation::Contact | Relation::Stranger);
                let first = is_outside_org && policy.ask_by_default;
                Decision::Refuse(if first { Code::RequestRequired } else { Code::Refused })
            }
        },
    }
}

impl Sender<'_> {
    /// Returns `Trusted` only if the sender is trusted and every person in the chain is the sender
    /// or the receiver. This prevents a trusted person from laundering a third person's request.
    fn consent_class(&self, chain: &[&str]) -> ConsentClass {
        let has_no_intermediary =
            chain.iter().all(|person| *person == self.person || *person == self.receiver);
        if self.policy.trusted && has_no_intermediary {
            ConsentClass::Trusted
        } else {
            ConsentClass::Guarded
        }
    }

    /// Delivers a chat message as guarded, silently if the sender is muted.
    fn deliver_guarded(&self) -> Decision {
        Decision::Deliver {
            class: ConsentClass::Guarded,
            silent: self.policy.chat == EffectiveChat::Muted,
        }
    }
}

fn deliver_with_notification(class: ConsentClass) -> Decision {
    Decision::Deliver { class, silent: false }
}
