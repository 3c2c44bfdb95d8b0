//! Ancestry over made-up Linux and macOS process tables, and over the real one.

use std::ffi::OsString;
use std::process::{Command, Stdio};

use super::*;

/// A chain of processes with the ids 1, 2, 3 and so on, each the parent of the next.
struct MockProcessChain {
    entries: Vec<ProcessTableEntry>,
    /// Standard input and working folder, by position.
    files: Vec<(&'static str, &'static str)>,
    /// Command lines, by position.
    lines: Vec<Vec<OsString>>,
}

impl MockProcessChain {
    /// Every process but the first is in session 2.
    fn of(names: &[&str]) -> Self {
        let entry = |(name, pid): (&&str, u32)| ProcessTableEntry {
            // As on macOS: microseconds since 1970.
            process: ProcessIdentity { pid, start: 1_790_000_000_000_000 + u64::from(pid) },
            parent: pid - 1,
            #[cfg(unix)]
            group: pid,
            session: pid.min(2),
            name: (*name).to_owned(),
            is_zombie: false,
        };
        Self {
            entries: names.iter().zip(1..).map(entry).collect(),
            files: Vec::new(),
            lines: Vec::new(),
        }
    }

    fn family(&self) -> ProcessAncestry {
        ProcessAncestry::read(self, self.entries.last().unwrap().clone())
    }

    fn name(&self, process: Option<ProcessIdentity>) -> Option<&str> {
        Some(&self.entries[process?.pid as usize - 1].name)
    }
}

impl ProcessTable for MockProcessChain {
    fn world(&self) -> Option<String> {
        None
    }

    fn pids(&self) -> Vec<u32> {
        self.entries.iter().map(|entry| entry.process.pid).collect()
    }

    fn entry(&self, pid: u32) -> Option<ProcessTableEntry> {
        self.entries.iter().find(|entry| entry.process.pid == pid).cloned()
    }

    fn program(&self, _: u32) -> Option<PathBuf> {
        None
    }

    fn arguments(&self, pid: u32) -> Vec<OsString> {
        self.lines.get(pid as usize - 1).cloned().unwrap_or_default()
    }

    fn environment(&self, _: u32) -> Vec<OsString> {
        Vec::new()
    }

    fn open_file(&self, pid: u32, _: i32) -> Option<PathBuf> {
        Some(self.files.get(pid as usize - 1)?.0.into())
    }

    fn folder(&self, pid: u32) -> Option<PathBuf> {
        Some(self.files.get(pid as usize - 1)?.1.into())
    }
}

/// Appends a process `me` to the chain `names`, and checks the results of its `host` and
/// `agents_host_in`.
#[track_caller]
fn check(names: &[&str], host: Option<&str>, agents_host: Option<&str>) {
    let chain = MockProcessChain::of(&[names, &["me"]].concat());
    let family = chain.family();
    assert_eq!(family.ancestors.len(), names.len());
    assert_eq!(chain.name(family.host()), host);
    assert_eq!(chain.name(family.agents_host_in(&chain)), agents_host);
}

#[test]
fn host_lookup_skips_shells_and_launchers() {
    check(&["systemd", "zsh", "claude"], Some("claude"), Some("claude"));
    check(&["systemd", "bash", "codex", "-zsh", "timeout", "sh"], Some("codex"), Some("codex"));
    check(&["bash", "sh"], None, None);
    check(&["systemd", "sh"], None, None);
    check(&[], None, None);
}

#[test]
fn persons_terminal_is_not_an_agent_host() {
    check(&["systemd", "gnome-terminal-", "zsh", "claude"], Some("claude"), Some("claude"));
    check(&["systemd", "gnome-terminal-", "zsh"], Some("gnome-terminal-"), Some("me"));
    check(&["systemd", "tmux: server", "bash"], Some("tmux: server"), Some("me"));
    assert!(PERSONS.iter().all(|name| name.len() <= NAME_BYTES && !is_shell_or_launcher(name)));
}

#[test]
fn only_a_command_that_reads_a_known_terminal_through_shells_is_typed() {
    for (names, input, is_typed) in [
        (&["systemd", "tmux: server", "bash", "messaging"][..], "/dev/pts/3", true),
        (&["systemd", "code", "zsh", "env", "messaging"], "/dev/pts/3", true),
        (&["systemd", "tmux: server", "bash", "messaging"], "pipe:[7]", false),
        (&["systemd", "tmux: server", "bash", "claude", "bash", "messaging"], "/dev/pts/3", false),
        (&["systemd", "script", "sh", "messaging"], "/dev/pts/3", false),
        (&["systemd", "bash", "messaging"], "/dev/pts/3", false),
        (&["sshd", "bash", "messaging"], "/dev/pts/3", false),
    ] {
        let mut table = MockProcessChain::of(names);
        table.files = vec![(input, "/"); names.len()];
        assert_eq!(table.family().reads_known_terminal_in(&table), is_typed, "{names:?} {input}");
    }
}

fn words(line: &str) -> Vec<OsString> {
    line.split(' ').map(OsString::from).collect()
}

#[test]
fn only_an_interactive_shell_in_a_known_terminal_starts_an_interactive_job() {
    for (parents, is_interactive) in [
        (&["xterm", "bash"][..], true),
        (&["login", "-zsh"], true),
        (&["tmux", "sh -c bash", "bash --norc -i", "timeout 5", "time"], true),
        (&["code", "bash --init-file /code/prompt.sh"], true),
        (&["tmux"], false),
        (&["tmux", "env A=1"], false),
        (&["tmux", "bash -c messaging"], false),
        (&["tmux", "bash -ic messaging"], false),
        (&["tmux", "fish --command=messaging"], false),
        (&["xterm", "bash", "sh test.sh"], false),
        (&["xterm", "bash", "make"], false),
        (&["xterm", "bash", "git commit"], false),
        (&["xterm", "bash", "node", "bash"], false),
        (&["containerd-shim", "bash"], false),
        (&["bash"], false),
    ] {
        let lines = [&["systemd"], parents, &["messaging"]].concat();
        let names: Vec<_> = lines.iter().filter_map(|line| line.split(' ').next()).collect();
        let mut table = MockProcessChain::of(&names);
        table.lines = lines.iter().map(|line| words(line)).collect();
        // The command itself is at the end of a pipeline.
        table.files = vec![("/dev/pts/3", "/"); names.len() - 1];
        assert_eq!(table.family().is_interactive_job_in(&table), is_interactive, "{parents:?}");

        table.files.clear();
        assert!(!table.family().is_interactive_job_in(&table), "a piped script: {parents:?}");
    }
}

#[test]
fn command_names_include_only_an_interpreters_script() {
    for (line, names) in [
        ("/opt/bin/claude --bare hello", &["claude"][..]),
        ("node --max-old-space-size=8 /usr/bin/gemini hello", &["node", "gemini"]),
        ("bun /lib/codex.js", &["bun", "codex"]),
        ("vim claude.md", &["vim"]),
    ] {
        assert_eq!(command_names(&words(line)), names);
    }
}

#[test]
fn adopted_process_is_the_child_of_the_orphan_reaper() {
    for (names, adopted) in [
        (&["systemd", "bash", "messaging"][..], Some("bash")),
        (&["sleep", "messaging"], Some("messaging")),
        (&["systemd", "systemd", "python3", "sh", "messaging"], Some("python3")),
        (&["init", "Relay(12)", "sh", "messaging"], Some("sh")),
        (&["messaging"], None),
    ] {
        let chain = MockProcessChain::of(names);
        assert_eq!(
            chain.name(chain.family().job_processes().first().copied()),
            adopted,
            "{names:?}"
        );
    }
}

#[test]
fn a_macos_terminal_is_the_persons() {
    for (chain, terminal) in [
        (&["launchd", "Terminal", "login", "-zsh"][..], "login"),
        (&["launchd", "Terminal", "zsh"], "Terminal"),
        (&["launchd", "iTerm2", "iTermServer-3.5.", "login", "ShellLauncher", "zsh"], "login"),
        (&["launchd", "iTermServer-3.6.", "zsh"], "iTermServer-3.6."),
        (&["launchd", "iTerm2", "zsh"], "iTerm2"),
        (&["launchd", "tmux", "zsh"], "tmux"),
        (&["launchd", "wezterm-mux-serv", "fish"], "wezterm-mux-serv"),
        (&["launchd", "sshd-session", "zsh"], "sshd-session"),
    ] {
        check(chain, Some(terminal), Some("me"));
    }
}

#[test]
fn a_macos_agent_is_found_behind_its_launchers() {
    let terminal = ["launchd", "Terminal", "login", "zsh"];
    for (below, agent) in [
        (&["claude", "zsh"][..], "claude"),
        // Claude Code's native program is named after its version.
        (&["caffeinate", "2.1.76", "bash", "env"], "2.1.76"),
        (&["node", "codex", "sandbox-exec", "arch", "zsh"], "codex"),
    ] {
        check(&[&terminal, below].concat(), Some(agent), Some(agent));
    }
    check(
        &["launchd", "Cursor", "Cursor Helper (P"],
        Some("Cursor Helper (P"),
        Some("Cursor Helper (P"),
    );
}

#[test]
fn launchd_is_not_a_host_even_of_a_process_in_its_session() {
    let mut chain = MockProcessChain::of(&["launchd", "sh", "me"]);
    for entry in &mut chain.entries {
        entry.session = 1;
    }
    let family = chain.family();
    assert_eq!((family.parent_program(), family.agents_host_in(&chain)), (None, None));
}

#[test]
fn process_1_hosts_only_the_processes_of_its_session() {
    let mut chain = MockProcessChain::of(&["claude", "sh", "me"]);
    assert_eq!(chain.family().agents_host_in(&chain), None);
    chain.entries[2].session = 1;
    assert_eq!(chain.name(chain.family().agents_host_in(&chain)), Some("claude"));
}

#[test]
fn the_walk_ends_at_a_hidden_parent_and_in_a_loop() {
    let mut chain = MockProcessChain::of(&["launchd", "claude", "zsh", "me"]);
    chain.entries.remove(1);
    assert_eq!(chain.family().ancestors.len(), 1);
    chain.entries[1].parent = 3;
    assert_eq!(chain.family().ancestors.len(), DEPTH);
}

#[test]
fn window_is_a_process_reading_a_terminal_in_the_folder() {
    let mut chain = MockProcessChain::of(&["codex", "codex", "codex", "codex", "zsh", "codex"]);
    chain.files = vec![
        ("/dev/ttys003", "/app"),
        ("/dev/pts/3", "/app"),
        ("/dev/null", "/app"),
        ("/dev/ttys004", "/other"),
        ("/dev/ttys003", "/app"),
    ];
    assert_eq!(windows_in(&chain, "codex", Path::new("/app")).len(), 2);
}

#[test]
fn this_process_lives_and_one_that_had_its_id_does_not() {
    let family = ProcessAncestry::current().unwrap();
    assert_eq!(family.me.pid, std::process::id());
    assert!(family.me.is_running());
    assert!(!ProcessIdentity { start: family.me.start + 1, ..family.me }.is_running());
    assert_eq!(ProcessAncestry::of(std::process::id()), Some(family.clone()));
    assert!(pid_scope().is_some());
    let mut child = crate::program::shell("exit".as_ref()).spawn().unwrap();
    child.wait().unwrap();
    assert!(!ProcessIdentity { pid: child.id(), start: family.me.start }.is_running());
}

#[test]
#[cfg(unix)]
fn the_real_table_describes_a_child() {
    use std::io::{BufRead as _, BufReader};
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().canonicalize().unwrap();
    let script = "exec 3<&0 </dev/null; echo ready; read -u 3 line";
    let mut command = Command::new("bash");
    command.args(["-c", script, "name", "--print=x", "mkdir -p y"]).current_dir(&folder);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();

    let family = ProcessAncestry::of(child.id()).unwrap();
    assert_eq!(family.ancestors[0].0, ProcessAncestry::current().unwrap().me);
    assert_eq!(SystemProcessTable.entry(child.id()).unwrap().name, "bash");
    assert!(SystemProcessTable.pids().contains(&child.id()));
    assert!(family.me.program().unwrap().ends_with("bash"));
    assert!(family.me.has_argument(&["--print"]) && !family.me.has_argument(&["-p", "bash"]));
    assert_eq!(SystemProcessTable.open_file(child.id(), 0), Some("/dev/null".into()));
    assert_eq!(SystemProcessTable.folder(child.id()), Some(folder));
    child.wait().unwrap();
}

#[test]
#[cfg(windows)]
fn a_windows_agent_is_found_behind_its_shell_and_a_terminal_is_the_persons() {
    check(&["wininit", "explorer", "cmd", "node", "codex", "pwsh"], Some("codex"), Some("codex"));
    check(&["wininit", "windowsterminal", "powershell"], Some("windowsterminal"), Some("me"));
    check(&["bash", "bash"], None, None);
}

#[test]
#[cfg(windows)]
fn the_real_table_describes_a_child_until_it_has_ended() {
    let mut child =
        Command::new("cmd").args(["/c", "set /p never="]).stdin(Stdio::piped()).spawn().unwrap();
    let family = ProcessAncestry::of(child.id()).unwrap();
    let me = ProcessAncestry::current().unwrap().me;
    assert_eq!(family.ancestors[0].0, me);
    assert!(family.me.start >= me.start && me.start < 1 << 53);
    assert_eq!(SystemProcessTable.entry(child.id()).unwrap().name, "cmd");
    assert!(family.me.is_running() && family.me.program().unwrap().ends_with("cmd.exe"));
    crate::process::terminate(child.id()).unwrap();
    assert!(child.wait().unwrap().success());
    assert!(!family.me.is_running() && !crate::process::exists(child.id()));
    crate::process::kill(child.id()).unwrap();
}
