//! Tests workers as real processes: results, limits, and a crash of the worker, its supervising
//! keeper process or the daemon.
//! Spec: §11 "Workers"

use std::time::Duration;

use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_runtime::ancestry::ProcessAncestry;
use messaging_runtime::process::is_zombie;
use messaging_testkit::programs::{CommandOutput, command_lines};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::harness::{
    E2eDevice, E2eFixture, OutputExt as _, command, executable, failure, run, wait,
};

/// A command that never ends by itself.
const FOR_EVER: &str = "tail -f /dev/null";

/// Runs `spawn` with a shell script, in which `$M` is this program.
fn spawn(machine: &E2eDevice, options: &[&str], script: &str) -> CommandOutput {
    let args = [&["spawn"], options, &["--", "sh", "-c", script]].concat();
    let mut spawn = command(machine.home(), &args);
    spawn.env("M", executable()).env("PATH", std::env::var_os("PATH").unwrap());
    run(spawn, b"")
}

#[track_caller]
fn started(machine: &E2eDevice, options: &[&str], script: &str) -> Value {
    let ran = spawn(machine, &[options, &["--json"]].concat(), script);
    assert_eq!(ran.status, 0, "{ran:?}");
    serde_json::from_str::<Value>(&ran.stdout).unwrap()["worker"].clone()
}

fn result(machine: &E2eDevice, name: &str) -> Value {
    machine.json(&["workers", "wait", name])["workers"][0]["result"].clone()
}

fn task_state(machine: &E2eDevice, worker: &Value) -> Value {
    machine.call("agents.task", json!({"taskId": worker["task"]}))["task"]["status"]["state"]
        .clone()
}

pub(crate) fn pid(value: &Value) -> u32 {
    value.as_u64().unwrap().try_into().unwrap()
}

pub(crate) fn signal(process: &Value, signal: Signal) {
    // The process may have ended by itself.
    let _ = kill_process(Pid::from_raw(pid(process).try_into().unwrap()).unwrap(), signal);
}

pub(crate) fn lives(pid: u32) -> bool {
    ProcessAncestry::of(pid).is_some() && !is_zombie(pid)
}

#[test]
fn a_worker_posts_to_a_channel_only_as_the_persons_command_or_if_it_was_given() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    alice.ok(&["channel", "create", "ops", "bob"]);
    let post = "$M send '#ops' hello";
    let nested = |options| format!("$M spawn {options} --wait -- $M send '#ops' hello");
    for (options, script, expected) in [
        ("--scope team", post.to_owned(), "as the agent"),
        ("--scope own", post.to_owned(), "scope"),
        ("--scope team", nested("--scope team"), "the channels that it was given"),
        ("--scope team", nested("--channel ops"), "this agent was not given #ops"),
        ("--channel ops", nested("--channel ops"), "as the agent"),
        ("--channel opz", post.to_owned(), "you are not in a channel called"),
        ("--channel ops --scope tree", post.to_owned(), "--channel needs the scope team"),
    ] {
        let options: Vec<_> = options.split(' ').chain(["--wait"]).collect();
        let ran = spawn(&alice, &options, &format!("{script} 2>&1"));
        assert!((ran.stdout.clone() + &ran.stderr).contains(expected), "{script}: {ran:?}");
    }
}

#[test]
fn each_way_of_ending_gives_its_result_and_task_state() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    for (options, script, reason, exit, state) in [
        (&[][..], "echo out; echo err >&2", "exited", json!(0), "COMPLETED"),
        (&[], "echo out; echo err >&2; exit 3", "exited", json!(3), "FAILED"),
        (&[], "echo out; echo err >&2; kill -9 $$", "signaled", json!(137), "FAILED"),
        (
            &["--limit", "1"],
            "echo out; echo err >&2; tail -f /dev/null",
            "limit",
            json!(143),
            "FAILED",
        ),
    ] {
        let worker = started(&alice, &[options, &["--wait", "--name", "w"]].concat(), script);
        let result = &worker["result"];
        assert_eq!((&result["reason"], &result["exit"]), (&json!(reason), &exit), "{worker}");
        assert_eq!(result["output"], "out\n");
        assert_eq!(result["stderr"], if exit == 0 { "" } else { "err\n" });
        assert_eq!(task_state(&alice, &worker), format!("TASK_STATE_{state}"));
    }
    assert_eq!(alice.json(&["workers"])["workers"], json!([]));
    assert_eq!(alice.json(&["workers", "--all"])["workers"].as_array().unwrap().len(), 4);
    assert_eq!(alice.fails(&["send", "me/w", "Hello?"]), failure(6, "unknown_session"));
}

#[test]
fn a_worker_is_steered_speaks_as_itself_and_cannot_act_as_the_person() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let script = r#"until "$M" inbox --json | grep steerKey; do :; done
        "$M" send me/cli "Working on it." && "$M" grant block alice --yes 2>&1"#;
    let worker = started(&alice, &["--name", "w"], script);
    assert_eq!(task_state(&alice, &worker), "TASK_STATE_WORKING");
    assert_eq!(alice.run(&["workers", "wait", "w", "--timeout", "1"]).status, 8);
    alice.ok(&["send", "me/w", "Use the other branch."]);
    let output = result(&alice, "w")["output"].as_str().unwrap().to_owned();
    for expected in [r#""relation":"parent""#, worker["steerKey"].as_str().unwrap(), "forbidden: "]
    {
        assert!(output.contains(expected), "{output}");
    }
    let item = &alice.json(&["inbox"])["items"][0];
    assert_eq!((&item["from"]["agent"], &item["relation"]), (&json!("w"), &json!("child")));
}

#[test]
fn bad_requests_are_refused_and_create_nothing() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let first = started(&alice, &["--name", "w", "--key", "k"], FOR_EVER);
    assert_eq!(started(&alice, &["--key", "k"], FOR_EVER)["task"], first["task"]);
    assert_eq!(alice.fails(&["spawn", "--", "no-such-program"]), failure(6, "not_found"));
    assert_eq!(alice.fails(&["spawn", "--resume", "w", "More."]).1, "invalid_state");
    for (options, code) in [
        (&["--name", "w"][..], "invalid_state"),
        (&["--name", "cli"], "invalid_state"),
        (&["--cwd", "/no/such/folder"], "not_found"),
        (&["--cwd", "/", "--worktree"], "invalid_request"),
        (&["--title", &"x".repeat(65)], "invalid_request"),
    ] {
        assert_eq!(spawn(&alice, options, "true").failure().1, code, "{options:?}");
    }
    assert_eq!(alice.json(&["task", "list", "--all"])["total"], 1);
    alice.ok(&["task", "cancel", first["task"].as_str().unwrap()]);
    assert_eq!(result(&alice, "w")["reason"], "stopped");
}

#[test]
fn a_repeated_key_gives_its_own_worker() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let once = ["--name", "w", "--wait", "--group", "a", "b,c", "--key", "k"];
    started(&alice, &once, "echo one");
    started(&alice, &once[..3], "echo two");
    assert_eq!(started(&alice, &once, "echo three")["result"]["output"], "one\n");

    let repeated = spawn(&alice, &["--name", "w", "--group", "a", "b,c", "--key", "k"], "true");
    assert_eq!(repeated.stdout, "started nothing, because this key already ran w\n");
}

#[test]
fn spawn_fails_for_a_program_that_cannot_run_however_it_gets_its_input() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let script = fixture.path().join("claude");
    std::fs::write(&script, "#!/bin/sh\r\ntrue\r\n").unwrap();
    std::fs::set_permissions(&script, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();

    for (name, arguments) in [
        ("command", &["--", "claude"][..]),
        ("file", &["claude", "Say hello"]),
        ("pipe", &["claude", "Ask @bob"]),
        ("acp", &["--acp", "Say hello", "--", "claude"]),
    ] {
        let mut spawn = command(alice.home(), &[&["spawn", "--name", name], arguments].concat());
        spawn.env("PATH", fixture.path()).env("HOME", fixture.path());
        let ran = run(spawn, b"");

        assert_eq!(ran.failure(), failure(6, "not_found"), "{name}: {ran:?}");
        assert!(ran.stderr.contains("#! line"), "{name}: {ran:?}");
        let ended = result(&alice, name);
        assert_eq!(ended["exit"], 126, "{name}");
        assert!(!ended.to_string().contains("not_found"), "the gate's answer leaks: {ended}");
    }
}

#[test]
fn a_worker_that_spawns_in_a_loop_meets_the_limits_and_a_stop_ends_the_whole_tree() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let script = fixture.path().join("fork.sh");
    let log = fixture.path().join("log");
    let text = format!(
        "while why=$(\"$M\" spawn -- sh \"$0\" 2>&1); do :; done; echo \"${{why%%:*}}\" >>{}; {FOR_EVER}",
        log.display()
    );
    std::fs::write(&script, text).unwrap();
    started(&alice, &["--name", "top"], &format!("exec sh {}", script.display()));
    let refusals = wait("each worker's refusal", || {
        std::fs::read_to_string(&log).ok().filter(|text| text.lines().count() == 16)
    });
    assert!(
        refusals.lines().all(|code| ["rate_limited", "forbidden"].contains(&code)),
        "{refusals}"
    );
    let workers = alice.json(&["workers"])["workers"].as_array().unwrap().clone();
    assert_eq!(workers.len(), 16);
    assert!(workers.iter().all(|worker| worker["depth"].as_u64() <= Some(4)));
    assert_eq!(
        alice.json(&["workers", "stop", "top"])["workers"][0]["result"]["reason"],
        "stopped"
    );
    for worker in &workers {
        assert!(!lives(pid(&worker["pid"])));
        assert_eq!(task_state(&alice, worker), "TASK_STATE_CANCELED");
    }
}

#[test]
fn endless_output_is_cut_and_leftover_processes_and_files_are_not_kept() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let token = messaging_core::secrets::testing::table()
        .into_iter()
        .find(|row| row.0.as_str() == "npm_token");
    let script = format!(
        "yes 0123456789012345678901234567890123456789 | head -c 20000000; echo; {FOR_EVER} & printf '\\033[31m%s %s' $! {}",
        token.unwrap().1[0]
    );
    let result = &started(&alice, &["--wait"], &script)["result"];
    let output = result["output"].as_str().unwrap();
    assert_eq!((output.len(), &result["cut"]), (131_072, &json!(true)));
    let (child, rest) = output.lines().last().unwrap().split_once(' ').unwrap();
    assert_eq!(rest, "[redacted npm_token]");
    assert!(!lives(child.parse().unwrap()));

    let inner = r#"exec 7</dev/null; "$M" spawn --wait --json -- sh -c 'true <&7'"#;
    let outer = started(&alice, &["--wait"], inner);
    let inner: Value = serde_json::from_str(outer["result"]["output"].as_str().unwrap()).unwrap();
    assert_ne!(inner["worker"]["result"]["exit"], 0, "{inner}");
}

#[cfg(target_os = "linux")]
#[test]
fn every_descendant_ends_however_it_has_left_its_parent() {
    let (fixture, alice) = E2eFixture::alice_alone();

    for ending in ["exit", "stop", "limit", "lost"] {
        let marker = fixture.path().join(ending);
        std::fs::write(&marker, "").unwrap();
        let tail = format!("tail -f {}", marker.display());
        let mut escapes = vec![
            format!("setsid {tail} &"),
            format!("(setsid {tail} &)"),
            format!("setsid env -i {tail} &"),
        ];
        // Skip this case when the keeper is killed: an orphan with an empty environment can be
        // found only as the keeper's child.
        escapes.extend((ending != "lost").then(|| format!("(setsid env -i {tail} &)")));
        let count =
            || command_lines(&tail).unwrap().iter().filter(|line| line.starts_with(&tail)).count();

        let exit = marker.with_extension("fifo");
        assert!(std::process::Command::new("mkfifo").arg(&exit).status().unwrap().success());
        let script = format!("{}\nread line < {}", escapes.join("\n"), exit.display());
        let limit = if ending == "limit" { "3" } else { "600" };

        let worker = started(&alice, &["--name", "w", "--limit", limit], &script);
        wait("its children", || (count() == escapes.len()).then_some(()));

        match ending {
            "exit" => std::fs::write(&exit, "\n").unwrap(),
            "stop" => drop(alice.ok(&["workers", "stop", "w"])),
            "lost" => signal(&worker["keeperPid"], Signal::KILL),
            _ => {}
        }
        let ended = result(&alice, "w");
        assert_eq!(count(), 0, "{ending}: {ended}");
    }
}

#[test]
fn a_long_report_is_kept_whole_and_the_log_is_followed_to_its_end() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let script =
        r#"echo warned >&2; until "$M" inbox --json | grep -q steerKey; do :; done; seq 20000"#;
    let worker = started(&alice, &["--name", "w"], script);
    let mut follow = command(alice.home(), &["workers", "logs", "w", "--follow"]);
    let mut follow = follow.stdout(std::process::Stdio::piped()).spawn().unwrap();
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(follow.stdout.take().unwrap()));
    assert_eq!(lines.next().unwrap().unwrap(), "warned");
    alice.ok(&["send", "me/w", "Go."]);
    assert_eq!(lines.count(), 20_000);
    assert!(follow.wait().unwrap().success());
    let report: String = (1..=20_000).map(|n| format!("{n}\n")).collect();
    assert_eq!(result(&alice, "w")["output"], report);
    let task = alice.call("agents.task", json!({"taskId": worker["task"]}));
    assert_eq!(task["task"]["artifacts"][0]["parts"][0]["text"], report);
    assert!(alice.run(&["send", "me/w", "More."]).stderr.contains("has no conversation"));
}

#[test]
fn a_report_past_the_limit_keeps_its_end_and_its_task_says_so() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let worker = started(&alice, &["--name", "w"], "seq 40000");
    assert_eq!(result(&alice, "w")["cut"], true);

    let shown = alice.ok(&["task", "show", worker["task"].as_str().unwrap()]);
    assert!(shown.contains("Only the end of its output was kept.") && shown.contains("40000"));
}

/// `WORKER_KILLS=100` makes this a long run.
#[test]
fn killing_the_worker_the_keeper_or_the_daemon_gives_one_result_and_leaves_no_process() {
    let rounds = std::env::var("WORKER_KILLS").map_or(6, |rounds| rounds.parse().unwrap());
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let mut rng = SeededRandom::new(26);
    let key = "the-key-of-a-watching-terminal";
    let mut ended = 0;

    for round in 0..rounds {
        let name = format!("w{round}");
        let marker = fixture.path().join(format!("marker{round}"));
        std::fs::write(&marker, "").unwrap();
        // The command starts a background child, then exits after a short loop, so the kill may
        // come before or after its exit.
        let script = format!(
            "tail -f {} & echo out; i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done",
            marker.display()
        );

        let args = ["spawn", "--name", &name, "--", "sh", "-c", &script];
        let mut spawning = command(alice.home(), &args);
        let mut spawning = spawning
            .env("PATH", std::env::var_os("PATH").unwrap())
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .spawn()
            .unwrap();

        let mut ipc = alice.ipc();
        ipc.call("session.register", &json!({"key": key, "agent": "cli", "name": "watcher"}))
            .unwrap()
            .unwrap();
        let mut look = |member: &str| {
            loop {
                let params = json!({"key": key, "names": [name]});
                match ipc.call("worker.wait", &params).unwrap() {
                    Ok(found) if !found["workers"][0][member].is_null() => {
                        break found["workers"][0].clone();
                    }
                    _ => {
                        assert!(spawning.try_wait().unwrap().is_none_or(|status| status.success()))
                    }
                }
            }
        };

        let member = ["pid", "keeperPid", "keeperPid"][round % 3];
        let worker = look(member);
        // This waits for nothing: it picks the moment of the kill.
        let delay = u64::from(random::bytes::<1>(&mut rng)[0]).pow(2);
        std::thread::sleep(Duration::from_micros(delay));
        if round % 3 < 2 {
            signal(&worker[member], Signal::KILL);
        } else {
            alice.kill();
            alice.start();
        }
        spawning.wait().unwrap();

        let first = result(&alice, &name);
        wait("the keeper's exit", || (!lives(pid(&worker["keeperPid"]))).then_some(()));
        assert_eq!(result(&alice, &name), first);
        let left = command_lines(marker.to_str().unwrap()).unwrap();
        assert!(left.is_empty(), "round {round}: {first}: {left:?}");

        let task = alice.call("agents.task", json!({"taskId": worker["task"]}));
        let outputs = task["task"]["artifacts"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|artifact| artifact["name"] == "output");
        assert_eq!(outputs.count(), 1, "{task}");
        assert_eq!(task["task"]["status"]["state"] == "TASK_STATE_COMPLETED", first["exit"] == 0);
        ended += 1;
    }

    assert_eq!(alice.json(&["task", "list", "--all"])["total"], ended);
}

#[test]
fn a_lost_worker_is_listed_until_it_is_cleaned_and_no_message_restarts_a_command() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let worker = started(&alice, &["--name", "w"], FOR_EVER);
    signal(&worker["keeperPid"], Signal::KILL);
    assert_eq!(result(&alice, "w")["reason"], "lost");

    let waiting = &alice.json(&["workers"])["waiting"][0];
    assert_eq!([&waiting["stage"], &waiting["next"]], ["interrupted", "messaging workers clean w"]);
    assert_eq!(alice.json(&["status"])["needs"][0]["kind"], "interrupted");
    let sent = run(command(alice.home(), &["send", "me/w", "Again.", "--yes"]), b"");
    assert!(sent.stderr.contains("has no conversation"), "{sent:?}");

    alice.ok(&["workers", "clean", "w"]);
    assert_eq!(alice.json(&["workers"]), json!({"workers": [], "waiting": []}));
}
