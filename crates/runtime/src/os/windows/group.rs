//! Process groups as job objects.
//! Spec: §11 "Workers"

use std::io;
use std::os::windows::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus};

use messaging_win32::process::JobObjectHandle;

use crate::ancestry::ProcessIdentity;
use crate::group::members;
use crate::table::ProcessTableEntry;

const CREATE_SUSPENDED: u32 = 0x4;

/// A process and its descendants. They all end with the process that started the group.
#[derive(Clone, Copy, Debug)]
pub struct ProcessGroup(&'static JobObjectHandle);

impl ProcessGroup {
    /// Starts a command as the leader of a new group. Its job stays open until this process ends.
    ///
    /// Errors: the command could not be started.
    pub fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        let mut child = ProcessTree::prepare(command).spawn()?;
        let job = JobObjectHandle::adopt(child.id(), true).inspect_err(|_| drop(child.kill()))?;
        Ok((Self(Box::leak(Box::new(job))), child))
    }

    /// Returns `None`: no group outlives its keeper, the process that started it.
    #[must_use]
    pub const fn left_by(_keeper: ProcessIdentity, _leader: ProcessIdentity) -> Option<Self> {
        None
    }

    /// Kills every member, because Windows cannot ask a process to exit.
    pub fn terminate(self) {
        self.kill();
    }

    /// Kills every member.
    pub fn kill(self) {
        for member in self.members() {
            // Ignore errors from processes that have just ended.
            let _ = messaging_win32::process::ProcessHandle::terminate(member.process.pid, 1);
        }
    }

    /// Whether a member still runs.
    #[must_use]
    pub fn has_members(self) -> bool {
        !self.members().is_empty()
    }

    /// Whether another worker's keeper (its supervising process) runs in this job object, and so
    /// would end with this process.
    #[must_use]
    pub fn has_dependents(self) -> bool {
        self.0.members().is_ok_and(|members| members > 0)
    }

    fn members(self) -> Vec<ProcessTableEntry> {
        members(|entry| self.0.contains(entry.process.pid))
    }
}

/// Does nothing: a job keeps its orphans.
pub const fn adopt_orphans() {}

/// Waits for a child.
#[must_use]
pub fn wait(mut child: Child) -> Option<ExitStatus> {
    child.wait().ok()
}

/// A short-lived command and its children, which can be killed together.
pub(crate) struct ProcessTree(JobObjectHandle);

impl ProcessTree {
    /// Makes the command start suspended until [`adopt`](Self::adopt), so that it spawns nothing
    /// outside its job.
    pub(crate) fn prepare(command: &mut Command) -> &mut Command {
        command.creation_flags(CREATE_SUSPENDED)
    }

    pub(crate) fn adopt(pid: u32) -> Option<Self> {
        JobObjectHandle::adopt(pid, false).ok().map(Self)
    }

    pub(crate) fn kill(self) {
        let _ = self.0.terminate(1);
    }
}

/// Returns `None`: no signal ends a process.
#[must_use]
pub const fn signal_of(_: ExitStatus) -> Option<i32> {
    None
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _};
    use std::process::Stdio;

    use super::*;

    #[test]
    fn group_kill_reaches_the_leaders_children() {
        let mut command = crate::program::shell(r#"cmd /c "echo ready & set /p never=""#.as_ref());
        let (group, mut child) =
            ProcessGroup::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped())).unwrap();
        let _input = child.stdin.take();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        assert_eq!(group.0.members().unwrap(), 2);
        assert!(group.has_members());
        group.kill();
        assert_eq!(child.wait().unwrap().code(), Some(1));
        // The pipe reaches end of file only when the inner shell has exited too.
        output.read_to_end(&mut Vec::new()).unwrap();
    }
}
