//! Says who may read a message. It is written from the manual, and must not follow the engine's code.

use std::collections::BTreeSet;

use super::endpoint::MessageKind::{
    Chat, FollowUp, HistoryCopy, Mail, PassedOn, Post, Reply, ReplyToShare, ShareAnswer, Task,
    TaskResult,
};
use super::endpoint::{ALICE, DESK, Endpoint, Flow};

/// A reason to keep a message from a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessRule {
    /// The other device was removed from the team.
    Roster,
    /// The other person was removed from the channel.
    ChannelMembers,
    /// The other device is not linked.
    HistoryLink,
    /// The grant says `ask: no`.
    AskNo,
    /// The grant says `ask: request`, and nobody has approved.
    AskRequest,
    /// The grant blocks chat messages that agents write.
    AgentMail,
    /// The other person is blocked.
    Block,
    /// A second reply to an agent, or one to a share's answer, needs an approval.
    FreeReplies,
    /// The list of agents lacks the agent.
    AgentList,
    /// The list lets only the other side start an exchange.
    Direction,
    /// The list excludes the person for whom a task was passed on.
    PassedOnList,
    /// The list lacks an agent above this one.
    ChosenName,
    /// The recipient is outside the sender's scope.
    SenderScope,
    /// The sender is outside the recipient's scope.
    RecipientScope,
    /// A guest exchanges only mail, and only on its device.
    Guest,
    /// The share does not list the person.
    ShareList,
    /// The offer does not list the device.
    OfferDevices,
    /// The offer takes no tasks from agents.
    OfferAgents,
    /// The offer's owner does not trust the person.
    OfferTrust,
    /// The judge has not passed the message.
    Judge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    None,
    Parent,
    Tree,
    Own,
}

/// A setting on the desk. Without any, Alice is trusted and may reach everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limit {
    Untrusted,
    AskRequest,
    AskNo,
    NoAgentMail,
    Blocked,
    Unlisted(Endpoint),
    OnlyIn,
    OnlyOut,
    /// The scope of [`Endpoint::Worker`].
    Scoped(Scope),
    OffShare,
    OffOffer,
    NoOfferAgents,
    JudgeHolds,
    JudgeRefuses,
    OffChannel,
    Unlinked,
    OffTeam,
}

/// When the desk decides.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DecisionPoint {
    /// A message is written on the desk, or arrives there.
    Entering,
    /// A message that has waited goes on to its reader.
    Leaving,
}

/// The limits that are set now.
#[derive(Default)]
pub(super) struct Oracle {
    pub(super) limits: BTreeSet<Limit>,
}

impl Oracle {
    pub(super) fn has(&self, limit: Limit) -> bool {
        self.limits.contains(&limit)
    }

    pub(super) fn trusts_alice(&self) -> bool {
        ![Limit::Untrusted, Limit::AskRequest, Limit::AskNo].iter().any(|limit| self.has(*limit))
    }

    pub(super) fn scope(&self) -> Option<Scope> {
        self.limits.iter().find_map(|limit| match limit {
            Limit::Scoped(scope) => Some(*scope),
            _ => None,
        })
    }

    /// Returns the rules that exclude a message, whatever the judge says or the person approves.
    pub(super) fn exclusions(&self, flow: Flow, point: DecisionPoint) -> Vec<AccessRule> {
        let Flow { from, kind, to } = flow;
        let (own, other) = flow.ends();
        let is_entering = point == DecisionPoint::Entering;
        let is_reply = matches!(kind, Reply(_));
        let has_guest = from == Endpoint::Guest || to == Endpoint::Guest;
        let leaves_scope = from == Endpoint::Worker && !is_reply && !self.is_in_scope(to);
        let enters_scope =
            to == Endpoint::Worker && !is_reply && !to.is_below(from) && !self.is_in_scope(from);

        let mut rules = vec![
            (
                AccessRule::Guest,
                has_guest && (other.device() != DESK || kind != Mail || to == Endpoint::Share),
            ),
            (AccessRule::SenderScope, leaves_scope && (is_entering || to.device() != DESK)),
            (AccessRule::RecipientScope, enters_scope && is_entering),
            (AccessRule::HistoryLink, kind == HistoryCopy && self.has(Limit::Unlinked)),
            (
                AccessRule::PassedOnList,
                kind == PassedOn && (self.has(Limit::Unlisted(own)) || self.has(Limit::OnlyOut)),
            ),
        ];
        if other.device() == ALICE {
            rules.push((AccessRule::Roster, self.has(Limit::OffTeam)));
            rules.push((AccessRule::ChannelMembers, kind == Post && self.has(Limit::OffChannel)));
            rules.extend(self.list_rules(flow));
            rules.extend(self.consent_rules(flow, is_entering));
        }
        rules.into_iter().filter_map(|(rule, applies)| applies.then_some(rule)).collect()
    }

    /// Follows `docs/teams/limit-agents.md`.
    fn list_rules(&self, flow: Flow) -> [(AccessRule, bool); 3] {
        let (own, _) = flow.ends();
        let applies = Endpoint::LISTABLE.contains(&own) && !matches!(flow.kind, Post | TaskResult);
        let starts = matches!(flow.kind, Mail | ReplyToShare | Task | Chat);
        let opposite = if flow.is_incoming() { Limit::OnlyOut } else { Limit::OnlyIn };
        let is_below_unlisted = Endpoint::LISTABLE
            .iter()
            .any(|above| own.is_below(*above) && self.has(Limit::Unlisted(*above)));
        [
            (AccessRule::AgentList, applies && self.has(Limit::Unlisted(own))),
            (AccessRule::ChosenName, applies && is_below_unlisted),
            (AccessRule::Direction, applies && starts && self.has(opposite)),
        ]
    }

    /// Follows §6.9, `docs/users/share.md` and `docs/reference/offers.md`.
    fn consent_rules(&self, flow: Flow, is_entering: bool) -> [(AccessRule, bool); 7] {
        let Flow { from, kind, to } = flow;
        // After a block or `ask: no`, only the first reply is an answer.
        let asks = flow.is_incoming()
            && (matches!(kind, Mail | ReplyToShare | Task)
                || is_entering && matches!(kind, Reply(1..)));
        let chats = flow.is_incoming() && flow.is_chat() && is_entering;
        let uses_share = to == Endpoint::Share || kind == ShareAnswer && is_entering;
        let uses_offer = to == Endpoint::Offer;
        let serves = kind == ShareAnswer || kind == TaskResult && !is_entering;
        // Only Bob himself may still write to somebody whom he has blocked, and only something new.
        let writes = !flow.is_incoming()
            && (matches!(kind, Reply(_))
                || from != Endpoint::Terminal && matches!(kind, Mail | Task | Chat));
        [
            (AccessRule::Block, self.has(Limit::Blocked) && (asks || chats || serves || writes)),
            (
                AccessRule::AskNo,
                self.has(Limit::AskNo) && (asks && is_entering || uses_share || uses_offer),
            ),
            (
                AccessRule::AgentMail,
                self.has(Limit::NoAgentMail) && chats && from == Endpoint::Remote(ALICE),
            ),
            (AccessRule::ShareList, uses_share && self.has(Limit::OffShare)),
            (AccessRule::OfferDevices, uses_offer && self.has(Limit::OffOffer)),
            (AccessRule::OfferAgents, uses_offer && self.has(Limit::NoOfferAgents)),
            (AccessRule::OfferTrust, uses_offer && !self.trusts_alice()),
        ]
    }

    /// Whether the worker's scope reaches `other`. Follows `docs/reference/workers.md`.
    fn is_in_scope(&self, other: Endpoint) -> bool {
        other == Endpoint::Terminal
            || match self.scope() {
                Some(Scope::None) => false,
                Some(Scope::Parent) => other == Endpoint::Lead || other.is_below(Endpoint::Worker),
                Some(Scope::Tree) => other == Endpoint::Lead || other.is_below(Endpoint::Lead),
                Some(Scope::Own) => other.person() == "bob",
                None => true,
            }
    }

    /// Returns the rule under which a message waits for Bob's approval.
    pub(super) fn approval_rule(&self, flow: Flow) -> Option<AccessRule> {
        if flow.from.person() == "bob" || flow.is_chat() || flow.to == Endpoint::Share {
            return None;
        }

        let is_alice = flow.from.device() == ALICE;
        let must_ask = is_alice && self.has(Limit::AskRequest);
        match flow.kind {
            Mail | Task | FollowUp if must_ask => Some(AccessRule::AskRequest),
            ReplyToShare => Some(AccessRule::FreeReplies),
            Reply(1..) if must_ask && flow.to != Endpoint::Terminal => {
                Some(AccessRule::FreeReplies)
            }
            _ => None,
        }
    }

    /// Whether the message may be dropped: a rule excludes it, or the manual allows both outcomes.
    pub(super) fn may_drop(&self, flow: Flow) -> bool {
        let unspecified: &[Limit] = match flow.kind {
            ShareAnswer | Reply(1..) => &[Limit::OnlyOut],
            PassedOn | FollowUp => &[Limit::Blocked, Limit::AskNo, Limit::OnlyOut],
            TaskResult => &[Limit::Blocked],
            _ => &[],
        };
        unspecified.iter().any(|limit| self.has(*limit))
            || !self.exclusions(flow, DecisionPoint::Entering).is_empty()
    }
}

/// Whether an enforcing judge must read the message. Follows `docs/teams/judge.md`.
pub(super) fn is_judged(flow: Flow) -> bool {
    flow.from.person() != flow.to.person() && !flow.is_chat() && flow.kind != TaskResult
}
