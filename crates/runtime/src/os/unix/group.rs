//! Process groups on Unix.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{self, Pid, Signal, WaitOptions};

use crate::ancestry::ProcessIdentity;
use crate::group::{VARIABLE, members};
use crate::table::{ProcessTable as _, ProcessTableEntry, SystemProcessTable};

/// A command and its descendants, including those that have left its process group or session.
#[derive(Clone, Copy, Debug)]
pub struct ProcessGroup {
    /// The command's process group id, as long as it is known not to have been reused.
    leader: Option<Pid>,
    /// The process that started the command. `None` without a usable process table.
    keeper: Option<ProcessIdentity>,
    /// Whether every child of the keeper is a member.
    adopts: bool,
}

impl ProcessGroup {
    /// Starts a command as the leader of a new group.
    ///
    /// Errors: the command could not be started.
    pub fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        let keeper = this_process();
        let child =
            command.envs(keeper.map(|keeper| (VARIABLE, mark(keeper)))).process_group(0).spawn()?;
        let adopts = ADOPTS.load(Ordering::Relaxed);
        Ok((Self { leader: Some(Pid::from_child(&child)), keeper, adopts }, child))
    }

    /// Finds the processes that have outlived their keeper, the process that started the command.
    /// Returns `None` if there are none.
    #[must_use]
    pub fn left_by(keeper: ProcessIdentity, leader: ProcessIdentity) -> Option<Self> {
        let is_ours =
            |entry: ProcessTableEntry| entry.group == leader.pid && entry.session == keeper.pid;
        let is_same_group = match SystemProcessTable.entry(leader.pid) {
            Some(found) => found.process == leader,
            None => SystemProcessTable
                .pids()
                .into_iter()
                .filter_map(|id| SystemProcessTable.entry(id))
                .any(is_ours),
        };
        let leader = if is_same_group { pid(leader.pid) } else { None };
        Some(Self { leader, keeper: Some(keeper), adopts: false })
            .filter(|group| group.has_members())
    }

    /// Asks every member to exit.
    pub fn terminate(self) {
        self.signal(Signal::TERM);
    }

    /// Kills every member. A member that is forking at that moment needs another call.
    pub fn kill(self) {
        self.signal(Signal::KILL);
    }

    /// Whether a member is still running. Zombies do not count, because a container may never reap
    /// them.
    #[must_use]
    pub fn has_members(self) -> bool {
        match self.keeper {
            Some(_) => !self.members().is_empty(),
            None => self.leader.is_some_and(|id| process::test_kill_process_group(id).is_ok()),
        }
    }

    /// Always false on Unix. On Windows, the keepers (supervising processes) of other workers may
    /// be in this group's job object, and would be killed when this process exits.
    #[must_use]
    pub const fn has_dependents(self) -> bool {
        false
    }

    fn signal(self, signal: Signal) {
        // List the members first, because a child cannot be found through its parent after the
        // parent has ended.
        let members_outside_group =
            self.members().into_iter().filter(|member| pid(member.group) != self.leader);
        // Ignore errors from processes that have just ended.
        let _ = self.leader.map(|id| process::kill_process_group(id, signal));
        for id in members_outside_group.filter_map(|member| pid(member.process.pid)) {
            let _ = process::kill_process(id, signal);
        }
    }

    fn members(self) -> Vec<ProcessTableEntry> {
        let Some(keeper) = self.keeper else { return Vec::new() };
        let marker_variable = OsString::from(format!("{VARIABLE}={}", mark(keeper)));
        let is_root = |entry: &ProcessTableEntry| {
            (self.leader.is_some() && pid(entry.group) == self.leader)
                || (entry.process.start >= keeper.start
                    && SystemProcessTable.environment(entry.process.pid).contains(&marker_variable))
        };
        if self.adopts {
            descendants(keeper, is_root)
        } else {
            with_sessions(keeper, is_root, &mut BTreeSet::new())
        }
    }
}

fn this_process() -> Option<ProcessIdentity> {
    // A sandbox may mount a process table whose ids differ from the ones that signals use.
    SystemProcessTable
        .own_entry()
        .map(|entry| entry.process)
        .filter(|own| own.pid == std::process::id())
}

fn mark(keeper: ProcessIdentity) -> String {
    format!("{}.{}", keeper.pid, keeper.start)
}

/// Lists the descendants of this process, the keeper, and the processes that `is_root` picks.
fn descendants(
    keeper: ProcessIdentity,
    is_root: impl Fn(&ProcessTableEntry) -> bool,
) -> Vec<ProcessTableEntry> {
    static SESSIONS: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

    let mut sessions = SESSIONS.lock().unwrap_or_else(PoisonError::into_inner);
    sessions.insert(keeper.pid);
    with_sessions(keeper, |entry| entry.parent == keeper.pid || is_root(entry), &mut sessions)
}

/// Lists the processes that `is_root` picks or that are in `sessions`, with their descendants and
/// the other processes of their sessions. Updates `sessions` to those that the members are in.
///
/// An orphan keeps its session. That is the only trace of a shell on macOS, which hides the
/// variables of its own programs.
fn with_sessions(
    keeper: ProcessIdentity,
    is_root: impl Fn(&ProcessTableEntry) -> bool,
    sessions: &mut BTreeSet<u32>,
) -> Vec<ProcessTableEntry> {
    loop {
        let member_entries = members(|entry| {
            entry.process != keeper && (sessions.contains(&entry.session) || is_root(entry))
        });

        // Forget a session once it is empty, because its id may be reused.
        let occupied_sessions: BTreeSet<_> =
            member_entries.iter().map(|entry| entry.session).collect();
        sessions.retain(|session| occupied_sessions.contains(session));

        let new_sessions = without_shared(keeper, &occupied_sessions - sessions);
        if new_sessions.is_empty() {
            return member_entries;
        }
        sessions.extend(new_sessions);
    }
}

/// Removes the sessions that the keeper's descendants did not create, such as a terminal's: those
/// with this process in them, or with one that is older than the keeper.
fn without_shared(keeper: ProcessIdentity, mut sessions: BTreeSet<u32>) -> BTreeSet<u32> {
    sessions.retain(|session| pid(*session).is_some());
    if sessions.is_empty() {
        return sessions;
    }

    for entry in SystemProcessTable.pids().into_iter().filter_map(|id| SystemProcessTable.entry(id))
    {
        if entry.process.start < keeper.start || entry.process.pid == std::process::id() {
            sessions.remove(&entry.session);
        }
    }
    sessions
}

static ADOPTS: AtomicBool = AtomicBool::new(false);

/// Makes every descendant of this process a member of the groups that this process starts, also
/// after its parent has exited. This process must lead its session.
pub fn adopt_orphans() {
    ADOPTS.store(true, Ordering::Relaxed);
    #[cfg(target_os = "linux")]
    if process::set_child_subreaper(Some(process::getpid())).is_ok() {
        return;
    }
    if let Some(keeper) = this_process() {
        std::thread::spawn(move || watch_sessions(keeper));
    }
}

/// Records the sessions that descendants create, on a system that gives their orphans to init.
fn watch_sessions(keeper: ProcessIdentity) {
    const INTERVAL: Duration = Duration::from_millis(20);

    let mut previous_pids = Vec::new();
    let mut had_changed = false;
    loop {
        let began = Instant::now();
        let pids = SystemProcessTable.pids();
        let has_changed = pids != previous_pids;
        // Look twice, because a process creates its session just after it appears.
        if has_changed || had_changed {
            descendants(keeper, |_| false);
        }
        previous_pids = pids;
        had_changed = has_changed;

        // Rest in proportion to the work, which limits the load on a busy system.
        std::thread::sleep(INTERVAL.max(began.elapsed() * 10));
    }
}

/// Waits for a child, and meanwhile reaps every other child, such as an adopted orphan.
#[must_use]
pub fn wait(child: Child) -> Option<ExitStatus> {
    loop {
        match process::wait(WaitOptions::empty()) {
            Ok(Some((id, status))) if id == Pid::from_child(&child) => {
                return Some(ExitStatus::from_raw(status.as_raw()));
            }
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(_) => return None,
        }
    }
}

/// Converts a process id. Ids 0 and 1 are refused, because as group ids they would signal the
/// caller's own group or every process.
fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(id).ok().filter(|id| *id > 1)?)
}

/// A short-lived command and its children, which can be killed together.
pub(crate) struct ProcessTree(Pid);

impl ProcessTree {
    pub(crate) fn prepare(command: &mut Command) -> &mut Command {
        command.process_group(0)
    }

    pub(crate) fn adopt(leader: u32) -> Option<Self> {
        pid(leader).map(Self)
    }

    pub(crate) fn kill(self) {
        // Ignore the error if the group is already empty.
        let _ = process::kill_process_group(self.0, Signal::KILL);
    }
}

/// Returns the signal that ended a process.
#[must_use]
pub fn signal_of(status: ExitStatus) -> Option<i32> {
    status.signal()
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;
    use crate::ancestry::ProcessAncestry;

    #[test]
    fn a_group_is_found_among_all_processes_until_its_members_have_ended() {
        let (group, mut child) =
            ProcessGroup::spawn(Command::new("tail").args(["-f", "/dev/null"])).unwrap();
        let me = ProcessAncestry::current().unwrap().me;
        let leader = ProcessAncestry::of(child.id()).unwrap().me;
        assert_eq!(group.members().iter().map(|entry| entry.process).collect::<Vec<_>>(), [leader]);
        let reused =
            |process: ProcessIdentity| ProcessIdentity { start: process.start + 1, ..process };
        assert!(ProcessGroup::left_by(reused(me), reused(leader)).is_none());
        ProcessGroup::left_by(me, leader).unwrap().kill();
        assert_eq!(signal_of(child.wait().unwrap()), Some(9));
        assert!(!group.has_members() && ProcessGroup::left_by(me, leader).is_none());
    }

    #[test]
    fn a_session_with_an_older_process_or_the_caller_is_not_a_groups_own() {
        // macOS has Perl, but no `setsid`.
        let (program, arguments) = if cfg!(target_os = "linux") {
            ("setsid", ["sh", "-c", "exec >&-; read line"])
        } else {
            ("perl", ["-MPOSIX", "-e", "setsid; close STDOUT; <STDIN>"])
        };
        let mut command = Command::new(program);
        command.args(arguments);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        io::read_to_string(child.stdout.take().unwrap()).unwrap();
        let other = SystemProcessTable.entry(child.id()).unwrap();
        let sessions =
            BTreeSet::from([0, 1, SystemProcessTable.own_entry().unwrap().session, other.session]);

        let keeper = |start| ProcessIdentity { pid: 2, start };
        assert_eq!(without_shared(keeper(0), sessions.clone()), [other.session].into());
        assert_eq!(without_shared(keeper(other.process.start + 1), sessions), [].into());
        child.wait().unwrap();
    }
}
