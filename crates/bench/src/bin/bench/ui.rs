//! Measures `messaging ui` on a home with 200,000 messages: the time to the first full frame, the
//! response to a key press, and CPU time while idle.
//!
//! Each time is measured from the program's start or the key press until the text appears on an
//! emulated screen. The same run measures a home with three messages.

use std::time::{Duration, Instant};

use messaging_daemon_engine::LAYOUT;
use messaging_store::SqlStore;
use messaging_testkit::programs::{DaemonProcess, PtyProcess, TestChildProcess, TestRunError};
use serde_json::json;

const ROUNDS: usize = 21;
const IDLE: Duration = Duration::from_secs(10);

pub(crate) fn run() -> Result<(), TestRunError> {
    let folder = tempfile::Builder::new().prefix("ui-").tempdir()?;
    let mut daemon = DaemonProcess::start(&std::env::current_exe()?, &folder.path().join("a"))?;
    let mut ipc = daemon.ipc()?;
    ipc.call("team.createPersonal", &json!({"team": "bench", "person": "alice", "label": "a"}))??;
    let key = |name: &str| format!("the-key-of-the-benchmark-{name}");
    for name in ["api", "web"] {
        ipc.call("session.register", &json!({"key": key(name), "agent": "codex", "name": name}))??;
    }
    let text = "A message of ordinary length, long enough to wrap once on a narrow screen.";
    ipc.call("person.send", &json!({"conversation": "dm:alice", "text": text}))??;
    let sent = ipc.call(
        "msg.send",
        &json!({"key": key("web"), "to": "alice/api", "parts": [{"text": text}]}),
    )??;
    ipc.call("item.read", &json!({"key": key("api"), "id": sent["results"][0]["envelopeId"]}))??;
    measure("3 messages", &mut daemon)?;
    daemon.stop()?;
    let store = SqlStore::open(&daemon.home().join("messaging.db"), &LAYOUT, &[])
        .map_err(|error| error.to_string())?;
    for (table, rows) in [("lines", 100_000), ("inbox", 50_000), ("sent", 50_000)] {
        duplicate_row(&store, table, rows)?;
    }
    drop(store);
    daemon.restart()?;
    measure("200,000 messages", &mut daemon)?;

    daemon.stop()?;
    let store = SqlStore::open(&daemon.home().join("messaging.db"), &LAYOUT, &[])
        .map_err(|error| error.to_string())?;
    for table in ["inbox", "sent", "sent_text"] {
        store.write(|tx| tx.execute(&format!("DELETE FROM {table} WHERE id LIKE '0100%'"), ()))?;
        duplicate_row(&store, table, 100_000)?;
    }
    store.write(|tx| {
        tx.execute("INSERT INTO inbox_found (inbox_found) VALUES ('delete-all')", ())
    })?;
    drop(store);
    daemon.restart()?;
    search(&daemon)
}

/// Measures a `mail search` that finds nothing: immediately, and again after the daemon has indexed
/// the mail.
fn search(daemon: &DaemonProcess) -> Result<(), TestRunError> {
    let time = |words: &[&str]| {
        let start = Instant::now();
        let output = TestChildProcess::command(&std::env::current_exe()?, "messaging")
            .arg("--home")
            .arg(daemon.home())
            .args(words)
            .output()?;
        output
            .status
            .success()
            .then(|| start.elapsed().as_secs_f64() * 1e3)
            .ok_or(TestRunError::from("a command failed"))
    };
    let miss = ["mail", "search", "ordinary zebra"];
    println!("mail search among 200,000 messages, before they are indexed: {:.0} ms", time(&miss)?);
    std::thread::sleep(Duration::from_secs(100));
    for words in [&miss[..], &["mail", "search", "ordinary"], &["status"]] {
        let mut times = (0..ROUNDS).map(|_| time(words)).collect::<Result<Vec<_>, _>>()?;
        times.sort_by(f64::total_cmp);
        println!("{}: {:.1} ms", words.join(" "), times[ROUNDS / 2]);
    }
    Ok(())
}

/// Copies a table's only row under new ids.
fn duplicate_row(store: &SqlStore, table: &str, rows: u32) -> Result<(), TestRunError> {
    let sql = format!("SELECT name FROM pragma_table_info('{table}')");
    let columns: Vec<String> = store.view().rows(&sql, (), |row| row.get(0))?;
    let value = |column: &String| match column.as_str() {
        "id" => "printf('01%024d', i)".to_owned(),
        "seq" | "change_seq" => format!("{column} + i"),
        "ts" | "arrived_at" => format!("{column} - i"),
        _ => column.clone(),
    };
    let values = columns.iter().map(value).collect::<Vec<_>>().join(", ");
    let sql = format!(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows} - 1)
         INSERT INTO {table} SELECT {values} FROM {table}, n"
    );
    store.write(|tx| tx.execute(&sql, ()))?;
    Ok(())
}

fn measure(what: &str, daemon: &mut DaemonProcess) -> Result<(), TestRunError> {
    let mut times: [Vec<f64>; 4] = Default::default();
    let mut last = None;
    for _ in 0..ROUNDS {
        drop(last.take());
        let mut command = TestChildProcess::command(&std::env::current_exe()?, "messaging");
        command.arg("--home").arg(daemon.home()).arg("ui");
        let start = Instant::now();
        let terminal = last.insert(PtyProcess::start(command, 120, 40)?);
        terminal.wait_for_text("api ↔ web")?;
        times[0].push(start.elapsed().as_secs_f64() * 1e3);
        // Each key is paired with a text that appears only after that key is pressed.
        for (at, key, text) in
            [(1, "2", "SEES MAIL"), (2, "3", "ordinary length"), (3, "i", "Esc close")]
        {
            let start = Instant::now();
            terminal.press(key)?;
            terminal.wait_for_text(text)?;
            times[at].push(start.elapsed().as_secs_f64() * 1e3);
        }
    }
    let [first, view, open, input] = times.map(|mut times| {
        times.sort_by(f64::total_cmp);
        times[ROUNDS / 2]
    });
    let pids = [last.as_ref().map_or(0, PtyProcess::pid), daemon.process()?.pid()];
    let before = pids.map(cpu_ms);
    std::thread::sleep(IDLE);
    let [ui, daemon] = [0, 1].map(|at| cpu_ms(pids[at]) - before[at]);
    println!(
        "{what}: first frame {first:.1} ms; change of view {view:.1} ms, with a conversation to load {open:.1} ms; \
         key in a conversation {input:.1} ms; CPU in {IDLE:?} idle: interface {ui:.2} ms, daemon {daemon:.2} ms"
    );
    Ok(())
}

/// Sums the CPU time of a process's threads. It is NaN without Linux's `/proc`.
fn cpu_ms(pid: u32) -> f64 {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return f64::NAN };
    let nanoseconds = threads.flatten().filter_map(|thread| {
        std::fs::read_to_string(thread.path().join("schedstat"))
            .ok()?
            .split(' ')
            .next()?
            .parse::<f64>()
            .ok()
    });
    nanoseconds.sum::<f64>() / 1e6
}
