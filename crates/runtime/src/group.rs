//! Starts, signals and watches a command with all its descendants. This is the OS-specific part of
//! running a worker (a background job that an agent starts).
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

pub use crate::os::group::{ProcessGroup, adopt_orphans, signal_of, wait};
use crate::table::{ProcessTable as _, ProcessTableEntry, SystemProcessTable};

/// The first argument of a keeper, the process that supervises a worker.
pub const KEEPER: &str = "--worker-keeper";
/// The variable that marks a group's processes, so that they can be found after their parents have
/// exited.
pub const VARIABLE: &str = "MESSAGING_WORKER_GROUP";

/// How long a command has between the request to exit and being killed.
pub const GRACE: Duration = Duration::from_secs(5);

/// Asks every member to exit, and kills those that are left after `grace`.
pub fn end(group: ProcessGroup, grace: Duration) {
    group.terminate();
    if !wait_until(grace, || !group.has_members()) {
        wait_until(GRACE, || {
            group.kill();
            !group.has_members()
        });
    }
}

/// Polls a condition that no event reports, such as a group being empty. Returns false on timeout.
pub fn wait_until(within: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + within;
    while !holds() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

/// Lists the running processes that `is_root` picks, and their descendants.
///
/// Another worker's keeper (its supervising process) and that keeper's descendants are excluded,
/// because the keeper must still commit that worker's files and report the result. A daemon is
/// excluded too, because other clients depend on it.
pub(crate) fn members(is_root: impl Fn(&ProcessTableEntry) -> bool) -> Vec<ProcessTableEntry> {
    let table: Vec<_> = SystemProcessTable
        .pids()
        .into_iter()
        .filter_map(|pid| SystemProcessTable.entry(pid))
        .collect();
    let mut children = BTreeMap::<u32, Vec<&ProcessTableEntry>>::new();
    for entry in &table {
        children.entry(entry.parent).or_default().push(entry);
    }
    let collect_subtrees = |is_top: &dyn Fn(&ProcessTableEntry) -> bool| {
        let mut pending_entries: Vec<_> = table.iter().filter(|entry| is_top(entry)).collect();
        let mut entries_by_pid = BTreeMap::new();
        while let Some(entry) = pending_entries.pop() {
            if entries_by_pid.insert(entry.process.pid, entry.clone()).is_none() {
                pending_entries.extend(children.get(&entry.process.pid).into_iter().flatten());
            }
        }
        entries_by_pid
    };
    let all_members = collect_subtrees(&is_root);
    let independent_members = collect_subtrees(&|entry| {
        all_members.contains_key(&entry.process.pid) && is_independent(entry)
    });
    all_members
        .into_values()
        .filter(|entry| !entry.is_zombie && !independent_members.contains_key(&entry.process.pid))
        .collect()
}

fn is_independent(entry: &ProcessTableEntry) -> bool {
    match &SystemProcessTable.arguments(entry.process.pid)[..] {
        [_, role] if role == KEEPER => true,
        [name, ..] => std::path::Path::new(name).ends_with("messagingd"),
        [] => false,
    }
}
