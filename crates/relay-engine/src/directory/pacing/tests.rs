//! Tests of the limits on message requests and unsolicited mail.

use super::*;
use crate::directory::testing::{device, person, store};
use messaging_store::SqlStore;
use proptest::prelude::*;

struct MailPacingFixture {
    store: SqlStore,
    pacing: UnsolicitedMailLimiter,
    now: Ms,
}

/// Noon of some day.
const NOON: Ms = Ms(20_000 * DAY_MS + DAY_MS / 2);

impl MailPacingFixture {
    fn new() -> Self {
        Self { store: store(), pacing: UnsolicitedMailLimiter::default(), now: NOON }
    }

    /// Sends an envelope, or returns how long to wait. With `undone`, its writes are rolled back.
    fn post(
        &mut self,
        sender: &str,
        target: &str,
        to: u8,
        kind: PacedEnvelopeKind,
        undone: bool,
    ) -> Result<(), u64> {
        let sender = person(sender);
        let target = person(target);
        let device = device(to);
        let paced = PacedEnvelope { sender: &sender, target: &target, device: &device, kind };
        let passed = match self.pacing.check(&self.store.view(), &paced, self.now) {
            Ok(passed) => passed,
            Err(FrameHandlingError::Refused(refusal)) => {
                return Err(refusal.retry_after_ms.unwrap());
            }
            Err(FrameHandlingError::Store(error)) => panic!("{error:?}"),
        };
        let mut counts = None;
        let written = self.store.write(|tx| {
            counts = Some(self.pacing.count(tx, &paced, passed, self.now)?);
            if undone { Err(StoreError::Full) } else { Ok(()) }
        });
        assert_eq!(written.is_err(), undone);
        if undone {
            self.pacing.undo(&counts.unwrap());
        }
        Ok(())
    }

    fn send(&mut self, sender: &str, target: &str, kind: PacedEnvelopeKind) -> Result<(), u64> {
        self.post(sender, target, 1, kind, false)
    }
}

use PacedEnvelopeKind::{Line, Receipt, Request};

#[test]
fn a_stranger_gets_twenty_envelopes_a_day_receipts_included() {
    let mut rig = MailPacingFixture::new();
    for at in 0..UNSOLICITED_PER_PAIR_PER_DAY {
        let kind = if at % 2 == 0 { Line } else { Receipt };
        assert_eq!(rig.send("ann", "bob", kind), Ok(()));
    }
    assert_eq!(rig.send("ann", "bob", Line), Err(DAY_MS / 2), "until midnight, UTC");
    assert_eq!(rig.send("ann", "bob", Receipt), Err(DAY_MS / 2));
    assert_eq!(rig.send("ann", "cas", Line), Ok(()), "somebody else");
    assert_eq!(rig.send("ann", "ann", Line), Ok(()), "one's own devices");
    rig.now = rig.now.plus(DAY_MS / 2);
    assert_eq!(rig.send("ann", "bob", Line), Ok(()));
}

#[test]
fn sender_may_contact_fifty_strangers_a_day() {
    let mut rig = MailPacingFixture::new();
    for target in 0..UNSOLICITED_TARGETS_PER_DAY {
        assert_eq!(rig.send("ann", &format!("t{target}"), Line), Ok(()));
    }
    assert_eq!(rig.send("ann", "bob", Line), Err(DAY_MS / 2));
    assert_eq!(rig.send("ann", "t7", Line), Ok(()), "one of the fifty");
    assert_eq!(rig.send("bob", "ann", Line), Ok(()));
    assert_eq!(rig.send("ann", "bob", Line), Ok(()), "no stranger any more");
}

#[test]
fn only_a_message_from_the_target_lifts_pacing_for_thirty_days() {
    let mut rig = MailPacingFixture::new();
    assert_eq!(rig.send("bob", "ann", Receipt), Ok(()));
    for _ in 0..UNSOLICITED_PER_PAIR_PER_DAY {
        assert_eq!(rig.send("ann", "bob", Line), Ok(()));
    }
    assert!(rig.send("ann", "bob", Line).is_err(), "a receipt is no answer");
    assert_eq!(rig.send("bob", "ann", Line), Ok(()));
    for _ in 0..100 {
        assert_eq!(rig.send("ann", "bob", Line), Ok(()));
    }
    rig.now = rig.now.plus(MEMORY_MS - 1);
    for _ in 0..100 {
        assert_eq!(rig.send("ann", "bob", Line), Ok(()));
    }
    rig.now = rig.now.plus(1);
    for _ in 0..UNSOLICITED_PER_PAIR_PER_DAY {
        assert_eq!(rig.send("ann", "bob", Line), Ok(()));
    }
    assert!(rig.send("ann", "bob", Line).is_err(), "a month later they are strangers again");
}

#[test]
fn a_request_goes_once_until_it_is_answered_or_a_week_is_over() {
    let mut rig = MailPacingFixture::new();
    assert_eq!(rig.send("ann", "bob", Request), Ok(()));
    rig.now = rig.now.plus(1_000);
    assert_eq!(rig.send("ann", "bob", Request), Err(TTL_MS - 1_000));
    assert_eq!(rig.send("bob", "ann", Receipt), Ok(()));
    assert!(rig.send("ann", "bob", Request).is_err(), "held or declined: a receipt lifts nothing");
    assert_eq!(rig.send("bob", "ann", Line), Ok(()));
    assert_eq!(rig.send("ann", "bob", Request), Ok(()), "answered");
    assert!(rig.send("ann", "bob", Request).is_err(), "and that answer is used up");
    rig.now = rig.now.plus(TTL_MS - 1);
    assert_eq!(rig.send("ann", "bob", Request), Err(1));
    rig.now = rig.now.plus(1);
    assert_eq!(rig.send("ann", "bob", Request), Ok(()));
}

#[test]
fn an_answer_within_the_same_millisecond_is_an_answer() {
    let mut rig = MailPacingFixture::new();
    assert_eq!(rig.send("bob", "ann", Line), Ok(()));
    for _ in 0..3 {
        assert_eq!(rig.send("ann", "bob", Request), Ok(()));
        assert!(rig.send("ann", "bob", Request).is_err(), "written before the request");
        assert_eq!(rig.send("bob", "ann", Line), Ok(()));
    }
}

#[test]
fn a_request_has_one_copy_for_each_device_within_a_minute() {
    let mut rig = MailPacingFixture::new();
    let mut copy = |to, wait| {
        rig.now = rig.now.plus(wait);
        rig.post("ann", "bob", to, Request, false).is_ok()
    };
    assert!(copy(1, 0));
    assert!(!copy(1, 0), "that device has it");
    assert!(copy(2, COPIES_MS));
    assert!(!copy(3, 1), "the minute is over");

    let mut rig = MailPacingFixture::new();
    let reached = (0..50).filter(|to| rig.post("ann", "bob", *to, Request, false).is_ok()).count();
    assert_eq!(reached, DEVICES_PER_PERSON);
}

#[test]
fn contact_requests_are_limited_to_twenty_persons_a_day() {
    let mut rig = MailPacingFixture::new();
    for target in 0..REQUESTS_PER_DAY {
        assert_eq!(rig.send("ann", &format!("t{target}"), Request), Ok(()));
    }
    assert_eq!(rig.send("ann", "bob", Request), Err(DAY_MS / 2));
    assert_eq!(rig.send("t3", "ann", Line), Ok(()));
    assert_eq!(rig.send("ann", "t3", Request), Ok(()), "the same person again");
    // Requests do not count as unsolicited envelopes.
    assert_eq!(rig.send("ann", "bob", Line), Ok(()));
    assert_eq!(rig.pacing.today[&person("ann")].unsolicited.len(), 1);
}

#[test]
fn pairs_are_forgotten_after_a_month_and_copies_after_a_minute() {
    let mut rig = MailPacingFixture::new();
    rig.send("ann", "bob", Request).unwrap();
    rig.now = rig.now.plus(COPIES_MS + 1);
    rig.send("cas", "bob", Request).unwrap();
    rig.pacing.sweep(rig.now);
    assert_eq!(rig.pacing.copies.len(), 1);
    let purge = |at: Ms| rig.store.write(|tx| pairs::purge(tx, at.minus(MEMORY_MS), 10)).unwrap();
    assert_eq!(purge(NOON.plus(MEMORY_MS - 1)), 0);
    assert_eq!(purge(NOON.plus(MEMORY_MS)), 1);
    assert_eq!(purge(rig.now.plus(MEMORY_MS)), 1);
}

/// One envelope that passed.
struct AcceptedTestEnvelope {
    at: Ms,
    sender: usize,
    target: usize,
    device: u8,
    kind: PacedEnvelopeKind,
    /// It opened a request.
    opened: bool,
}

/// A reference model of the rules, computed from the whole history each time.
fn may_pass(history: &[AcceptedTestEnvelope], next: &AcceptedTestEnvelope) -> bool {
    let day = |at: Ms| at.0 / DAY_MS;
    let today = |taken: &&AcceptedTestEnvelope| {
        day(taken.at) == day(next.at) && taken.sender == next.sender
    };
    let solicited_at = |index: usize| {
        let AcceptedTestEnvelope { sender, target, at, .. } = history[index];
        history[..index].iter().any(|old| {
            old.sender == target
                && old.target == sender
                && old.kind != Receipt
                && at.since(old.at) < MEMORY_MS
        })
    };
    if next.sender == next.target {
        return true;
    }
    let asked = history
        .iter()
        .rposition(|old| old.opened && (old.sender, old.target) == (next.sender, next.target));
    if next.kind == Request {
        let open = asked.filter(|asked| {
            let answered = history[*asked..].iter().any(|old| {
                (old.sender, old.target) == (next.target, next.sender) && old.kind != Receipt
            });
            !answered && next.at.since(history[*asked].at) < TTL_MS
        });
        if let Some(asked) = open {
            let copies: Vec<u8> = history[asked..]
                .iter()
                .filter(|old| {
                    old.kind == Request && (old.sender, old.target) == (next.sender, next.target)
                })
                .map(|old| old.device)
                .collect();
            return next.at.since(history[asked].at) <= COPIES_MS
                && copies.len() < DEVICES_PER_PERSON
                && !copies.contains(&next.device);
        }
        let targets: BTreeSet<usize> =
            history.iter().filter(today).filter(|old| old.opened).map(|old| old.target).collect();
        return targets.contains(&next.target) || (targets.len() as u64) < REQUESTS_PER_DAY;
    }
    let wrote = history.iter().any(|old| {
        old.sender == next.target
            && old.target == next.sender
            && old.kind != Receipt
            && next.at.since(old.at) < MEMORY_MS
    });
    let unsolicited: Vec<usize> = (0..history.len())
        .filter(|index| {
            let old = &history[*index];
            today(&old) && old.kind != Request && old.sender != old.target && !solicited_at(*index)
        })
        .map(|index| history[index].target)
        .collect();
    let to_them = unsolicited.iter().filter(|target| **target == next.target).count() as u64;
    let targets = unsolicited.iter().collect::<BTreeSet<_>>().len();
    wrote
        || (to_them < UNSOLICITED_PER_PAIR_PER_DAY
            && (to_them > 0 || targets < UNSOLICITED_TARGETS_PER_DAY))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The waits are irregular, so that no sum of them falls within a minute of a limit by chance.
    #[test]
    fn any_history_is_paced_as_the_rules_say(
        steps in prop::collection::vec(
            (
                prop::sample::select(vec![0, 0, 0, 0, 0, 31_000, 7_380_000, 47_430_000, 695_820_000, 2_700_120_000u64]),
                0usize..3, 0usize..3, 0u8..3,
                prop::sample::select(vec![Line, Line, Line, Receipt, Request, Request]),
                1usize..25,
                prop::bool::weighted(0.1),
            ),
            1..40,
        )
    ) {
        let mut rig = MailPacingFixture::new();
        let mut history: Vec<AcceptedTestEnvelope> = Vec::new();
        let names = ["ann", "bob", "cas"];

        for (wait, sender, target, device, kind, times, undone) in steps {
            rig.now = rig.now.plus(wait);
            for _ in 0..times {
                let mut next = AcceptedTestEnvelope { at: rig.now, sender, target, device, kind, opened: false };
                let passes = rig.post(names[sender], names[target], device, kind, undone).is_ok();
                prop_assert_eq!(passes, may_pass(&history, &next));
                if passes && !undone {
                    next.opened = kind == Request && sender != target && {
                        let of_today = history.iter().rposition(|old| old.opened && (old.sender, old.target) == (sender, target));
                        of_today.is_none_or(|asked| {
                            let asked_at = history[asked].at;
                            rig.now.since(asked_at) >= TTL_MS || history[asked..].iter().any(|old| {
                                (old.sender, old.target) == (target, sender) && old.kind != Receipt
                            })
                        })
                    };
                    history.push(next);
                }
            }
        }
    }
}
