//! Decides what an offer's server does, from its tasks, workers and mail. Nothing here does I/O.
//! Spec: §11 "Offers"

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_ipc::shapes::EndReason;

const WORKING: &str = "The worker is running.";
const WAITING: &str = "The worker waits for the offer's owner to answer a permission prompt.";

/// What the daemon knows of an offer.
#[derive(Debug, Default)]
pub(super) struct OfferServerState {
    /// The tasks that have had a worker.
    pub(super) started: Vec<(Ulid, OfferWorkerProgress)>,
    /// The tasks that may start now.
    pub(super) ready: Vec<Ulid>,
    /// The offer's running workers.
    pub(super) running: Vec<SessionName>,
    /// The unread requests and follow-ups, oldest first.
    pub(super) unread: Vec<OfferUnreadMail>,
}

/// How far a task's worker is.
#[derive(Debug)]
pub(super) enum OfferWorkerProgress {
    /// The daemon has no record of it.
    Gone,
    Ended,
    Running {
        name: SessionName,
        needs_approval: bool,
        /// The status that the requester was last told.
        told: Option<String>,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct OfferUnreadMail {
    pub(super) id: Ulid,
    pub(super) task: Option<Ulid>,
    pub(super) is_follow_up: bool,
    /// Whether its sender is not trusted.
    pub(super) is_guarded: bool,
    pub(super) has_task_ended: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum OfferServerAction {
    /// Sends a task's state and status.
    Report(Ulid, TaskState, &'static str),
    /// Ends a task with its worker's result, and counts the follow-ups that came too late.
    HandBack {
        task: Ulid,
        missed: usize,
    },
    Stop(Vec<SessionName>),
    /// Passes a follow-up to a task's worker, and marks it as read once the worker has it.
    Steer {
        task: Ulid,
        mail: Ulid,
    },
    MarkRead(Ulid),
    Start(Ulid),
}

/// Returns the actions that bring the workers in line with the tasks, in order.
pub(super) fn decide(state: &OfferServerState) -> Vec<OfferServerAction> {
    let mut actions = Vec::new();
    let mut running = Vec::new();
    for (task, progress) in &state.started {
        let task = *task;
        match progress {
            OfferWorkerProgress::Gone => {
                actions.push(OfferServerAction::Report(
                    task,
                    TaskState::Failed,
                    "The worker's record is gone.",
                ));
            }
            OfferWorkerProgress::Ended => {
                let is_missed =
                    |mail: &&OfferUnreadMail| mail.is_follow_up && mail.task == Some(task);
                let missed_count = state.unread.iter().filter(is_missed).count();
                actions.push(OfferServerAction::HandBack { task, missed: missed_count });
            }
            OfferWorkerProgress::Running { name, needs_approval, told } => {
                let status = if *needs_approval { WAITING } else { WORKING };
                if told.as_deref() != Some(status) {
                    actions.push(OfferServerAction::Report(task, TaskState::Working, status));
                }
                running.push((task, name));
            }
        }
    }

    let is_canceled = |name: &&SessionName| running.iter().all(|(_, kept)| kept != name);
    let canceled: Vec<_> = state.running.iter().filter(is_canceled).cloned().collect();
    if !canceled.is_empty() {
        actions.push(OfferServerAction::Stop(canceled));
    }

    // A follow-up stays unread until its worker has it, so that the result can count it.
    for mail in &state.unread {
        match mail.task.filter(|task| running.iter().any(|(id, _)| id == task)) {
            None if mail.has_task_ended => actions.push(OfferServerAction::MarkRead(mail.id)),
            Some(_) if !mail.is_follow_up => actions.push(OfferServerAction::MarkRead(mail.id)),
            Some(task) if !mail.is_guarded => {
                actions.push(OfferServerAction::Steer { task, mail: mail.id })
            }
            _ => {}
        }
    }

    actions.extend(state.ready.iter().copied().map(OfferServerAction::Start));
    actions
}

/// Returns the state in which a worker's end leaves its task.
pub(super) fn final_task_state(reason: EndReason, has_succeeded: bool) -> TaskState {
    match reason {
        EndReason::Exited if has_succeeded => TaskState::Completed,
        EndReason::Stopped => TaskState::Canceled,
        _ => TaskState::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u8) -> Ulid {
        Ulid::parse(&format!("{number:026}")).unwrap()
    }

    fn name(text: &str) -> SessionName {
        SessionName::parse(text).unwrap()
    }

    fn running(needs_approval: bool, told: &str) -> OfferWorkerProgress {
        OfferWorkerProgress::Running {
            name: name("w"),
            needs_approval,
            told: Some(told.to_owned()),
        }
    }

    fn follow_up(number: u8, task: u8) -> OfferUnreadMail {
        let task = Some(id(task));
        OfferUnreadMail {
            id: id(number),
            task,
            is_follow_up: true,
            is_guarded: false,
            has_task_ended: false,
        }
    }

    #[test]
    fn the_requester_is_told_each_change_of_status_once() {
        let report = |status| vec![OfferServerAction::Report(id(1), TaskState::Working, status)];
        for (progress, expected) in [
            (running(false, WORKING), vec![]),
            (running(true, WAITING), vec![]),
            (running(true, WORKING), report(WAITING)),
            (running(false, WAITING), report(WORKING)),
        ] {
            let state = OfferServerState {
                started: vec![(id(1), progress)],
                ..OfferServerState::default()
            };
            assert_eq!(decide(&state), expected);
        }
    }

    #[test]
    fn only_a_trusted_follow_up_to_a_running_worker_becomes_an_instruction() {
        let unread = vec![
            OfferUnreadMail { is_follow_up: false, ..follow_up(10, 1) },
            follow_up(11, 1),
            OfferUnreadMail { is_guarded: true, ..follow_up(12, 1) },
            follow_up(13, 2),
            OfferUnreadMail { has_task_ended: true, ..follow_up(14, 3) },
        ];
        let started = vec![(id(1), running(false, WORKING))];
        let state =
            OfferServerState { started, unread, ready: vec![id(2)], ..OfferServerState::default() };
        let expected = [
            OfferServerAction::MarkRead(id(10)),
            OfferServerAction::Steer { task: id(1), mail: id(11) },
            OfferServerAction::MarkRead(id(14)),
            OfferServerAction::Start(id(2)),
        ];
        assert_eq!(decide(&state), expected);
    }

    #[test]
    fn a_task_ends_with_its_worker_and_a_worker_with_its_task() {
        let state = OfferServerState {
            started: vec![
                (id(1), OfferWorkerProgress::Ended),
                (id(2), OfferWorkerProgress::Gone),
                (id(3), running(false, WORKING)),
            ],
            running: vec![name("w"), name("canceled")],
            unread: vec![
                follow_up(10, 1),
                OfferUnreadMail { is_follow_up: false, ..follow_up(11, 1) },
            ],
            ready: Vec::new(),
        };
        let expected = [
            OfferServerAction::HandBack { task: id(1), missed: 1 },
            OfferServerAction::Report(id(2), TaskState::Failed, "The worker's record is gone."),
            OfferServerAction::Stop(vec![name("canceled")]),
        ];
        assert_eq!(decide(&state), expected);
    }

    #[test]
    fn only_a_clean_exit_completes_a_task() {
        assert_eq!(final_task_state(EndReason::Exited, true), TaskState::Completed);
        assert_eq!(final_task_state(EndReason::Exited, false), TaskState::Failed);
        assert_eq!(final_task_state(EndReason::Limit, true), TaskState::Failed);
        assert_eq!(final_task_state(EndReason::Stopped, false), TaskState::Canceled);
    }
}
