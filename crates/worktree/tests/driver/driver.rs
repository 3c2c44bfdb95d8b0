//! Runs one worktree operation without a daemon, in a process that a test can isolate and kill.
//!
//! `spawn NAME SCRIPT`, `diff NAME`, `state NAME`, `clean NAME [--force]`, and
//! `merge NAME [--confirmed] [--no-verify] [--squash] [--message=TEXT] [--resolve]`.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs};

use messaging_core::ids::SessionName;
use messaging_ipc::shapes::Observed;
use messaging_worktree::{MergeError, MergeOptions, PlannedWorktree, Worktree, WorktreeRegistry};
use serde_json::json;

fn main() -> ExitCode {
    let args = Vec::from_iter(env::args().skip(1));
    let words = Vec::from_iter(args.iter().map(String::as_str));
    match run(&words).and_then(|output| io::stdout().write_all(&output)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(words: &[&str]) -> io::Result<Vec<u8>> {
    let [verb, name, flags @ ..] = words else { return Err(io::ErrorKind::InvalidInput.into()) };
    let home = PathBuf::from(env::var_os("HOME").unwrap_or_default());
    let worktrees = WorktreeRegistry::new(home.join("state"), vec![".mcp.json".to_owned()]);
    let cwd = env::current_dir()?;
    let link = home.join(format!("worker-{name}"));
    if *verb == "spawn" {
        let name = SessionName::parse(name).map_err(io::Error::other)?;
        let draft = PlannedWorktree::new(&worktrees, &cwd, &name)?;
        fs::write(link, draft.cwd().as_os_str().as_encoded_bytes())?;
        return spawn(&draft, &flags.concat()).map(String::into_bytes);
    }

    let folder = PathBuf::from(fs::read_to_string(link)?);
    let worktree = worktrees.containing(&folder).ok_or(io::ErrorKind::NotFound)?;
    let text = match *verb {
        "diff" => {
            return worktree
                .diff(&cwd)
                .map(|diff| [diff.bytes, diff.unshown.concat().into()].concat());
        }
        "state" => format!("{:?}", Worktree::work_of(&[worktree])),
        "merge" => merge(&worktree, &cwd, flags)?,
        "clean" => worktree.remove(&cwd, flags.contains(&"--force"))?.unwrap_or_default(),
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    Ok(text.into_bytes())
}

/// Does a keeper's work for a shell script.
fn spawn(draft: &PlannedWorktree, script: &str) -> io::Result<String> {
    let (claimed, notes) = draft.create(&[], &|| false)?;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", script]).current_dir(draft.cwd()).envs(claimed.worktree.git_settings());
    let ran = shell.output()?;
    if !ran.status.success() {
        return Err(io::Error::other(format!("the script failed: {ran:?}")));
    }

    let mut observed = Observed::default();
    let warnings = claimed.commit_and_report(None, &mut observed);
    let output = String::from_utf8_lossy(&ran.stdout);
    Ok(json!({"output": output, "notes": notes, "warnings": warnings, "observed": observed})
        .to_string())
}

fn merge(worktree: &Worktree, cwd: &Path, flags: &[&str]) -> io::Result<String> {
    let message = flags.iter().find_map(|flag| flag.strip_prefix("--message="));
    let options = MergeOptions {
        squash: flags.contains(&"--squash"),
        message: message.map(str::to_owned),
        no_verify: flags.contains(&"--no-verify"),
    };
    let plan = match worktree.plan_merge(cwd, options) {
        Err(MergeError::Conflict(_)) if flags.contains(&"--resolve") => {
            return worktree.start_resolving(cwd);
        }
        planned => planned?,
    };

    let question = plan.question();
    let merged = plan.run(flags.contains(&"--confirmed"))?;
    Ok(format!("{question}\n{}", json!(merged)))
}
