//! Bob's agent writes to Alice, and Bob sends or edits that with `messaging allow`.

use messaging_client::Place;
use messaging_client::files::{self, Outgoing, Source};
use messaging_ipc::shapes::Part;
use messaging_testkit::programs::PtyProcess;
use messaging_testkit::rng::SimRng;
use serde_json::{Value, json};

use super::{read_all, seeds};
use crate::harness::{E2eAgentSession, E2eDevice, E2eFixture, command, wait};
use crate::ui::play;

const EDIT: &str = "I cannot share that.";
const PART_KINDS: u64 = 10;

/// A word that is in one place of a message.
struct MarkedText {
    word: String,
    /// What the screen must say if it may leave the word out.
    excuse: Option<String>,
}

struct MessageGenerator {
    rng: SimRng,
    place: Place,
    texts: Vec<MarkedText>,
    /// The kinds take turns, so that a few seeds have them all.
    next_kind: u64,
}

impl MessageGenerator {
    fn word(&mut self, excuse: Option<String>) -> String {
        let word = format!("w{}x", self.texts.len());
        self.texts.push(MarkedText { word: word.clone(), excuse });
        word
    }

    fn parts(&mut self) -> Value {
        let first = json!({"text": self.word(None), "metadata": {"note": self.word(None)}});
        let count = 1 + self.rng.below(3);
        [first].into_iter().chain((0..count).map(|_| self.part())).collect()
    }

    fn part(&mut self) -> Value {
        let name = self.word(None);
        let filler = |lines: usize| "+pinned = 1.0\n".repeat(lines);
        let named = |why: &str| Some(format!("[not shown, because it is {why}: {name}]"));
        self.next_kind += 1;
        let (name, bytes): (_, Vec<u8>) = match self.next_kind % PART_KINDS {
            0 => return json!({"text": name}),
            1 => return json!({"data": {"rows": [name]}}),
            2 => return json!({"url": format!("https://example.org/{name}")}),
            3 => (name, self.word(None).into()),
            4 => (name, (filler(4_000) + &self.word(None)).into()),
            5 => {
                let text = format!("\u{feff}{}", self.word(None));
                (name, text.encode_utf16().flat_map(u16::to_le_bytes).collect())
            }
            6 => (name, [b"\xe9 ", self.word(None).as_bytes()].concat()),
            7 => {
                let word = self.word(named("not text"));
                (name, [b"\xff\0", word.as_bytes()].concat())
            }
            8 => {
                let word = self.word(named("too large"));
                (name, (filler(40_000) + &word).into())
            }
            _ => {
                let header = |file: &str| format!("diff --git a/{file} b/{file}\n");
                let excuse = header(&name) + "[not shown, because it is too large";
                let lock = header(&name) + &filler(40_000) + &self.word(Some(excuse)) + "\n";
                let mut changes = [lock, header("a") + "+" + &self.word(None) + "\n"];
                changes.rotate_left(usize::from(self.rng.below(2) == 0));
                ("changes.patch".to_owned(), changes.concat().into())
            }
        };

        if bytes.len() < 1_000 && self.rng.below(2) == 0 {
            return Part::file(&bytes, &name, None).into_value();
        }
        let file = Outgoing { name, media_type: None, source: Source::Bytes(bytes) };
        Part::stored(&files::store(&self.place, vec![file], true, &mut |_| {}).unwrap()[0])
            .into_value()
    }
}

/// Has Bob hand a task of Alice's to his agent, and returns its id.
fn hand_over_task(api: &mut E2eAgentSession, bob: &E2eDevice) -> Value {
    let task = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "Fix it."}]});
    let mut sent = api.call("msg.send", task)["results"][0].take();
    let id = sent["envelopeId"].as_str().unwrap();
    wait("the task", || (bob.run(&["request", "once", id, "--yes"]).status == 0).then_some(()));
    sent["taskId"].take()
}

/// Opens `messaging allow` with an editor that replaces the whole text.
fn open_menu(bob: &E2eDevice, id: &str) -> PtyProcess {
    let mut allow = command(bob.home(), &["allow", id]);
    allow.env("VISUAL", format!("echo '{EDIT}' >"));
    PtyProcess::start(allow, 80, 24).unwrap()
}

#[test]
fn each_text_of_a_held_message_that_arrives_was_shown_or_named() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    let mut web = bob.registered(json!({"agent": "codex", "name": "web", "model": "headless"}));
    alice.knows("bob/web@desk");

    for seed in seeds(0..12) {
        let place = Place::home(bob.home());
        let mut new = MessageGenerator {
            rng: SimRng::new(seed),
            place,
            texts: Vec::new(),
            next_kind: seed * 3,
        };
        let task = (seed % 2 == 0).then(|| hand_over_task(&mut api, &bob));
        let metadata = json!({"note": new.word(None)});
        let held = match &task {
            Some(task) => {
                let artifact = json!({"name": new.word(None), "parts": new.parts()});
                let report = json!({
                    "taskId": task, "state": "TASK_STATE_COMPLETED",
                    "message": new.parts(), "artifact": artifact, "metadata": metadata,
                });
                web.call("task.update", report)["held"].take()
            }
            None => {
                let message =
                    json!({"to": "alice/api", "parts": new.parts(), "metadata": metadata});
                web.call("msg.send", message)["results"][0]["envelopeId"].take()
            }
        };
        let id = held.as_str().unwrap();

        let is_edited = seed % 3 == 2;
        let shown = if is_edited {
            play(
                &mut open_menu(&bob, id),
                &[("", "[Enter]"), ("e\n", "[o]"), ("\n", "Nothing was sent")],
            );
            assert_eq!(
                bob.run(&["allow", id, "--yes"]).status,
                1,
                "the original must not pass for the edit"
            );
            play(
                &mut open_menu(&bob, id),
                &[("", "An earlier edit"), ("", "[Enter]"), ("s\n", "Sent to")],
            )
        } else {
            let allowed = bob.run(&["allow", id, "--yes"]);
            assert_eq!(allowed.status, 0, "seed {seed}: {allowed:?}");
            allowed.stderr.replace("  | ", "")
        };

        let received = wait("the message", || match &task {
            Some(task) => Some(api.call("task.get", json!({"taskId": task})))
                .filter(|record| record["task"]["status"]["state"] == "TASK_STATE_COMPLETED"),
            None => api.try_call("item.read", json!({"id": id})).ok(),
        });
        let arrived = read_all(&alice, &received);
        assert_eq!([arrived.contains(EDIT), shown.contains(EDIT)], [is_edited; 2], "seed {seed}");
        for MarkedText { word, excuse } in &new.texts {
            // A task's record keeps no metadata of a report.
            let must_arrive = !is_edited && (task.is_none() || metadata["note"] != *word);
            assert!(arrived.contains(word) || !must_arrive, "seed {seed}: {word} is lost");
            assert!(!arrived.contains(word) || !is_edited, "seed {seed}: {word} outlived the edit");
            let is_named = excuse.as_ref().is_some_and(|excuse| shown.contains(excuse));
            assert!(
                is_edited || is_named || shown.contains(word),
                "seed {seed}: {word} left unseen"
            );
        }
    }
}
