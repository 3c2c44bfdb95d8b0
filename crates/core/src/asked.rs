//! The outcome of a question to an agent: answered, expired, ended or held for approval, whichever
//! happens first.
//! Spec: §11

use crate::stage::Stage;
use crate::task::TaskState;

/// The outcome reported to a waiting caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A message answered the question, or the task completed or needs input.
    Reply,
    /// The question expired before delivery.
    Expired,
    /// No answer will come: the question was refused, its task ended without a result, or every
    /// recipient is gone.
    Ended,
    /// The question is waiting for approval by the person who owns the recipient agent.
    Held,
    /// No outcome yet.
    Pending,
}

/// The known state of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The delivery stage.
    pub stage: Stage,
    /// The task's state, if the question is a task.
    pub task: Option<TaskState>,
    /// Whether the agent that was asked is still known.
    pub present: bool,
}

impl Outcome {
    /// Derives the outcome from a question's state.
    #[must_use]
    pub const fn of(seen: Seen) -> Self {
        match seen.stage {
            Stage::Expired => return Self::Expired,
            Stage::Rejected => return Self::Ended,
            // For a task, only the task's state decides the outcome; an ordinary reply message does
            // not change it.
            Stage::Replied if seen.task.is_none() => return Self::Reply,
            _ => {}
        }
        match seen.task {
            Some(TaskState::Completed | TaskState::InputRequired | TaskState::AuthRequired) => {
                Self::Reply
            }
            Some(TaskState::Failed | TaskState::Canceled | TaskState::Rejected) => Self::Ended,
            _ if matches!(seen.stage, Stage::Held) => Self::Held,
            _ if !seen.present => Self::Ended,
            _ => Self::Pending,
        }
    }

    /// Returns the outcome's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Reply => "reply",
            Self::Expired => "expired",
            Self::Ended => "ended",
            Self::Held => "held",
            Self::Pending => "pending",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ask_outcome_follows_from_stage_task_state_and_presence() {
        let of = |stage, task, present| Outcome::of(Seen { stage, task, present });
        for stage in Stage::ALL {
            let mail = of(stage, None, true);
            let wanted = match stage {
                Stage::Replied => Outcome::Reply,
                Stage::Rejected => Outcome::Ended,
                Stage::Expired => Outcome::Expired,
                Stage::Held => Outcome::Held,
                _ => Outcome::Pending,
            };
            assert_eq!(mail, wanted, "{stage:?}");
            // If the recipient is gone, a pending question ends. Other outcomes do not change.
            let gone = of(stage, None, false);
            assert_eq!(gone, if wanted == Outcome::Pending { Outcome::Ended } else { wanted });
        }

        for state in TaskState::ALL {
            let task = of(Stage::Read, Some(state), true);
            let wanted = match state.as_str() {
                "TASK_STATE_COMPLETED"
                | "TASK_STATE_INPUT_REQUIRED"
                | "TASK_STATE_AUTH_REQUIRED" => Outcome::Reply,
                _ if state.is_terminal() => Outcome::Ended,
                _ => Outcome::Pending,
            };
            assert_eq!(task, wanted, "{state:?}");
            assert_eq!(of(Stage::Expired, Some(state), true), Outcome::Expired);
        }

        assert_eq!(of(Stage::Replied, Some(TaskState::Working), true), Outcome::Pending);
        assert_eq!(of(Stage::Held, Some(TaskState::Submitted), false), Outcome::Held);
    }
}
