//! Tests which addresses and mail a headless run inherits (R72).
//! Spec: §8.2 "Sessions"

use serde_json::{Value, json};

use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use crate::config::WakeCommand;
use crate::turn::input::{DaemonInput, WakeAttemptOutcome};

/// Bob's folder `shop`, and his agent `api`, which writes to it.
struct ShopFixture {
    engines: DaemonEngineFixture,
    sender: TestSessionHandle,
}

fn window() -> Value {
    json!({"agent": "codex", "name": "shop", "folder": "/shop"})
}

fn script() -> Value {
    json!({"agent": "codex", "name": "shop", "folder": "/shop", "headless": true, "namedAfterFolder": true})
}

impl ShopFixture {
    fn new() -> Self {
        let mut engines = DaemonEngineFixture::connected(&[("bob", "desk")]);
        let sender = engines.session(0, "api", json!({}));
        Self { engines, sender }
    }

    /// Starts a client, whose hook then reports its conversation. Returns its name too.
    fn start(&mut self, params: Value, conversation: &str) -> (TestSessionHandle, String) {
        let session = self.engines.session(0, "shop", params.clone());
        let name = self.report(&session, params, conversation);
        (session, name)
    }

    fn report(&mut self, session: &TestSessionHandle, mut params: Value, id: &str) -> String {
        params["conversation"] = json!(id);
        params["hooks"] = json!(true);
        let registered = self.engines.ask(session, "session.register", params).unwrap();
        registered["name"].as_str().unwrap().to_owned()
    }

    /// Runs a client to its end, and returns its name and the number of its messages.
    fn run(&mut self, params: Value, conversation: &str) -> (String, usize) {
        let (session, name) = self.start(params, conversation);
        let count = self.engines.texts(&session).len();
        self.engines.leave(&session);
        (name, count)
    }

    fn write(&mut self, name: &str) {
        self.engines.send(&self.sender, &format!("bob/{name}"), "waiting");
    }
}

#[test]
fn headless_run_inherits_no_windows_address_or_mail() {
    let mut named_script = script();
    named_script["namedAfterFolder"] = json!(false);
    for script in [script(), named_script] {
        for (has_mail, days) in [(true, 0), (false, 0), (true, 2), (false, 2)] {
            let mut fixture = ShopFixture::new();
            fixture.run(window(), "typed");
            fixture.engines.doze(days * 86_400_000);
            if has_mail {
                fixture.write("shop");
            }

            // The last script continues the window's conversation.
            for conversation in ["first", "second", "typed"] {
                assert_eq!(fixture.run(script.clone(), conversation), ("shop-2".into(), 0));
            }
            assert_eq!(fixture.run(window(), "typed"), ("shop".into(), usize::from(has_mail)));
        }
    }
}

#[test]
fn headless_run_inherits_an_earlier_runs_mail_only_by_its_own_name_or_conversation() {
    for (is_named_after_folder, conversation, expected) in
        [(true, "new", ("shop-2", 0)), (true, "old", ("shop", 1)), (false, "new", ("shop", 1))]
    {
        let mut fixture = ShopFixture::new();
        let mut script = script();
        script["namedAfterFolder"] = json!(is_named_after_folder);
        fixture.run(script.clone(), "old");
        fixture.write("shop");

        let (name, count) = fixture.run(script, conversation);

        assert_eq!((name.as_str(), count), expected);
    }
}

#[test]
fn headless_run_inherits_a_windows_mail_only_while_its_wake_command_starts_it() {
    for (outcome, delay_ms, is_woken) in [
        (None, 0, true),
        (Some(WakeAttemptOutcome::Done), 59_000, true),
        (Some(WakeAttemptOutcome::Done), 60_000, false),
        (Some(WakeAttemptOutcome::Failed), 0, false),
    ] {
        let mut fixture = ShopFixture::new();
        let command = WakeCommand { argv: vec!["/usr/local/bin/wake".to_owned()], folder: None };
        fixture.engines.configure(0, |config| {
            config.wake_commands.insert("shop".parse().unwrap(), command);
        });
        fixture.sender = fixture.engines.session(0, "docs", json!({}));
        fixture.run(window(), "typed");
        fixture.write("shop");
        let (call, ..) = fixture.engines.daemons[0].wakes.pop().unwrap();
        if let Some(end) = outcome {
            fixture.engines.input(0, DaemonInput::Woken { call, end });
        }
        fixture.engines.advance(delay_ms);

        let expected = if is_woken { ("shop".into(), 1) } else { ("shop-2".into(), 0) };
        assert_eq!(fixture.run(script(), "woken"), expected, "{outcome:?}");
        assert_eq!(fixture.run(script(), "woken"), ("shop-2".into(), 0), "{outcome:?}");
    }
}

#[test]
fn editor_gets_the_windows_address_unless_it_has_used_its_own() {
    for (has_sent, expected) in [(false, "shop"), (true, "shop-2")] {
        let mut fixture = ShopFixture::new();
        fixture.run(window(), "typed");
        fixture.write("shop");
        let (editor, _) = fixture.start(script(), "editor");
        if has_sent {
            fixture.engines.send(&editor, "bob/api", "Which port?");
        }

        assert_eq!(fixture.report(&editor, window(), "editor"), expected);

        assert_eq!(fixture.engines.texts(&editor).len(), usize::from(!has_sent));
        fixture.engines.leave(&editor);
        assert_ne!(fixture.run(script(), "later").0, expected, "it was a window's address");
    }
}

#[test]
fn script_on_a_shared_server_leaves_waiting_mail_at_its_address() {
    for earlier in [window(), script()] {
        let mut fixture = ShopFixture::new();
        let (shared, _) = fixture.start(earlier, "earlier");
        fixture.write("shop");

        assert_eq!(fixture.report(&shared, script(), "scripted"), "shop-2");

        assert!(fixture.engines.texts(&shared).is_empty());
        assert_eq!(fixture.run(window(), "next"), ("shop".into(), 1));
    }
}
