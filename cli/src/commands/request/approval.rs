//! Shows and answers an agent's permission prompt.
//! Spec: §11 "Activity and approvals"

use messaging_actions::{permission, wording};
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::activity::AnswerApproval;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::Approval;
use serde_json::json;

use super::answer::RequestAnswerOptions;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::invocation::access::OWN_TERMINAL;
use crate::invocation::evidence;
use crate::terminal::render::approval::render_for_confirmation;
use crate::terminal::render::{self, CliOutput, TableCell, format_past_time};
use crate::terminal::screen::OutputSettings;

/// Returns a permission prompt's row in `request list`.
pub(super) fn approval_row(screen: &OutputSettings, approval: &Approval) -> [TableCell; 6] {
    let tool_call_text =
        format!("{} {}", approval.tool.as_untrusted(), approval.detail.as_untrusted());
    [
        TableCell::id(approval.id),
        TableCell::new("permission"),
        TableCell::id(screen.format_own_agent(approval.asker())),
        TableCell::new(if approval.can_deny { "you" } else { "its terminal" }),
        TableCell::new(format_past_time(screen, approval.since)),
        TableCell::from_peer_text(&tool_call_text.trim_end().into()),
    ]
}

/// Whether `request always` would accept this prompt from this caller.
pub(super) fn offers_always(context: &CliContext, approval: &Approval) -> bool {
    approval.can_always && evidence::is_typed(context)
}

/// Answers a permission prompt. Before allowing it, shows the prompt and asks for confirmation.
pub(super) async fn answer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    approval: &Approval,
    answer: Answer,
    all: bool,
    RequestAnswerOptions { reason, answers, shows, is_unnamed, .. }: RequestAnswerOptions,
) -> Result<CliOutput, CliError> {
    let id = approval.id;
    let allow = match answer {
        Answer::Once => true,
        Answer::Decline => false,
        Answer::Always if offers_always(context, approval) && !all => true,
        _ => {
            let error_message = if !approval.can_always {
                "this permission prompt can only be allowed once, or denied"
            } else if answer == Answer::Always {
                "`always` must be typed in a terminal, without --all"
            } else {
                "a permission prompt can only be allowed or denied"
            };
            let fault = CliError::new(Code::InvalidRequest, error_message);
            return Err(
                fault.with_remedy(format!("run `messaging allow {id}` or `messaging deny {id}`."))
            );
        }
    };
    let reason = reason.filter(|reason| !reason.trim().is_empty()).map(Str::new).transpose();
    let reason = reason
        .map_err(|_| CliError::usage("the reason is too long", "use at most 2,000 characters."))?;
    let is_question =
        allow && approval.can_allow && !(approval.questions().is_empty() && answers.is_empty());
    let params = if is_question {
        permission::build_question_answers(approval, &answers).map_err(|why| {
            CliError::usage(
                why,
                format!(
                    "see `messaging request show {id}`, and give one --answer for each question."
                ),
            )
        })?
    } else if answer == Answer::Always {
        permission::build_always_answer(id)
    } else {
        AnswerApproval { reason, ..AnswerApproval::new(id, allow) }
    };

    let chosen_answers = render::safe_line(
        &params.answers.iter().map(|answer| answer.as_str()).collect::<Vec<_>>().join("; "),
    );
    let needs_confirmation =
        allow && approval.can_allow && (is_unnamed || !is_question) && !context.globals.yes;
    if needs_confirmation || shows {
        context.print_to_stderr(&render_for_confirmation(approval));
    }
    if needs_confirmation {
        let question = if params.always {
            permission::always_question(approval)
        } else if is_question {
            format!("Answer {}: {chosen_answers}.", approval.asker())
        } else {
            permission::once_question(approval)
        };
        if !context.confirm(&question).await? {
            return Ok(CliOutput::declined());
        }
    }
    let answer_result = link.call::<call::ApprovalAnswer>(&params).await;
    let remedy = if approval.can_deny {
        "check `messaging request list`."
    } else {
        "answer it in the agent's window."
    };
    let unconfirmed_remedy = "check `messaging status` and `messaging request list`, and answer again if it is still listed.";
    answer_result.map_err(|fault| {
        fault
            .with_remedy_for_code(Code::Forbidden, OWN_TERMINAL)
            .with_remedy_for_code(Code::InvalidState, remedy)
            .with_remedy_for_code(Code::RelayUnavailable, unconfirmed_remedy)
    })?;
    let text = if is_question {
        format!("Answered {}: {chosen_answers}", approval.asker())
    } else if params.always {
        permission::ALLOWED_ALWAYS.to_owned()
    } else {
        wording::describe_answer(approval, allow)
    };
    Ok(CliOutput::new(json!({"answered": [id]}), text + "\n"))
}
