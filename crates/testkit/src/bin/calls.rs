//! Measures what a person waits for at the command line, and an agent's program at the daemon's socket.
//!
//! ```text
//! cargo run --release --bin calls [-- --calls N] [--folder PATH]
//! ```
//!
//! Beside a start stands what a process costs that does nothing (`true`), beside a call what a line costs that a thread
//! sends back as it is. All are taken in turns, so that a busy machine slows them alike.
#![forbid(unsafe_code)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command that people and CI read")]

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use messaging_testkit::programs::{self, Daemon, Problem, Process};

const USAGE: &str = "usage: calls [--calls N] [--folder PATH]";

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if let Some(status) = programs::stand_in(&arguments) {
        return status;
    }
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("calls: {problem}\n{USAGE}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[OsString]) -> Result<(), Problem> {
    let (mut calls, mut place) = (300_usize, std::env::temp_dir());
    let mut words = arguments.iter().skip(1);
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or("a value is missing");
        match word.to_str() {
            Some("--calls") => calls = value()?.to_str().ok_or("no number")?.parse()?,
            Some("--folder") => place = PathBuf::from(value()?),
            _ => return Err("an unknown word".into()),
        }
    }
    let executable = std::env::current_exe()?;
    let folder = tempfile::Builder::new().prefix("calls-").tempdir_in(place)?;
    let daemon = Daemon::start(&executable, &folder.path().join("a"))?;
    let messaging = |args: &[&str]| {
        let mut command = Process::command(&executable, "messaging");
        command.arg("--home").arg(daemon.home()).args(args);
        command
    };
    compare(
        calls,
        &mut [
            ("a process that does nothing", &mut || start(&mut Command::new("true"))),
            ("messaging --version", &mut || start(&mut messaging(&["--version"]))),
            ("messaging status", &mut || start(&mut messaging(&["status"]))),
        ],
    )?;
    let (ours, theirs) = UnixStream::pair()?;
    let echo = std::thread::spawn(move || send_back(theirs));
    let mut echoed = Line::new(ours, HEALTH);
    let mut health = Line::greeted(daemon.home(), HEALTH)?;
    let mut counts = Line::greeted(daemon.home(), STATUS)?;
    compare(
        calls * 10,
        &mut [
            ("a line that comes back", &mut || echoed.exchange()),
            ("daemon.health", &mut || health.exchange()),
            ("daemon.status", &mut || counts.exchange()),
        ],
    )?;
    drop(echoed);
    echo.join().map_err(|_| "the echo panicked")??;
    Ok(())
}

const HEALTH: &str = r#"{"jsonrpc":"2.0","id":1,"method":"daemon.health","params":{}}"#;
/// The engine itself answers this one.
const STATUS: &str = r#"{"jsonrpc":"2.0","id":1,"method":"daemon.status","params":{}}"#;

type Measured<'a> = (&'static str, &'a mut dyn FnMut() -> Result<(), Problem>);

/// Takes the times of several things in turns, and prints them beside the first's.
fn compare(times: usize, what: &mut [Measured<'_>]) -> Result<(), Problem> {
    let mut taken = vec![Vec::with_capacity(times); what.len()];
    for _ in 0..times {
        for ((_, act), taken) in what.iter_mut().zip(&mut taken) {
            let start = Instant::now();
            act()?;
            taken.push(start.elapsed());
        }
    }
    let mut least = None;
    for ((name, _), mut taken) in what.iter().zip(taken) {
        taken.sort_unstable();
        let at =
            |percent: usize| taken.get(taken.len() * percent / 100).copied().unwrap_or_default();
        let least = *least.get_or_insert(at(50));
        let ratio = at(50).as_secs_f64() / least.max(Duration::from_nanos(1)).as_secs_f64();
        println!(
            "{name:<28} p50 {:>8.3} ms   p99 {:>8.3} ms   {ratio:>5.2}",
            ms(at(50)),
            ms(at(99))
        );
    }
    Ok(())
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn start(command: &mut Command) -> Result<(), Problem> {
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).status()?;
    if status.success() { Ok(()) } else { Err(format!("a program ended with {status}").into()) }
}

/// A connection that asks the same question again and again.
struct Line {
    socket: BufReader<UnixStream>,
    question: String,
    answer: String,
}

impl Line {
    fn new(socket: UnixStream, question: &str) -> Self {
        let question = format!("{question}\n");
        Self { socket: BufReader::new(socket), question, answer: String::new() }
    }

    /// A connection to a daemon, behind its hello.
    fn greeted(home: &Path, question: &str) -> Result<Self, Problem> {
        let mut line = Self::new(UnixStream::connect(home.join("run/admin.sock"))?, question);
        line.socket.read_line(&mut line.answer)?;
        Ok(line)
    }

    fn exchange(&mut self) -> Result<(), Problem> {
        self.answer.clear();
        self.socket.get_mut().write_all(self.question.as_bytes())?;
        self.socket.read_line(&mut self.answer)?;
        if self.answer.contains("\"error\"") { Err("the daemon refused".into()) } else { Ok(()) }
    }
}

fn send_back(socket: UnixStream) -> std::io::Result<()> {
    let (mut back, mut line) = (socket.try_clone()?, String::new());
    let mut socket = BufReader::new(socket);
    while socket.read_line(&mut line)? > 0 {
        back.write_all(line.as_bytes())?;
        line.clear();
    }
    Ok(())
}
