//! The invariants checked after all processes are back up and idle.
//! Spec: §8.4

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messaging_core::stage::{Stage, Track};
use serde_json::{Value, json};

use super::agent::{self, ChaosAgentLog, ChaosInviteState, ChaosSentMessage};
use super::{ChaosTestReport, PERSONS};
use crate::programs::{BlockingAdminClient, TestRunError, until};

/// One person's ledger, and what their daemon has stored.
pub(super) struct ChaosParticipant {
    ledger: ChaosAgentLog,
    ipc: BlockingAdminClient,
}

/// A received message, as its daemon reports it.
struct ChaosInboxItem {
    at: u64,
    stage: Stage,
    text: String,
}

/// The stages of a sent message and their timestamps, as its daemon reports them.
type DeliveryStageHistory = Vec<(Stage, u64)>;

/// The longest that an envelope may take to arrive. A device accepts 60 envelopes per minute from
/// each other device, the relay redelivers the rest within a minute, and the relay's rate limit
/// delays receipts.
const ARRIVAL: Duration = Duration::from_secs(300);

impl ChaosParticipant {
    pub(super) fn new(
        ledger: ChaosAgentLog,
        mut ipc: BlockingAdminClient,
    ) -> Result<Self, TestRunError> {
        ipc.call("session.register", &agent::registration(ledger.who))??;
        ipc.call("daemon.woke", &json!({}))??;
        Ok(Self { ledger, ipc })
    }

    /// Returns all inbox items with their envelope IDs, in arrival order.
    fn inbox(&mut self) -> Result<Vec<(String, ChaosInboxItem)>, TestRunError> {
        let mut items = Vec::new();
        let mut before = Value::Null;
        loop {
            let mut page = json!({"key": agent::key(self.ledger.who), "limit": 200});
            if !before.is_null() {
                page["before"] = before;
            }
            let found = self.ipc.call("inbox.list", &page)??;
            let list = found["items"].as_array().cloned().unwrap_or_default();
            before =
                list.last().map_or(Value::Null, |last| json!({"at": last["at"], "id": last["id"]}));
            items.extend(list);
            if found["more"] != true {
                break;
            }
        }
        // The newest comes first.
        items
            .iter()
            .rev()
            .map(|item| Ok((string_of(&item["id"]), ChaosInboxItem::read(item)?)))
            .collect()
    }

    fn history(&mut self, id: &str) -> Result<DeliveryStageHistory, TestRunError> {
        let ask = json!({"key": agent::key(self.ledger.who), "id": id});
        let sent = self.ipc.call("item.read", &ask)??;
        let steps = sent["history"].as_array().ok_or("no history")?;
        steps.iter().map(|step| Ok((stage(&step["stage"])?, number(&step["at"])?))).collect()
    }
}

impl ChaosInboxItem {
    fn read(item: &Value) -> Result<Self, TestRunError> {
        let at = number(&item["at"])?;
        let stage = stage(&item["stage"])?;
        Ok(Self { at, stage, text: string_of(&item["preview"]) })
    }
}

/// Waits until all deliveries have settled, then verifies the stored state.
pub(super) fn settle_and_verify(
    mut sides: Vec<ChaosParticipant>,
) -> Result<ChaosTestReport, TestRunError> {
    let mut violations = Vec::new();
    for (from, to) in [(0, 1), (1, 0)] {
        if let Err(problem) =
            until("everything's arrival", ARRIVAL, || arrived(&mut sides, from, to))
        {
            violations.push(problem.to_string());
        }
    }
    for (from, to) in [(0, 1), (1, 0)] {
        check_deliveries(&mut sides, from, to, &mut violations)?;
    }
    check_rosters_agree(&mut sides, &mut violations)?;
    let mut report = ChaosTestReport { violations, ..ChaosTestReport::default() };
    for ChaosParticipant { ledger, .. } in sides {
        report.accepted += ledger.sent.len();
        report.read += ledger.read.len();
        report.invites += ledger.invites.len();
        report.replied += ledger.sent.iter().filter(|sent| sent.reply_to.is_some()).count();
        report.hang_ups += ledger.hang_ups;
        report.lost_answers += ledger.lost_answers;
        report.violations.extend(ledger.violations);
    }
    Ok(report)
}

/// Whether the sender has seen the final stage of every message.
fn arrived(
    sides: &mut [ChaosParticipant],
    from: usize,
    to: usize,
) -> Result<Option<()>, TestRunError> {
    let inbox: BTreeMap<_, _> = sides[to].inbox()?.into_iter().collect();
    let answered: BTreeSet<_> =
        sides[to].ledger.sent.iter().filter_map(|sent| sent.reply_to.clone()).collect();
    let sent: Vec<_> = sides[from].ledger.sent.iter().map(|sent| sent.id.clone()).collect();
    for id in sent {
        let Some(item) = inbox.get(&id) else { return Ok(None) };
        let goal = if answered.contains(&id) { Stage::Replied } else { item.stage };
        let last = sides[from].history(&id)?.last().map(|(stage, _)| *stage);
        if last != Some(goal) {
            return Ok(None);
        }
    }
    Ok(Some(()))
}

/// Checks that both sides have the same roster, and that it matches the responses the admin
/// received.
fn check_rosters_agree(
    sides: &mut [ChaosParticipant],
    violations: &mut Vec<String>,
) -> Result<(), TestRunError> {
    let same = until("one roster", ARRIVAL, || {
        let mut rosters = Vec::new();
        for side in &mut *sides {
            let list = side.ipc.call("team.list", &json!({}))??;
            rosters.push([list["seq"].clone(), list["hash"].clone(), list["invites"].clone()]);
        }
        let [first, second] = &rosters[..] else { return Err("there are two sides".into()) };
        Ok((first == second).then(|| first[2].clone()))
    });
    match same {
        Ok(open) => {
            let open: BTreeSet<_> = open
                .as_array()
                .into_iter()
                .flatten()
                .map(|invite| string_of(&invite["inviteId"]))
                .collect();
            check_invites(&open, &sides[0].ledger.invites, &mut |text| violations.push(text));
        }
        Err(problem) => violations.push(problem.to_string()),
    }
    Ok(())
}

fn check_invites(
    open: &BTreeSet<String>,
    told: &BTreeMap<String, ChaosInviteState>,
    say: &mut impl FnMut(String),
) {
    for (id, fate) in told {
        if open.contains(id) != (*fate == ChaosInviteState::Open) {
            say(format!("the invite {id} is not {fate:?}, as was said"));
        }
    }
}

fn check_deliveries(
    sides: &mut [ChaosParticipant],
    from: usize,
    to: usize,
    violations: &mut Vec<String>,
) -> Result<(), TestRunError> {
    let inbox = sides[to].inbox()?;
    let sent = &sides[from].ledger.sent;
    let mut say = |text: String| violations.push(format!("{}: {text}", PERSONS[from].0));
    accepted_is_there_once(sent, &inbox, &mut say);
    for (id, times) in sides[to].ledger.shown.iter().filter(|(_, times)| **times > 1) {
        say(format!("{id} was shown {times} times"));
    }
    let items: BTreeMap<_, _> = inbox.into_iter().collect();
    let ids: Vec<_> = sent.iter().map(|sent| sent.id.clone()).collect();
    for id in ids {
        let history = sides[from].history(&id)?;
        let told = sides[from].ledger.told.get(&id).map(Vec::as_slice).unwrap_or_default();
        stages_only_rise(&id, &history, told, &mut say);
        stages_are_true(&id, &history, items.get(&id), &sides[to].ledger, &mut say);
    }
    Ok(())
}

/// Checks that the inbox contains exactly the accepted messages, each once and in send order.
fn accepted_is_there_once(
    sent: &[ChaosSentMessage],
    inbox: &[(String, ChaosInboxItem)],
    say: &mut impl FnMut(String),
) {
    let written: Vec<_> = sent.iter().map(|sent| (&sent.id, &sent.text)).collect();
    let stored: Vec<_> = inbox.iter().map(|(id, item)| (id, &item.text)).collect();
    for (id, text) in &written {
        match stored.iter().filter(|(_, stored)| stored == text).count() {
            1 => {}
            0 => say(format!("{id} `{text}` was accepted and is lost")),
            times => say(format!("{id} `{text}` stands there {times} times")),
        }
    }
    for (id, text) in stored.iter().filter(|one| !written.contains(one)) {
        say(format!("{id} `{text}` was never accepted"));
    }
    if written != stored {
        let at = written.iter().zip(&stored).position(|(one, other)| one != other);
        say(format!("the order differs from message {} on", at.unwrap_or(0)));
    }
}

fn stages_only_rise(
    id: &str,
    history: &DeliveryStageHistory,
    told: &[String],
    say: &mut impl FnMut(String),
) {
    let rank = |stage: Stage| stage.rank(Track::Mail);
    if !history.windows(2).all(|pair| match pair {
        [(one, at), (next, later)] => rank(*one) < rank(*next) && at <= later,
        _ => true,
    }) {
        say(format!("the stages of {id} went back: {history:?}"));
    }
    let stored: Vec<_> = history.iter().map(|(stage, _)| stage.as_str()).collect();
    let mut left = stored.iter();
    // Every reported stage must be stored, in the same order.
    if !told.iter().all(|stage| left.any(|stored| stored == stage)) {
        say(format!("{id} was told {told:?}, and {stored:?} stands there"));
    }
}

fn stages_are_true(
    id: &str,
    history: &DeliveryStageHistory,
    item: Option<&ChaosInboxItem>,
    recipient: &ChaosAgentLog,
    say: &mut impl FnMut(String),
) {
    for (stage, at) in history {
        let is_true = match stage {
            Stage::Accepted | Stage::Relayed => true,
            // Both daemons read the same clock.
            Stage::Delivered => item.is_some_and(|item| item.at <= *at),
            Stage::HandedToAgent => recipient.handed.contains(id) || recipient.read.contains(id),
            Stage::Read => recipient.read.contains(id),
            Stage::Replied => {
                recipient.sent.iter().any(|sent| sent.reply_to.as_deref() == Some(id))
            }
            Stage::Held | Stage::Rejected | Stage::Expired => false,
        };
        if !is_true {
            say(format!("{id} was said to be {}, and it was not", stage.as_str()));
        }
    }
}

fn stage(value: &Value) -> Result<Stage, TestRunError> {
    Ok(serde_json::from_value(value.clone())?)
}

fn number(value: &Value) -> Result<u64, TestRunError> {
    value.as_u64().ok_or_else(|| "a number is missing".into())
}

fn string_of(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(text: &str, at: u64) -> ChaosInboxItem {
        ChaosInboxItem { at, stage: Stage::Delivered, text: text.to_owned() }
    }

    fn sent(id: &str, text: &str) -> ChaosSentMessage {
        ChaosSentMessage { id: id.to_owned(), text: text.to_owned(), reply_to: None }
    }

    fn said(check: impl FnOnce(&mut dyn FnMut(String))) -> Vec<String> {
        let mut said = Vec::new();
        check(&mut |text| said.push(text));
        said
    }

    #[test]
    fn checker_requires_accepted_messages_to_be_stored_once_and_in_order() {
        let written = [sent("1", "a"), sent("2", "b")];
        let check = |stored: &[(&str, &str)]| {
            let inbox: Vec<_> =
                stored.iter().map(|(id, text)| ((*id).to_owned(), item(text, 0))).collect();
            said(|mut say| accepted_is_there_once(&written, &inbox, &mut say)).len()
        };
        assert_eq!(check(&[("1", "a"), ("2", "b")]), 0);
        // Expected violations: order; loss and order; duplicate, order and unknown envelope;
        // unknown envelope and order.
        assert_eq!(check(&[("2", "b"), ("1", "a")]), 1);
        assert_eq!(check(&[("2", "b")]), 2);
        assert_eq!(check(&[("1", "a"), ("2", "b"), ("3", "b")]), 3);
        assert_eq!(check(&[("1", "a"), ("2", "b"), ("3", "c")]), 2);
    }

    #[test]
    fn checker_requires_stages_to_rise_and_reported_stages_to_be_stored() {
        use Stage::{Accepted, Delivered, Read, Relayed};
        let check = |history: &[(Stage, u64)], told: &[&str]| {
            let told: Vec<_> = told.iter().map(|stage| (*stage).to_owned()).collect();
            said(|mut say| stages_only_rise("1", &history.to_vec(), &told, &mut say)).len()
        };
        let full = [(Accepted, 1), (Relayed, 1), (Delivered, 2), (Read, 5)];
        assert_eq!(check(&full, &["relayed", "read"]), 0);
        assert_eq!(check(&full[..2], &["relayed", "delivered"]), 1);
        assert_eq!(check(&full, &["delivered", "relayed"]), 1);
        assert_eq!(check(&full, &["relayed", "relayed"]), 1);
        assert_eq!(check(&[(Accepted, 1), (Read, 2), (Delivered, 3)], &[]), 1);
        assert_eq!(check(&[(Accepted, 2), (Relayed, 1)], &[]), 1);
    }

    #[test]
    fn checker_flags_a_reported_stage_that_never_happened() {
        let mut recipient = ChaosAgentLog::default();
        let check = |stage: Stage, item: Option<&ChaosInboxItem>, recipient: &ChaosAgentLog| {
            let history = vec![(Stage::Accepted, 1), (stage, 5)];
            said(|mut say| stages_are_true("1", &history, item, recipient, &mut say)).len()
        };
        let there = item("a", 5);
        assert_eq!(check(Stage::Delivered, Some(&there), &recipient), 0);
        assert_eq!(check(Stage::Delivered, Some(&item("a", 6)), &recipient), 1);
        assert_eq!(check(Stage::Delivered, None, &recipient), 1);
        for stage in [Stage::HandedToAgent, Stage::Read, Stage::Replied, Stage::Rejected] {
            assert_eq!(check(stage, Some(&there), &recipient), 1, "{stage:?}");
        }
        recipient.read.insert("1".to_owned());
        assert_eq!(check(Stage::Read, Some(&there), &recipient), 0);
        recipient.sent.push(ChaosSentMessage { reply_to: Some("1".to_owned()), ..sent("9", "b") });
        assert_eq!(check(Stage::Replied, Some(&there), &recipient), 0);
    }

    #[test]
    fn checker_requires_invite_states_to_match_the_admins_results() {
        let told = BTreeMap::from([
            ("1".to_owned(), ChaosInviteState::Open),
            ("2".to_owned(), ChaosInviteState::Revoked),
        ]);
        let check = |open: &[&str]| {
            let open = open.iter().map(|id| (*id).to_owned()).collect();
            said(|mut say| check_invites(&open, &told, &mut say)).len()
        };
        assert_eq!(check(&["1"]), 0);
        assert_eq!(check(&["1", "7"]), 0, "of others nobody was told");
        assert_eq!(check(&[]), 1);
        assert_eq!(check(&["1", "2"]), 1);
    }
}
