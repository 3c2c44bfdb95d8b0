//! Draws a request, a permission prompt, a task or an agent as a card.

use messaging_actions::action::{MessageDestination, UserAction};
use messaging_actions::content::DisplayedBody;
use messaging_actions::detail::{DetailBody, DetailChoice, FactValue, ItemDetail};
use messaging_actions::exchange::MessageAuthor;
use messaging_actions::text::safe_line;
use messaging_actions::worker_rows::StateTone;
use messaging_core::ids::SessionAddress;
use messaging_ipc::methods::consent::Answer;

use super::rows::state_badge;
use super::{WebAction, WebBadge, WebButton, WebCard, WebColorTone, markdown};

/// Returns an item's card, and the buttons that send a typed text.
pub(super) fn draw(detail: ItemDetail) -> (WebCard, Vec<WebButton>) {
    let mut card = WebCard {
        tag: WebBadge::new(&detail.title, WebColorTone::Warn),
        title: detail.subject.clone(),
        warnings: detail.warnings.iter().map(ToString::to_string).collect(),
        ..WebCard::default()
    };
    for (index, fact) in detail.shown_facts().enumerate() {
        match &fact.value {
            FactValue::Text(text) if index == 0 && *text == detail.subject => {}
            FactValue::Text(text) if fact.label == "State" => {
                card.tag = state_badge(text, fact.tone)
            }
            FactValue::Text(text) if fact.tone == StateTone::Bad => {
                card.warnings.push(format!("{}: {text}", fact.label))
            }
            FactValue::Text(text) => card.facts.push((fact.label, safe_line(text))),
            FactValue::Past(at) | FactValue::Future(at) => card.times.push((fact.label, *at)),
        }
    }

    for (heading, body) in detail.sections {
        match body {
            DetailBody::Text(text) => card.texts.push((heading, text.as_untrusted().into())),
            DetailBody::Message(body) => add_body(&mut card, &heading, &body),
            DetailBody::Exact(text) => {
                card.code = true;
                card.texts.push((heading, text.unwrapped_text().as_str().into()));
            }
        }
    }

    // The most likely choice comes last, where the thumb is.
    let mut sends = Vec::new();
    let mut elsewhere = Vec::new();
    for choice in detail.choices.iter().rev() {
        match (button(choice), &choice.action) {
            (Some(button), UserAction::Send(..)) if button.input.is_none() => {
                // A task's page has one text field, which answers whatever the task asks.
                let is_reply = matches!(button.action, WebAction::FollowUp(..));
                sends.push(if is_reply { button } else { WebButton { confirm: None, ..button } })
            }
            (Some(button), _) => card.buttons.push(button),
            (None, UserAction::Answer(_, Answer::Always)) => {
                elsewhere.insert(0, "let this person's later requests reach a working agent")
            }
            (None, UserAction::Answer(_, Answer::Accept)) => {
                elsewhere.insert(0, "accept this contact")
            }
            (None, UserAction::Answer(_, Answer::Block)) => {
                elsewhere.insert(0, "block this person")
            }
            // Each file has a button of its own.
            (None, UserAction::Save(..)) => {}
            (None, _) => elsewhere.insert(0, choice.label),
        }
    }
    if !elsewhere.is_empty() {
        card.facts.push((
            "Other choices",
            format!("On your computer, you can also {}.", elsewhere.join(", or ")),
        ));
    }
    (card, sends)
}

/// Returns a choice's button. A choice that changes a grant has none, because a browser may not make it.
fn button(choice: &DetailChoice) -> Option<WebButton> {
    use WebColorTone::{Bad, Good, Plain, Warn};

    let (action, tone) = match choice.action.clone() {
        UserAction::Answer(id, Answer::Once) => (WebAction::Once(id), Good),
        UserAction::Answer(id, Answer::Decline) => (WebAction::Decline(id), Plain),
        UserAction::SendHeld(id) => (WebAction::SendHeld(id), Good),
        UserAction::DiscardHeld(id) => (WebAction::DiscardHeld(id), Plain),
        UserAction::Instruct(id) => (WebAction::Act(id), Warn),
        UserAction::Draft(id, confirmed) => (WebAction::Draft(id, confirmed), Good),
        UserAction::Copy(id, confirmed) => (WebAction::Copy(id, confirmed), Plain),
        UserAction::Allow(id, _) => (WebAction::Allow(id), Good),
        UserAction::AllowAlways(id) => (WebAction::Always(id), Plain),
        UserAction::AnswerQuestions(id, _) => (WebAction::Answer(id), Good),
        UserAction::Deny(id, ..) => (WebAction::Deny(id), Plain),
        UserAction::Cancel(id) => (WebAction::Cancel(id), Bad),
        UserAction::Stop(name) => (WebAction::Stop(name), Bad),
        UserAction::Send(to @ (MessageDestination::Held(_) | MessageDestination::Task(_)), _) => {
            (send_action(to)?, Plain)
        }
        UserAction::Send(to, _) => (send_action(to)?, Good),
        _ => return None,
    };

    let question = choice.question.clone();
    let (confirm, input) = match action {
        // These allow only what the card shows, so one tap is enough.
        WebAction::SendHeld(_) | WebAction::Allow(_) => (None, None),
        WebAction::EditHeld(_) => (question, Some("Your text")),
        WebAction::Decline(_) => (Some("Deny this request?".to_owned()), None),
        WebAction::Deny(_) => (question, Some("Reason, for the agent")),
        WebAction::Answer(_) | WebAction::Reply(_) => (question, Some("Your answer")),
        _ => (question, None),
    };
    let text = match &choice.action {
        UserAction::Send(_, text) if !text.is_empty() => Some(text.clone()),
        _ => None,
    };
    let (initial, rest) = choice.label.split_at_checked(1)?;
    Some(WebButton { label: initial.to_uppercase() + rest, action, tone, confirm, input, text })
}

/// Returns the action that sends a typed text to an agent, or in answer to something.
pub(super) fn send_action(to: MessageDestination) -> Option<WebAction> {
    let parse = |address: &str| SessionAddress::parse(address).ok();
    Some(match to {
        MessageDestination::Held(id) => WebAction::EditHeld(id),
        MessageDestination::Answer(id) => WebAction::Reply(id),
        MessageDestination::Task(address) => WebAction::Task(parse(&address)?),
        MessageDestination::Agent { address, task: Some(task), .. } => {
            WebAction::FollowUp(parse(&address)?, task)
        }
        MessageDestination::Agent { address, reply_to, task: None } => {
            WebAction::Write(parse(&address)?, reply_to)
        }
        MessageDestination::Room { .. } | MessageDestination::All => return None,
    })
}

/// Adds a message's text and files. Only an agent's text is formatted as Markdown.
pub(super) fn add_body(card: &mut WebCard, label: &str, body: &DisplayedBody) {
    if !body.text.is_empty() {
        let text = match body.author {
            MessageAuthor::Agent => markdown::parse(&body.text),
            MessageAuthor::You | MessageAuthor::Colleague(_) => body.text.as_str().into(),
        };
        card.texts.push((label.to_owned(), text));
    }
    if body.is_cut {
        card.warnings.push("The rest is not shown. Read it on the computer.".to_owned());
    }
    card.facts.extend(body.attachments.iter().map(|name| ("Attached", safe_line(name))));
}
