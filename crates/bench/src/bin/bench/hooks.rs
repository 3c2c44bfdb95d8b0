//! Measures the hook's overhead on each agent step, and checks many calls for leaks.
//!
//! A relay, a daemon and an agent's server run as real programs, and this process acts as the
//! harness. Like a harness, it starts a new `messaging-harness` process for each call: with the daemon
//! running, stopped (SIGSTOP) and gone. The baseline is a process that does nothing (its
//! `--version`). After `--calls` hooks, it counts the daemon's open files and memory and the files in
//! the folder of session files. A leak is a failure.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use messaging_runtime::process::{open_files_of, resident_bytes_of};
use messaging_testkit::programs::{
    BlockingAdminClient, DaemonProcess, RelayProcess, TestChildProcess, TestRunError, WAIT_TIMEOUT,
    until,
};
use rustix::process::Signal;
use serde_json::{Value, json};

/// Memory growth of up to this many bytes per call does not count as a leak.
const NOISE: u64 = 1_024;

#[derive(clap::Args)]
pub(crate) struct HooksBenchArgs {
    /// How many hooks to time.
    #[arg(long, default_value_t = 1_000)]
    calls: u64,
    /// The folder for the databases; its disk is measured.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    folder: PathBuf,
}

pub(crate) fn run(
    HooksBenchArgs { calls, folder: place }: HooksBenchArgs,
) -> Result<(), TestRunError> {
    let executable = std::env::current_exe()?;
    let program = crate::calls::sibling_program("messaging-harness")?;
    let folder = tempfile::Builder::new().prefix("hooks-").tempdir_in(place)?;
    let relay = RelayProcess::start(&executable, &folder.path().join("relay.db"), &[])?;
    let mut daemon = DaemonProcess::start(&executable, &folder.path().join("a"))?;
    let mut ipc = daemon.ipc()?;
    let create = json!({"relay": relay.url(), "team": "bench", "person": "alice", "label": "a"});
    ipc.call("team.create", &create)??;
    let server = BenchMcpServer::start(&executable, daemon.home())?;
    let bench = HookBenchmark { program: &program, home: daemon.home().to_owned() };
    // On a busy host the hook can time out and print nothing, so retry.
    until("a hook that knows its server", WAIT_TIMEOUT, || {
        let (_, said) = bench.hook("SessionStart", &json!({"source": "startup"}))?;
        Ok(said.contains("You are").then_some(()))
    })?;
    let few = calls.clamp(1, 100);
    report("a process that does nothing", &bench.measure(few, HookBenchmark::nothing)?);
    let tool = |bench: &HookBenchmark<'_>| bench.tool();
    bench.measure(few, tool)?;
    let pid = daemon.process()?.pid();
    let before = LeakCheckSample::sample(pid, &bench.home)?;
    let up = bench.measure(calls, tool)?;
    let after = LeakCheckSample::sample(pid, &bench.home)?;
    report("daemon up", &up);
    println!("{calls} calls left: {before} before, {after} after");
    if after.files > before.files + 8 || after.session_files > before.session_files {
        return Err("the calls left files open, or files".into());
    }
    if after.memory > before.memory + 8 * 1_024 * 1_024 + calls * NOISE {
        return Err("the calls left memory in use".into());
    }
    for files in [100, 100_000] {
        before_a_tool(&bench, &mut ipc, &folder.path().join(files.to_string()), files)?;
    }
    daemon.process()?.signal(Signal::STOP)?;
    let stopped = bench.measure(few, tool);
    daemon.process()?.signal(Signal::CONT)?;
    report("daemon stopped", &stopped?);
    daemon.stop()?;
    report("daemon gone", &bench.measure(few, tool)?);
    drop(server);
    Ok(())
}

/// Measures the hook that runs before an edit, in a new repository: first with no other agent, then
/// when the hook must ask git about another agent's edit.
fn before_a_tool(
    bench: &HookBenchmark<'_>,
    ipc: &mut BlockingAdminClient,
    root: &Path,
    files: u32,
) -> Result<(), TestRunError> {
    for file in 0..files {
        let folder = root.join((file / 100).to_string());
        std::fs::create_dir_all(&folder)?;
        std::fs::write(folder.join(file.to_string()), "text")?;
    }
    let root = messaging_runtime::files::real(root)?;
    let git = |args: &[&str]| {
        let start = Instant::now();
        let identity = ["-c", "user.name=bench", "-c", "user.email=bench@example.org"];
        let output = Command::new("git").current_dir(&root).args(identity).args(args).output()?;
        output.status.success().then_some(()).ok_or("git failed")?;
        Ok::<_, TestRunError>((start.elapsed(), String::from_utf8(output.stdout)?))
    };
    for args in [&["init"][..], &["add", "."], &["commit", "--message=First"], &["status"]] {
        git(args)?;
    }
    let head = git(&["rev-parse", "HEAD"])?.1;
    let key = format!("the-key-of-the-other-agent-{files}");
    ipc.call(
        "session.register",
        &json!({"key": key, "name": format!("other{files}"), "agent": "mcp"}),
    )??;
    let hook = |file: u32| {
        let input = json!({"cwd": root, "tool_name": "Edit", "tool_input": {"file_path": format!("0/{file}")}});
        bench.hook("PreToolUse", &input)
    };
    let mut times: [Vec<Duration>; 4] = Default::default();
    for file in 0..50 {
        let [nothing, alone, status, asking] = &mut times;
        nothing.push(bench.nothing()?);
        alone.push(hook(file)?.0);
        // An edit that keeps the file's size is the slower case, because the file must be hashed.
        std::fs::write(root.join(format!("0/{file}")), "edit")?;
        let edited = json!({"repository": root.join(".git"), "worktree": root, "path": format!("0/{file}"), "head": head.trim()});
        ipc.call(
            "activity.report",
            &json!({"key": key, "event": {"type": "tool_end", "digest": "d", "edited": [edited]}}),
        )??;
        status.push(git(&["status", "--porcelain"])?.0);
        let (took, said) = hook(file)?;
        said.contains("deny").then_some(()).ok_or("the edit was not refused")?;
        asking.push(took);
    }
    println!("in a repository of {files} files:");
    let names = [
        "a process that does nothing",
        "before a tool, alone",
        "git status",
        "before a tool, asking git",
    ];
    for (name, mut times) in names.into_iter().zip(times) {
        times.sort_unstable();
        report(name, &times);
    }
    Ok(())
}

struct HookBenchmark<'a> {
    program: &'a Path,
    home: PathBuf,
}

impl HookBenchmark<'_> {
    /// Runs one hook and returns its duration and output.
    fn hook(&self, event: &str, more: &Value) -> Result<(Duration, String), TestRunError> {
        let mut input = json!({"session_id": "c1", "cwd": "/x", "hook_event_name": event});
        if let (Some(input), Some(more)) = (input.as_object_mut(), more.as_object()) {
            input.extend(more.clone());
        }
        self.call(&["hook", "claude-code"], input.to_string().as_bytes())
    }

    fn tool(&self) -> Result<Duration, TestRunError> {
        Ok(self.hook("PostToolUse", &json!({"tool_name": "Bash", "tool_response": {}}))?.0)
    }

    fn nothing(&self) -> Result<Duration, TestRunError> {
        Ok(self.call(&["--version"], b"")?.0)
    }

    fn call(&self, args: &[&str], input: &[u8]) -> Result<(Duration, String), TestRunError> {
        let start = Instant::now();
        let mut child = TestChildProcess::command(self.program, "messaging-harness")
            .env("MESSAGING_HOME", &self.home)
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // Ignore write errors: the hook may exit without reading its input.
            let _ = stdin.write_all(input);
        }
        let output = child.wait_with_output()?;
        let took = start.elapsed();
        if !output.status.success() {
            return Err(format!("{args:?}: {}", output.status).into());
        }
        Ok((took, String::from_utf8(output.stdout)?))
    }

    fn measure(
        &self,
        calls: u64,
        call: impl Fn(&Self) -> Result<Duration, TestRunError>,
    ) -> Result<Vec<Duration>, TestRunError> {
        let mut times: Vec<Duration> = (0..calls).map(|_| call(self)).collect::<Result<_, _>>()?;
        times.sort_unstable();
        Ok(times)
    }
}

fn report(what: &str, times: &[Duration]) {
    let at = |percent: usize| {
        let at = (times.len() * percent).div_ceil(100).saturating_sub(1);
        times.get(at).copied().unwrap_or_default().as_secs_f64() * 1e3
    };
    println!("{what:<28} p50 {:>7.2} ms   p99 {:>7.2} ms   ({})", at(50), at(99), times.len());
}

/// The daemon's resource usage and the number of session files.
struct LeakCheckSample {
    files: usize,
    memory: u64,
    session_files: usize,
}

impl LeakCheckSample {
    fn sample(pid: u32, home: &Path) -> Result<Self, TestRunError> {
        Ok(Self {
            files: open_files_of(pid).ok_or("no count of open files")?.try_into()?,
            memory: resident_bytes_of(pid).ok_or("no memory")?,
            session_files: std::fs::read_dir(home.join("harness"))?.count(),
        })
    }
}

impl std::fmt::Display for LeakCheckSample {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let memory = self.memory / 1_024;
        write!(f, "{} open files, {memory} KiB, {} session files", self.files, self.session_files)
    }
}

/// An agent's MCP server, started the way a harness would start it.
struct BenchMcpServer(Child);

impl BenchMcpServer {
    fn start(executable: &Path, home: &Path) -> Result<Self, TestRunError> {
        let mut child = TestChildProcess::command(executable, "messaging-mcp")
            .arg("--home")
            .arg(home)
            .env("HOME", home)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let to = child.stdin.as_mut().ok_or("no pipe")?;
        let params = json!({
            "protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "bench", "version": "1"}
        });
        let call = json!({"name": "messaging_inbox", "arguments": {}});
        for message in [
            json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": params}),
            json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
            json!({"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": call}),
        ] {
            writeln!(to, "{message}")?;
        }
        let mut from = BufReader::new(child.stdout.as_mut().ok_or("no pipe")?);
        let mut line = String::new();
        for _ in 0..2 {
            line.clear();
            from.read_line(&mut line)?;
        }
        if !line.contains("\"id\":2") {
            return Err("the server did not answer".into());
        }
        Ok(Self(child))
    }
}

impl Drop for BenchMcpServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
