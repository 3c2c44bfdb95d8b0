//! Writes the preview sentences that describe an action before the person confirms it.
//! Spec: §8.2
//!
//! Names are cleaned and cut to one line, so that a name cannot forge a sentence.

use messaging_core::a2a::Timestamp;
use messaging_core::consent::{
    AgentMailLevel, AskLevel, EffectiveChat, EffectivePolicy, Levels, Subject,
};
use messaging_core::ids::{ChannelName, SessionName};
use messaging_core::peer_text::one_line;
use messaging_core::time::Ms;
use messaging_ipc::methods::consent::Answer;

/// Describes a grant with these levels for the person `who`.
pub(super) fn describe_grant(
    subject: &Subject,
    who: &str,
    levels: &Levels,
    policy: &EffectivePolicy,
    channel: Option<&ChannelName>,
    now: Ms,
) -> String {
    match subject {
        Subject::Person(_) => {
            let policy_text = describe_policy(policy);
            if levels.is_empty() {
                format!("For {who}: reset to the defaults: {policy_text}; trust off.")
            } else {
                let trust = describe_trust(levels, policy, now);
                let effect = if policy.chat == EffectiveChat::Blocked { BLOCK_EFFECT } else { "" };
                format!("For {who}: {policy_text}; trust {trust}.{effect}")
            }
        }
        Subject::Channel(_) => {
            let name = channel.map(ChannelName::as_str).unwrap_or_default();
            let agent_mail_text = describe_agent_mail_level(policy.agent_mail);
            let ask_level_text = describe_ask_level(policy.ask);
            format!(
                "For members of #{name}: agent chat {agent_mail_text}; requests to your agents {ask_level_text}."
            )
        }
    }
}

/// Describes an answer to `count` requests from `who`.
pub(super) fn describe_answer(who: &str, to: &SessionName, answer: Answer, count: usize) -> String {
    let sentence = match answer {
        Answer::Once => {
            format!("Give this request from {who} to {to}, which has all its tools for it.")
        }
        Answer::Always => format!(
            "Deliver this request from {who}. From now on, an agent of yours that is already working also reads requests from {who} and their agents without asking you, and has all its tools for them."
        ),
        Answer::Decline | Answer::Accept => {
            format!("Deny this request from {who}; they will be notified.")
        }
        Answer::Block => describe_block(who),
    };
    if count > 1 { format!("{sentence} This answers {count} requests.") } else { sentence }
}

/// Describes an answer to the contact request of `who`.
pub(super) fn describe_contact_answer(who: &str, answer: Answer) -> String {
    match answer {
        Answer::Accept => {
            format!("Accept {who}'s message request; they can write to you from now on.")
        }
        Answer::Block => describe_block(who),
        Answer::Decline | Answer::Once | Answer::Always => {
            format!("Deny {who}'s message request; they will be notified.")
        }
    }
}

const BLOCK_EFFECT: &str =
    " Your agents can no longer write to them, but posts in a shared channel still reach them.";

fn describe_block(who: &str) -> String {
    format!(
        "Block {who}: deny this request and refuse everything they or their agents send you.{BLOCK_EFFECT}"
    )
}

/// Describes dismissing a suggestion.
pub(super) fn describe_suggestion_dismissal(agent: &SessionName, email: &str) -> String {
    let email = one_line(email, EMAIL_UNITS);
    format!("Dismiss {agent}'s suggestion to contact {email}; nothing is sent.")
}

/// Describes trust that is about to expire.
pub(super) fn describe_expiring_trust(until: Ms) -> String {
    format!("Trust you gave this person ends on {}; renew it or let it lapse.", format_date(until))
}

/// Describes a change of discoverability, which only directories have.
pub(super) fn describe_discoverability(found: Option<bool>, in_directory: bool) -> String {
    let sentence = if found.unwrap_or(true) {
        "People outside your organisation can find you by your exact email"
    } else {
        "People outside your organisation cannot find you by your email"
    };
    if in_directory {
        format!("{sentence}.")
    } else {
        format!("{sentence} once you are in a key directory.")
    }
}

fn describe_policy(policy: &EffectivePolicy) -> String {
    let chat = match policy.chat {
        EffectiveChat::Open => "open",
        EffectiveChat::Muted => "muted",
        EffectiveChat::Blocked => "blocked",
        EffectiveChat::RequestRequired => "refused until you accept them",
    };
    let (mail, ask) = match policy.chat {
        // A block refuses everything, whatever else is set.
        EffectiveChat::Blocked => {
            (describe_agent_mail_level(AgentMailLevel::Blocked), describe_ask_level(AskLevel::No))
        }
        _ => (describe_agent_mail_level(policy.agent_mail), describe_ask_level(policy.ask)),
    };
    format!("chat {chat}; agent chat {mail}; requests to your agents {ask}")
}

fn describe_agent_mail_level(level: AgentMailLevel) -> &'static str {
    match level {
        AgentMailLevel::Open => "open",
        AgentMailLevel::Blocked => "blocked",
    }
}

fn describe_ask_level(level: AskLevel) -> &'static str {
    match level {
        AskLevel::Open => "are delivered to an agent that has all its tools",
        AskLevel::Request => "need your approval",
        AskLevel::No => "refused",
    }
}

fn describe_trust(levels: &Levels, policy: &EffectivePolicy, now: Ms) -> String {
    let trust_applies = policy.chat != EffectiveChat::Blocked;
    match levels.trusted_until.filter(|until| trust_applies && *until > now) {
        Some(until) => format!("until {}", format_date(until)),
        None => "off".to_owned(),
    }
}

/// Formats a UTC date like `2026-01-31`.
fn format_date(at: Ms) -> String {
    let text = Timestamp::of(at).to_string();
    text.split('T').next().unwrap_or_default().to_owned()
}

/// The maximum length of a displayed email address, in UTF-16 units.
const EMAIL_UNITS: usize = 100;
