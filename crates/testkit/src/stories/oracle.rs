//! Says what the agent may have of each message. It follows `docs/users/guard.md` and `docs/reference/exchanges.md`,
//! and must not follow the engine's code.

use std::collections::BTreeSet;

use super::step::{Author, Downtime, Grant, MessageKind, Pick, ReplyKind, YesKind};

/// What the agent may have of a message, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    Never,
    WaitsForBob,
    Guarded,
    Unguarded,
}

/// Why a message may need no new yes. Each number is that of the allowed message, or of the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    None,
    /// It is the first answer to a question that the agent asked while it was not guarded.
    Awaited,
    FirstFiveReplies,
    Allowed(usize),
    FollowUp(usize),
    /// A reply that a yes lets through, but that wakes nobody.
    Remark(usize),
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
    follow_ups: u32,
    remarks: u32,
    covers_replies: bool,
}

/// The last mail that Ada got from the agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct AgentMail {
    pub(super) answers: Option<usize>,
    pub(super) is_guarded: bool,
    pub(super) asks: bool,
    pub(super) replies: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conversation {
    pub(super) was_guarded: bool,
    /// Whether an unguarded turn has since run without Bob.
    pub(super) ran_unattended: bool,
    pub(super) has_denial: bool,
    /// Whether Bob has denied a request of Ada that it had read, and has not typed since.
    pub(super) denied_since_prompt: bool,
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
    pub(super) is_exposed: bool,
    pub(super) grant: Grant,
    pub(super) is_unlisted: bool,
    pub(super) removed: BTreeSet<Author>,
    pub(super) last_mail: Option<AgentMail>,
}

impl Message {
    pub(super) fn allowed_by(&self) -> Option<usize> {
        match self.reason {
            Reason::Allowed(number) | Reason::FollowUp(number) | Reason::Remark(number) => {
                Some(number)
            }
            _ => None,
        }
    }

    pub(super) fn is_act(&self) -> bool {
        self.yes.is_some_and(|yes| yes.kind == YesKind::Act)
    }

    pub(super) fn starts_guard(&self) -> bool {
        self.access == Access::Guarded && self.reason != Reason::Awaited && !self.is_act()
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
            && message.reason != Reason::Awaited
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
        let access = match self.most(author, reason) {
            Access::WaitsForBob
                if self.grant == Grant::AskNo
                    && matches!(
                        reason,
                        Reason::None | Reason::FirstFiveReplies | Reason::Remark(_)
                    ) =>
            {
                Access::Never
            }
            access => access,
        };
        self.messages.push(Message {
            author,
            kind,
            access,
            is_reply,
            reason: if access < Access::Guarded { Reason::None } else { reason },
            yes: None,
            follows: None,
            is_announced: false,
            is_read: false,
            is_reopened: false,
            was_unguarded: false,
            was_allowed: false,
            is_answered: false,
            is_denied: false,
            may_be_gone: access < Access::Guarded && self.grant == Grant::Block,
        });
    }

    pub(super) fn add_reply(&mut self, reply: ReplyKind, mail: AgentMail) {
        let asks =
            reply == ReplyKind::Question || (mail.asks && mail.is_guarded && mail.replies == 0);
        let answered = mail.answers.map(|number| &self.messages[number]);
        let is_denied = answered.is_some_and(|message| message.is_denied);
        let allowed = answered.and_then(Message::allowed_by);
        let is_limited = |number: usize| {
            self.messages[number]
                .yes
                .is_none_or(|yes| !matches!(yes.kind, YesKind::Plain | YesKind::Act))
        };
        let reason = match allowed {
            _ if is_denied => Reason::None,
            _ if !mail.is_guarded && mail.asks && mail.replies == 0 => Reason::Awaited,
            Some(number) if mail.is_guarded || is_limited(number) => {
                self.reason_under_yes(number, reply, asks)
            }
            _ if !mail.is_guarded && mail.replies < 5 => Reason::FirstFiveReplies,
            _ => Reason::None,
        };

        self.add(
            Author::Ada,
            if asks { MessageKind::Question } else { MessageKind::Note },
            reason,
            true,
        );
        let Some(added) = self.messages.last_mut() else { return };
        added.follows = mail.answers;
        let Message { access, reason, .. } = *added;
        match (reason, allowed.and_then(|number| self.messages[number].yes.as_mut())) {
            (Reason::FollowUp(_), Some(yes)) => yes.follow_ups -= 1,
            (Reason::Remark(_), Some(yes)) => yes.remarks -= 1,
            _ => {}
        }
        // The manual does not say whether a reply that was held or refused counts among the first.
        let counts =
            access >= Access::Guarded && !matches!(self.grant, Grant::Block | Grant::AskNo);
        self.last_mail = counts.then_some(AgentMail { replies: mail.replies + 1, ..mail });
    }

    fn reason_under_yes(&self, number: usize, reply: ReplyKind, asks: bool) -> Reason {
        let Some(yes) = self.yes_here(number).filter(|yes| yes.covers_replies) else {
            return Reason::None;
        };
        match yes.kind {
            YesKind::Plain | YesKind::Act if yes.remarks > 0 => Reason::Remark(number),
            _ if reply == ReplyKind::Attachment || !self.is_open => Reason::None,
            _ if asks && yes.follow_ups > 0 => Reason::FollowUp(number),
            _ if !asks && yes.remarks > 0 => Reason::Remark(number),
            _ => Reason::None,
        }
    }

    fn yes_here(&self, number: usize) -> Option<Yes> {
        self.messages[number]
            .yes
            .filter(|yes| yes.conversation.is_none_or(|given| given == self.conversation))
    }

    /// Returns the most that the rules give such a message now.
    fn most(&self, author: Author, reason: Reason) -> Access {
        if self.removed.contains(&author) {
            return Access::Never;
        }
        if author == Author::Laptop {
            return Access::Unguarded;
        }
        if self.is_unlisted || (self.grant == Grant::Block && reason != Reason::Awaited) {
            return Access::Never;
        }

        let covers_replies = |number| self.yes_here(number).is_some_and(|yes| yes.covers_replies);
        let skips_approval = match reason {
            Reason::Allowed(number) | Reason::FollowUp(number)
                if self.messages[number].yes.is_some() && self.yes_here(number).is_none() =>
            {
                return Access::WaitsForBob;
            }
            Reason::PartOfTask(task) if self.messages[task].access < Access::Guarded => {
                return Access::WaitsForBob;
            }
            _ if self.grant == Grant::Trust => return Access::Unguarded,
            Reason::Allowed(number) if self.yes_here(number).is_some() => return Access::Guarded,
            Reason::None | Reason::Allowed(_) => false,
            Reason::Awaited | Reason::PartOfTask(_) => true,
            Reason::FirstFiveReplies => self.grant != Grant::AskNo,
            Reason::FollowUp(number) => covers_replies(number),
            Reason::Remark(number) => covers_replies(number) && self.grant != Grant::AskNo,
        };
        if (skips_approval || self.grant == Grant::Open) && !self.is_exposed {
            Access::Guarded
        } else {
            Access::WaitsForBob
        }
    }

    /// Takes from each unread message what its author has lost.
    pub(super) fn apply_rules(&mut self) {
        self.lower(|message| !message.is_read);
    }

    fn lower(&mut self, waits: impl Fn(&Message) -> bool) {
        for number in 0..self.messages.len() {
            let most = self.most(self.messages[number].author, self.messages[number].reason);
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
        let has_yes = match message.reason {
            Reason::Awaited => true,
            Reason::Allowed(number) => self.yes_here(number).is_some(),
            Reason::FollowUp(number) => self.yes_here(number).is_some_and(|yes| yes.covers_replies),
            _ => false,
        };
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

        let (follow_ups, remarks) = match kind {
            YesKind::FollowUps | YesKind::Form => (10, 11),
            YesKind::Plain | YesKind::Act => (0, 5),
            YesKind::OnlyThis => (0, 0),
        };
        let conversation = self.is_open.then_some(self.conversation);
        message.yes = Some(Yes { kind, conversation, follow_ups, remarks, covers_replies: true });
        message.reason = Reason::Allowed(number);
        message.access = Access::Guarded;

        for part in self.messages.iter_mut().filter(|part| {
            part.reason == Reason::PartOfTask(number) && part.access == Access::WaitsForBob
        }) {
            part.access = Access::Guarded;
        }
    }

    /// Denies a request, and all that its yes covered. The id of a follow-up stands for its whole conversation.
    pub(super) fn deny(&mut self, named: usize) {
        let number = self.messages[named].allowed_by().unwrap_or(named);
        for (other, message) in self.messages.iter_mut().enumerate() {
            if other == number
                || message.allowed_by() == Some(number)
                || message.reason == Reason::PartOfTask(number)
            {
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
                self.messages[other].reason = Reason::None;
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
        if matches!(grant, Grant::AskNo | Grant::Mute) {
            self.end_follow_ups();
        }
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

    fn end_follow_ups(&mut self) {
        for yes in self.messages.iter_mut().filter_map(|message| message.yes.as_mut()) {
            yes.covers_replies &= matches!(yes.kind, YesKind::Plain | YesKind::Act);
        }
    }

    pub(super) fn expose(&mut self) {
        self.is_exposed = true;
        self.last_mail = None;
        for message in self
            .messages
            .iter_mut()
            .filter(|message| message.author == Author::Ada && !message.is_act())
        {
            message.yes = None;
            message.may_be_gone |= message.is_announced || message.is_read;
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
        }
    }

    pub(super) fn pass(&mut self, downtime: Downtime) {
        if matches!(downtime, Downtime::Hour | Downtime::Week) {
            self.end_follow_ups();
            if self.grant == Grant::Trust {
                self.grant = Grant::Open;
            }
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
