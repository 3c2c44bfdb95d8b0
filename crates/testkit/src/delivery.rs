//! Simulates people who are away for up to 80 days, with wrong clocks and a relay that loses its mail.
//! In the end, those who were in a channel throughout must read the same.
//! Spec: §6.8 "Catching up", "Sending again"

pub mod idle;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::sim_team::{AGENT_KEY, SimTeam};

const DAY_MS: u64 = 86_400_000;
const CHANNEL: &str = "channel:ops";

/// The device of the channel's creator.
const CREATOR: usize = 0;
/// The device of the person who is added and removed. Those before it are members throughout.
const VISITOR: usize = 3;

/// Runs one seed. An odd one uses a key directory.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> SimReport {
    let mut rng = SimRng::stream(seed, 94);
    let offsets = [(); 4].map(|()| rng.below(240_000).cast_signed() - 120_000);
    let mut team = SimTeam::new(seed, seed % 2 == 1, &offsets);
    if let Some(trace) = trace {
        team.world.set_trace(trace);
    }
    let mut sim = DeliverySim {
        team,
        rng,
        posts: BTreeMap::new(),
        deleted: BTreeSet::new(),
        mail: 0,
        has_visitor: false,
    };

    sim.start();
    let holidaymaker = sim.rng.index(2 * VISITOR);
    let mut time_left = 80 * DAY_MS;
    for _ in 0..6 {
        sim.play_day(holidaymaker);
        let gaps = [60_000, 60_000, 2 * DAY_MS, 9 * DAY_MS, 21 * DAY_MS, 50 * DAY_MS];
        let gap = sim.rng.pick(&gaps).map_or(0, |gap| time_left.min(*gap));
        time_left -= gap;
        sim.team.pause(gap);
        if sim.rng.chance(30) {
            sim.team.world.lose_relay_mail();
        }
    }

    // The longest wait between two tries is a day.
    for _ in 0..2 {
        sim.team.pause(DAY_MS);
        for device in 0..=VISITOR {
            sim.team.switch_on(device);
        }
        sim.team.advance(420_000);
    }
    sim.finish(seed)
}

struct DeliverySim {
    team: SimTeam,
    rng: SimRng,
    /// The posts of the lasting members, by id.
    posts: BTreeMap<String, Post>,
    /// The posts that a device has deleted for itself.
    deleted: BTreeSet<(usize, String)>,
    mail: usize,
    has_visitor: bool,
}

struct Post {
    author: usize,
    /// The ids that its author had seen.
    seen: Vec<String>,
    is_withdrawn: bool,
}

impl DeliverySim {
    /// Lets the agents reach each other, and creates the channel while only its creator is there.
    fn start(&mut self) {
        let persons = self.team.persons.clone();
        for device in 0..VISITOR {
            let sender = &persons[(device + VISITOR - 1) % VISITOR];
            self.team.must(
                device,
                "grant.set",
                json!({"subject": {"person": sender}, "ask": "open"}),
            );
        }
        self.team.advance(2_000);

        for device in 1..=VISITOR {
            self.team.switch_off(device);
        }
        self.team.must(
            CREATOR,
            "channel.create",
            json!({"name": "ops", "persons": persons[1..VISITOR]}),
        );
        self.team.pause(1_000);
    }

    /// Lets people come, write and go for some minutes.
    fn play_day(&mut self, holidaymaker: Option<usize>) {
        for _ in 0..20 {
            let Some(device) =
                self.rng.index(VISITOR + 1).filter(|device| Some(*device) != holidaymaker)
            else {
                continue;
            };
            match self.rng.below(12) {
                _ if !self.team.running().contains(&device) => self.team.switch_on(device),
                0 => self.team.switch_off(device),
                1..=3 if device == CREATOR => self.change_members(),
                4 | 5 if device != VISITOR => self.send_mail(device),
                6 => self.delete(device),
                _ => self.post(device),
            }
            if self.rng.chance(5)
                && let Some(&device) = self.rng.pick(&self.team.running())
            {
                self.team.advance_with_full_disk(device, &mut self.rng);
            }
            let wait = self.rng.tail(100, 15_000);
            self.team.advance(wait);
        }
    }

    fn change_members(&mut self) {
        let method = if self.has_visitor { "channel.remove" } else { "channel.invite" };
        let params = json!({"name": "ops", "persons": [self.team.persons[VISITOR]]});
        self.has_visitor ^= self.team.call(CREATOR, method, params)["result"].is_object();
    }

    /// Sends numbered mail to the next person's agent.
    fn send_mail(&mut self, device: usize) {
        self.mail += 1;
        let to = format!("{}/shop", self.team.persons[(device + 1) % VISITOR]);
        self.team.call(
            device,
            "msg.send",
            json!({"key": AGENT_KEY, "to": to, "parts": [{"text": self.mail.to_string()}]}),
        );
    }

    /// Posts as the person or their agent, and sometimes withdraws that. A device that lacks the channel refuses.
    fn post(&mut self, device: usize) {
        let seen = self.read(device).into_iter().map(|(id, _)| id).collect();
        let id = if self.rng.chance(30) {
            self.team.call(
                device,
                "msg.send",
                json!({"key": AGENT_KEY, "to": "#ops", "parts": [{"text": "post"}]}),
            )["result"]["results"][0]
                .get("messageId")
                .cloned()
        } else {
            self.team.call(device, "person.send", json!({"conversation": CHANNEL, "text": "post"}))
                ["result"]
                .get("id")
                .cloned()
        };
        let (Some(Value::String(id)), true) = (id, device != VISITOR) else { return };

        let is_withdrawn = self.rng.chance(15)
            && self.team.must(device, "message.withdraw", json!({"id": id})).is_object();
        self.posts.insert(id, Post { author: device, seen, is_withdrawn });
    }

    /// Deletes the last post, unless this device wrote it: that would end its sending.
    fn delete(&mut self, device: usize) {
        if let Some((id, _)) = self.read(device).pop()
            && self.posts.get(&id).is_some_and(|post| post.author != device)
        {
            self.team.must(device, "message.delete", json!({"id": id}));
            self.deleted.insert((device, id));
        }
    }

    /// Returns the ids of the lasting members' posts as a device shows them, and whether each is withdrawn.
    fn read(&mut self, device: usize) -> Vec<(String, bool)> {
        let page = self.team.call(
            device,
            "conv.read",
            json!({"conversation": CHANNEL, "byTime": true, "limit": 100}),
        );
        let lines = page["result"]["lines"].as_array().into_iter().flatten();
        let lines = lines.filter(|line| line["person"] != self.team.persons[VISITOR]);
        let lines = lines
            .filter_map(|line| Some((line["id"].as_str()?.to_owned(), line["text"] != "post")));
        lines.filter(|(id, is_note)| !is_note || self.posts.contains_key(id)).collect()
    }

    fn finish(mut self, seed: u64) -> SimReport {
        let mut violations = std::mem::take(&mut self.team.violations);
        let mut orders = BTreeSet::new();
        for device in 0..VISITOR {
            let mut shown = self.read(device);
            let faults =
                self.check_chat(device, &shown).into_iter().chain(self.check_records(device));
            violations.extend(faults.map(|fault| format!("{fault} on device {device}")));
            shown.retain(|(id, _)| self.deleted.iter().all(|(_, deleted)| deleted != id));
            orders.insert(shown);
        }
        if orders.len() > 1 {
            violations.push("different: the devices do not read the same".to_owned());
        }

        let world = &self.team.world;
        violations.extend(world.watch.violations().iter().map(|what| format!("world: {what}")));
        let arrived = (0..VISITOR)
            .filter_map(|device| self.team.count(device, "SELECT count(*) FROM inbox"))
            .sum::<i64>();
        SimReport {
            seed,
            violations,
            steps: world.steps(),
            promised: self.mail,
            arrived: arrived.try_into().unwrap_or(0),
            tasks: 0,
            lines: self.posts.len(),
            mixes: world.watch.mixes.clone(),
            lasted: world.now(),
            fingerprint: world.fingerprint(),
        }
    }

    fn check_chat(&self, device: usize, shown: &[(String, bool)]) -> Vec<String> {
        let position = |id: &String| shown.iter().position(|(other, _)| other == id);
        let unknown = shown.iter().filter(|(id, _)| !self.posts.contains_key(id));
        let mut faults: Vec<_> = unknown.map(|(id, _)| format!("twice: {id}")).collect();

        for (id, post) in &self.posts {
            let is_deleted = self.deleted.contains(&(device, id.clone()));
            let fault = match position(id) {
                None if !is_deleted => "missing",
                Some(_) if is_deleted => "undeleted",
                Some(at) if shown[at].1 != post.is_withdrawn => "unwithdrawn",
                Some(at) if post.seen.iter().any(|earlier| position(earlier) > Some(at)) => {
                    "misplaced"
                }
                _ => continue,
            };
            faults.push(format!("{fault}: {id}"));
        }
        faults
    }

    fn check_records(&self, device: usize) -> Vec<String> {
        let members = format!(
            "channels WHERE json_array_length(persons) <> {}",
            VISITOR + usize::from(self.has_visitor)
        );
        let faults = [
            ("members: the list is wrong", members.as_str()),
            ("endless: something is still being sent", "unconfirmed WHERE kind <> 'sealed'"),
            ("expired: mail arrived too late", "inbox WHERE arrived_at > exp"),
            (
                "overtaken: mail arrived twice or after later mail",
                "inbox AS first, inbox AS later WHERE first.seq < later.seq AND first.preview - later.preview >= 0",
            ),
        ];
        let found = faults.into_iter().filter(|(_, rows)| {
            self.team.count(device, &format!("SELECT count(*) FROM {rows}")) != Some(0)
        });
        found.map(|(fault, _)| fault.to_owned()).collect()
    }
}
