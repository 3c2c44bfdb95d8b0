//! Process ancestry from the system's process table, and checks that a process is still alive.
//! Spec: §8.2 "Sessions"
//!
//! A process is identified by its id and start time, because ids are reused. If the process table
//! cannot be read, no ancestry is available and callers must cope without it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::table::{ProcessTable, ProcessTableEntry, SystemProcessTable};

/// A process identity that stays unique when ids are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessIdentity {
    /// Its id.
    pub pid: u32,
    /// When it started: clock ticks since the boot on Linux, microseconds since 1970 on macOS and Windows.
    pub start: u64,
}

impl ProcessIdentity {
    /// Returns how long before `later` this process started, in ms.
    #[must_use]
    pub fn started_before(&self, later: &Self) -> u64 {
        let start_gap = later.start.saturating_sub(self.start);
        // Linux reports 100 clock ticks a second on every architecture that we build for.
        if cfg!(target_os = "linux") { start_gap.saturating_mul(10) } else { start_gap / 1_000 }
    }

    /// Returns the calling process.
    #[must_use]
    pub fn own() -> Option<Self> {
        Some(SystemProcessTable.own_entry()?.process)
    }

    /// Whether the process is still running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        SystemProcessTable
            .entry(self.pid)
            .is_some_and(|found| found.process == *self && !found.is_zombie)
    }

    /// Returns the id of its process session, which `setsid` changes. It is always 0 on Windows.
    #[must_use]
    pub fn session_id(&self) -> Option<u32> {
        SystemProcessTable.entry(self.pid).map(|found| found.session)
    }

    /// Returns the path of its executable.
    #[must_use]
    pub fn program(&self) -> Option<PathBuf> {
        SystemProcessTable.program(self.pid)
    }

    /// Returns its arguments, without the program's name.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let arguments = SystemProcessTable.arguments(self.pid);
        arguments.iter().skip(1).map(|argument| argument.to_string_lossy().into_owned()).collect()
    }

    /// Returns the names under which it was started, without folders and extensions: its program's, and its script's
    /// if that program is Node or Bun.
    #[must_use]
    pub fn command_names(&self) -> Vec<String> {
        command_names(&SystemProcessTable.arguments(self.pid))
    }

    /// Whether one of its arguments is among `words`, alone or as `word=value`.
    #[must_use]
    pub fn has_argument(&self, words: &[&str]) -> bool {
        let arguments = SystemProcessTable.arguments(self.pid);
        let mut names =
            arguments.iter().skip(1).filter_map(|argument| argument.to_str()?.split('=').next());
        names.any(|name| words.contains(&name))
    }

    /// Returns the variables that it was started with. Empty for another user's process.
    #[must_use]
    pub fn variables(&self) -> Vec<(String, String)> {
        let parse_variable = |line: &OsString| {
            line.to_str()?.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
        };
        SystemProcessTable.environment(self.pid).iter().filter_map(parse_variable).collect()
    }

    /// Returns its working folder.
    #[must_use]
    pub fn folder(&self) -> Option<PathBuf> {
        SystemProcessTable.folder(self.pid)
    }

    /// Whether its standard input is a terminal.
    #[must_use]
    pub fn reads_terminal(&self) -> bool {
        SystemProcessTable.reads_terminal(self.pid)
    }

    /// Whether its standard input and its standard output are terminals.
    #[must_use]
    pub fn has_terminal(&self) -> bool {
        self.reads_terminal() && SystemProcessTable.is_terminal(self.pid, 1)
    }
}

fn command_names(command_line: &[OsString]) -> Vec<String> {
    let operands = command_line.iter().filter(|word| !word.as_encoded_bytes().starts_with(b"-"));
    let mut names = operands.filter_map(|word| Path::new(word).file_stem()?.to_str());
    let program = names.next();
    let script = names.next().filter(|_| matches!(program, Some("bun" | "node")));
    program.into_iter().chain(script).map(str::to_owned).collect()
}

/// A process and its ancestors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessAncestry {
    /// The process itself.
    pub me: ProcessIdentity,
    /// Its parent, the parent's parent and so on, with the names of their programs.
    pub ancestors: Vec<(ProcessIdentity, String)>,
}

/// The most ancestors to read.
const DEPTH: usize = 64;

impl ProcessAncestry {
    /// Returns this process's ancestry, or `None` if the system does not provide it.
    #[must_use]
    pub fn current() -> Option<Self> {
        Some(Self::read(&SystemProcessTable, SystemProcessTable.own_entry()?))
    }

    /// Returns another process's ancestry, or `None` if it has exited or is not visible.
    #[must_use]
    pub fn of(pid: u32) -> Option<Self> {
        Some(Self::read(&SystemProcessTable, SystemProcessTable.entry(pid)?))
    }

    fn read(table: &impl ProcessTable, me: ProcessTableEntry) -> Self {
        let mut ancestors = Vec::new();
        let mut parent = me.parent;
        while parent > 0 && ancestors.len() < DEPTH {
            let Some(parent_entry) = table.entry(parent) else { break };
            ancestors.push((parent_entry.process, parent_entry.name));
            parent = parent_entry.parent;
        }
        Self { me: me.process, ancestors }
    }

    /// Returns the process that runs the agent: the nearest ancestor that is not a shell or
    /// launcher. An orphan has none, because process 1 adopts every orphan.
    #[must_use]
    pub fn host(&self) -> Option<ProcessIdentity> {
        self.parent_program().filter(|process| process.pid != 1)
    }

    /// Returns the nearest ancestor that is not a shell or launcher, even if it is process 1. In a
    /// container, process 1 may be the program that runs the agent, or just the reaper of orphans.
    #[must_use]
    pub fn parent_program(&self) -> Option<ProcessIdentity> {
        self.launching_ancestor().map(|(process, _)| *process)
    }

    /// Returns the process that runs this process's agent: the nearest ancestor that is not a shell
    /// or launcher, or this process itself if a person started it by hand. The terminal cannot
    /// count as that process, because the person's other commands descend from it too.
    #[must_use]
    pub fn agents_host(&self) -> Option<ProcessIdentity> {
        self.agents_host_in(&SystemProcessTable)
    }

    fn agents_host_in(&self, table: &impl ProcessTable) -> Option<ProcessIdentity> {
        let (process, name) = self.launching_ancestor()?;
        // Process 1 started this process only if they share a session. An adopted orphan keeps its
        // own session.
        let session = |pid: u32| table.entry(pid).map(|found| found.session);
        if process.pid == 1 && session(1) != session(self.me.pid) {
            return None;
        }
        Some(if is_interactive_parent(name) { self.me } else { *process })
    }

    /// Returns the variables of the process or ancestor whose parent is init or another reaper. In
    /// an orphaned background job, these are the variables of the shell that started the job.
    ///
    /// macOS hides the variables of its own programs, such as shells. The first process below them
    /// that shows any has inherited theirs.
    #[must_use]
    pub fn job_variables(&self) -> Vec<(String, String)> {
        let mut variables_per_process =
            self.job_processes().into_iter().map(|process| process.variables());
        variables_per_process.find(|variables| !variables.is_empty()).unwrap_or_default()
    }

    /// Lists the processes from the child of init or another reaper down to this one.
    fn job_processes(&self) -> Vec<ProcessIdentity> {
        let is_reaper = |(process, name): &(ProcessIdentity, String)| {
            process.pid == 1 || REAPERS.contains(&name.as_str()) || name.starts_with("Relay(")
        };
        // Windows does not reparent orphans: their parent is simply gone.
        if !cfg!(windows) && !self.ancestors.iter().any(is_reaper) {
            return Vec::new();
        }

        let job_ancestors = self.ancestors.iter().take_while(|ancestor| !is_reaper(ancestor));
        let mut job = vec![self.me];
        job.extend(job_ancestors.map(|(process, _)| *process));
        job.reverse();
        job
    }

    /// Whether a person evidently started this process: it belongs to the foreground job of an interactive shell, which
    /// runs in a known terminal program or editor. Each command of a typed pipeline counts, and no command of a script.
    #[must_use]
    pub fn is_interactive_job(&self) -> bool {
        self.is_interactive_job_in(&SystemProcessTable)
    }

    fn is_interactive_job_in(&self, table: &impl ProcessTable) -> bool {
        let starter = self.ancestors.iter().find(|(_, name)| !is_launcher(name));
        starter.is_some_and(|(process, name)| {
            is_shell(name)
                && table.reads_terminal(process.pid)
                && names_no_script(&table.arguments(process.pid))
        }) && self.is_terminals_job(table, &[])
    }

    /// Whether this process is a terminal's foreground job, reads that terminal, and has only shells between it and a
    /// known terminal program or editor. That is also so for a script's command, and after `tmux new-window COMMAND`.
    #[must_use]
    pub fn reads_known_terminal(&self) -> bool {
        self.reads_known_terminal_in(&SystemProcessTable)
    }

    fn reads_known_terminal_in(&self, table: &impl ProcessTable) -> bool {
        self.is_terminals_job(table, &[]) && table.reads_terminal(self.me.pid)
    }

    /// Like [`Self::reads_known_terminal`], but its input may be redirected, and it may run as an alias of git.
    #[must_use]
    pub fn is_part_of_typed_line(&self) -> bool {
        self.is_terminals_job(&SystemProcessTable, &["git"])
    }

    fn is_terminals_job(&self, table: &impl ProcessTable, wrappers: &[&str]) -> bool {
        let is_between = |name: &str| is_shell_or_launcher(name) || wrappers.contains(&name);
        let starter = self.ancestors.iter().find(|(_, name)| !is_between(name));
        // Process 1 adopts orphans, whatever its name.
        starter.is_some_and(|(process, name)| {
            process.pid != 1 && (is_interactive_parent(name) || EDITORS.contains(&name.as_str()))
        }) && table.is_foreground(self.me.pid)
    }

    /// Returns the nearest ancestor that is not a shell or launcher.
    fn launching_ancestor(&self) -> Option<&(ProcessIdentity, String)> {
        self.ancestors.iter().find(|(_, name)| !is_shell_or_launcher(name))
    }
}

/// Lists the processes of the program `name` that read a terminal and have `folder` as their
/// working folder.
#[must_use]
pub fn window_processes(name: &str, folder: &Path) -> Vec<ProcessIdentity> {
    windows_in(&SystemProcessTable, name, folder)
}

fn windows_in(table: &impl ProcessTable, name: &str, folder: &Path) -> Vec<ProcessIdentity> {
    let entries = table.pids().into_iter().filter_map(|pid| table.entry(pid));
    let matching_processes = entries.filter(|found| found.name == name).map(|found| found.process);
    matching_processes
        .filter(|process| {
            table.reads_terminal(process.pid)
                && table.folder(process.pid).is_some_and(|cwd| cwd == folder)
        })
        .collect()
}

/// A process whose working folder is in a given folder.
#[derive(Clone, Debug)]
pub struct ProcessInFolder {
    /// Its id.
    pub pid: u32,
    /// Its program's name.
    pub name: String,
    /// Whether it reads a terminal and is no shell, as an agent's window or an editor does.
    pub is_window: bool,
}

/// Lists the processes that work in or below a folder, apart from this one and the shells that started it.
#[must_use]
pub fn working_in(folder: &Path) -> Vec<ProcessInFolder> {
    let ancestors = ProcessAncestry::current().map(|family| family.ancestors).unwrap_or_default();
    let shells = ancestors.iter().take_while(|(_, name)| is_shell_or_launcher(name));
    let own_pids: Vec<_> =
        shells.map(|(process, _)| process.pid).chain([std::process::id()]).collect();

    let is_inside = |pid: &u32| {
        !own_pids.contains(pid)
            && SystemProcessTable.folder(*pid).is_some_and(|cwd| cwd.starts_with(folder))
    };
    let to_folder_process =
        |ProcessTableEntry { process, name, .. }: ProcessTableEntry| ProcessInFolder {
            pid: process.pid,
            is_window: process.reads_terminal() && !is_shell_or_launcher(&name),
            name,
        };
    SystemProcessTable
        .pids()
        .into_iter()
        .filter(is_inside)
        .filter_map(|pid| SystemProcessTable.entry(pid))
        .map(to_folder_process)
        .collect()
}

/// Identifies the scope in which process ids are valid: this boot and this container.
#[must_use]
pub fn pid_scope() -> Option<String> {
    SystemProcessTable.world()
}

const SHELLS: &[&str] =
    &["ash", "bash", "csh", "dash", "fish", "ksh", "mksh", "nu", "sh", "tcsh", "zsh"];

/// Other programs that only start programs or adopt orphans.
const LAUNCHERS: &[&str] = &[
    "ShellLauncher",
    "arch",
    "busybox",
    "caffeinate",
    "catatonit",
    "direnv",
    "docker-init",
    "dumb-init",
    "env",
    "gtime",
    "gtimeout",
    "init",
    "ionice",
    "launchd",
    "nice",
    "nohup",
    "sandbox-exec",
    "setsid",
    "stdbuf",
    "systemd",
    "time",
    "timeout",
    "tini",
    "unshare",
];

/// Programs from which a person starts commands: terminals, multiplexers, login services and
/// desktops. Names are truncated to [`NAME_BYTES`].
const PERSONS: &[&str] = &[
    "Hyprland",
    "Terminal",
    "alacritty",
    "cinnamon",
    "foot",
    "ghostty",
    "gnome-shell",
    "gnome-terminal-",
    "i3",
    "iTerm2",
    "kgx",
    "kitty",
    "konsole",
    "kwin_wayland",
    "login",
    "mate-terminal",
    "mosh-server",
    "plasmashell",
    "ptyxis-agent",
    "screen",
    "sshd",
    "sshd-session",
    // Warp on macOS.
    "stable",
    "sway",
    "terminator",
    "tilix",
    "tmux",
    "tmux: server",
    "urxvt",
    "wezterm-gui",
    "wezterm-mux-ser",
    "xfce4-panel",
    "xfce4-terminal",
    "xterm",
    "zellij",
];

/// Programs that adopt orphans without being process 1.
const REAPERS: &[&str] = &["catatonit", "docker-init", "dumb-init", "init", "systemd", "tini"];

/// Editors with a built-in terminal. Unlike [`PERSONS`], they may run agents themselves.
const EDITORS: &[&str] =
    &["Code Helper", "Cursor Helper", "code", "codium", "cursor", "zed", "zed-editor"];

/// [`SHELLS`], [`LAUNCHERS`] and [`PERSONS`] on Windows. Elsewhere these names are other programs.
const SHELLS_ON_WINDOWS: &[&str] = &["cmd", "powershell", "pwsh"];
const LAUNCHERS_ON_WINDOWS: &[&str] = &["winpty", "winpty-agent"];
const PERSONS_ON_WINDOWS: &[&str] =
    &["conemuc64", "conhost", "explorer", "mintty", "openconsole", "windowsterminal"];

fn is_shell(name: &str) -> bool {
    SHELLS.contains(&name.trim_start_matches('-'))
        || (cfg!(windows) && SHELLS_ON_WINDOWS.contains(&name))
}

fn is_launcher(name: &str) -> bool {
    LAUNCHERS.contains(&name) || (cfg!(windows) && LAUNCHERS_ON_WINDOWS.contains(&name))
}

fn is_shell_or_launcher(name: &str) -> bool {
    is_shell(name) || is_launcher(name)
}

/// Whether a shell's command line has only options, so that the shell takes its commands from standard input.
fn names_no_script(command_line: &[OsString]) -> bool {
    // Terminals and editors load their own additions to the prompt with these.
    const START_UP_OPTIONS: [&str; 3] = ["--init-command", "--init-file", "--rcfile"];
    let is_option = |word: &OsString| {
        let word = word.to_string_lossy();
        // fish also takes its script as `--command=LINE` and as `-cLINE`.
        word.starts_with('-') && !word.contains(['=', ' '])
    };
    !command_line.is_empty()
        && command_line.iter().zip(command_line.iter().skip(1)).all(|(before, word)| {
            is_option(word) || START_UP_OPTIONS.iter().any(|option| before == option)
        })
}

/// Linux keeps this many bytes of a program's name; macOS keeps one more.
const NAME_BYTES: usize = 15;

fn is_interactive_parent(name: &str) -> bool {
    // iTerm2's server has its version in its name.
    PERSONS.contains(&name.get(..NAME_BYTES).unwrap_or(name))
        || name.starts_with("iTermServer")
        || (cfg!(windows) && PERSONS_ON_WINDOWS.contains(&name))
}

#[cfg(test)]
mod tests;
