//! The server ends with its host.

use super::*;

fn send_signal(host: &TestMcpHost, signal: &str) {
    let kill = format!("kill -s {signal} {}", host.child.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
}

#[test]
fn signal_ends_the_server_with_success() {
    for signal in ["TERM", "INT"] {
        let home = private_home();
        let mut host = initialized(&mut program(home.path()));
        send_signal(&host, signal);
        assert_eq!(host.child.wait().unwrap().code(), Some(0), "{signal}");
    }
}

/// The ways for a parent to end. Each has the parent's setup commands, the signal that it gets, and
/// whether the pipe to the server closes. Note that a shell gives a background command no input
/// unless the input is redirected explicitly.
const ENDS: [(&str, &str, bool); 8] = [
    ("", "KILL", true),
    ("", "KILL", false),
    ("", "TERM", false),
    ("", "HUP", false),
    ("", "SEGV", true),
    // The parent exits by itself.
    ("trap 'exit 0' USR1;", "USR1", false),
    // The parent is suspended when it is killed.
    ("(sleep 0.1; kill -s STOP $$) &", "KILL", false),
    // The server is in another process group, so it gets none of the parent group's signals.
    ("set -m;", "KILL", false),
];

/// The default number of rounds. `MESSAGING_TEST_ROUNDS` overrides it.
const ROUNDS: usize = 20;

#[test]
fn no_server_outlives_its_parent_however_that_ends() {
    let rounds = std::env::var("MESSAGING_TEST_ROUNDS").ok().and_then(|text| text.parse().ok());
    let rounds: usize = rounds.unwrap_or(ROUNDS);
    // Under `nohup`, shells ignore HUP.
    let ignored = Command::new("sh").args(["-c", "kill -s HUP $$"]).status().unwrap().success();

    for round in 0..rounds {
        let (before, signal, closes) = ENDS[round % ENDS.len()];
        let signal = if signal == "HUP" && ignored { "KILL" } else { signal };
        let home = private_home();
        let mut command = Command::new("sh");
        let script = format!("exec 3<&0; {before} \"$@\" <&3 & wait");
        command.args(["-c", &script, "sh", PROGRAM, "--home"]).arg(home.path());
        let mut host = initialized(&mut command);

        send_signal(&host, signal);
        host.child.wait().unwrap();
        if closes {
            drop(host.to.take());
        }

        // The server's end of the pipe closes when the server is gone.
        let (gone, told) = std::sync::mpsc::channel();
        let TestMcpHost { from, .. } = &mut host;
        let mut from = std::mem::replace(from, BufReader::new(spare()));
        std::thread::spawn(move || {
            let mut rest = String::new();
            from.read_to_string(&mut rest).unwrap();
            gone.send(rest).unwrap();
        });
        let rest = told.recv_timeout(Duration::from_secs(60));
        assert_eq!(rest.as_deref(), Ok(""), "round {round}: {before} {signal}");
        assert_eq!(host.to.is_none(), closes);
    }

    println!("{rounds} parents ended and no server stayed");
}

/// Returns an empty `ChildStdout` as a placeholder.
fn spare() -> ChildStdout {
    let mut child = Command::new("true").stdout(Stdio::piped()).spawn().unwrap();
    child.wait().unwrap();
    child.stdout.take().unwrap()
}

#[test]
fn a_host_that_is_killed_leaves_no_server_behind_even_when_its_pipes_stay_open() {
    let home = private_home();
    // The shell acts as the MCP host. This test keeps the pipes open after the shell ends.
    let script = "exec 3<&0; \"$@\" <&3 & wait";
    let mut command = Command::new("sh");
    command.args(["-c", script, "sh", PROGRAM, "--home"]).arg(home.path());
    let mut host = initialized(&mut command);
    host.child.kill().unwrap();
    host.child.wait().unwrap();
    // The server's end of the pipe closes when the server is gone.
    let mut rest = String::new();
    host.from.read_to_string(&mut rest).unwrap();
    assert_eq!(rest, "");
    assert!(host.to.is_some());
}
