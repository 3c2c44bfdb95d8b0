//! Checks for tasks: agents receive true updates, and both sides agree in the end.
//! Spec: §6.1 `followUps`, §6.2, §6.3, §6.7

use super::super::ledger::{SimMessageKind, SimSendOutcome, rank};
use super::super::task_tracker::SimTask;
use super::super::{SimRequestPurpose, SimScenario};
use super::{RelayChainSnapshot, sent_row};
use crate::world::pieces;
use messaging_core::limits::TASK_INPUT_TIMEOUT_MS;
use messaging_store::{StoreReader, params};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The requester's or the executor's record of a task, as its daemon stores it.
struct StoredTaskSnapshot {
    state: String,
    status: Value,
    /// Whether the requester ended the task without confirmation from the executor.
    ended_here: bool,
    follow_ups: Vec<String>,
    /// The texts of each artifact. Artifacts are ordered by when they were started.
    results: Vec<(String, Vec<String>)>,
    pieces: Vec<(String, String)>,
    chain: Value,
}

impl SimScenario {
    /// Checks that an agent receives each update only once.
    pub(in crate::scenario) fn check_update(&mut self, agent: usize, event: &Value) {
        let update = &event["update"];
        if !update.is_object() || self.profile.is_away_for_long() {
            return;
        }
        let id = event["task"]["id"].as_str().unwrap_or_default();
        let what = match update["kind"].as_str() {
            Some("artifact") => format!("{}", update["artifact"]["parts"]),
            _ => format!("{}", update["status"]),
        };
        if !self.ledger.record_update(agent, format!("{id} {what}")) {
            self.world.watch.violation(format!("agent {agent} was told twice of {id}: {what}"));
        }
    }

    /// Checks that the follow-up stages in a task record are true and never regress.
    pub(in crate::scenario) fn check_follow_ups(&mut self, agent: usize, record: &Value) {
        for said in record["followUps"].as_array().into_iter().flatten() {
            let id = said["envelopeId"].as_str().unwrap_or_default();
            let stage = said["stage"].as_str().unwrap_or_default();
            if !self.ledger.listed(id, stage) {
                self.world
                    .watch
                    .violation(format!("agent {agent}: {id} is listed as {stage} again"));
            }
            // The relay forgets an envelope when it expires.
            if !self.is_true(id, stage) && !self.profile.is_away_for_long() {
                self.world
                    .watch
                    .violation(format!("agent {agent} is shown {stage} of {id}: untrue"));
            }
        }
    }

    /// Checks that both sides of every task agree, and that no delegation chain is wider than its
    /// parent.
    pub(super) fn verify_tasks(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) {
        for (number, job) in self.jobs.all().iter().enumerate() {
            let Some(request) = self.ledger.message(job.request) else { continue };
            let (SimSendOutcome::Promised(id), Some(task)) = (&request.fate, &job.id) else {
                continue;
            };
            let Some(from) = self.agents.get(request.by).map(|agent| agent.device) else {
                continue;
            };
            let Some(rows) = self.rows(from) else { continue };
            let Some(asked) = StoredTaskSnapshot::read(&rows, task, "requester") else {
                found.push(format!("task {number} ({task}): its requester's record is gone"));
                continue;
            };
            self.verify_chain(number, job, &asked, found);
            let to = sent_row(&rows, id).and_then(|sent| self.device_index(&sent.to_device));
            let Some(to) = to else { continue };
            let done =
                self.rows(to).and_then(|rows| StoredTaskSnapshot::read(&rows, task, "executor"));
            let Some(done) = done else {
                if matches!(asked.state.as_str(), "TASK_STATE_WORKING" | "TASK_STATE_COMPLETED") {
                    found.push(format!(
                        "task {number} ({task}) is {} and nobody did it",
                        asked.state
                    ));
                }
                continue;
            };
            if let Some(fault) = job.check_results(&done.pieces) {
                found.push(format!("task {number} ({task}) at machine {to}: {fault}"));
            }
            for (role, record) in [("requester", &asked), ("executor", &done)] {
                if let Some(seen) = job.ended.get(role).filter(|seen| **seen != record.state) {
                    found.push(format!(
                        "task {number} was {seen} at its {role}, and is {}",
                        record.state
                    ));
                }
            }
            if self.has_departed(chain, from) || self.has_departed(chain, to) {
                continue;
            }
            // Blocking a person withdraws the results not yet sent to them, so only the task's
            // state is reported. Blocks occur only in the circle scenario.
            let is_withheld = self.profile.circle && asked.state == done.state;
            if !is_withheld {
                for fault in asked.differs(&done) {
                    found.push(format!(
                        "task {number} ({task}) from machine {from} to {to}: {fault}"
                    ));
                }
            }
            self.verify_follow_ups(number, (from, to), &done, found);
        }
        self.verify_timeouts(found);
    }

    /// Checks that every task can be ended. Each person cancels the tasks that their agents
    /// requested, then those requested by devices that are gone. No task may remain open on either
    /// side.
    pub(in crate::scenario) fn end_every_task(&mut self) {
        let chain = self.chain();
        let members: Vec<usize> =
            (0..self.devices.len()).filter(|device| !self.has_departed(&chain, *device)).collect();
        for role in ["requester", "executor"] {
            let mut canceled = false;
            for &device in &members {
                let Some(client) = self.devices.get(device).and_then(|device| device.client) else {
                    continue;
                };
                for (task, peer) in self.open_tasks(device, role) {
                    let is_orphan =
                        self.device_index(&peer).is_none_or(|peer| !members.contains(&peer));
                    if role == "requester" || is_orphan {
                        self.request(
                            client,
                            "agents.cancelTask",
                            json!({"taskId": task}),
                            SimRequestPurpose::Said,
                        );
                        canceled = true;
                    }
                }
            }
            if canceled {
                self.run_then_settle(10_000);
            }
        }
        for device in members {
            for role in ["requester", "executor"] {
                for (task, _) in self.open_tasks(device, role) {
                    self.world.watch.violation(format!(
                        "task {task} never ends at its {role}, machine {device}"
                    ));
                }
            }
        }
    }

    /// Returns a device's open tasks, each with its peer device.
    fn open_tasks(&self, device: usize, role: &str) -> Vec<(String, String)> {
        let sql = "SELECT id, peer_device FROM tasks WHERE role = ?1 AND state NOT IN
                   ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')";
        let read = |rows: StoreReader<'_>| {
            rows.rows(sql, params![role], |row| Ok((row.get(0)?, row.get(1)?))).ok()
        };
        self.rows(device).and_then(read).unwrap_or_default()
    }

    fn device_index(&self, machine: &str) -> Option<usize> {
        self.devices.iter().position(|device| device.machine.as_deref() == Some(machine))
    }

    /// Checks that a delegation chain is no wider than its parent.
    fn verify_chain(
        &self,
        number: usize,
        job: &SimTask,
        asked: &StoredTaskSnapshot,
        found: &mut Vec<String>,
    ) {
        let Some(parent) = job.parent.and_then(|parent| self.jobs.get(parent)) else { return };
        let held = &parent.chain;
        let own = &asked.chain;
        if own.is_null() {
            return;
        }
        let list = |chain: &Value, name: &str| -> Option<Vec<String>> {
            let list = chain[name].as_array()?;
            Some(list.iter().map(ToString::to_string).collect())
        };
        let count = |chain: &Value, name: &str| chain[name].as_u64().unwrap_or_default();
        let before = list(held, "addresses");
        let after = list(own, "addresses");
        let goes_on = before.zip(after).is_some_and(|(before, after)| {
            after.len() == before.len() + 1 && after.starts_with(&before)
        });
        let is_narrow = match (list(held, "scope"), list(own, "scope")) {
            (Some(held), Some(own)) => own.iter().all(|label| held.contains(label)),
            (Some(_), None) => false,
            (None, _) => true,
        };
        let holds = goes_on
            && is_narrow
            && count(own, "depth") == count(held, "depth") + 1
            && count(own, "depth") <= count(own, "maxDepth")
            && count(own, "maxDepth") <= count(held, "maxDepth")
            && count(own, "exp") <= count(held, "exp");
        if !holds {
            found.push(format!("task {number} is wider than its parent: {own} after {held}"));
        }
    }

    /// Checks that the executor's record lists exactly the follow-ups that arrived, each once.
    fn verify_follow_ups(
        &self,
        number: usize,
        (from, to): (usize, usize),
        done: &StoredTaskSnapshot,
        found: &mut Vec<String>,
    ) {
        let mut times: BTreeMap<&str, u32> = BTreeMap::new();
        for text in &done.follow_ups {
            *times.entry(text.split(' ').next().unwrap_or_default()).or_default() += 1;
        }
        for (token, count) in &times {
            if *count > 1 {
                found.push(format!("task {number} at machine {to} holds {token} {count} times"));
            }
        }
        let follow_ups = self
            .ledger
            .messages()
            .iter()
            .filter(|message| message.about == SimMessageKind::FollowUp(number));
        for message in follow_ups {
            let SimSendOutcome::Promised(id) = &message.fate else { continue };
            let stage = self.rows(from).and_then(|rows| sent_row(&rows, id)).map(|sent| sent.stage);
            let arrived = stage.is_some_and(|stage| (2..=6).contains(&rank(&stage)));
            let holds = times.contains_key(message.token.as_str());
            // An unread follow-up leaves the record when its sender loses the right to ask. It is then withheld, and
            // refused once the task has ended.
            let sql =
                "SELECT 1 FROM inbox WHERE id = ?1 AND (withheld IS NOT NULL OR reported = 3)";
            let was_taken_away = |rows: StoreReader<'_>| {
                rows.row(sql, params![id.as_str()], |_| Ok(())).is_ok_and(|row| row.is_some())
            };
            if !holds && self.rows(to).is_some_and(was_taken_away) {
                continue;
            }
            // Receipts expire no later than the envelopes that they refer to.
            if arrived != holds && !(holds && self.profile.is_away_for_long()) {
                found.push(format!("task {number} at machine {to}: {} {arrived}", message.token));
            }
        }
    }

    /// Checks that no task waits for an answer for longer than a day.
    fn verify_timeouts(&self, found: &mut Vec<String>) {
        for machine in 0..self.devices.len() {
            let (Some(rows), Some(now)) = (self.rows(machine), self.world.wall(machine)) else {
                continue;
            };
            let before = now.minus(TASK_INPUT_TIMEOUT_MS + 3 * 60_000).as_i64();
            let sql = "SELECT id FROM tasks WHERE role = 'executor' AND touched_at < ?1
                       AND state IN ('TASK_STATE_INPUT_REQUIRED', 'TASK_STATE_AUTH_REQUIRED')";
            let waiting = rows.rows(sql, params![before], |row| row.get::<_, String>(0));
            for id in waiting.unwrap_or_default() {
                found.push(format!("machine {machine} leaves task {id} waiting"));
            }
        }
    }
}

impl StoredTaskSnapshot {
    fn read(rows: &StoreReader<'_>, task: &str, role: &str) -> Option<Self> {
        let sql = "SELECT state, status, history, artifacts, chain, ended_here FROM tasks WHERE id = ?1 AND role = ?2";
        let read = |row: &messaging_store::Row<'_>| {
            let json = |text: String| serde_json::from_str::<Value>(&text).unwrap_or_default();
            let history = json(row.get(2)?);
            let said = |message: &Value| message["parts"][0]["text"].as_str().map(str::to_owned);
            let pieces = pieces(&row.get::<_, String>(3)?);
            Ok(Self {
                state: row.get(0)?,
                status: json(row.get(1)?),
                ended_here: row.get(5)?,
                follow_ups: history.as_array().into_iter().flatten().filter_map(said).collect(),
                results: assemble_artifacts(&pieces),
                pieces,
                chain: json(row.get::<_, Option<String>>(4)?.unwrap_or_default()),
            })
        };
        rows.row(sql, params![task, role], read).ok().flatten()
    }

    /// Returns the differences between the two sides' records.
    fn differs(&self, done: &Self) -> Vec<String> {
        let mut faults = Vec::new();
        // An executor reports nothing about an approved request until an agent takes it.
        let is_untaken = self.state == SUBMITTED && done.state == SUBMITTED;
        if self.status != done.status && !is_untaken && !self.ended_here {
            faults.push(format!("one side says {}, the other {}", self.status, done.status));
        }
        if self.results != done.results {
            faults.push(format!("one side holds {:?}, the other {:?}", self.results, done.results));
        }
        if self.chain != done.chain {
            faults.push(format!("one chain is {}, the other {}", self.chain, done.chain));
        }
        faults
    }
}

fn assemble_artifacts(pieces: &[(String, String)]) -> Vec<(String, Vec<String>)> {
    let mut results: Vec<(String, Vec<String>)> = Vec::new();
    for (artifact, text) in pieces {
        match results.iter_mut().find(|(known, _)| known == artifact) {
            Some((_, texts)) => texts.push(text.clone()),
            None => results.push((artifact.clone(), vec![text.clone()])),
        }
    }
    results
}

const SUBMITTED: &str = "TASK_STATE_SUBMITTED";
