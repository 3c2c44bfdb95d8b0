//! Asks the person about their workers' permission prompts, while a wait for those workers goes on.
//! Spec: §11 "Activity and approvals"

use messaging_actions::permission;
use messaging_actions::wording;
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::activity::AnswerApproval;
use messaging_ipc::shapes::Approval;

use crate::context::{CliContext, DaemonLink};
use crate::error::ErrorFormat;
use crate::invocation::evidence;
use crate::terminal::prompt::{self, BackgroundQuestion};
use crate::terminal::render::approval::render_for_confirmation;

/// The pause after a question is withdrawn. The next one discards keys from that time, which were meant for the last.
const LATE_ANSWER: std::time::Duration = std::time::Duration::from_secs(2);

/// Shows each prompt once. Only a typed yes allows a call; `--yes` does not.
#[derive(Default)]
pub(super) struct PromptsDuringWait {
    shown: Vec<Ulid>,
    /// The prompt that the question on the screen is about.
    asked: Option<Approval>,
    question: BackgroundQuestion,
}

impl PromptsDuringWait {
    /// Returns `None` unless the person typed the command, and its input and output are their terminal.
    pub(crate) fn new_if_interactive(context: &CliContext) -> Option<Self> {
        let can_ask = context.screen.tty
            && !context.globals.json
            && prompt::can_ask()
            && evidence::is_typed(context);
        can_ask.then(Self::default)
    }

    /// Whether a question is on the screen.
    pub(crate) const fn is_asking(&self) -> bool {
        self.asked.is_some()
    }

    /// Acts on the open question, or else shows the next prompt of these workers. Never waits for an answer.
    pub(crate) async fn advance(
        &mut self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        workers: &[SessionName],
    ) {
        let pending_approvals = link.approvals().await.approvals;
        if let Some(approval) = self.asked.take() {
            match self.question.poll_answer().await {
                Some(true) => context.print_to_stderr(&allow_once(link, &approval).await),
                Some(false) => context.print_to_stderr(&how_to_answer(&approval)),
                None if pending_approvals.iter().any(|other| other.id == approval.id) => {
                    self.asked = Some(approval);
                }
                None => {
                    self.question.withdraw();
                    context.print_to_stderr("The request was answered elsewhere, or has ended.\n");
                    tokio::time::sleep(LATE_ANSWER).await;
                }
            }
            return;
        }

        let is_new = |approval: &Approval| {
            approval.label.is_none()
                && workers.contains(&approval.agent)
                && !self.shown.contains(&approval.id)
        };
        let Some(approval) = pending_approvals.into_iter().find(is_new) else { return };
        self.shown.push(approval.id);
        context.print_to_stderr(&render_for_confirmation(&approval));

        if approval.can_allow && approval.questions().is_empty() {
            self.question.ask(&permission::once_question(&approval));
            self.asked = Some(approval);
        } else {
            context.print_to_stderr(&how_to_answer(&approval));
        }
    }
}

/// Allows the call once, and returns the line that reports the outcome.
async fn allow_once(link: &DaemonLink<'_>, approval: &Approval) -> String {
    let answer = AnswerApproval::new(approval.id, true);
    match link.call::<call::ApprovalAnswer>(&answer).await {
        Ok(_) => wording::describe_answer(approval, true) + "\n",
        Err(fault) => fault.render(ErrorFormat::for_stderr(false)),
    }
}

fn how_to_answer(approval: &Approval) -> String {
    let id = approval.id;
    format!(
        "The request still waits: answer with `messaging allow {id}` or `messaging deny {id}`.\n"
    )
}
