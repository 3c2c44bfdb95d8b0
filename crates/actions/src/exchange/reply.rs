//! Chooses where a reply goes, words what it answers, and tells a follow-up question from a plain reply.
//! Spec: §11 "Answers"

use messaging_client::ClientError;
use messaging_core::code::Code;
use messaging_core::ids::{Address, Ulid};
use messaging_core::peer_text::one_line;
use messaging_ipc::shapes::{ConvEntry, Direction, PeerRef};

use super::{ExchangeMessage, ExchangeReader, MessageAuthor, MessageRole};
use crate::action::MessageDestination;
use crate::content::{ConversationEntry, ConversationRef};
use crate::overview::{DeviceOverview, MAILBOX, thread_of};
use crate::{question, spelling};

/// How much of a message the heading of its reply quotes, in UTF-16 units.
const QUOTED: usize = 200;

/// One message that the person can reply to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyTarget {
    /// What the message is. A question that is no longer open counts as a note.
    pub role: MessageRole,
    /// Says what the reply answers. A view shows it before the reply is sent.
    pub heading: String,
    pub destination: MessageDestination,
}

/// Says what a reply to a message answers, as in `Answer to ada: "Delete prod?"`. The other side's text comes last.
pub fn reply_heading(role: MessageRole, recipient: &str, text: &str) -> String {
    let kind = match role {
        MessageRole::Question => "Answer",
        MessageRole::Answer => "Follow-up",
        MessageRole::Note => "Reply",
    };
    format!("{kind} to {recipient}: \"{}\"", one_line(text, QUOTED))
}

impl ExchangeMessage {
    /// Whether a reply to it is a new question for a colleague. `waits` says that the person waits for an answer.
    ///
    /// Only a question is listed for the colleague to answer, so "Thanks" stays a plain reply.
    pub fn reply_asks(&self, text: &str, waits: bool) -> bool {
        matches!(self.author, MessageAuthor::Colleague(_))
            && match self.role {
                MessageRole::Question => false,
                MessageRole::Answer => waits || has_question_mark(text),
                MessageRole::Note => has_question_mark(text),
            }
    }
}

impl ExchangeReader<'_> {
    /// Whether a reply, or a new message to this address, is a question for a colleague.
    pub(crate) async fn is_question(
        &self,
        address: &str,
        reply_to: Option<Ulid>,
        text: &str,
    ) -> Result<bool, ClientError> {
        if !has_question_mark(text) {
            return Ok(false);
        }
        match (reply_to, Address::parse(address)) {
            (Some(id), _) => match self.load(id).await {
                // The daemon refuses the reply, unless it repeats one that was sent.
                Err(error) if error.code() == Code::NotFound => Ok(false),
                message => Ok(message?.reply_asks(text, false)),
            },
            (None, Ok(to)) if to.session.as_str() == MAILBOX => {
                Ok(!self.is_own_person(to.person.as_str()).await?)
            }
            (None, _) => Ok(false),
        }
    }
}

impl DeviceOverview {
    /// Returns the reply to a message in a conversation of the person's own mailbox.
    pub fn reply_target(&self, shown: &ConversationEntry) -> Option<ReplyTarget> {
        let ConvEntry::Mail { id, direction, ref peer, .. } = shown.entry else { return None };
        let message = &shown.message;
        let is_open = self.attention.exchanges.iter().any(|open| open.id == id);
        let role = match (direction, message.role) {
            (Direction::In, MessageRole::Question) if is_open => MessageRole::Question,
            (Direction::In, MessageRole::Answer) => MessageRole::Answer,
            _ => MessageRole::Note,
        };
        let recipient = match &message.author {
            MessageAuthor::Colleague(person) => self.names.typeable_name(person),
            MessageAuthor::Agent | MessageAuthor::You => spelling::format_author(self, peer),
        };
        self.build_target(id, peer, role, &recipient, &message.summary)
    }

    /// Returns the answer to the newest open question in a conversation of the person's own mailbox.
    pub fn newest_question(&self, thread: &ConversationRef) -> Option<ReplyTarget> {
        let mut questions = self.attention.questions.iter();
        let item = questions.find(|item| thread_of(item).as_ref() == Some(thread))?;
        let text = self.request_texts.get(&item.id).map_or(&item.preview, |whole| &whole.text);
        let summary = question::summarise(text.as_untrusted());
        let asker = spelling::format_author(self, &item.from);
        self.build_target(item.id, &item.from, MessageRole::Question, &asker, &summary)
    }

    /// Returns the question that any text in this conversation would answer. An agent's question is closed by the
    /// person's next message, but a colleague's only by a reply to it.
    pub fn implied_answer(&self, thread: &ConversationRef) -> Option<ReplyTarget> {
        if self.is_between_people(thread) { None } else { self.newest_question(thread) }
    }

    fn build_target(
        &self,
        id: Ulid,
        peer: &PeerRef,
        role: MessageRole,
        recipient: &str,
        summary: &str,
    ) -> Option<ReplyTarget> {
        let destination = if self.is_answerable(id) {
            MessageDestination::Answer(id)
        } else {
            let address = peer.address.as_ref()?.to_string();
            MessageDestination::Agent { address, reply_to: Some(id), task: None }
        };
        Some(ReplyTarget { role, heading: reply_heading(role, recipient, summary), destination })
    }
}

/// Whether a text has a question mark, in any script. One inside a web address does not count.
fn has_question_mark(text: &str) -> bool {
    const MARKS: [char; 3] = ['?', '？', '؟'];
    let asks = |word: &str| {
        if word.contains("://") { word.ends_with(MARKS) } else { word.contains(MARKS) }
    };
    text.split_whitespace().any(asks)
}

#[cfg(test)]
mod tests {
    #[test]
    fn question_mark_counts_except_inside_a_web_address() {
        for (text, asks) in [
            ("Why? Tell me", true),
            ("see https://x.example/?a=1", false),
            ("Is it https://x.example?", true),
        ] {
            assert_eq!(super::has_question_mark(text), asks, "{text}");
        }
    }
}
