//! Says what an unanswered question is waiting for.
//! Spec: §8.4, §8.2 "expect"

use std::time::Duration;

use messaging_core::stage::Stage;
use messaging_ipc::shapes::Expect;

use crate::input::address::starting::AGENT_START;

/// How long a device may take to reconnect, or an agent to wake.
const STALL_GRACE: Duration = Duration::from_secs(4);

/// What keeps the recipient from answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerObstacle {
    ThisDeviceOffline,
    RecipientOffline,
    /// The relay has the question. A key directory takes minutes to notice that a device is offline.
    Unconfirmed,
    NotRunning,
    /// The agent is idle, and the question does not wake it.
    NotWoken,
    HeldByJudge,
    /// An agent asks, and its person has yet to see the question.
    HeldForPerson,
    /// The agent runs a turn, and has not confirmed the question.
    Busy,
    /// The agent runs a turn, and has read the question.
    Working,
    /// The agent has read the question, and runs no turn.
    Stopped,
    /// The question was read, and the window is closed.
    ReadThenClosed,
}

impl AnswerObstacle {
    /// Derives the obstacle from the question's stage and the recipient's presence.
    pub(super) const fn of(stage: Stage, expect: Option<Expect>, is_offline: bool) -> Option<Self> {
        match (expect, stage) {
            (Some(Expect::Offline), _) | (_, Stage::Accepted) if is_offline => {
                Some(Self::ThisDeviceOffline)
            }
            (Some(Expect::Offline), _) => Some(Self::RecipientOffline),
            (_, Stage::Relayed) => Some(Self::Unconfirmed),

            (Some(Expect::Kept), Stage::Delivered | Stage::Held) => Some(Self::NotRunning),
            (Some(Expect::NextPrompt), Stage::Delivered) => Some(Self::NotWoken),
            (Some(Expect::NextTurn), Stage::Delivered) => Some(Self::Busy),
            (Some(Expect::NextTurn), Stage::HandedToAgent | Stage::Read) => Some(Self::Working),
            (Some(Expect::NextPrompt), Stage::HandedToAgent | Stage::Read) => Some(Self::Stopped),
            (Some(Expect::Kept), Stage::HandedToAgent | Stage::Read) => Some(Self::ReadThenClosed),
            _ => None,
        }
    }

    /// Whether a question that is answered promptly may pass through it.
    pub(super) const fn may_be_brief(self) -> bool {
        matches!(self, Self::NotRunning | Self::NotWoken | Self::Unconfirmed)
            || !self.keeps_question_unread()
    }

    pub(super) const fn keeps_question_unread(self) -> bool {
        !matches!(self, Self::Busy | Self::Working | Self::Stopped | Self::ReadThenClosed)
    }

    /// Returns its name in JSON.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::ThisDeviceOffline => "this_device_offline",
            Self::RecipientOffline => "recipient_offline",
            Self::Unconfirmed => "unconfirmed",
            Self::NotRunning => "not_running",
            Self::NotWoken => "not_woken",
            Self::HeldByJudge => "held_by_judge",
            Self::HeldForPerson => "held_for_person",
            Self::Busy => "busy",
            Self::Working => "working",
            Self::Stopped => "stopped",
            Self::ReadThenClosed => "read_then_closed",
        }
    }

    /// Describes the obstacle. `silent_host` is the reason why this device is offline, if another computer is at fault.
    pub(super) fn describe(self, stage: Stage, silent_host: Option<&str>) -> String {
        match (self, silent_host) {
            (Self::ThisDeviceOffline, Some(words)) if stage == Stage::Accepted => {
                format!("{words}; the question will be sent when it is back")
            }
            (Self::ThisDeviceOffline, Some(words)) => words.to_owned(),
            _ => self.meaning(stage).to_owned(),
        }
    }

    const fn meaning(self, stage: Stage) -> &'static str {
        match (self, stage) {
            (Self::ThisDeviceOffline, Stage::Accepted) => {
                "this device is offline, and the question will be sent when it reconnects"
            }
            (Self::ThisDeviceOffline, _) => "this device is offline",
            (Self::RecipientOffline, _) => "the recipient's device is offline",
            (Self::Unconfirmed, _) => {
                "the recipient's device has not confirmed it, and may be asleep"
            }
            (Self::NotRunning, _) => "the agent is not running",
            (Self::NotWoken, _) => "the agent is idle until its owner wakes it",
            (Self::Busy, _) => "the agent is busy, with this question or with earlier work",
            (Self::Working, _) => "the agent has read the question, and is working",
            (Self::Stopped, _) => {
                "the question was read, but the agent's window is idle, so it may be waiting for its owner"
            }
            (Self::ReadThenClosed, _) => "the question was read, but the agent's window is closed",
            (Self::HeldForPerson, _) => {
                "the question is not sent until your person has seen it in `messaging allow`"
            }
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
    /// Whether the window closed while its agent was working.
    pub(super) was_interrupted: bool,
    pub(super) obstacle: Option<AnswerObstacle>,
}

impl QuestionProgress {
    /// Recognises a window that was closed in the middle of its turn.
    pub(super) const fn following(self, previous: Self) -> Self {
        use AnswerObstacle::{Busy, NotRunning, ReadThenClosed, Working};

        match (previous.obstacle, self.obstacle) {
            (Some(Busy | Working), Some(ReadThenClosed)) => {
                Self { obstacle: Some(NotRunning), was_interrupted: true, ..self }
            }
            (_, Some(ReadThenClosed)) if previous.was_interrupted => previous,
            _ => self,
        }
    }

    /// Returns how long the obstacle must last before it counts.
    pub(super) const fn grace(self) -> Duration {
        match self.obstacle {
            Some(AnswerObstacle::NotRunning) => AGENT_START,
            _ => STALL_GRACE,
        }
    }

    /// Whether a short wait is pointless. The owner of a closed window can still answer.
    pub(super) const fn is_stalled(self) -> bool {
        match self.obstacle {
            Some(AnswerObstacle::NotRunning) => !self.needs_approval,
            Some(
                AnswerObstacle::ThisDeviceOffline
                | AnswerObstacle::RecipientOffline
                | AnswerObstacle::HeldByJudge,
            ) => true,
            Some(_) | None => false,
        }
    }

    /// Returns a sentence for each change since `previous`.
    pub(super) fn describe_changes(
        self,
        previous: Self,
        stage: Stage,
        silent_host: Option<&str>,
    ) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.needs_approval && !previous.needs_approval {
            sentences.push("Waiting for the recipient to answer or allow the question.".to_owned());
        }
        if previous.needs_approval && !self.needs_approval {
            sentences.push("The recipient has accepted the question.".to_owned());
        }
        if let Some(obstacle) = self.obstacle
            && self.obstacle != previous.obstacle
        {
            sentences.push(format!("No answer yet: {}.", obstacle.describe(stage, silent_host)));
        }

        sentences
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_window_ends_the_wait_only_if_it_had_been_working() {
        let at =
            |obstacle| QuestionProgress { obstacle: Some(obstacle), ..QuestionProgress::default() };
        let closed = at(AnswerObstacle::ReadThenClosed);

        assert!(closed.following(closed.following(at(AnswerObstacle::Working))).is_stalled());
        assert!(!closed.following(at(AnswerObstacle::NotRunning)).is_stalled());
    }

    #[test]
    fn a_closed_window_gets_the_time_to_restart_before_it_is_reported() {
        for stage in [Stage::Delivered, Stage::Held] {
            let obstacle = AnswerObstacle::of(stage, Some(Expect::Kept), false);
            let progress = QuestionProgress { obstacle, ..QuestionProgress::default() };

            assert!(obstacle.is_some_and(AnswerObstacle::may_be_brief), "{stage:?}");
            assert_eq!(progress.grace(), AGENT_START, "{stage:?}");
        }
    }

    #[test]
    fn question_stalls_only_if_nobody_can_answer_it_now() {
        for (stage, expect, is_offline, name, is_stalled) in [
            (Stage::Accepted, Expect::Offline, true, "this_device_offline", true),
            (Stage::Relayed, Expect::Offline, false, "recipient_offline", true),
            (Stage::Relayed, Expect::Wake, false, "unconfirmed", false),
            (Stage::Held, Expect::Offline, false, "recipient_offline", true),
            (Stage::Delivered, Expect::Kept, false, "not_running", true),
            (Stage::Held, Expect::Kept, false, "not_running", false),
            (Stage::Read, Expect::Kept, false, "read_then_closed", false),
            (Stage::Delivered, Expect::NextTurn, false, "busy", false),
            (Stage::Read, Expect::NextTurn, false, "working", false),
            (Stage::Delivered, Expect::NextPrompt, false, "not_woken", false),
            (Stage::Held, Expect::NextPrompt, false, "", false),
            (Stage::Delivered, Expect::Wake, true, "", false),
        ] {
            let obstacle = AnswerObstacle::of(stage, Some(expect), is_offline);
            let progress = QuestionProgress {
                needs_approval: stage == Stage::Held,
                obstacle,
                ..QuestionProgress::default()
            };

            assert_eq!(obstacle.map_or("", AnswerObstacle::as_str), name);
            assert_eq!(progress.is_stalled(), is_stalled, "{stage:?} {expect:?}");
            assert!(progress.describe_changes(progress, stage, None).is_empty());
        }
    }
}
