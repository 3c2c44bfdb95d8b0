//! Process groups on Unix.
//! Spec: §11 "Workers"

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, ExitStatus};

use rustix::process::{self, Pid, Signal};

use crate::family::Process;
use crate::table::{System, Table as _};

/// A process and those that it starts, named by the leader's id.
#[derive(Clone, Copy, Debug)]
pub struct Group(Pid);

impl Group {
    /// Starts a command as the leader of a new group.
    ///
    /// Errors: the command could not be started.
    pub fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        let child = command.process_group(0).spawn()?;
        Ok((Self(Pid::from_child(&child)), child))
    }

    /// Finds a group that has outlived the keeper whose session it is in. `None` if no process of
    /// it is left, or its id now names another group.
    #[must_use]
    pub fn left_by(keeper: Process, leader: Process) -> Option<Self> {
        let group = Self(pid(leader.pid)?);
        let is_same = match System.entry(leader.pid) {
            Some(found) => found.process == leader && group.has_members(),
            None => group.members().any(|member| member.session == keeper.pid),
        };
        is_same.then_some(group)
    }

    /// Asks every member to exit.
    pub fn terminate(self) {
        // An empty group is no failure.
        let _ = process::kill_process_group(self.0, Signal::TERM);
    }

    /// Kills every member.
    pub fn kill(self) {
        let _ = process::kill_process_group(self.0, Signal::KILL);
    }

    /// Whether a member still runs. Zombies do not count, because a container may never collect them.
    #[must_use]
    pub fn has_members(self) -> bool {
        process::test_kill_process_group(self.0).is_ok()
            && (System.own_entry().is_none() || self.members().next().is_some())
    }

    fn members(self) -> impl Iterator<Item = crate::table::Entry> {
        let entries = System.pids().into_iter().filter_map(|id| System.entry(id));
        entries.filter(move |entry| pid(entry.group) == Some(self.0) && !entry.is_zombie)
    }
}

/// Converts an id. Ids 0 and 1 are refused: as a group they would mean this one, or every process.
fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(id).ok().filter(|id| *id > 1)?)
}

/// A short command and what it starts, which can be killed together.
pub(crate) struct Tree(Group);

impl Tree {
    pub(crate) fn prepare(command: &mut Command) -> &mut Command {
        command.process_group(0)
    }

    pub(crate) fn adopt(leader: u32) -> Option<Self> {
        pid(leader).map(Group).map(Self)
    }

    pub(crate) fn kill(self) {
        self.0.kill();
    }
}

/// Returns the signal that ended a process.
#[must_use]
pub fn signal_of(status: ExitStatus) -> Option<i32> {
    status.signal()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::family::Family;

    #[test]
    fn a_group_is_found_among_all_processes_until_its_members_have_ended() {
        let (group, mut child) =
            Group::spawn(Command::new("tail").args(["-f", "/dev/null"])).unwrap();
        let (me, leader) = (Family::mine().unwrap().me, Family::of(child.id()).unwrap().me);
        assert_eq!(group.members().map(|entry| entry.process).collect::<Vec<_>>(), [leader]);
        assert!(Group::left_by(me, Process { start: leader.start + 1, ..leader }).is_none());
        Group::left_by(me, leader).unwrap().kill();
        assert_eq!(signal_of(child.wait().unwrap()), Some(9));
        assert!(!group.has_members() && Group::left_by(me, leader).is_none());
    }
}
