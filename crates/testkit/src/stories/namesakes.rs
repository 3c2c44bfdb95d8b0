//! A story in which devices join under Bob's name and under that of Ada, whom he trusts.
//!
//! Bob's desk must give such a device its name's rights exactly if Bob has confirmed it, or a confirmed device of that name
//! has invited it. This follows `docs/users/colleagues.md`.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use serde_json::{Value, json};

use super::{SETTLE_MS, STEP_MS, draw, elements};
use crate::sim_team::{AGENT_KEY, SimTeam};

const ADA: usize = 0;
const DESK: usize = 1;
const CLEO: usize = 2;
/// The number of the first device that a step adds.
const FIRST_NEW: usize = 3;
const WRITER_KEY: &str = "the-key-of-the-agent-on-the-desk";

#[derive(Clone, Copy, Debug)]
enum Step {
    Add { is_bobs: bool, inviter: usize },
    Confirm(usize),
    RestartDesk,
    Rotate(usize),
}

fn story() -> impl Strategy<Value = Vec<Step>> {
    let add = || {
        (any::<bool>(), 0..5_usize).prop_map(|(is_bobs, inviter)| Step::Add { is_bobs, inviter })
    };
    let step = prop_oneof![
        2 => add(),
        3 => (0..4_usize).prop_map(Step::Confirm),
        1 => Just(Step::RestartDesk),
        1 => (0..4_usize).prop_map(Step::Rotate),
    ];
    (add(), vec(step, 3)).prop_map(|(first, rest)| [vec![first], rest].concat())
}

/// Plays a seed's story in a team, and returns its first violation.
pub(super) fn new_devices_get_rights_only_when_confirmed(
    seed: u64,
    called: &mut BTreeSet<String>,
) -> Option<String> {
    let steps = draw(seed, &story())?;
    let devices = [("alice", "pc", 0), ("bob", "desk", 0), ("cleo", "pad", 0)];
    let mut team = SimTeam::with_devices(seed, false, &devices);
    make_admin(&mut team, DESK);
    make_admin(&mut team, CLEO);
    team.must(
        DESK,
        "grant.set",
        json!({"subject": {"person": "alice"}, "ask": "open", "trust": true}),
    );
    let mut inviters = vec![ADA; FIRST_NEW];
    let mut confirmed = BTreeSet::from([ADA, DESK, CLEO]);

    for (number, step) in steps.iter().enumerate() {
        let count = inviters.len();
        let newcomer = |pick: usize| FIRST_NEW + pick % (count - FIRST_NEW);
        match *step {
            Step::Add { is_bobs, inviter } => {
                let name = if is_bobs { "bob" } else { "alice" };
                let device = team.add_device(name, &format!("new-{number}"), 0, inviter % count);
                inviters.push(inviter % count);
                make_admin(&mut team, device);
                // The new device's holder wants the desk to take its grants.
                team.confirm(device, DESK);
            }
            Step::Confirm(pick) => {
                team.confirm(DESK, newcomer(pick));
                confirmed.insert(newcomer(pick));
            }
            Step::RestartDesk => {
                team.switch_off(DESK);
                team.switch_on(DESK);
            }
            Step::Rotate(pick) => {
                team.must(newcomer(pick), "identity.rotateEnc", json!({}));
            }
        }
        team.advance(STEP_MS);

        for _ in 0..inviters.len() {
            for (device, inviter) in inviters.iter().copied().enumerate() {
                let is_bobs = team.persons[device] == "bob";
                if team.persons[device] == team.persons[inviter]
                    && (confirmed.contains(&inviter) || (is_bobs && confirmed.contains(&device)))
                {
                    confirmed.extend([device, inviter]);
                }
            }
        }
        for device in FIRST_NEW..inviters.len() {
            let rights = observe_rights(&mut team, device, &format!("marker-{number}-{device}"));
            if rights.iter().any(|has_right| *has_right != confirmed.contains(&device)) {
                team.violations.push(format!("namesake: device {device} has {rights:?}"));
            }
        }
        if let Some(violation) = team.violations.iter().chain(team.world.watch.violations()).next()
        {
            return Some(format!("{violation} after {:?}", &steps[..=number]));
        }
    }
    called.append(&mut team.called);
    None
}

fn make_admin(team: &mut SimTeam, device: usize) {
    let id = team.must(device, "device.status", json!({}))["device"].take();
    team.must(ADA, "team.role", json!({"machine": id, "role": "admin"}));
    team.advance(SETTLE_MS);
}

/// Tries each right that a device's name has on the desk, and returns which of them worked.
fn observe_rights(team: &mut SimTeam, device: usize, marker: &str) -> Vec<bool> {
    let is_bobs = team.persons[device] == "bob";
    let mail = |key: &str, to: String, text: String| json!({"key": key, "to": to, "parts": [{"text": text}]});
    team.must(
        device,
        "msg.send",
        mail(AGENT_KEY, team.address(DESK, "shop"), format!("{marker}-in")),
    );

    let writer = json!({"key": WRITER_KEY, "agent": "codex", "name": "writer", "model": "window"});
    team.must(DESK, "session.register", writer);
    let sent = team.must(
        DESK,
        "msg.send",
        mail(WRITER_KEY, team.address(device, "shop"), format!("{marker}-out")),
    );
    let is_unheld = sent["results"][0]["waiting"]["code"] != "held_for_person";

    let mut grant_id = Value::Null;
    if is_bobs {
        team.must(DESK, "msg.send", mail(WRITER_KEY, "bob".to_owned(), format!("{marker}-me")));
        // Trust in Ada would also confirm her devices.
        let open = json!({"subject": {"person": "cleo"}, "ask": "open"});
        grant_id = team.must(device, "grant.set", open)["grant"]["id"].take();
    }
    team.advance(2 * SETTLE_MS);

    let has_row = |team: &SimTeam, device, sql: String| {
        team.count(device, &format!("SELECT count(*) FROM {sql}")) > Some(0)
    };
    let mut rights = vec![
        is_unheld,
        has_row(
            team,
            DESK,
            format!("inbox WHERE preview = '{marker}-in' AND consent <> 'guarded'"),
        ),
    ];
    if is_bobs {
        let grants = team.must(DESK, "grant.list", json!({}));
        rights.push(elements(&grants["grants"]).any(|grant| grant["id"] == grant_id));
        rights.push(has_row(team, device, format!("lines WHERE text = '{marker}-me'")));
    }
    rights
}
