//! Generated stories about one agent: Ada and Bob's laptop write to it, it answers, and Bob changes his mind.
//!
//! After each step, the oracle says who may have which text, what wakes the agent and which answer leaves.
//! `properties` adds the checks that need no oracle. In a second story the agent writes through every method and field,
//! and `disclosure` checks what Ada gets of that. In `namesakes`, devices join under existing names.
//! With a trace, a failing story shrinks first.

mod agent;
mod disclosure;
mod methods;
mod namesakes;
mod oracle;
mod people;
mod properties;
mod step;
mod window;
mod writing;

use std::collections::BTreeSet;

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value, json};

use self::disclosure::Disclosures;
pub use self::methods::methods_without_step;
use self::oracle::Oracle;
use self::step::{Author, Step};
use self::window::Window;
use crate::scenario::SimReport;
use crate::sim_team::SimTeam;

/// The device of Bob's agent, on which every rule is set.
const DESK: usize = 0;
const ADA: usize = 1;
const LAPTOP: usize = 2;

/// Starts the text of each answer that Bob writes himself.
const BOBS_WORDS: &str = "bobs-words";
/// The time between two steps. It keeps a story below the limits on loops and wakes, and shorter than an hour.
const STEP_MS: u64 = 35_000;

/// Long enough for a message, its receipts and a presence.
const SETTLE_MS: u64 = 2_500;

/// Runs a seed's story of exchanges, and returns its report with the methods that it called. Every fourth seed uses a
/// key directory.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> (SimReport, BTreeSet<String>) {
    let Some((steps, revocation)) = draw(seed, &(step::story(), step::revocation())) else {
        return report_no_story(seed);
    };
    let (mut report, mut called) = play_and_report(seed, steps, trace);
    report.violations.extend(properties::order_gives_no_rights(seed, &revocation));
    report
        .violations
        .extend(namesakes::new_devices_get_rights_only_when_confirmed(seed, &mut called));
    (report, called)
}

/// Like [`run`], for the story in which the agent writes markers. The report's `lines` are the markers that Ada got.
#[must_use]
pub fn run_writing(seed: u64, trace: Option<fn(&str)>) -> (SimReport, BTreeSet<String>) {
    match draw(seed, &step::writing_story()) {
        Some(steps) => play_and_report(seed, steps, trace),
        None => report_no_story(seed),
    }
}

fn draw<S: Strategy>(seed: u64, strategy: &S) -> Option<S::Value> {
    let config =
        Config { rng_seed: RngSeed::Fixed(seed), failure_persistence: None, ..Config::default() };
    Some(strategy.new_tree(&mut TestRunner::new(config)).ok()?.current())
}

fn report_no_story(seed: u64) -> (SimReport, BTreeSet<String>) {
    let violations = vec!["no story was generated".to_owned()];
    (SimReport { seed, violations, ..SimReport::default() }, BTreeSet::new())
}

fn play_and_report(
    seed: u64,
    mut steps: Vec<Step>,
    trace: Option<fn(&str)>,
) -> (SimReport, BTreeSet<String>) {
    let story = Story::play(seed, &steps, None);
    let mut report = SimReport {
        seed,
        steps: story.team.world.steps(),
        lasted: story.team.world.now(),
        promised: story.oracle.messages.len(),
        arrived: story.oracle.messages.iter().filter(|message| message.is_read).count(),
        lines: story.disclosures.disclosed.len(),
        ..SimReport::default()
    };

    if let Some(violation) = story.violation() {
        steps.truncate(story.played);
        let mut replay = None;
        if trace.is_some() {
            steps = shrink(seed, &steps, kind_of(violation));
            replay = Some(Story::play(seed, &steps, trace));
        }
        let violation = replay.as_ref().and_then(Story::violation).unwrap_or(violation);
        report.violations.push(format!("{violation} after {steps:?}"));
    }
    (report, story.team.called)
}

/// Drops each step that a violation of this kind does not need.
fn shrink(seed: u64, steps: &[Step], kind: &str) -> Vec<Step> {
    let mut steps = steps.to_vec();
    for size in [16, 4, 1, 1] {
        let mut start = 0;
        while start + size <= steps.len() {
            let shorter = [&steps[..start], &steps[start + size..]].concat();
            if Story::play(seed, &shorter, None).violation().map(kind_of) == Some(kind) {
                steps = shorter;
            } else {
                start += size;
            }
        }
    }
    steps
}

fn kind_of(violation: &str) -> &str {
    violation.split(':').next().unwrap_or_default()
}

struct Story {
    team: SimTeam,
    oracle: Oracle,
    window: Window,
    disclosures: Disclosures,
    /// The result of sending each of the oracle's messages.
    sent: Vec<Value>,
    /// The envelope of the last mail that Ada got from the agent.
    last_answer: Value,
    played: usize,
}

impl Story {
    fn new(seed: u64) -> Self {
        let devices = [("bob", "desk", 0), ("alice", "pc", 0), ("bob", "laptop", 0)];
        let mut story = Self {
            team: SimTeam::with_devices(seed, seed % 4 == 3, &devices),
            oracle: Oracle::default(),
            window: Window::default(),
            disclosures: Disclosures::default(),
            sent: Vec::new(),
            last_answer: Value::Null,
            played: 0,
        };
        story.team.must(DESK, "folders.add", json!({"path": window::FOLDER}));
        story.open_window(0);
        for (device, other) in [(ADA, DESK), (DESK, ADA)] {
            let person = story.team.persons[other].clone();
            story.team.must(device, "people.get", json!({"person": person}));
            let ask = if device == ADA { "open" } else { "request" };
            story.team.must(
                device,
                "grant.set",
                json!({"subject": {"person": person}, "ask": ask}),
            );
        }
        let channel = json!({"name": writing::CHANNEL, "persons": [story.team.persons[ADA]]});
        story.team.must(DESK, "channel.create", channel);
        story.team.advance(STEP_MS);
        story
    }

    /// Plays steps until the first violation, and ends with the checks that follow every story.
    fn play(seed: u64, steps: &[Step], trace: Option<fn(&str)>) -> Self {
        let mut story = Self::new(seed);
        if steps.iter().any(|step| matches!(step, Step::WriteMarkers(..) | Step::Draft(_))) {
            story.team.world.start_tap();
        }
        if let Some(trace) = trace {
            story.team.world.set_trace(trace);
        }

        for step in steps {
            if story.violation().is_some() {
                return story;
            }
            story.take_step(*step);
            story.played += 1;
        }
        if !story.sent.is_empty() {
            story.check_that_allowed_mail_arrives();
        }
        story
    }

    fn take_step(&mut self, step: Step) {
        self.team.world.note(|| format!("STEP {step:?}"));
        let began = self.team.world.now();
        let had_yes = self.may_send_unseen(true);
        match step {
            Step::Write(author, kind) => self.write(author, kind),
            Step::Reply(reply) => self.reply(reply),
            Step::FollowUpTask => self.follow_up_task(),
            Step::Withdraw(pick) => self.withdraw(pick),
            Step::Allow(pick, yes) => self.allow(pick, yes),
            Step::Deny(pick) => self.deny(pick),
            Step::AnswerInPerson(pick, replies) => self.answer_in_person(pick, replies),
            Step::Delete(pick) => self.delete(pick),
            Step::Grant(grant) => self.set_grant(grant),
            Step::List(is_listed) => self.set_list(is_listed),
            Step::Remove(author) => self.remove(author),
            Step::Wake => self.wait_for_wake(),
            Step::Prompt => self.prompt(),
            Step::Read => self.read_inbox(),
            Step::Answer(pick, style) => self.answer(pick, style),
            Step::AskAda => self.ask_ada(),
            Step::Why => self.call_why(),
            Step::WriteMarkers(writer, route) => self.write_markers(writer, route),
            Step::Draft(basis) => self.draft(basis),
            Step::Review(pick, verdict) => self.review(pick, verdict),
            Step::SendGrant(grant, is_open) => self.set_send_grant(grant, is_open),
            Step::Clear => self.clear(),
            Step::Close => self.close_window(),
            Step::Open => self.open_window(self.oracle.conversations.len()),
            Step::Resume => self.open_window(self.oracle.conversation),
            Step::Restart(event) => self.restart(event),
        }
        self.team.advance((began + STEP_MS).saturating_sub(self.team.world.now()).max(SETTLE_MS));

        self.oracle.apply_rules();
        self.check_waiting_mail();
        self.check_disclosures(had_yes || self.may_send_unseen(true));
    }

    fn violation(&self) -> Option<&str> {
        self.team
            .violations
            .iter()
            .chain(self.team.world.watch.violations())
            .next()
            .map(String::as_str)
    }

    fn fail(&mut self, kind: &str, detail: String) {
        self.team.violations.push(format!("{kind}: {detail}"));
    }

    fn fail_for_message(&mut self, kind: &str, number: usize) {
        self.fail(kind, format!("{:?}", self.oracle.messages[number]));
    }

    fn id_of(&self, number: usize) -> Value {
        self.sent[number]["envelopeId"].clone()
    }

    fn number_of(&self, id: &Value) -> Option<usize> {
        self.sent.iter().position(|sent| sent["envelopeId"] == *id)
    }
}

impl Author {
    fn device(self) -> usize {
        match self {
            Self::Ada => ADA,
            Self::Laptop => LAPTOP,
        }
    }
}

/// Returns the text of the message with this number.
fn marker(number: usize) -> String {
    format!("marker-{number}-end")
}

fn elements(list: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
