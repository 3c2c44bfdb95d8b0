//! Says what an agent can do with an allowed request, from what its window has really done.
//! Spec: §11 "Guarded turns"

use messaging_client::{Client, Place};
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::current::call;
use messaging_ipc::exchange::ExchangeState;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::consent::{Answer, AnswerRequest};
use messaging_ipc::results::activity::Attention;
use messaging_ipc::results::request::AnswerPreview;
use messaging_ipc::shapes::Direction;

use crate::overview::MAILBOX;
use crate::wording::NO_WAKE;

pub const GUARDED: &str = "The guard is best effort, so allowing a request may show its sender anything that this agent can read. \
    `messaging answer` and `messaging allow --fresh` are safer: they do not depend on the guard.";
const FOR_PERSON: &str = "This request is for you, so no agent gets it.";
const UNKNOWN: &str = "The guard is not known to run there, because the window is closed or none of our hooks has run in it. \
    The agent may use all its tools for this request, and quote its conversation. To answer yourself instead, run `messaging answer`.";
const OFF: &str = "The guard does not run for this request, because you trust its sender or guard.mode is advise. \
    The agent may use all its tools, and quote its conversation. To answer yourself instead, run `messaging answer`.";

/// Returns a warning, unless the guard is known to run for this request.
pub(crate) fn warning(
    _place: &Place,
    attention: &Attention,
    request: Ulid,
    _agent: &SessionName,
) -> Option<&'static str> {
    if attention
        .exchanges
        .iter()
        .flatten()
        .any(|exchange| exchange.id == request && exchange.unguarded)
    {
        return Some(OFF);
    }

    Some(UNKNOWN)
}

/// Completes the daemon's description of what an answer to a request will do.
pub async fn complete_answer_preview(
    client: &Client,
    place: &Place,
    params: &AnswerRequest,
    preview: &AnswerPreview,
) -> String {
    let sentence = &preview.sentence;
    // The person's own held message names no agent, and starts no guard.
    let (Answer::Once | Answer::Always, Some(agent)) = (params.answer, &preview.to) else {
        return sentence.clone();
    };

    let attention = client.call::<call::AgentsAttention>(&Nothing {}).await.unwrap_or_default();
    let warning_for = |id, agent: &SessionName| match agent.as_str() {
        MAILBOX => None,
        _ => warning(place, &attention, id, agent),
    };
    let mut guard_warning = warning_for(params.id, agent);
    if params.all {
        let sender = attention
            .exchanges
            .iter()
            .flatten()
            .find(|named| named.id == params.id)
            .map(|named| &named.peer.person);
        let mut others = attention.exchanges.iter().flatten().filter(|other| {
            other.direction == Direction::In
                && other.state == ExchangeState::NeedsApproval
                && sender.is_none_or(|sender| other.peer.person == *sender)
        });
        guard_warning = guard_warning
            .or_else(|| others.find_map(|other| warning_for(other.id, &other.session)));
    }

    let is_for_person = agent.as_str() == MAILBOX && !params.all;
    let promise = if is_for_person { FOR_PERSON } else { guard_warning.unwrap_or(GUARDED) };
    match params.answer {
        Answer::Always => format!(
            "{sentence} {promise} Their later questions to you go straight to your inbox. {NO_WAKE}"
        ),
        _ => format!("{sentence} {promise}"),
    }
}
