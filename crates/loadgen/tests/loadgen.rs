//! Runs the program as an operator would, against its own relay and against an existing one.
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output};

use messaging_relay::{GenesisPolicy, RelayServer, RelayServerConfig};
use messaging_runtime::log::{JsonLogger, LogSeverity};
use serde_json::Value;
use tokio::sync::oneshot;

fn run(folder: &Path, words: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_messaging-loadgen"))
        .args(words.split_whitespace())
        .arg("--folder")
        .arg(folder)
        .current_dir(folder)
        .output()
        .unwrap()
}

#[track_caller]
fn json(output: &Output) -> Value {
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && errors.is_empty(), "no terminal, no progress: {errors}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Runs a relay with the protocol's limits for the duration of `run`.
fn with_relay<T>(genesis: GenesisPolicy, run: impl FnOnce(SocketAddr) -> T) -> T {
    let folder = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut config = RelayServerConfig::loopback(folder.path().join("relay.db"));
    config.genesis = genesis;
    let relay = runtime
        .block_on(RelayServer::start(config, JsonLogger::stderr(LogSeverity::Error)))
        .unwrap();
    let address = relay.address();
    let (stop, stopped) = oneshot::channel::<()>();
    let served = runtime.spawn(relay.serve(async move {
        let _ = stopped.await;
    }));
    let result = run(address);
    drop(stop);
    runtime.block_on(served).unwrap().unwrap();
    result
}

#[test]
fn a_closed_loop_sends_everything_and_tells_it_second_by_second() {
    let folder = tempfile::tempdir().unwrap();
    let words =
        "--teams 2 --senders 3 --recipients 2 --messages 61 --in-flight 4 --csv out.csv --json";
    let told = json(&run(folder.path(), words));

    assert_eq!(told["messages"], 61);
    assert_eq!(told["refused"], serde_json::json!({}));
    for figure in ["acknowledgedPerSecond", "deliveredPerSecond"] {
        assert!(told[figure].as_f64().unwrap() > 0.0, "{told}");
    }

    let ack = &told["acknowledged"];
    let delivered = &told["delivered"];
    for spread in [ack, delivered] {
        let times = ["p50Ms", "p90Ms", "p99Ms", "maxMs"].map(|name| spread[name].as_f64().unwrap());
        assert!(times[0] > 0.0 && times.is_sorted(), "{told}");
    }

    let machine = &told["machine"];
    for yardstick in ["verifyPerSecond", "probeMs", "commitsPerSecond"] {
        assert!(machine[yardstick].as_f64().unwrap() > 0.0, "{told}");
    }
    assert!((0.0..=1.0).contains(&told["steal"].as_f64().unwrap()), "{told}");
    if cfg!(target_os = "linux") {
        for phase in ["warm", "end"] {
            let held = &told["relay"][phase];
            assert!(held["residentBytes"].as_u64().unwrap() > 1 << 20, "{told}");
            assert!(held["openFiles"].as_u64().unwrap() > 5, "a socket for each machine: {told}");
        }
    }

    let csv = std::fs::read_to_string(folder.path().join("out.csv")).unwrap();
    let sent =
        csv.lines().skip(1).map(|line| line.split(',').nth(1).unwrap().parse::<u32>().unwrap());
    assert_eq!(sent.sum::<u32>(), 61, "{csv}");

    std::fs::remove_file(folder.path().join("out.csv")).unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "nothing is left behind");
}

#[test]
fn an_open_loop_keeps_its_rate_and_ends_with_its_time() {
    let folder = tempfile::tempdir().unwrap();
    let told = json(&run(folder.path(), "--senders 2 --recipients 1 --rate 50 --seconds 1 --json"));
    let messages = told["messages"].as_u64().unwrap();
    assert!((1..=50).contains(&messages), "no more than were asked for: {told}");
    assert_eq!(told["pauseMs"], 40.0);
}

#[test]
fn a_relay_that_runs_already_is_loaded_within_its_limits() {
    let folder = tempfile::tempdir().unwrap();
    let output = with_relay(GenesisPolicy::Any, |relay| {
        let words = format!("--relay ws://{relay} --senders 1 --recipients 1 --messages 700");
        run(folder.path(), &words)
    });
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.contains("rate_limited") && text.contains("\nNext: "), "{text}");
}

#[test]
fn relay_that_forbids_team_creation_gets_a_genesis_allow_hint() {
    let folder = tempfile::tempdir().unwrap();
    let output = with_relay(GenesisPolicy::Machines([].into()), |relay| {
        run(folder.path(), &format!("--relay ws://{relay} --messages 1"))
    });
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(errors.contains("--genesis-allow any"), "{errors}");
}

#[test]
fn a_directory_binds_looks_up_and_commits() {
    let folder = tempfile::tempdir().unwrap();
    let told = json(&run(folder.path(), "directory --persons 40 --lookups 150 --json"));
    assert_eq!((&told["persons"], &told["lookups"]), (&Value::from(40), &Value::from(150)));
    for figure in ["boundPerSecond", "lookedUpPerSecond", "committedAfterMs"] {
        assert!(told[figure].as_f64().unwrap() > 0.0, "{told}");
    }
    assert!(
        told["epochs"].as_u64().unwrap() >= 2,
        "the first one and that of the bindings: {told}"
    );
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "nothing is left behind");

    let refused = run(folder.path(), "directory --persons 2 --lookups 5000");
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("more persons"));
}
