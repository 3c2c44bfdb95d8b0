//! The end of a run: waits for the system to settle, then runs the final checks.

mod chat;
mod directory;
mod order;
mod tasks;

use super::ledger::{SimMessageKind, SimSendOutcome, SimSendRequest, rank};
use super::teams::SimMembership;
use super::{ScheduledSimStep, SimRequestPurpose, SimScenario};
use crate::world::SimWorld;
pub(super) use directory::{LyingDirectory, knows_its_removal};
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::roster::Roster;
use messaging_core::time::Ms;
use messaging_store::{StoreReader, params};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The longest that a healed world may take to become idle, in ms.
const LONGEST_SETTLING: u64 = 60 * 60_000;
/// The interval between idle checks, in ms.
const LOOK: u64 = 5_000;

/// The sender's record of an envelope.
struct SimSentRecord {
    to_device: String,
    stage: String,
    code: Option<String>,
    history: String,
}

impl SimScenario {
    /// Runs the simulation until no work is in flight.
    pub(super) fn settle(&mut self) {
        for agent in 0..self.agents.len() {
            self.schedule(500, ScheduledSimStep::Connect(agent));
        }
        for device in 0..self.devices.len() {
            self.schedule(500, ScheduledSimStep::Open(device));
            self.schedule(2_000, ScheduledSimStep::Pursue(device));
        }
        // Daemons are not notified of the healing, so a 30 s backoff and a 90 s idle timeout may
        // have to pass first.
        self.run_then_settle(2 * 60_000);
    }

    /// Runs the simulation for `first` ms, and then until no work is in flight.
    pub(super) fn run_then_settle(&mut self, first: u64) {
        let mut end = self.world.now() + LONGEST_SETTLING;
        let latest = end + TTL_MS;
        let mut look = self.world.now() + first;
        while self.world.now() < end {
            while let Some(happened) = self.world.next(look) {
                self.observe(happened);
            }
            if self.world.now() < look {
                return;
            }
            if self.pending_work().is_empty() {
                return;
            }
            if self.is_paced() {
                end = latest.min(look + LONGEST_SETTLING);
            }
            look += LOOK;
        }
        for what in self.pending_work() {
            self.world.watch.violation(format!("does not settle: {what}"));
        }
    }

    /// Whether mail is delayed by a directory's rate limit. The limits on mail to strangers apply
    /// per day, so the time allowed for settling starts only after the delay. The mail must still
    /// arrive. Spec: §15.10 "Pacing", §7
    fn is_paced(&self) -> bool {
        let sql =
            "SELECT max(next_at) FROM outbox WHERE code = 'rate_limited' AND class = 'contact'";
        let mut machines = (0..self.devices.len())
            .filter_map(|device| self.rows(device).zip(self.world.wall(device)));
        self.profile.directory && machines.any(|(rows, wall)| count(&rows, sql) > wall.as_i64())
    }

    fn pending_work(&self) -> Vec<String> {
        let mut open = Vec::new();
        let chain = self.chain();
        if let Some(rows) = self.world.relay().rows() {
            let waiting =
                rows.rows("SELECT sender, recipient, id FROM queue ORDER BY pos", (), |row| {
                    Ok((
                        row.get::<_, String>(0)?,
                        row.get::<_, String>(1)?,
                        row.get::<_, String>(2)?,
                    ))
                });
            for (sender, recipient, id) in waiting.unwrap_or_default() {
                let from = self.describe_device(&chain, &sender);
                let to = self.describe_device(&chain, &recipient);
                open.push(format!("{id} waits at the relay, from {from} to {to}"));
            }
        }
        for (number, device) in self.devices.iter().enumerate() {
            if device.busy || device.membership == SimMembership::Replacing {
                open.push(format!("machine {number} is founding, joining or replacing its keys"));
            }
            if self.profile.directory && device.membership == SimMembership::Outside {
                open.push(format!("machine {number} is nobody's"));
            }
            if !chain.is_member(device.machine.as_deref()) {
                continue;
            }
            let Some(rows) = self.rows(number) else { continue };
            let waiting = count(&rows, "SELECT count(*) FROM outbox");
            if waiting > 0 {
                open.push(format!("{waiting} envelopes in the outbox of machine {number}"));
            }
            let held = count(&rows, "SELECT count(*) FROM held");
            if held > 0 {
                open.push(format!("{held} requests wait for the person at machine {number}"));
            }
            let ran_out = self.world.wall(number).map_or(0, |wall| overdue(&rows, wall));
            if ran_out > 0 {
                open.push(format!("{ran_out} messages of machine {number} have no end yet"));
            }
            if self.profile.directory {
                open.extend(
                    chain
                        .stale_persons(&rows)
                        .map(|who| format!("machine {number} sees an older {who}")),
                );
            } else if head(&rows, "SELECT hash FROM roster ORDER BY seq DESC LIMIT 1") != chain.head
            {
                open.push(format!("machine {number} has another head than the relay"));
            }
        }
        if !self.asked.is_empty() {
            open.push(format!("{} requests without an answer", self.asked.len()));
        }
        open
    }

    /// Describes a device for a violation message.
    fn describe_device(&self, chain: &RelayChainSnapshot, machine: &str) -> String {
        let number =
            self.devices.iter().position(|device| device.machine.as_deref() == Some(machine));
        let number = number.map_or("unknown".to_owned(), |number| number.to_string());
        let member = if chain.is_member(Some(machine)) { "" } else { ", no member" };
        format!("machine {number}{member}")
    }

    /// Checks that a reported stage neither regresses nor claims more than has happened.
    pub(super) fn check_stage(&mut self, device: usize, event: &Value) {
        let id = event["envelopeId"].as_str().unwrap_or_default();
        let stage = event["stage"].as_str().unwrap_or_default();
        if !self.ledger.record_stage(id, stage) {
            self.world.watch.violation(format!("{id} went back to {stage}"));
        }
        if !self.is_true(id, stage) && !self.lies.has_begun() {
            self.world
                .watch
                .violation(format!("machine {device} was told {stage} of {id}: untrue"));
        }
    }

    /// Whether an envelope really reached `stage`.
    fn is_true(&self, id: &str, stage: &str) -> bool {
        match stage {
            "accepted" | "rejected" | "expired" => true,
            "relayed" => self
                .world
                .relay()
                .rows()
                .is_some_and(|rows| has(&rows, "SELECT 1 FROM seen WHERE id = ?1", id)),
            "delivered" => self.world.daemons().iter().any(|daemon| {
                daemon
                    .rows()
                    .is_some_and(|rows| has(&rows, "SELECT 1 FROM inbox WHERE id = ?1", id))
            }),
            "held" => self.world.daemons().iter().any(|daemon| {
                daemon.rows().is_some_and(|rows| {
                    has(&rows, "SELECT 1 FROM held WHERE id = ?1", id)
                        || has(&rows, "SELECT 1 FROM seen WHERE id = ?1", id)
                })
            }),
            "handed_to_agent" => self.ledger.was_perhaps_taken(id),
            "read" => self.ledger.was_perhaps_read(id),
            "replied" => self.ledger.has_reply(id),
            _ => false,
        }
    }

    /// Runs the final checks on the settled system.
    pub(super) fn verify(&mut self) {
        let chain = self.chain();
        let mut found = Vec::new();
        self.verify_rosters(&chain, &mut found);
        let arrived = self.verify_messages(&chain, &mut found);
        self.verify_tasks(&chain, &mut found);
        self.verify_inboxes(&mut found);
        self.verify_order(&mut found);
        self.verify_persons(&chain, &mut found);
        for _ in 0..arrived {
            self.ledger.arrived();
        }
        for violation in found {
            self.world.watch.violation(violation);
        }
    }

    /// Checks that every member has the relay's roster chain, and every non-member a prefix of it.
    fn verify_rosters(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) {
        if let Some(fault) = &chain.fault {
            found.push(format!("the relay's chain does not verify: {fault}"));
        }
        for (number, device) in self.devices.iter().enumerate() {
            let Some(rows) = self.rows(number) else { continue };
            if self.profile.directory {
                found.extend(
                    directory::alarms(&rows).map(|what| format!("machine {number} {what}")),
                );
            }
            let held = texts(&rows, "SELECT hash FROM roster ORDER BY seq");
            if chain.hashes.get(..held.len()) != Some(&held[..]) {
                found.push(format!("machine {number} holds another chain than the relay"));
            }
            if has(&rows, "SELECT 1 FROM kv WHERE key = ?1", "divergence") {
                found.push(format!("machine {number} accuses an honest relay"));
            }
            let keys = self.world.daemons().get(number).and_then(|daemon| daemon.files.identity());
            let machine = keys.as_ref().map(|keys| keys.machine().as_str());
            if chain.is_member(machine) && device.membership == SimMembership::Outside {
                found.push(format!("machine {number} is a member and does not know it"));
            }
        }
        let is_somebodys = |member: &str| {
            self.world.daemons().iter().any(|daemon| {
                daemon.files.identity().is_some_and(|keys| keys.machine().as_str() == member)
            })
        };
        for ghost in chain.members.iter().filter(|member| !is_somebodys(member)) {
            found.push(format!("{ghost} is a member, and nobody has its keys"));
        }
    }

    /// Checks that every accepted message arrived or failed with an error code. Returns the number
    /// that arrived.
    fn verify_messages(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) -> usize {
        let mut arrived = 0;
        for message in self.ledger.messages() {
            let SimSendOutcome::Promised(id) = &message.fate else { continue };
            let Some(from) = self.agents.get(message.by).map(|agent| agent.device) else {
                continue;
            };
            let Some(rows) = self.rows(from) else { continue };
            let Some(sent) = sent_row(&rows, id) else {
                found.push(format!("{} ({id}): its record is gone", message.token));
                continue;
            };
            let to = self
                .devices
                .iter()
                .position(|device| device.machine.as_deref() == Some(sent.to_device.as_str()));
            let item = to.and_then(|to| self.rows(to)).and_then(|rows| item_stage(&rows, id));
            arrived += usize::from(item.is_some());
            // A wrong clock does not excuse a lost message, because the clock has been corrected by
            // now. Spec: §5
            let excused =
                self.has_departed(chain, from) || to.is_none_or(|to| self.has_departed(chain, to));
            if !in_order(&sent.history) {
                found.push(format!("{} ({id}): its stages are {}", message.token, sent.history));
            }
            // Receipts expire no later than the envelopes that they refer to.
            let unheard = excused || self.profile.is_away_for_long();
            // A task that was canceled while waiting for approval never reaches the agent.
            let called_off = sent.stage == "held"
                && self.rows(from).is_some_and(|rows| has(&rows, CANCELED_REQUEST, id));
            let excused = excused || called_off;
            if let Some(fault) = check(message, &sent, item.as_deref(), excused, unheard) {
                found.push(format!(
                    "{} ({id}) from machine {from} to {to:?}: {fault}; history {}",
                    message.token, sent.history
                ));
            }
        }
        arrived
    }

    /// Whether a device left or was removed, in which case its in-flight messages may be lost.
    fn has_departed(&self, chain: &RelayChainSnapshot, device: usize) -> bool {
        let machine = self.devices.get(device).and_then(|device| device.machine.as_deref());
        self.ledger.was_perhaps_removed(device) || !chain.is_member(machine)
    }

    /// Checks that no inbox contains a duplicate or a refused message.
    fn verify_inboxes(&self, found: &mut Vec<String>) {
        let refused: BTreeSet<&str> = self
            .ledger
            .messages()
            .iter()
            .filter(|message| message.fate == SimSendOutcome::Refused)
            .map(|message| message.token.as_str())
            .collect();
        for number in 0..self.devices.len() {
            let Some(rows) = self.rows(number) else { continue };
            let mut seen: BTreeMap<String, u32> = BTreeMap::new();
            for preview in texts(&rows, "SELECT preview FROM inbox") {
                let token = preview.split(' ').next().unwrap_or_default().to_owned();
                if refused.contains(token.as_str()) {
                    found.push(format!("machine {number} shows {token}, which was refused"));
                }
                *seen.entry(token).or_default() += 1;
            }
            for (token, times) in seen {
                if times > 1 {
                    found.push(format!("machine {number} holds {token} {times} times"));
                }
            }
        }
    }

    pub(super) fn rows(&self, device: usize) -> Option<StoreReader<'_>> {
        self.world.daemons().get(device).and_then(|daemon| daemon.rows())
    }

    /// Returns the relay's roster chain for the founder's team.
    fn chain(&self) -> RelayChainSnapshot {
        if self.profile.directory {
            return RelayChainSnapshot::of_directory(&self.world);
        }
        let team =
            self.rows(0).and_then(|rows| head(&rows, "SELECT hash FROM roster WHERE seq = 0"));
        RelayChainSnapshot::read(&self.world, team.as_deref())
    }
}

/// Returns the violation for one accepted message, if any.
fn check(
    message: &SimSendRequest,
    sent: &SimSentRecord,
    item: Option<&str>,
    excused: bool,
    unheard: bool,
) -> Option<String> {
    let ended = matches!(sent.stage.as_str(), "rejected" | "expired");
    match (item, ended) {
        // A later block has refused it before its agent read it.
        (Some("rejected"), _) => None,
        (Some(_), true) if !unheard => {
            Some(format!("arrived, and its sender reads {}", sent.stage))
        }
        (Some(item), false) if !unheard && rank(&sent.stage) < rank(item) => {
            Some(format!("is {item}, and its sender reads {}", sent.stage))
        }
        (None, false) if !excused => Some(format!("lost; its sender reads {}", sent.stage)),
        (None, true) => {
            let code = sent.code.as_deref().unwrap_or_default();
            let fair = matches!(
                code,
                "unknown_session"
                    | "rate_limited"
                    | "loop_guard"
                    | "not_member"
                    | "expired"
                    | "refused"
                    | "declined"
            );
            let fair_of_tasks = matches!(code, "forbidden" | "invalid_state" | "not_found");
            let fair = fair || (message.about != SimMessageKind::Mail && fair_of_tasks);
            let told = sent.stage == "expired" || fair;
            (!told && !excused).then(|| format!("rejected with {code} to {}", message.address))
        }
        _ => None,
    }
}

/// Finds the record of a request whose task was canceled.
const CANCELED_REQUEST: &str = "SELECT 1 FROM tasks WHERE request_id = ?1 AND role = 'requester' AND state = 'TASK_STATE_CANCELED'";

/// Whether a record's stages only ever went forward.
fn in_order(history: &str) -> bool {
    let stages: Vec<Value> = serde_json::from_str(history).unwrap_or_default();
    let ranks: Vec<usize> =
        stages.iter().map(|entry| rank(entry["stage"].as_str().unwrap_or_default())).collect();
    !ranks.is_empty() && ranks.windows(2).all(|pair| pair.first() < pair.last())
}

/// The team's chain at the relay, or the directory's logs.
#[derive(Default)]
struct RelayChainSnapshot {
    logs: BTreeMap<String, directory::DirectoryPersonRecord>,
    /// The successor of each removed device that has one.
    successors: BTreeMap<String, String>,
    hashes: Vec<String>,
    head: Option<String>,
    members: BTreeSet<String>,
    fault: Option<String>,
}

impl RelayChainSnapshot {
    fn read(world: &SimWorld, team: Option<&str>) -> Self {
        let (Some(rows), Some(team)) = (world.relay().rows(), team) else { return Self::default() };
        let read = |sql: &str| {
            rows.rows(sql, params![team], |row| row.get::<_, String>(0)).unwrap_or_default()
        };
        let hashes = read("SELECT hash FROM roster WHERE team = ?1 ORDER BY seq");
        let entries = read("SELECT entry FROM roster WHERE team = ?1 ORDER BY seq");
        let entries: Vec<Value> =
            entries.iter().filter_map(|entry| serde_json::from_str(entry).ok()).collect();
        let mut chain = Self { head: hashes.last().cloned(), hashes, ..Self::default() };
        if entries.is_empty() {
            return chain;
        }
        match Roster::from_entries(&entries) {
            Ok(roster) => {
                chain.members =
                    roster.members().map(|member| member.machine.as_str().to_owned()).collect();
            }
            Err(failure) => chain.fault = Some(failure.to_string()),
        }
        chain
    }

    /// Whether a device's statements still count, because it or a successor is a member.
    fn is_or_has_member_successor(&self, machine: &str) -> bool {
        self.is_member(Some(machine))
            || self
                .successors
                .get(machine)
                .is_some_and(|successor| self.is_or_has_member_successor(successor))
    }

    fn is_member(&self, machine: Option<&str>) -> bool {
        machine.is_some_and(|machine| self.members.contains(machine))
    }
}

fn sent_row(rows: &StoreReader<'_>, id: &str) -> Option<SimSentRecord> {
    let sql = "SELECT to_device, stage, code, history FROM sent WHERE id = ?1";
    let read = |row: &messaging_store::Row<'_>| {
        Ok(SimSentRecord {
            to_device: row.get(0)?,
            stage: row.get(1)?,
            code: row.get(2)?,
            history: row.get(3)?,
        })
    };
    rows.row(sql, params![id], read).ok().flatten()
}

fn item_stage(rows: &StoreReader<'_>, id: &str) -> Option<String> {
    rows.row(
        "SELECT iif(reported = 3, 'rejected', stage) FROM inbox WHERE id = ?1",
        params![id],
        |row| row.get(0),
    )
    .ok()
    .flatten()
}

fn count(rows: &StoreReader<'_>, sql: &str) -> i64 {
    rows.row(sql, (), |row| row.get(0)).ok().flatten().unwrap_or(0)
}

/// Counts the messages that have expired but are not settled. A daemon that reconnects waits a
/// while before expiring them, because their receipts may still be at the relay. Spec: §8.4
fn overdue(rows: &StoreReader<'_>, wall: Ms) -> i64 {
    let sql = "SELECT count(*) FROM sent
               WHERE settled_at IS NULL AND stage IN ('relayed', 'held') AND exp <= ?1";
    let before = wall.minus(CLOCK_SKEW_MS).as_i64();
    rows.row(sql, params![before], |row| row.get(0)).ok().flatten().unwrap_or(0)
}

fn head(rows: &StoreReader<'_>, sql: &str) -> Option<String> {
    rows.row(sql, (), |row| row.get(0)).ok().flatten()
}

fn texts(rows: &StoreReader<'_>, sql: &str) -> Vec<String> {
    rows.rows(sql, (), |row| row.get(0)).unwrap_or_default()
}

fn has(rows: &StoreReader<'_>, sql: &str, id: &str) -> bool {
    rows.row(sql, params![id], |_| Ok(())).is_ok_and(|found| found.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::ledger::{ORDER, SimSendLedger};
    use messaging_daemon_engine::LAYOUT;
    use messaging_store::SqlStore;

    const EXP: Ms = Ms(1_000_000_000);

    /// Returns the overdue count at `wall` for one message that reached `stage` and expires at
    /// `EXP`.
    fn waits(stage: &str, settled_at: Option<i64>, wall: Ms) -> i64 {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        let sql = "INSERT INTO sent (id, session_name, to_person, to_device, to_label, type,
                     message_id, context_id, stage, history, ts, exp, settled_at)
                   VALUES ('e', 'api', 'bob', 'd', 'box', 'message', 'm', 'c', ?1, '[]', 0, ?2, ?3)";
        store.write(|tx| tx.execute(sql, params![stage, EXP.as_i64(), settled_at])).unwrap();
        overdue(&store.view(), wall)
    }

    #[test]
    fn expired_message_counts_as_pending_until_its_daemon_ends_it() {
        let before = EXP.plus(CLOCK_SKEW_MS - 1);
        let after = EXP.plus(CLOCK_SKEW_MS);
        for stage in ORDER.into_iter().chain(["rejected", "expired"]) {
            let is_open = matches!(stage, "relayed" | "held");
            assert_eq!(waits(stage, None, after), i64::from(is_open), "{stage}");
            assert_eq!(waits(stage, None, before), 0, "{stage}");
            assert_eq!(waits(stage, Some(EXP.as_i64()), after), 0, "{stage}");
        }
    }

    #[test]
    fn unstored_message_counts_as_lost_unless_its_sender_sees_a_failure() {
        let mut ledger = SimSendLedger::default();
        ledger.new_message(0, Some(1), None, "bob/web".to_owned());
        let fault = |stage: &str| {
            let to_device = "d".to_owned();
            let history = "[]".to_owned();
            let sent = SimSentRecord { to_device, stage: stage.to_owned(), code: None, history };
            // This applies even if the receipts expired.
            check(&ledger.messages()[0], &sent, None, false, true)
        };
        assert!(ORDER.into_iter().all(|stage| fault(stage).is_some()));
        assert_eq!(fault("expired"), None);
    }
}
