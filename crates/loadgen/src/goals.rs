//! Measures a relay against the project's performance goals. Each goal is a ratio to a baseline
//! measured on the same machine in the same minute.
//!
//! Each measurement gets a fresh relay, so that it is not slowed by a database that another one
//! filled.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::client_pool::{LoadClientPool, LoadTopology, RoundWorkload};
use crate::idle;
use crate::load::{self, LoadTestPlan, LoadTestResults, LoadTestTarget, rate};
use crate::minimal_path::{self, LatencyLowerBounds, MessagePathHop};
use crate::progress::LoadProgress;
use crate::relay::TempRelayProcess;
use crate::report::{BODY, kib, ms};
use crate::send::LoadSendPace;
use crate::steal::{CpuStealFraction, CpuTicks};
use crate::team_device::LoadgenError;

/// A goal and its measured value.
#[derive(Debug)]
struct PerformanceGoal {
    name: &'static str,
    what: &'static str,
    value: f64,
    bound: GoalThreshold,
    /// The figures behind the ratio.
    beside: String,
}

#[derive(Clone, Copy, Debug)]
enum GoalThreshold {
    AtMost(f64),
    AtLeast(f64),
}

/// The measured goals.
#[derive(Debug)]
pub(crate) struct PerformanceGoalReport {
    goals: Vec<PerformanceGoal>,
    steal: CpuStealFraction,
}

/// The size of the measurements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GoalMeasurementSize {
    /// The number of messages in each saturated run.
    pub(crate) messages: usize,
    /// The number of idle connections.
    pub(crate) connections: usize,
}

/// The number of envelopes queued for one device in the backlog test.
const BACKLOG: usize = 10_000;

/// Measures all goals. Takes about a minute on an idle machine.
///
/// Errors: a relay fails to start or drops a connection.
pub(crate) async fn measure(
    effort: GoalMeasurementSize,
    folder: &Path,
    progress: LoadProgress,
) -> Result<PerformanceGoalReport, LoadgenError> {
    let run_load = async |senders: usize, in_flight: usize, messages: usize| {
        let relay = TempRelayProcess::start(folder)?;
        let target = LoadTestTarget { url: relay.url(), process: Some(relay.process()) };
        let topology = LoadTopology { teams: 1, senders, recipients: senders.min(16) };
        let pace = LoadSendPace::InFlight(in_flight);
        let plan = LoadTestPlan { size: topology, pace, body: BODY, messages, time: None };
        let results = load::run(&plan, &target, folder, progress).await?;
        Ok::<_, LoadgenError>((results, relay.commit_count()?))
    };

    let ticks = CpuTicks::now();
    let (alone, _) = run_load(1, 1, 1_000).await?;
    let lower_bounds = minimal_path::measure(&[MessagePathHop::Relay], folder)?;
    let (busy, commits) = run_load(16, 64, effort.messages).await?;
    // Keep about the same total number of messages in flight, but send them from more devices.
    let (wide, _) = run_load(200, 5, effort.messages).await?;

    let acks = busy.times.len();
    let mut goals = vec![PerformanceGoal {
        name: "P3",
        what: "16 senders with 64 in flight: acks per commit",
        value: rate(acks, Duration::from_secs(u64::try_from(commits)?)),
        bound: GoalThreshold::AtLeast(50.0),
        beside: format!("{acks} acks, {commits} commits, each with one sync"),
    }];
    add_throughput_goals(&busy, &mut goals);
    add_latency_goals(&alone, lower_bounds, &mut goals);
    goals.push(PerformanceGoal {
        name: "P5",
        what: "200 senders, against 16",
        value: wide.deliveries_per_second() / busy.deliveries_per_second(),
        bound: GoalThreshold::AtLeast(0.9),
        beside: format!("{:.0} a second", wide.deliveries_per_second()),
    });

    let drain_rate = measure_drain_rate(folder, progress).await?;
    goals.push(PerformanceGoal {
        name: "P5",
        what: "a backlog of 10,000 drains, against the saturated rate",
        value: drain_rate / busy.deliveries_per_second(),
        bound: GoalThreshold::AtLeast(0.8),
        beside: format!("{drain_rate:.0} a second"),
    });

    let relay = TempRelayProcess::start(folder)?;
    let idle_memory = idle::measure(&relay, effort.connections, progress).await?;
    for (what, bytes, most) in [
        ("KiB of an idle connection", idle_memory.each, 12.0),
        ("KiB of an idle relay", idle_memory.at_start, 16.0 * 1_024.0),
    ] {
        let context_note = format!("{} connections", effort.connections);
        goals.push(PerformanceGoal {
            name: "P6",
            what,
            value: kib(bytes),
            bound: GoalThreshold::AtMost(most),
            beside: context_note,
        });
    }
    if let Some(relay) = &busy.relay {
        let beside = format!("{:.0} KiB after the first round", kib(relay.warm.resident));
        let description = "KiB under load";
        let bound = GoalThreshold::AtMost(32.0 * 1_024.0);
        goals.push(PerformanceGoal {
            name: "P6",
            what: description,
            value: kib(relay.end.resident),
            bound,
            beside,
        });
    }

    progress.clear_line();
    goals.sort_by_key(|goal| goal.name);
    // The latency run is short, so its CPU steal time would vanish in the overall average.
    let steal = CpuStealFraction(ticks.steal_since().0.max(alone.steal.0));
    Ok(PerformanceGoalReport { goals, steal })
}

fn add_throughput_goals(busy: &LoadTestResults, goals: &mut Vec<PerformanceGoal>) {
    let baselines = &busy.yardsticks;
    if let Some(cpu) = busy.cpu_per_message() {
        goals.push(PerformanceGoal {
            name: "P1",
            what: "relay CPU a message, in checks",
            value: cpu * baselines.verify_cpu,
            bound: GoalThreshold::AtMost(1.8),
            beside: format!(
                "{:.1} us; a check {:.1} us, {:.1} us while every core checks; its rows alone \
                 {:.1} us",
                cpu * 1e6,
                1e6 / baselines.verify_cpu,
                1e6 / baselines.verify_busy,
                baselines.rows.as_secs_f64() * 1e6,
            ),
        });
    }
    goals.push(PerformanceGoal {
        name: "P2",
        what: "16 senders with 64 in flight, received, in V",
        value: busy.deliveries_per_second() / baselines.verify,
        bound: GoalThreshold::AtLeast(if baselines.is_disk_slow() { 0.55 } else { 0.85 }),
        beside: format!("{:.0} a second; V {:.0}", busy.deliveries_per_second(), baselines.verify),
    });
}

fn add_latency_goals(
    alone: &LoadTestResults,
    least: LatencyLowerBounds,
    goals: &mut Vec<PerformanceGoal>,
) {
    let fsync_time = alone.yardsticks.probe;
    let ack_latency = alone.ack_latency();
    let delivery_latency = alone.delivery_latency();
    let latency_limits = if alone.yardsticks.is_disk_slow() {
        vec![("one in flight: ack p99, in syncs", ack_latency.p99, 3.0)]
    } else {
        vec![
            ("one in flight: ack p50, in syncs", ack_latency.p50, 3.3),
            ("one in flight: delivered p50, in syncs", delivery_latency.p50, 4.5),
        ]
    };
    for (what, time, most) in latency_limits {
        goals.push(PerformanceGoal {
            name: "P4",
            what,
            value: time.as_secs_f64() / fsync_time.as_secs_f64().max(1e-9),
            bound: GoalThreshold::AtMost(most),
            beside: format!(
                "{:.2} ms; a sync {:.2} ms; a skeleton {:.2} ms, with our indexes {:.2} ms",
                ms(time),
                ms(fsync_time),
                ms(least.one_row),
                ms(least.indexed),
            ),
        });
    }
}

/// Returns the messages per second that one device receives when it reconnects to a backlog.
async fn measure_drain_rate(folder: &Path, progress: LoadProgress) -> Result<f64, LoadgenError> {
    let relay = TempRelayProcess::start(folder)?;
    let topology = LoadTopology { teams: 1, senders: 16, recipients: 1 };
    let mut pool = LoadClientPool::connect(relay.url(), topology).await?;
    progress.show_step("a backlog");
    let load = RoundWorkload {
        messages: BACKLOG,
        body: BODY,
        pace: LoadSendPace::InFlight(64),
        most: None,
    };
    Ok(rate(BACKLOG, pool.time_backlog_drain(load).await?))
}

impl PerformanceGoal {
    fn is_met(&self) -> bool {
        match self.bound {
            GoalThreshold::AtMost(most) => self.value <= most,
            GoalThreshold::AtLeast(least) => self.value >= least,
        }
    }
}

impl PerformanceGoalReport {
    /// Renders the goals as a table.
    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        for goal in &self.goals {
            let (words, bound) = match goal.bound {
                GoalThreshold::AtMost(most) => ("at most", most),
                GoalThreshold::AtLeast(least) => ("at least", least),
            };
            let status_label = if goal.is_met() { "met" } else { "missed" };
            // Writing to a String cannot fail.
            let _ = writeln!(
                text,
                "{}  {:<55} {:>9.2}  {words:<8} {bound:>8.2}  {status_label:<6}  ({})",
                goal.name, goal.what, goal.value, goal.beside
            );
        }
        text + &self.steal.warning()
    }

    /// Returns the goals as one JSON object.
    pub(crate) fn json(&self) -> Value {
        let goals = self.goals.iter().map(|goal| {
            let mut value = json!({
                "goal": goal.name, "what": goal.what, "value": goal.value, "met": goal.is_met(),
                "beside": goal.beside,
            });
            match goal.bound {
                GoalThreshold::AtMost(most) => value["atMost"] = json!(most),
                GoalThreshold::AtLeast(least) => value["atLeast"] = json!(least),
            }
            value
        });
        json!({ "goals": goals.collect::<Vec<_>>(), "steal": self.steal.0 })
    }
}
