//! Says what an unanswered question is waiting for.
//! Spec: §8.4, §8.2 "expect"

use messaging_core::stage::Stage;
use messaging_ipc::shapes::Expect;

/// What keeps the recipient from answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerObstacle {
    ThisDeviceOffline,
    RecipientOffline,
    NotRunning,
    /// The agent is idle, and the question does not wake it.
    NotWoken,
    HeldByJudge,
}

impl AnswerObstacle {
    /// Derives the obstacle from the question's stage and the recipient's presence.
    pub(super) const fn of(stage: Stage, expect: Option<Expect>, is_offline: bool) -> Option<Self> {
        match (expect, stage) {
            (Some(Expect::Offline), _) | (_, Stage::Accepted) if is_offline => {
                Some(Self::ThisDeviceOffline)
            }
            (Some(Expect::Offline), _) => Some(Self::RecipientOffline),
            // A fresh conversation may be answering a question that was read.
            (Some(Expect::Kept), Stage::Delivered | Stage::Held) => Some(Self::NotRunning),
            (Some(Expect::NextPrompt), Stage::Delivered) => Some(Self::NotWoken),
            _ => None,
        }
    }

    /// Returns its name in JSON.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::ThisDeviceOffline => "this_device_offline",
            Self::RecipientOffline => "recipient_offline",
            Self::NotRunning => "not_running",
            Self::NotWoken => "not_woken",
            Self::HeldByJudge => "held_by_judge",
        }
    }

    pub(super) const fn describe(self, stage: Stage) -> &'static str {
        match (self, stage) {
            (Self::ThisDeviceOffline, Stage::Accepted) => {
                "this device is offline, and the question will be sent when it reconnects"
            }
            (Self::ThisDeviceOffline, _) => "this device is offline",
            (Self::RecipientOffline, _) => "the recipient's device is offline",
            (Self::NotRunning, _) => "the agent is not running",
            (Self::NotWoken, _) => "the agent is idle until its owner wakes it",
            (Self::HeldByJudge, _) => {
                "the judge on this device holds the question in `messaging request list`"
            }
        }
    }
}

/// How far an unanswered question has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct QuestionProgress {
    pub(super) needs_approval: bool,
    pub(super) is_approved: bool,
    pub(super) obstacle: Option<AnswerObstacle>,
}

impl QuestionProgress {
    /// Whether a short wait is pointless. The owner of a closed window can still approve a fresh answer.
    pub(super) const fn is_stalled(self) -> bool {
        match self.obstacle {
            Some(AnswerObstacle::NotRunning) => !self.needs_approval,
            Some(
                AnswerObstacle::ThisDeviceOffline
                | AnswerObstacle::RecipientOffline
                | AnswerObstacle::HeldByJudge,
            ) => true,
            Some(AnswerObstacle::NotWoken) | None => false,
        }
    }

    /// Returns a sentence for each change since `previous`.
    pub(super) fn describe_changes(self, previous: Self, stage: Stage) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.needs_approval && !previous.needs_approval {
            sentences.push("Waiting for the recipient to approve the question.".to_owned());
        }
        if previous.needs_approval && !self.needs_approval {
            sentences.push("The recipient approved the question.".to_owned());
        }
        if let Some(obstacle) = self.obstacle
            && self.obstacle != previous.obstacle
        {
            sentences.push(format!("No answer yet: {}.", obstacle.describe(stage)));
        }

        sentences
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn question_stalls_only_if_nobody_can_answer_it_now() {
        for (stage, expect, is_offline, name, is_stalled) in [
            (Stage::Accepted, Expect::Offline, true, "this_device_offline", true),
            (Stage::Relayed, Expect::Offline, false, "recipient_offline", true),
            (Stage::Held, Expect::Offline, false, "recipient_offline", true),
            (Stage::Delivered, Expect::Kept, false, "not_running", true),
            (Stage::Held, Expect::Kept, false, "not_running", false),
            (Stage::Read, Expect::Kept, false, "", false),
            (Stage::Delivered, Expect::NextPrompt, false, "not_woken", false),
            (Stage::Held, Expect::NextPrompt, false, "", false),
            (Stage::Delivered, Expect::Wake, true, "", false),
        ] {
            let obstacle = AnswerObstacle::of(stage, Some(expect), is_offline);
            let progress = QuestionProgress {
                needs_approval: stage == Stage::Held,
                is_approved: false,
                obstacle,
            };

            assert_eq!(obstacle.map_or("", AnswerObstacle::as_str), name);
            assert_eq!(progress.is_stalled(), is_stalled, "{stage:?} {expect:?}");
            assert!(progress.describe_changes(progress, stage).is_empty());
        }
    }
}
