//! Takes the steps that `doctor` and the errors name, and then checks that the team works.

use messaging_ipc::shapes::DaemonStatus;
use messaging_ipc::shapes::TeamRepair;
use serde_json::{Value, json};

use super::{HostingSim, MINUTE_MS, PEOPLE, REMOVABLE};
use crate::sim_team::NAMES;

/// How often everybody runs `doctor`. Each step may uncover another.
const ROUNDS: usize = 4;

impl HostingSim {
    /// The team must work without the `absent` person, who returns only afterwards.
    pub(super) fn repair_and_check(&mut self, absent: Option<usize>) {
        let absent_device = absent.and_then(|person| self.devices[person].take());
        let everybody: Vec<_> = (0..PEOPLE).collect();
        self.begin_day(&everybody);
        self.team.advance(2 * MINUTE_MS);
        if let Some(person) = absent {
            self.repair_all();
            self.check_messages_arrive();
            self.devices[person] = absent_device;
            self.begin_day(&everybody);
            self.team.advance(2 * MINUTE_MS);
        }

        let removed = self.device_id(REMOVABLE);
        let is_removal_known = self.devices[REMOVABLE].is_none()
            && self.people().into_iter().any(|person| !self.lists(person, &removed));

        // A device that the new host has missed can move once an up-to-date one has.
        self.follow_line(0..PEOPLE);
        self.follow_line(0..PEOPLE);
        self.repair_all();

        if self.duplicate.is_some() {
            self.team
                .violations
                .push("duplicate: two computers have the same keys, and doctor passes".to_owned());
        }
        if is_removal_known && self.people().into_iter().any(|person| self.lists(person, &removed))
        {
            self.team.violations.push("removal: it was undone".to_owned());
        }
        self.check_messages_arrive();
    }

    fn repair_all(&mut self) {
        for _ in 0..ROUNDS {
            self.team.advance(2 * MINUTE_MS);
            let repairs = self.people().into_iter().filter(|person| self.repair(*person)).count();
            if repairs == 0 {
                break;
            }
        }
    }

    /// Lists the people in the team, the host first.
    fn people(&self) -> Vec<usize> {
        let mut people: Vec<_> =
            (0..PEOPLE).filter(|person| self.devices[*person].is_some()).collect();
        people.sort_by_key(|person| *person != self.host);
        people
    }

    fn lists(&mut self, person: usize, machine: &Value) -> bool {
        let team = self.team.call(self.device(person), "team.list", json!({}));
        team["result"]["members"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|member| member["machine"] == *machine)
    }

    /// Takes one step for a person. Returns false if `doctor` names none.
    fn repair(&mut self, person: usize) -> bool {
        let device = self.device(person);
        let status = serde_json::from_value::<DaemonStatus>(self.team.must(
            device,
            "daemon.status",
            json!({}),
        ));
        let named = status.ok().and_then(|status| TeamRepair::of(&status));
        // The refusal of `team relay` names a new invitation.
        let Some(repair) =
            named.or(self.unmoved.contains(&device).then_some(TeamRepair::JoinAgain))
        else {
            return false;
        };

        self.team.world.note(|| format!("repair: {repair:?} for {}", NAMES[person]));
        match repair {
            TeamRepair::StopDuplicate => {
                if let Some(old) = self.duplicate.take() {
                    self.team.switch_off(old);
                }
                self.team.switch_off(device);
                self.team.switch_on(device);
            }
            TeamRepair::ConfirmRestore => {
                let params = json!({"restored": !self.team.world.hosts_are_unaware});
                // Nobody tells a member that the host could help. The host's own `doctor` must.
                if person == self.host {
                    self.change_team(device, "identity.rotateEnc", params);
                } else {
                    self.team.call(device, "identity.rotateEnc", params);
                }
            }
            TeamRepair::StopWaiting => _ = self.team.must(device, "team.finishMove", json!({})),
            TeamRepair::HostAgain => {
                self.start_hosting(person, true);
                self.follow_line(0..PEOPLE);
            }
            TeamRepair::JoinAgain => self.join_again(person),
        }
        true
    }

    fn join_again(&mut self, person: usize) {
        if !self.may_fork {
            self.team.violations.push(format!("fork: {} needs a new invitation", NAMES[person]));
        }

        let admin = self.device(self.host);
        let removed = self.device_id(REMOVABLE);
        if !self.lists(person, &removed) && self.lists(self.host, &removed) {
            self.change_team(admin, "team.remove", json!({"machine": removed}));
        }

        let old_device = self.device(person);
        self.change_team(admin, "team.remove", json!({"machine": self.device_id(old_device)}));
        self.team.switch_off(old_device);
        self.unmoved.retain(|device| *device != old_device);

        let invite = self.change_team(admin, "team.invite", json!({"person": NAMES[person]}));
        let device = self.team.world.add_machine(0);
        self.devices[person] = Some(device);
        self.team.switch_on(device);
        self.team.must(device, "team.join", json!({"ticket": invite["ticket"], "label": "pc"}));
        self.team.advance(5_000);
        if person <= 1 {
            self.change_team(
                admin,
                "team.role",
                json!({"machine": self.device_id(device), "role": "admin"}),
            );
        }
    }

    /// Makes a change. If it waits for devices that do not come, the host runs `team finish-move`, as the error says.
    fn change_team(&mut self, device: usize, method: &str, params: Value) -> Value {
        let mut response = self.team.call(device, method, params.clone());
        if response["result"].is_object() {
            return response["result"].take();
        }

        self.team.must(self.device(self.host), "team.finishMove", json!({}));
        self.team.advance(5_000);
        self.team.must(device, method, params)
    }

    /// Has each person write to the next one.
    fn check_messages_arrive(&mut self) {
        let people = self.people();
        let text = format!("ping {}", self.team.world.now());
        for (&sender, &recipient) in people.iter().zip(people.iter().cycle().skip(1)) {
            let params = json!({"conversation": format!("dm:{}", NAMES[recipient]), "text": text});
            self.team.must(self.device(sender), "person.send", params);
        }

        self.team.advance(2 * MINUTE_MS);
        let sql = format!("SELECT count(*) FROM lines WHERE text = '{text}'");
        for person in people {
            // One is their own.
            if self.team.count(self.device(person), &sql) != Some(2) {
                self.team.violations.push(format!("silence: {} gets no message", NAMES[person]));
            }
        }
    }
}
