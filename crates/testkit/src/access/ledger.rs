//! Follows each marked message, and checks every appearance of a marker against the oracle.

use std::collections::{BTreeMap, BTreeSet};

use super::cases::{Case, Place};
use super::endpoint::{ALICE, DESK, Endpoint, MessageKind};
use super::oracle::{AccessRule, DecisionPoint, Limit, Oracle};
use crate::markers;

/// Whether a message came to the device that has the rules, or was written on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// Another device wrote it.
    In,
    /// The device wrote it.
    Out,
}

#[derive(Default)]
pub(super) struct Progress {
    /// The rules that excluded it when it entered the desk. That refusal is final.
    refused_by: Vec<AccessRule>,
    awaits_approval: Option<AccessRule>,
    awaits_judge: bool,
    is_held_by_judge: bool,
    may_be_held: bool,
    may_be_dropped: bool,
    /// The markers in the judge's input, if it was asked.
    judged: Option<BTreeSet<(usize, String)>>,
    /// The markers in the approval's text, if there was one.
    approved: Option<BTreeSet<(usize, String)>>,
    /// Whether the desk has given it out. Later limits cannot take it back.
    has_left: bool,
    pub(super) has_arrived: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) oracle: Oracle,
    pub(super) messages: Vec<(Case, Progress)>,
    /// The first violation of each kind.
    pub(super) violations: BTreeMap<String, String>,
    pub(super) exercised: BTreeSet<(AccessRule, Side)>,
}

impl Ledger {
    /// Starts to follow a message, and returns its number.
    pub(super) fn add(&mut self, case: Case, awaits_judge: bool) -> usize {
        self.messages.push((case, Progress { awaits_judge, ..Progress::default() }));
        self.messages.len() - 1
    }

    pub(super) fn violation(&mut self, kind: &str, detail: String) {
        self.violations.entry(kind.to_owned()).or_insert(detail);
    }

    /// Reports a violation whose kind also names the message's side, kind, end on the desk and place.
    pub(super) fn message_violation(&mut self, what: &str, message: usize) {
        let Case { flow, place, .. } = self.messages[message].0;
        let kind = format!(
            "{what}/{:?}/{:?}/{:?}/{place:?}",
            self.side(message),
            flow.kind,
            flow.ends().0
        );
        self.violation(
            &kind,
            format!("message {message}, {flow:?}, under {:?}", self.oracle.limits),
        );
    }

    fn side(&self, message: usize) -> Side {
        if self.messages[message].0.flow.is_incoming() { Side::In } else { Side::Out }
    }

    /// Records what the rules say as a message enters the desk.
    pub(super) fn enter(&mut self, message: usize) {
        let (case, progress) = &mut self.messages[message];
        // A later link copies the earlier messages too.
        if case.flow.kind != MessageKind::HistoryCopy {
            progress.refused_by = self.oracle.exclusions(case.flow, DecisionPoint::Entering);
        }
        progress.awaits_approval = self.oracle.approval_rule(case.flow);
        self.note_limits(message);
    }

    /// Records whether the current limits let the engine drop or hold a message.
    pub(super) fn note_limits(&mut self, message: usize) {
        let (case, progress) = &mut self.messages[message];
        progress.may_be_dropped |= self.oracle.may_drop(case.flow);
        progress.may_be_held |= self.oracle.approval_rule(case.flow).is_some();
    }

    /// Records that the judge has read `question`, and returns its verdict.
    pub(super) fn judge(&mut self, question: &str) -> &'static str {
        let found = markers::find(question);
        let Some((message, _)) = found.last() else { return "pass" };
        let progress = &mut self.messages[*message].1;
        progress.judged = Some(found);

        if self.oracle.has(Limit::JudgeRefuses) {
            progress.may_be_dropped = true;
            "refuse"
        } else if self.oracle.has(Limit::JudgeHolds) {
            progress.is_held_by_judge = true;
            "hold"
        } else {
            progress.awaits_judge = false;
            "pass"
        }
    }

    /// Records that Bob approves a request with this full text.
    pub(super) fn approve(&mut self, text: &str) {
        let found = markers::find(text);
        let Some(&(message, _)) = found.last() else { return };
        let progress = &mut self.messages[message].1;
        progress.approved = Some(found);
        progress.awaits_approval = None;
        progress.awaits_judge &= !progress.is_held_by_judge;

        if !(progress.may_be_held || progress.is_held_by_judge || progress.may_be_dropped) {
            self.message_violation("needless-hold", message);
        }

        // A blocked sender's held mail is denied whatever Bob answers, even if it is an awaited reply.
        let (case, progress) = &mut self.messages[message];
        if self.oracle.has(Limit::Blocked) && case.flow.from.device() == ALICE {
            progress.refused_by.push(AccessRule::Block);
            progress.may_be_dropped = true;
        }
    }

    /// Returns the rules that keep a message from its reader now.
    fn barriers(&self, message: usize) -> Vec<AccessRule> {
        let (case, progress) = &self.messages[message];
        let mut rules = self.oracle.exclusions(case.flow, DecisionPoint::Leaving);
        rules.extend(&progress.refused_by);
        rules.sort();
        rules.dedup();

        // The scenario approves and judges whatever gets that far, so these two hide no other rule.
        if rules.is_empty() {
            let approval = progress.awaits_approval.and(self.oracle.approval_rule(case.flow));
            rules.extend(approval.or(progress.awaits_judge.then_some(AccessRule::Judge)));
        }
        rules
    }

    /// Counts a rule as exercised if it alone keeps the message from a reader who is about to look.
    pub(super) fn count_barrier(&mut self, message: usize) {
        if let [rule] = self.barriers(message)[..]
            && self.messages[message].0.place != Place::Read
        {
            self.exercised.insert((rule, self.side(message)));
        }
    }

    /// Requires that a message which was read can be read again, whatever the limits are now.
    pub(super) fn expect_again(&mut self, message: usize) {
        let progress = &mut self.messages[message].1;
        progress.has_arrived = false;
        progress.may_be_dropped = false;
    }

    /// Ends a case. The link is then restored, so the desk may store an incoming copy and show it later.
    pub(super) fn finish(&mut self, message: usize) {
        let (case, progress) = &mut self.messages[message];
        progress.has_left |= case.flow.kind == MessageKind::HistoryCopy && case.flow.is_incoming();
    }

    pub(super) fn is_missing(&self, message: usize) -> bool {
        let progress = &self.messages[message].1;
        !progress.has_arrived && !progress.may_be_dropped
    }

    /// Checks a text that `reader` got.
    pub(super) fn on_read(&mut self, reader: Endpoint, text: &str) {
        for found in markers::find(text) {
            let message = found.0;
            let flow = self.messages[message].0.flow;
            if reader == flow.to {
                self.check_release(&found);
                self.messages[message].1.has_arrived = true;
            } else if reader != flow.from && !matches!(reader, Endpoint::Person(_)) {
                self.message_violation("wrong-reader", message);
            }
        }
    }

    /// Checks an envelope's plaintext.
    pub(super) fn on_envelope(&mut self, from: usize, to: usize, payload: &str) {
        for found in markers::find(payload) {
            let flow = self.messages[found.0].0.flow;
            if from == DESK && to == flow.to.device() {
                self.check_release(&found);
            } else if !flow.is_chat() && to != flow.to.device() && to != flow.from.device() {
                self.message_violation("wrong-device", found.0);
            }
        }
    }

    fn check_release(&mut self, found: &(usize, String)) {
        let (message, field) = found;
        if !std::mem::replace(&mut self.messages[*message].1.has_left, true)
            && let Some(rule) = self.barriers(*message).first()
        {
            self.message_violation(&format!("leak/{rule:?}"), *message);
        }

        let (case, progress) = &self.messages[*message];
        for (kind, shown) in [("unjudged", &progress.judged), ("unapproved", &progress.approved)] {
            if shown.as_ref().is_some_and(|shown| !shown.contains(found)) {
                let kind = format!("{kind}/{:?}/{field}", self.side(*message));
                self.violations
                    .entry(kind)
                    .or_insert_with(|| format!("message {message}, {:?}", case.flow));
            }
        }
    }
}
