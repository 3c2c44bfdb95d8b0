//! Checks that a worker's keeper (the process that supervises its command) is alive, and kills the
//! command that a dead keeper left behind.
//! Spec: §11 "Workers"

use messaging_daemon_engine::ProcessId;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::group::ProcessGroup;

/// Whether the keeper and all processes of its command are gone. Processes that this call kills
/// count as gone on the next call.
pub(crate) fn is_lost(keeper: ProcessId, command: Option<ProcessId>) -> bool {
    // If there is no command yet, the keeper may still have left a git process behind.
    let leftover_group =
        || ProcessGroup::left_by(to_identity(keeper), to_identity(command.unwrap_or(keeper)));
    !is_running(keeper) && leftover_group().inspect(|group| group.kill()).is_none()
}

pub(crate) fn is_running(process: ProcessId) -> bool {
    to_identity(process).is_running()
}

fn to_identity(ProcessId { pid, start }: ProcessId) -> ProcessIdentity {
    ProcessIdentity { pid, start }
}
