//! Measures the latency of CLI commands and of calls on the daemon's socket.
//!
//! Startup is compared with a process that does nothing (`true`, or `trivial` with `clap`). A call
//! is compared with a precomputed response of the same size, sent either by the thread that read
//! the request or, as in the engine, by a second thread. The measurements are interleaved, so that
//! load on the host slows them equally.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use messaging_loadgen::steal::CpuTicks;
use messaging_testkit::programs::{DaemonProcess, TestChildProcess, TestRunError};

/// The number of consecutive calls of one kind. If kinds alternated on every call, each would pay
/// for the work that the previous one does after responding.
const IN_A_ROW: usize = 20;

#[derive(clap::Args)]
pub(crate) struct CallsBenchArgs {
    /// How many calls to time.
    #[arg(long, default_value_t = 300)]
    calls: usize,
    /// The folder for the databases; its disk is measured.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    folder: PathBuf,
}

pub(crate) fn run(
    CallsBenchArgs { calls, folder: place }: CallsBenchArgs,
) -> Result<(), TestRunError> {
    let executable = sibling_program("messaging")?;
    let trivial = sibling_program("trivial")?;
    let folder = tempfile::Builder::new().prefix("calls-").tempdir_in(place)?;
    let daemon = DaemonProcess::start(&executable, &folder.path().join("a"))?;
    let mut status = TestChildProcess::command(&executable, "messaging");
    status.arg("--home").arg(daemon.home()).arg("status");
    let ticks = CpuTicks::now();
    compare(
        (calls, 1),
        &mut [
            ("a process that does nothing", &mut || start(&mut Command::new("/usr/bin/true"))),
            ("messaging --version", &mut || start(Command::new(&executable).arg("--version"))),
        ],
    )?;
    compare(
        (calls, 1),
        &mut [
            ("a trivial clap program", &mut || start(Command::new(&trivial).arg("--version"))),
            ("messaging status", &mut || start(&mut status)),
        ],
    )?;
    for method in ["daemon.health", "daemon.status"] {
        let question = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{{}}}}"#);
        let mut call = RepeatingIpcClient::greeted(daemon.home(), &question)?;
        call.exchange()?;
        let mut direct = RepeatingIpcClient::new(echo(call.answer.clone(), false)?, &question);
        let mut handed = RepeatingIpcClient::new(echo(call.answer.clone(), true)?, &question);
        compare(
            (calls, IN_A_ROW),
            &mut [
                ("an echo of the same size", &mut || direct.exchange()),
                ("the same by a second thread", &mut || handed.exchange()),
                (method, &mut || call.exchange()),
            ],
        )?;
    }
    print!("{}", ticks.steal_since().warning());
    Ok(())
}

/// Returns the path of a program from the same build. An executable's startup time depends on
/// everything linked into it.
pub(crate) fn sibling_program(name: &str) -> Result<PathBuf, TestRunError> {
    let path = std::env::current_exe()?.with_file_name(name);
    if path.exists() { Ok(path) } else { Err(format!("build it with `--bin {name}` too").into()) }
}

type NamedBenchmarkFn<'a> = (&'static str, &'a mut dyn FnMut() -> Result<(), TestRunError>);

/// Times several operations in interleaved batches of `in_a_row`, and prints each result relative
/// to the first.
fn compare(
    (turns, in_a_row): (usize, usize),
    what: &mut [NamedBenchmarkFn<'_>],
) -> Result<(), TestRunError> {
    let mut taken = vec![Vec::with_capacity(turns * in_a_row); what.len()];
    for _ in 0..turns {
        for ((_, act), taken) in what.iter_mut().zip(&mut taken) {
            for _ in 0..in_a_row {
                let start = Instant::now();
                act()?;
                taken.push(start.elapsed());
            }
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

fn start(command: &mut Command) -> Result<(), TestRunError> {
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).status()?;
    if status.success() { Ok(()) } else { Err(format!("a program ended with {status}").into()) }
}

/// A connection that repeats one request.
struct RepeatingIpcClient {
    socket: BufReader<UnixStream>,
    question: String,
    answer: String,
}

impl RepeatingIpcClient {
    fn new(socket: UnixStream, question: &str) -> Self {
        let question = format!("{question}\n");
        Self { socket: BufReader::new(socket), question, answer: String::new() }
    }

    /// Connects to a daemon and reads its hello.
    fn greeted(home: &Path, question: &str) -> Result<Self, TestRunError> {
        let mut line = Self::new(UnixStream::connect(home.join("run/admin.sock"))?, question);
        line.socket.read_line(&mut line.answer)?;
        Ok(line)
    }

    fn exchange(&mut self) -> Result<(), TestRunError> {
        self.answer.clear();
        self.socket.get_mut().write_all(self.question.as_bytes())?;
        self.socket.read_line(&mut self.answer)?;
        if self.answer.contains("\"error\"") { Err("the daemon refused".into()) } else { Ok(()) }
    }
}

/// Returns a socket that replies to every line with `answer`. Its threads exit when it closes.
fn echo(answer: String, handed_over: bool) -> std::io::Result<UnixStream> {
    let (ours, mut theirs) = UnixStream::pair()?;
    let mut questions = BufReader::new(theirs.try_clone()?).lines().map_while(Result::ok);
    let reply = move |_| theirs.write_all(answer.as_bytes());
    if handed_over {
        let (hand, handed) = mpsc::channel();
        std::thread::spawn(move || questions.try_for_each(|question| hand.send(question)));
        std::thread::spawn(move || handed.into_iter().try_for_each(reply));
    } else {
        std::thread::spawn(move || questions.try_for_each(reply));
    }
    Ok(ours)
}
