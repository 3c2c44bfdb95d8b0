//! Says what a message is in its exchange: who wrote it, what it replies to, and what a reply to it would be.
//! Spec: §11 "Answers"
//!
//! The command line, the terminal interface and the phone page show this, and decide none of it themselves.

mod order;
mod reply;

use messaging_client::{Client, ClientError};
use messaging_core::ids::{PersonId, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::archive::HeldMail;
use messaging_ipc::methods::people::OneMessage;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{A2aObject, Direction, REPLY_EXTENSION};
use tokio::sync::OnceCell;

use crate::names::DisplayNames;
use crate::overview::MAILBOX;
use crate::question;
pub use order::in_order_of_writing;
pub use reply::{ReplyTarget, reply_heading};

/// A message's place in its exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExchangeMessage {
    pub author: MessageAuthor,
    pub role: MessageRole,
    /// Its text on one line.
    pub summary: String,
    /// The other side's message that it replies to, if this device has kept its text.
    pub earlier: Option<EarlierMessage>,
}

/// Who wrote a message. A person's answer leaves from the address that was asked, so the address does not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MessageAuthor {
    /// The agent at the message's address.
    #[default]
    Agent,
    You,
    Colleague(PersonId),
}

/// What a message is to its exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MessageRole {
    /// It asks for an answer. A follow-up question is one too.
    Question,
    Answer,
    #[default]
    Note,
}

/// The message that another one replies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierMessage {
    pub role: MessageRole,
    pub text: String,
}

impl MessageAuthor {
    /// Names a person. Each view spells an agent's address in its own way.
    pub fn person_name(&self, names: &DisplayNames) -> Option<String> {
        match self {
            Self::Agent => None,
            Self::You => Some("you".to_owned()),
            Self::Colleague(person) => Some(names.typeable_name(person)),
        }
    }
}

impl EarlierMessage {
    /// Puts its text on one line.
    pub fn summary(&self) -> String {
        question::summarise(&self.text)
    }
}

/// Places messages in their exchanges. It marks nothing as read, and works only for the person's own clients.
#[derive(Debug)]
pub struct ExchangeReader<'a> {
    client: &'a Client,
    own_person: OnceCell<Option<PersonId>>,
}

impl<'a> ExchangeReader<'a> {
    pub fn new(client: &'a Client) -> Self {
        Self { client, own_person: OnceCell::new() }
    }

    /// Loads the message with this id.
    ///
    /// Errors: `not_found` if it was deleted; the daemon cannot be used.
    pub async fn load(&self, id: Ulid) -> Result<ExchangeMessage, ClientError> {
        self.describe(&self.client.call::<call::AgentsMessage>(&OneMessage { id }).await?).await
    }

    /// Describes a message that the caller has fetched.
    ///
    /// Errors: the daemon cannot be used.
    pub async fn describe(&self, mail: &HeldMail) -> Result<ExchangeMessage, ClientError> {
        let earlier = match mail.reply_to {
            Some(id) => self.client.call::<call::AgentsMessage>(&OneMessage { id }).await.ok(),
            None => None,
        };
        let is_own = self.is_own_person(mail.peer.person.as_str()).await?;
        Ok(ExchangeMessage::of(mail, earlier.as_ref(), is_own))
    }

    async fn is_own_person(&self, person: &str) -> Result<bool, ClientError> {
        let fetch = async || {
            let status = self.client.call::<call::DaemonStatus>(&Nothing {}).await?;
            Ok::<_, ClientError>(status.identity.map(|identity| identity.person))
        };
        let own_person = self.own_person.get_or_try_init(fetch).await?;
        Ok(own_person.as_ref().is_some_and(|own| own.as_str() == person))
    }
}

impl ExchangeMessage {
    /// `is_own` says whether the other side belongs to this device's person too.
    fn of(mail: &HeldMail, earlier: Option<&HeldMail>, is_own: bool) -> Self {
        let earlier = earlier.filter(|earlier| is_from_recipient(earlier, mail, is_own));
        let author = author(mail, is_own);
        let is_answer = mail.reply_to.is_some()
            && (author == MessageAuthor::Agent
                || is_marked_as_answer(mail)
                || earlier.is_some_and(asks));
        let describe_earlier = |earlier: &HeldMail| {
            let is_reply_of_person = earlier.reply_to.is_some()
                && (is_marked_as_answer(earlier) || is_from_mailbox(mail));
            let text = earlier.message.as_ref()?.text();
            Some(EarlierMessage { role: role(earlier, is_reply_of_person), text })
        };

        let text = mail.message.as_ref().map(A2aObject::text).unwrap_or_default();
        Self {
            author,
            role: role(mail, is_answer),
            summary: question::summarise(&text),
            earlier: earlier.and_then(describe_earlier),
        }
    }
}

/// Whether the recipient of `mail` wrote `earlier` to its sender. The sender chooses `replyTo`, and must not borrow
/// a message of another conversation, or one of their own.
fn is_from_recipient(earlier: &HeldMail, mail: &HeldMail, is_own: bool) -> bool {
    if earlier.peer.person != mail.peer.person {
        return false;
    }
    // The daemon returns mail between two sessions of this device as its recipient has it.
    let is_local_pair = is_own
        && mail.peer.agent.as_ref() == Some(&earlier.session)
        && earlier.peer.agent.as_ref() == Some(&mail.session);
    earlier.direction != mail.direction || is_local_pair
}

fn author(mail: &HeldMail, is_own: bool) -> MessageAuthor {
    // Only a colleague's request can be answered in place of an agent.
    if !is_from_mailbox(mail) && (is_own || !is_marked_as_answer(mail)) {
        MessageAuthor::Agent
    } else if is_own || mail.direction == Direction::Out {
        MessageAuthor::You
    } else {
        MessageAuthor::Colleague(mail.peer.person.clone())
    }
}

fn role(mail: &HeldMail, is_answer: bool) -> MessageRole {
    if asks(mail) {
        MessageRole::Question
    } else if is_answer {
        MessageRole::Answer
    } else {
        MessageRole::Note
    }
}

fn is_from_mailbox(mail: &HeldMail) -> bool {
    let sender = match mail.direction {
        Direction::In => mail.peer.agent.as_ref(),
        Direction::Out => Some(&mail.session),
    };
    sender.is_some_and(|name| name.as_str() == MAILBOX)
}

fn is_marked_as_answer(mail: &HeldMail) -> bool {
    mail.reply_to.is_some() && mail.message.as_ref().is_some_and(A2aObject::is_persons_answer)
}

fn asks(mail: &HeldMail) -> bool {
    let metadata = mail.message.as_ref().and_then(|message| message.members().get("metadata"));
    metadata.is_some_and(|metadata| metadata[REPLY_EXTENSION]["required"].is_boolean())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const ID: &str = "01JZ3V7H2Q4W8X9Y0Z1A000001";

    /// Builds mail from a route such as `cli<bob/shop` or `cli>bob/cli`, and a kind.
    fn mail(route: &str, kind: &str) -> HeldMail {
        let (session, peer) = route.split_once(['<', '>']).unwrap();
        let (person, agent) = peer.split_once('/').unwrap();
        let extension = match kind {
            "question" | "follow-up" => json!({"required": false}),
            "marked" => json!({"byPerson": true}),
            _ => Value::Null,
        };
        let device = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
        let mut mail = json!({
            "id": ID, "at": 1, "sentAt": 1, "session": session, "stage": "delivered", "messageId": "m", "contextId": "c",
            "direction": if route.contains('<') { "in" } else { "out" },
            "peer": {"person": person, "agent": agent, "device": device, "label": "desk"},
            "message": {"parts": [{"text": kind}], "metadata": {REPLY_EXTENSION: extension}},
        });
        if !["question", "note"].contains(&kind) {
            mail["replyTo"] = ID.into();
        }
        serde_json::from_value(mail).unwrap()
    }

    #[test]
    fn author_is_the_person_whichever_address_the_answer_left_from() {
        for (route, kind, expected) in [
            ("cli<bob/shop", "marked", Some("bob")),
            ("cli<bob/shop", "reply", None),
            ("cli<bob/cli", "note", Some("bob")),
            ("shop>bob/cli", "marked", Some("you")),
            ("shop>bob/cli", "reply", None),
            ("shop<ada/cli", "note", Some("you")),
            ("cli<ada/shop", "marked", None),
        ] {
            let message = ExchangeMessage::of(&mail(route, kind), None, route.contains("ada"));
            let name = message.author.person_name(&DisplayNames::default());
            assert_eq!(name.as_deref(), expected, "{route} {kind}");
        }
    }

    #[test]
    fn earlier_message_is_one_that_the_recipient_wrote_to_the_sender() {
        for (reply, question, expected) in [
            ("cli<bob/cli", "cli>bob/cli", true),
            ("shop>bob/cli", "shop<bob/cli", true),
            ("cli<ada/shop", "shop<ada/cli", true),
            ("cli<bob/cli", "cli>eve/cli", false),
            ("cli<bob/cli", "cli<bob/cli", false),
            ("cli<bob/shop", "shop<bob/cli", false),
        ] {
            let earlier = mail(question, "question");
            let message =
                ExchangeMessage::of(&mail(reply, "reply"), Some(&earlier), reply.contains("ada"));
            assert_eq!(message.earlier.is_some(), expected, "{reply} after {question}");
        }
    }

    #[test]
    fn reply_asks_only_a_colleague_and_never_when_it_answers() {
        // The columns are: with a question mark, without one, and without one while waiting.
        for (route, kind, earlier, heading, expected) in [
            ("cli<bob/shop", "marked", "question", "Follow-up", [true, false, true]),
            ("cli<bob/cli", "reply", "question", "Follow-up", [true, false, true]),
            ("cli<bob/cli", "reply", "marked", "Reply", [true, false, false]),
            ("cli<bob/cli", "follow-up", "marked", "Answer", [false; 3]),
            ("cli<bob/shop", "reply", "question", "Follow-up", [false; 3]),
        ] {
            let earlier = mail(&route.replace('<', ">"), earlier);
            let message = ExchangeMessage::of(&mail(route, kind), Some(&earlier), false);
            let asks = [("Why?", false), ("Ok.", false), ("Ok.", true)]
                .map(|(text, waits)| message.reply_asks(text, waits));
            assert_eq!(asks, expected, "{route} {kind}");
            assert!(reply_heading(message.role, "bob", "").starts_with(heading), "{route} {kind}");
        }
    }
}
