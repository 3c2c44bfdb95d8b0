//! Runs a few simulation seeds (`simulate` runs any number). Under any fault, no message may be
//! lost, shown twice or falsely reported.
//! Spec: §7 "Store failures", §8.4, §12

use messaging_testkit::access::{self, AccessRule, Side};
use messaging_testkit::directory_sim::DirectorySim;
use messaging_testkit::hosting::{self, HostIncident};
use messaging_testkit::profile::SimProfile;
use messaging_testkit::scenario::SimReport;
use messaging_testkit::world::SealingKeyKind::{Classical, Hybrid};
use messaging_testkit::world::{SealingCoverageCase, SimMisbehaviorKind};
use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// Runs seeds on every processor.
fn run<R: Send>(seeds: std::ops::Range<u64>, run_seed: impl Fn(u64) -> R + Sync) -> Vec<R> {
    let next = AtomicU64::new(seeds.start);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..std::thread::available_parallelism().map_or(1, usize::from))
            .map(|_| {
                scope.spawn(|| {
                    let mut reports = Vec::new();
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed >= seeds.end {
                            return reports;
                        }
                        reports.push(run_seed(seed));
                    }
                })
            })
            .collect();
        workers
            .into_iter()
            .flat_map(|worker| {
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
            .collect()
    })
}

/// Returns a line for each violation.
fn violations<'a>(reports: impl Iterator<Item = &'a SimReport>) -> String {
    reports
        .flat_map(|report| {
            report.violations.iter().map(|what| format!("seed {}: {what}\n", report.seed))
        })
        .collect()
}

static FORTY: LazyLock<Vec<SimReport>> =
    LazyLock::new(|| run(0..40, |seed| messaging_testkit::run(seed, None)));

#[test]
fn forty_simulation_seeds_have_no_violations() {
    let reports = &*FORTY;
    let failed = violations(reports.iter());
    assert!(failed.is_empty(), "{failed}again: simulate --seed N --trace");
    // A run in which nothing happens proves nothing.
    let promised: usize = reports.iter().map(|report| report.promised).sum();
    let arrived: usize = reports.iter().map(|report| report.arrived).sum();
    let tasks: usize = reports.iter().map(|report| report.tasks).sum();
    assert!(promised > 400, "{promised} messages were promised");
    assert!(tasks > 200, "{tasks} tasks were asked for");
    let lines: usize = reports.iter().map(|report| report.lines).sum();
    assert!(lines > 60, "{lines} lines were written");
    // Some do not arrive, because follow-ups to a task that has ended are refused.
    assert!(arrived * 10 > promised * 8, "{arrived} of {promised} arrived");
}

#[test]
fn classical_and_hybrid_devices_mix_through_rotations_and_restores() {
    let mut missing = vec![
        SealingCoverageCase::Sent(Classical, Classical),
        SealingCoverageCase::Sent(Classical, Hybrid),
        SealingCoverageCase::Sent(Hybrid, Classical),
        SealingCoverageCase::Sent(Hybrid, Hybrid),
        SealingCoverageCase::Rotated(Classical, Hybrid),
        SealingCoverageCase::Rotated(Hybrid, Hybrid),
        SealingCoverageCase::Rotated(Hybrid, Classical),
        SealingCoverageCase::Restored(Classical),
        SealingCoverageCase::Restored(Hybrid),
        SealingCoverageCase::Unopened,
    ];
    // A restored home, old keys, lost seeds, a downgrade, and a clock that the relay refuses.
    for seed in [3, 20, 11, 12, 40] {
        let report = messaging_testkit::run_lifecycle_sim(seed, None);
        assert_eq!(report.violations, [""; 0], "simulate --lives --seed {seed}");
        missing.retain(|mix| !report.mixes.contains(mix));
    }
    assert!(missing.is_empty(), "no seed reaches {missing:?}");
}

#[test]
fn twelve_directory_simulations_have_no_violations() {
    let reports: Vec<SimReport> = (0..12).map(|seed| DirectorySim::new(seed).run()).collect();
    let failed: Vec<String> = reports
        .iter()
        .flat_map(|report| {
            report.violations.iter().map(|what| format!("town {}: {what}", report.seed))
        })
        .collect();
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    let promised: usize = reports.iter().map(|report| report.promised).sum();
    assert!(promised > 120, "{promised} entries were promised");
    let again = DirectorySim::new(7).run();
    assert_eq!(again.fingerprint, reports[7].fingerprint);
}

#[test]
fn directory_simulations_keep_invariants_even_with_a_dishonest_directory() {
    let reports: Vec<SimReport> =
        [2, 17, 6].map(|seed| messaging_testkit::run_directory(seed, None)).into();
    for report in &reports {
        assert_eq!(report.violations, [""; 0], "simulate --directory --seed {}", report.seed);
    }
    let promised: usize = reports.iter().map(|report| report.promised).sum();
    assert!(promised > 20, "{promised} messages were promised");
    let again = messaging_testkit::run_directory(2, None);
    assert_eq!(again.fingerprint, reports[0].fingerprint);
}

#[test]
fn a_downgraded_directory_gets_envelopes_as_each_statement_demands() {
    let is_downgraded = |seed: &u64| {
        let profile = SimProfile::of_directory(*seed);
        profile.lie == Some(SimMisbehaviorKind::Classical) && profile.team_acts > 3
    };
    let has_both_kinds = |seed| {
        let report = messaging_testkit::run_directory(seed, None);
        assert_eq!(report.violations, [""; 0], "simulate --directory --seed {seed}");
        [Classical, Hybrid]
            .iter()
            .all(|kind| report.mixes.contains(&SealingCoverageCase::Stated(*kind)))
    };

    assert!((0..400).filter(is_downgraded).any(has_both_kinds));
}

/// Seed 5069, in which mail is delayed by the daily limit on mail to strangers, simulates sixteen
/// hours. It is omitted here, and can be run with `simulate`.
#[test]
fn permitted_directory_delays_are_not_reported_as_violations() {
    for (seed, what) in [
        (5072, "a call passes one that waits for the directory"),
        (5075, "a new key of the account service is not fetched for a minute"),
    ] {
        assert_eq!(messaging_testkit::run_directory(seed, None).violations, [""; 0], "{what}");
    }
}

#[test]
fn a_seed_is_the_same_run_every_time() {
    for first in FORTY.iter().filter(|report| [3, 8, 15, 17, 23].contains(&report.seed)) {
        let second = messaging_testkit::run(first.seed, None);
        assert_eq!(
            (first.fingerprint, first.steps),
            (second.fingerprint, second.steps),
            "seed {}",
            first.seed
        );
    }
    assert_ne!(FORTY[0].fingerprint, FORTY[1].fingerprint);
}

/// The device that signed the sender's permission is removed, so the person has to allow the unread message.
#[test]
fn mail_that_lost_its_permission_may_be_shown_again_after_a_yes() {
    assert_eq!(messaging_testkit::run(3_859_115, None).violations, [""; 0]);
}

#[test]
fn access_rules_hold_wherever_a_message_waits() {
    use AccessRule::*;

    let runs = run(0..access::SEEDS_FOR_ALL_CASES, |seed| access::run(seed, None));

    // A rule that never decided anything could be missing from the engine.
    let both = [
        Roster,
        ChannelMembers,
        HistoryLink,
        AskNo,
        Block,
        AgentList,
        Direction,
        ChosenName,
        RecipientScope,
        Guest,
        ShareList,
        Judge,
    ];
    let incoming =
        [AskRequest, AgentMail, FreeReplies, PassedOnList, OfferDevices, OfferAgents, OfferTrust];
    for (side, only) in [(Side::In, &incoming[..]), (Side::Out, &[SenderScope])] {
        for rule in both.iter().chain(only) {
            let is_exercised = runs.iter().any(|run| run.exercised.contains(&(*rule, side)));
            assert!(is_exercised, "{rule:?} excluded nothing on the side {side:?}");
        }
    }

    let failed = violations(runs.iter().map(|run| &run.report));
    assert!(failed.is_empty(), "{failed}again: simulate --access --seed N --trace");

    let stories = run(0..24, |seed| messaging_testkit::stories::run(seed, None));
    let failed = violations(stories.iter().map(|(report, _)| report));
    assert!(failed.is_empty(), "{failed}again: simulate --stories --seed N --trace");

    let stories = stories.into_iter().map(|(_, called)| called).chain([WRITING.1.clone()]);
    let called = runs.into_iter().map(|run| run.called).chain(stories);
    let missing = messaging_testkit::stories::methods_without_step(&called.flatten().collect());
    assert_eq!(missing, [""; 0], "give each a step, or a reason in stories/methods.rs");
}

/// The reports of the stories in which an agent writes markers, and the methods that they called.
static WRITING: LazyLock<(Vec<SimReport>, BTreeSet<String>)> = LazyLock::new(|| {
    let stories = run(0..24, |seed| messaging_testkit::stories::run_writing(seed, None));
    let (reports, called): (_, Vec<_>) = stories.into_iter().unzip();
    (reports, called.into_iter().flatten().collect())
});

#[test]
fn a_colleague_gets_no_byte_of_an_agents_that_was_neither_shown_nor_under_a_lasting_yes() {
    let failed = violations(WRITING.0.iter());
    assert!(failed.is_empty(), "{failed}again: simulate --writing --seed N --trace");
    assert!(WRITING.0.iter().map(|report| report.lines).sum::<usize>() > 1_000);
}

#[test]
fn devices_that_were_away_read_the_same_in_teams_and_directories() {
    let reports = run(0..8, |seed| messaging_testkit::delivery::run(seed, None));
    for report in &reports {
        assert_eq!(report.violations, [""; 0], "simulate --delivery --seed {}", report.seed);
    }
    assert!(reports.iter().map(|report| report.lines).sum::<usize>() > 80);
    assert!(reports.iter().map(|report| report.arrived).sum::<usize>() > 20);
}

#[test]
fn every_open_exchange_is_in_one_list_and_its_step_moves_it_on() {
    let mut states = BTreeSet::new();
    // In the last two, the input that a task needs is denied, from a person and from an agent.
    for seed in (0..6).chain([13, 29]) {
        let (report, reached) = messaging_testkit::exchanges::run(seed, None);
        assert_eq!(report.violations, [""; 0], "simulate --exchanges --seed {seed}");
        states.extend(reached);
    }
    // The scenario has no judge and no permission prompts.
    assert_eq!(states.len(), 10, "{states:?}");
}

#[test]
fn questions_between_people_outlast_absences_and_reach_each_device() {
    let reports = run(0..6, |seed| messaging_testkit::exchanges::reviews::run(seed, None));
    let failed = violations(reports.iter());
    assert!(failed.is_empty(), "{failed}again: simulate --exchanges --seed N --trace");
}

#[test]
fn a_team_outlives_each_incident_of_its_host() {
    let reports = run(0..10, |seed| hosting::run(seed, None));
    let failed = violations(reports.iter());
    assert!(failed.is_empty(), "{failed}again: simulate --hosting --seed N --trace");
}

#[test]
fn each_restore_or_change_of_host_breaks_a_team_whose_host_believes_its_relay() {
    use HostIncident::{Migration, RestoredDisk, RestoredSnapshot, Takeover};
    for incident in [RestoredSnapshot, RestoredDisk, Takeover, Migration] {
        let mut seeds = (0..100).filter(|seed| HostIncident::of_seed(*seed) == incident);
        assert!(
            seeds.any(|seed| !hosting::run_undefended(seed).violations.is_empty()),
            "{incident:?}"
        );
    }
}
