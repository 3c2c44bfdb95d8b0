//! Runs one worktree operation without a daemon, in a process that a test can isolate and kill.
//!
//! `spawn NAME [--base=X] [--confirmed] [--uncommitted] SCRIPT`, `resume NAME SCRIPT`, `diff NAME`, `state NAME`, `clean NAME [--force]`, `expire NAME`,
//! `merge NAME [--confirmed] [--no-verify] [--squash] [--message=TEXT] [--resolve] [--agent]`,
//! `check NAME [--agent] [--command=LINE] [--limit=SECONDS]`, `checked NAME`, `pushed NAME`,
//! `push NAME [--branch=B] [--base=B] [--remote=R] [--merged-head=ID] [--resolve] [--gitlab]`, `import NAME BASE PATCH...`,
//! `bundle NAME EDITED...` and `continue NAME [--agreed] [--fetch]`.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, fs};

use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::shapes::Observed;
use messaging_worktree::{
    BundleOptions, CheckObserver, LockedWorktree, MergeError, MergeOptions, OutgoingWork,
    PlannedWorktree, PushOptions, ReceivedBundle, ReceivedPatch, RepositoryCache, Worktree,
    WorktreeBase, WorktreeRegistry,
};
use serde_json::json;

fn main() -> ExitCode {
    let args: Vec<_> = env::args().skip(1).collect();
    let words: Vec<_> = args.iter().map(String::as_str).collect();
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
    let script = flags.last().copied().unwrap_or_default();
    let session = SessionName::parse(name).map_err(io::Error::other)?;
    if *verb == "spawn" {
        let mut draft = PlannedWorktree::new(&worktrees, &cwd, &session)?;
        if let Some(base) = value(flags, "--base=") {
            let mut base = WorktreeBase::find(&worktrees, &cwd, &base, &[])?;
            base.runs_setup = flags.contains(&"--confirmed");
            draft = draft.with_base(base);
        }
        let draft = draft.with_uncommitted(flags.contains(&"--uncommitted"));
        fs::write(link, draft.cwd().as_os_str().as_encoded_bytes())?;
        let (claimed, notes) = draft.create(&[], &[], &|| false)?;
        return work(claimed, &draft.cwd(), script, &notes);
    }
    let bundle = home.join(format!("{name}.bundle"));
    if *verb == "bundle" {
        return write_bundle(&worktrees, &cwd, &bundle, flags);
    }
    if *verb == "continue" {
        if flags.contains(&"--fetch") {
            messaging_worktree::fetch_remotes(&worktrees, &cwd)?;
        }
        let settings = [".mcp.json".to_owned()];
        let work = ReceivedBundle::open(&bundle)?.check(&worktrees, &cwd, &settings)?;
        let shown = json!({
            "subjects": work.contents.subjects, "settings": work.changed_settings, "setup": work.setup,
            "patches": work.patches()?,
        });
        if flags.contains(&"--agreed") {
            let planned = work.accept(&session)?;
            planned.create(&[cwd.join("CLAUDE.local.md")], &settings, &|| false)?;
            fs::write(link, planned.cwd().as_os_str().as_encoded_bytes())?;
        }
        return Ok(shown.to_string().into_bytes());
    }
    if *verb == "import" {
        let worktree = import(&worktrees, &cwd, &session, flags)?;
        return fs::write(link, worktree.path().as_os_str().as_encoded_bytes())
            .map(|()| Vec::new());
    }

    let folder = PathBuf::from(fs::read_to_string(link)?);
    let worktree = worktrees.containing(&folder).ok_or(io::ErrorKind::NotFound)?;
    let text = match *verb {
        "diff" => {
            return worktree
                .diff(&cwd, &[])
                .map(|diff| [diff.bytes, diff.unshown.concat().into()].concat());
        }
        "search" => {
            let files = worktree.changes_by_file(&cwd, None, &flags.concat())?.files;
            json!(Vec::from_iter(files.iter().filter(|file| file.has_match).map(|file| &file.path)))
                .to_string()
        }
        "state" => format!("{:?}", Worktree::merge_statuses(&[worktree])),
        "resume" => return work(worktree.lock_and_load()?, &folder, script, &[]),
        "check" => {
            let limit = value(flags, "--limit=").and_then(|seconds| seconds.parse().ok());
            let observer = CheckObserver {
                limit: Duration::from_secs(limit.unwrap_or(600)),
                ..CheckObserver::default()
            };
            json!(worktree.check(
                &cwd,
                value(flags, "--command="),
                flags.contains(&"--agent"),
                &observer
            )?)
            .to_string()
        }
        "checked" => format!("{:?}", worktree.last_check(&cwd, false).map(|(state, _)| state)),
        "pushed" => {
            let state = worktree.pushed_state(&mut RepositoryCache::default());
            format!("{:?}", state.map(|state| (state.is_current, state.has_conflict)))
        }
        "push" => push(&worktree, flags)?,
        "merge" => merge(&worktree, &cwd, flags)?,
        "expire" => worktree.remove_folder().map(|()| String::new())?,
        "clean" => worktree.remove(&cwd, flags.contains(&"--force"))?.unwrap_or_default(),
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    Ok(text.into_bytes())
}

fn value(flags: &[&str], start: &str) -> Option<String> {
    flags.iter().find_map(|flag| flag.strip_prefix(start)).map(str::to_owned)
}

/// Does a keeper's work for a shell script.
fn work(
    claimed: LockedWorktree,
    cwd: &Path,
    script: &str,
    notes: &[String],
) -> io::Result<Vec<u8>> {
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-ec", script])
        .current_dir(cwd)
        .envs(claimed.worktree.git_config_variable())
        .envs(claimed.worktree.variables()?);
    let ran = shell.output()?;
    if !ran.status.success() {
        return Err(io::Error::other(format!("the script failed: {ran:?}")));
    }

    let mut observed = Observed::default();
    let warnings = claimed.commit_and_report(None, &mut observed);
    let output = String::from_utf8_lossy(&ran.stdout);
    Ok(json!({"output": output, "notes": notes, "warnings": warnings, "observed": observed})
        .to_string()
        .into_bytes())
}

/// Bundles a checkout's work, with the text of `~/dialogue` as its conversation.
fn write_bundle(
    worktrees: &WorktreeRegistry,
    cwd: &Path,
    file: &Path,
    flags: &[&str],
) -> io::Result<Vec<u8>> {
    let paths = |option| {
        Vec::from_iter(flags.iter().filter_map(|flag| flag.strip_prefix(option)).map(PathBuf::from))
    };
    let edited = flags.iter().filter(|flag| !flag.starts_with("--"));
    let options = BundleOptions {
        private_names: &["CLAUDE.local.md".to_owned()],
        left_files: &paths("--leave="),
        closed_folders: &paths("--closed="),
        edited: &Vec::from_iter(edited.map(|name| (*name).to_owned())),
        max_bytes: 1 << 20,
    };
    let work = OutgoingWork::collect(worktrees, cwd, &options)?;
    work.write_bundle(file)?;
    let dialogue = fs::read_to_string(file.with_file_name("dialogue")).unwrap_or_default();
    let findings = work.find_leaks(&[("the conversation", &dialogue)])?;
    let findings = Vec::from_iter(findings.iter().map(|finding| &*finding.sentence)).join(" ");
    let shown = json!({
        "subjects": work.contents.subjects, "uncommitted": work.contents.uncommitted,
        "left": work.left_behind, "closed": work.closed_folders, "findings": findings,
    });
    Ok(shown.to_string().into_bytes())
}

/// Imports the patches that are new, each as the result of a task.
fn import(
    worktrees: &WorktreeRegistry,
    cwd: &Path,
    name: &SessionName,
    words: &[&str],
) -> io::Result<Worktree> {
    let [base, files @ ..] = words else { return Err(io::ErrorKind::InvalidInput.into()) };
    let task = |number: usize| Ulid::parse(&format!("{number:026}")).map_err(io::Error::other);
    let applied = worktrees.find_imported(cwd, task(0)?).map(|(_, last)| last);

    let mut patches = Vec::new();
    for (number, file) in files.iter().enumerate() {
        // `PATH=FILE` stands for a file that was sent whole.
        let whole: Vec<_> = file
            .split_once('=')
            .map(|(path, file)| (path.to_owned(), cwd.join(file)))
            .into_iter()
            .collect();
        let patch = if whole.is_empty() { fs::read(file)? } else { Vec::new() };
        patches.push(ReceivedPatch {
            task: task(number)?,
            base: (*base).to_owned(),
            patch,
            whole,
            subject: (*file).to_owned(),
        });
    }
    patches.retain(|patch| Some(patch.task) > applied);
    worktrees.import(cwd, name, task(0)?, &patches)
}

fn merge_options(flags: &[&str]) -> MergeOptions {
    MergeOptions {
        squash: flags.contains(&"--squash"),
        message: value(flags, "--message="),
        no_verify: flags.contains(&"--no-verify"),
        is_agent: flags.contains(&"--agent"),
    }
}

fn push(worktree: &Worktree, flags: &[&str]) -> io::Result<String> {
    let options = PushOptions {
        branch: value(flags, "--branch="),
        base: value(flags, "--base="),
        commits: merge_options(flags),
        remote: value(flags, "--remote="),
        can_prompt: false,
        merged_head: value(flags, "--merged-head="),
    };
    if flags.contains(&"--resolve") {
        return worktree.start_resolving_request(&options).map(|(instruction, _)| instruction);
    }
    let mut plan = worktree.plan_push(&options)?;
    let template = plan.request_template(flags.contains(&"--gitlab"));

    let commits = plan.shown_commits();
    let subjects: Vec<_> =
        commits.iter().filter_map(|commit| commit.message.lines().next()).collect();
    let planned = json!({
        "subjects": subjects, "risks": plan.risk_warnings(), "merged": plan.is_merged(), "conflicts": plan.conflicts,
        "template": template,
    });

    let committed = plan.commit("")?;
    if !committed.findings.is_empty() {
        let sentences: Vec<_> =
            committed.findings.iter().map(|finding| &*finding.sentence).collect();
        return Err(io::Error::other(sentences.join(" ")));
    }
    let shown_warnings = committed.warnings().to_vec();
    let (branch, warnings) = committed.run(false, &CheckObserver::default())?;
    assert_eq!(warnings, shown_warnings, "every warning must be known before the push");
    Ok(json!({"plan": planned, "pushed": branch, "warnings": warnings}).to_string())
}

fn merge(worktree: &Worktree, cwd: &Path, flags: &[&str]) -> io::Result<String> {
    let plan = match worktree.plan_merge(cwd, merge_options(flags)) {
        Err(MergeError::Conflict(_)) if flags.contains(&"--resolve") => {
            return worktree.start_resolving(cwd).map(|(instruction, _)| instruction);
        }
        planned => planned?,
    };

    let question = plan.confirmation_question();
    let merged = plan.run(flags.contains(&"--confirmed"), &CheckObserver::default())?;
    Ok(format!("{question}\n{}", json!(merged)))
}
