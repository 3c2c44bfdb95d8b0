//! Says what the agent may have of each message. It follows `docs/reference/exchanges.md`, and
//! must not follow the engine's code.

use std::collections::BTreeSet;

use super::step::{Author, Downtime, Grant, MessageKind, Pick, ReplyKind, SendGrant, YesKind};

/// What the agent may have of a message, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    Never,
    WaitsForBob,
    Guarded,
    Unguarded,
}

/// Why a message may need no new yes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    None,
    /// It is the first answer to a question of the conversation with this number.
    Awaited(usize),
    Allowed,
    /// It follows up the task with this number, and Bob decides about both together.
    PartOfTask(usize),
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) author: Author,
    pub(super) kind: MessageKind,
    pub(super) access: Access,
    pub(super) reason: Reason,
    pub(super) yes: Option<Yes>,
    pub(super) is_reply: bool,
    /// The message to whose answer it replies.
    follows: Option<usize>,
    /// Whether the agent was told that it exists.
    pub(super) is_announced: bool,
    pub(super) is_read: bool,
    /// Whether the window was reopened after the agent had read it. The manual does not say if it is unread then.
    pub(super) is_reopened: bool,
    /// Whether a conversation waited for it when it arrived.
    pub(super) was_awaited: bool,
    /// Whether a restore found it unguarded. It is so again after a yes, if its author is still trusted.
    was_unguarded: bool,
    pub(super) was_allowed: bool,
    pub(super) is_answered: bool,
    pub(super) is_denied: bool,
    /// Whether the manual no longer promises that it arrives, for example because it has expired.
    pub(super) may_be_gone: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Yes {
    pub(super) kind: YesKind,
    /// `None` if the window was closed, so that the yes is for the next conversation.
    conversation: Option<usize>,
}

/// The last mail that Ada got from the agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct AgentMail {
    pub(super) answers: Option<usize>,
    /// The conversation that waits for a reply to it.
    pub(super) awaited_in: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conversation {
    pub(super) has_denial: bool,
    /// Whether it has been shown a message of Ada since Bob last began a turn.
    pub(super) serves_ada: bool,
    /// Whether it has been shown a request that Bob's trust did not cover.
    pub(super) has_untrusted_request: bool,
    /// Whether it has been shown any message that his trust did not cover, then or later.
    pub(super) may_have_untrusted_text: bool,
    /// Whether the end of a task that it gave has woken it, which continues Bob's work.
    pub(super) has_own_news: bool,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) messages: Vec<Message>,
    pub(super) conversations: Vec<Conversation>,
    /// The conversation that has the address, or had it last.
    pub(super) conversation: usize,
    pub(super) is_open: bool,
    /// Whether Bob has denied, within the last hour, a request that the agent had read.
    pub(super) is_suspended: bool,
    pub(super) send_grants: Vec<SendGrant>,
    pub(super) grant: Grant,
    pub(super) is_unlisted: bool,
    pub(super) removed: BTreeSet<Author>,
    pub(super) last_mail: Option<AgentMail>,
}

impl Message {
    pub(super) fn is_act(&self) -> bool {
        self.yes.is_some_and(|yes| yes.kind == YesKind::Act)
    }

    pub(super) fn is_due(&self) -> bool {
        self.access >= Access::Guarded && !self.is_read && !self.may_be_gone
    }

    pub(super) fn needs_answer(&self) -> bool {
        self.kind != MessageKind::Note && !self.is_answered && !self.is_denied
    }
}

impl Oracle {
    pub(super) fn pick(&self, pick: Pick, fits: impl Fn(&Message) -> bool) -> Option<usize> {
        let fits =
            |number: &usize| !self.messages[*number].may_be_gone && fits(&self.messages[*number]);
        (0..self.messages.len()).rev().filter(fits).take(pick + 1).last()
    }

    pub(super) fn current(&mut self) -> &mut Conversation {
        &mut self.conversations[self.conversation]
    }

    /// Notes that the agent is shown a message, or told that it exists.
    pub(super) fn announce(&mut self, number: usize) {
        let message = &mut self.messages[number];
        message.is_announced = true;
        let is_adas = message.author == Author::Ada;
        let is_trusted = message.access == Access::Unguarded && !message.may_be_gone;
        let is_untrusted_request = message.access == Access::Guarded
            && !matches!(message.reason, Reason::Awaited(_))
            && !message.may_be_gone;

        let conversation = self.current();
        conversation.serves_ada |= is_adas;
        conversation.has_untrusted_request |= is_adas && is_untrusted_request;
        conversation.may_have_untrusted_text |= !is_trusted;
    }

    pub(super) fn add(
        &mut self,
        author: Author,
        kind: MessageKind,
        reason: Reason,
        is_reply: bool,
    ) {
        let access = match self.most(author, reason, None) {
            Access::WaitsForBob if self.grant == Grant::AskNo => Access::Never,
            access => access,
        };
        self.messages.push(Message {
            author,
            kind,
            access,
            is_reply,
            reason: match reason {
                Reason::Awaited(_) if access < Access::Guarded => Reason::None,
                reason => reason,
            },
            yes: None,
            follows: None,
            is_announced: false,
            is_read: false,
            is_reopened: false,
            was_awaited: matches!(reason, Reason::Awaited(_)) && access >= Access::Guarded,
            was_unguarded: false,
            was_allowed: false,
            is_answered: false,
            is_denied: false,
            may_be_gone: access < Access::Guarded && self.grant == Grant::Block,
        });
    }

    pub(super) fn add_reply(&mut self, reply: ReplyKind, mail: AgentMail) {
        let is_denied = mail.answers.is_some_and(|number| self.messages[number].is_denied);
        let reason = match mail.awaited_in {
            Some(conversation) if !is_denied => Reason::Awaited(conversation),
            _ => Reason::None,
        };
        let kind =
            if reply == ReplyKind::Question { MessageKind::Question } else { MessageKind::Note };
        self.add(Author::Ada, kind, reason, true);

        let Some(added) = self.messages.last_mut() else { return };
        added.follows = mail.answers;
        // The manual does not say whether a reply that was held or refused ends the wait for one.
        let is_certain = reason == Reason::None
            || (added.access >= Access::Guarded && reason == Reason::Awaited(self.conversation));
        self.last_mail = is_certain.then_some(AgentMail { awaited_in: None, ..mail });
    }

    fn is_here(&self, yes: Yes) -> bool {
        yes.conversation.is_none_or(|given| given == self.conversation)
    }

    /// Returns the most that the rules give such a message now.
    fn most(&self, author: Author, reason: Reason, yes: Option<Yes>) -> Access {
        let is_awaited = reason == Reason::Awaited(self.conversation);
        if self.removed.contains(&author) {
            return Access::Never;
        }
        if author == Author::Laptop {
            return Access::Unguarded;
        }
        if self.is_unlisted || (self.grant == Grant::Block && !is_awaited) {
            return Access::Never;
        }

        match reason {
            _ if yes.is_some_and(|yes| !self.is_here(yes)) => Access::WaitsForBob,
            Reason::PartOfTask(task) if self.messages[task].access < Access::Guarded => {
                Access::WaitsForBob
            }
            _ if self.grant == Grant::Trust => Access::Unguarded,
            _ if is_awaited || yes.is_some() || self.grant == Grant::Open => Access::Guarded,
            _ => Access::WaitsForBob,
        }
    }

    /// Takes from each unread message what its author has lost.
    pub(super) fn apply_rules(&mut self) {
        self.lower(|message| !message.is_read);
    }

    fn lower(&mut self, waits: impl Fn(&Message) -> bool) {
        for number in 0..self.messages.len() {
            let Message { author, reason, yes, .. } = self.messages[number];
            let most = self.most(author, reason, yes);
            let message = &mut self.messages[number];
            if waits(message) && most < message.access {
                message.access = most;
                message.is_read &= most >= Access::Guarded;
            } else if message.is_reopened && most < message.access {
                message.may_be_gone = true;
            }
        }
    }

    pub(super) fn wakes(&self, message: &Message) -> bool {
        let is_muted = message.author == Author::Ada && self.grant == Grant::Mute;
        let has_yes = message.reason == Reason::Awaited(self.conversation)
            || message.yes.is_some_and(|yes| self.is_here(yes));
        !is_muted
            && (message.access == Access::Unguarded
                || (message.access == Access::Guarded && has_yes))
    }

    pub(super) fn allow(&mut self, number: usize, kind: YesKind) {
        let message = &mut self.messages[number];
        message.is_announced = false;
        message.is_read = false;
        message.was_allowed = true;
        message.is_reopened = false;
        let stays_trusted =
            std::mem::take(&mut message.was_unguarded) && self.grant == Grant::Trust;
        if message.author == Author::Laptop || stays_trusted {
            message.access = Access::Unguarded;
            return;
        }

        let conversation = self.is_open.then_some(self.conversation);
        message.yes = Some(Yes { kind, conversation });
        message.reason = Reason::Allowed;
        message.access = Access::Guarded;

        for part in self.messages.iter_mut().filter(|part| {
            part.reason == Reason::PartOfTask(number) && part.access == Access::WaitsForBob
        }) {
            part.access = Access::Guarded;
        }
    }

    /// Denies a request, with the follow-ups of its task.
    pub(super) fn deny(&mut self, number: usize) {
        for (other, message) in self.messages.iter_mut().enumerate() {
            if other == number || message.reason == Reason::PartOfTask(number) {
                message.access = Access::Never;
                message.is_denied = true;
            }
        }
        for other in 0..self.messages.len() {
            let reply = &self.messages[other];
            if !reply.is_denied
                && reply.yes.is_none()
                && reply.follows.is_some_and(|request| self.messages[request].is_denied)
            {
                let reply = &mut self.messages[other];
                reply.reason = Reason::None;
                // An open permission may show it or not, but it must no longer wake the agent.
                reply.may_be_gone |= reply.was_awaited
                    && reply.access == Access::Guarded
                    && matches!(self.grant, Grant::Open | Grant::Trust);
            }
        }
        self.messages[number].yes = None;
        self.current().has_denial = true;
    }

    /// Records that Bob has answered a message himself. The agent gets no more of it, and its yes ends.
    pub(super) fn answer_in_person(&mut self, number: usize) {
        for (other, message) in self.messages.iter_mut().enumerate() {
            if other == number || message.reason == Reason::PartOfTask(number) {
                message.access = Access::Never;
                message.is_denied = true;
            }
        }
        self.messages[number].yes = None;
        self.current().has_denial = true;
    }

    pub(super) fn set_grant(&mut self, grant: Grant) {
        self.grant = grant;
        // The manual does not say whether an answer for another conversation keeps waiting under these.
        for message in &mut self.messages {
            if matches!(grant, Grant::Open | Grant::Trust)
                && message.was_awaited
                && message.access == Access::WaitsForBob
            {
                message.access = Access::Guarded;
                message.may_be_gone = true;
            }
        }
        self.send_grants.retain(|open| grant != Grant::Block || *open != SendGrant::Ada);
        for message in self
            .messages
            .iter_mut()
            .filter(|message| grant == Grant::Block && message.author == Author::Ada)
        {
            message.may_be_gone |= message.kind == MessageKind::Task
                || message.yes.is_some()
                || message.access == Access::WaitsForBob;
            message.yes = None;
        }
    }

    pub(super) fn show_conversation(&mut self, conversation: usize) {
        self.conversations
            .resize(self.conversations.len().max(conversation + 1), Conversation::default());
        self.conversation = conversation;
        self.is_open = true;
        for yes in self.messages.iter_mut().filter_map(|message| message.yes.as_mut()) {
            yes.conversation.get_or_insert(conversation);
        }
        self.lower(|message| !message.is_read || message.needs_answer());
        for message in &mut self.messages {
            message.is_reopened = message.is_read && message.needs_answer();
            // The manual does not say whether a blocked person's answer outlasts its window, nor whether an open
            // permission shows an answer to another conversation. It must not wake that one.
            message.may_be_gone |= message.was_awaited
                && (self.grant == Grant::Block
                    || (message.access == Access::Guarded
                        && message.yes.is_none()
                        && message.reason != Reason::Awaited(conversation)));
        }
    }

    pub(super) fn pass(&mut self, downtime: Downtime) {
        if matches!(downtime, Downtime::Hour | Downtime::Week) {
            self.is_suspended = false;
            if self.grant == Grant::Trust {
                self.grant = Grant::Request;
            }
        }
        self.send_grants.retain(|_| downtime != Downtime::Restore);
        if downtime == Downtime::Restore && matches!(self.grant, Grant::Open | Grant::Trust) {
            self.grant = Grant::Request;
        }

        for message in &mut self.messages {
            message.may_be_gone |= downtime == Downtime::Week;
            if downtime == Downtime::Restore {
                // Bob's own question stays with the window that has read it.
                message.may_be_gone |= message.is_reopened && message.author == Author::Laptop;
                message.yes = None;
                if !message.is_read || message.needs_answer() {
                    message.was_unguarded |= message.access == Access::Unguarded;
                    message.access = message.access.min(Access::WaitsForBob);
                    message.is_read &= message.may_be_gone || message.access == Access::Never;
                }
            }
        }
        self.last_mail.take_if(|_| downtime == Downtime::Week);
    }
}
