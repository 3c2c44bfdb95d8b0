//! Shows a request, and asks the person to confirm their answer to it.
//! Spec: §11, §6.9

use messaging_actions::action::UserAction;
use messaging_actions::detail::{ItemDetail, RequestRecipient, held_message};
use messaging_actions::wording;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, ListRequests};
use messaging_ipc::shapes::RequestView;

use super::answer::{ApprovalKind, RequestAnswerOptions, request_sender};
use super::show;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::detail::render_detail;
use crate::terminal::screen::OutputSettings;

/// What the person has agreed to.
pub(super) enum AnswerConfirmation {
    AsGiven,
    /// They were shown these requests. One that has arrived since is not covered.
    Shown(Vec<Ulid>),
    Declined,
}

/// How the person confirms.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConfirmationMode {
    /// They are asked.
    Prompt,
    /// They gave `--yes`.
    Yes,
    /// There is no terminal in which to ask them.
    Impossible,
}

impl ConfirmationMode {
    fn of(context: &CliContext) -> Self {
        if context.globals.yes {
            Self::Yes
        } else if prompt::can_ask() {
            Self::Prompt
        } else {
            Self::Impossible
        }
    }
}

/// What the daemon says that an answer would do.
struct AnswerEffect {
    question: String,
    /// Names the verified sender, or is empty.
    sender_note: String,
}

/// Describes an answer's effect, and asks for confirmation unless --yes was given.
pub(super) async fn confirm_answer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    options: &RequestAnswerOptions,
) -> Result<AnswerConfirmation, CliError> {
    let &AnswerRequest { answer, all, .. } = params;
    let mode = ConfirmationMode::of(context);
    let effect = preview_answer(link, params, options.approval).await?;

    // Nobody is asked to allow a request that they have not seen.
    let asks_to_allow =
        mode == ConfirmationMode::Prompt && matches!(answer, Answer::Once | Answer::Always);
    let (detail, shown) = if options.shows || options.approval == ApprovalKind::Act || asks_to_allow
    {
        show_requests(context, link, params, options.approval, mode).await?
    } else {
        Default::default()
    };

    let question = word_question(params, options.approval, &detail, effect);
    Ok(if !context.confirm(&question).await? {
        AnswerConfirmation::Declined
    } else if all && asks_to_allow {
        AnswerConfirmation::Shown(shown)
    } else {
        AnswerConfirmation::AsGiven
    })
}

async fn preview_answer(
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    approval: ApprovalKind,
) -> Result<AnswerEffect, CliError> {
    if approval == ApprovalKind::Act {
        let question = wording::ACT.to_owned();
        return Ok(AnswerEffect { question, sender_note: String::new() });
    }

    let preview = link.call::<call::RequestAnswerPreview>(params).await.map_err(|fault| {
        let remedy = "check the kind of request with `messaging request show`.";
        fault.with_remedy_for_code(Code::InvalidRequest, remedy)
    })?;
    let question = wording::complete_answer_preview(params.answer, &preview);
    let sender_note = match preview.from.email {
        Some(_) => format!(" Verified sender: {}.", preview.from.verified()),
        None => String::new(),
    };
    Ok(AnswerEffect { question, sender_note })
}

/// Prefers the question of the request's own choice, which the other views ask too, to the daemon's general one.
fn word_question(
    params: &AnswerRequest,
    approval: ApprovalKind,
    detail: &ItemDetail,
    effect: AnswerEffect,
) -> String {
    let &AnswerRequest { id, answer, all, .. } = params;
    let usual = question_for(detail, UserAction::Answer(id, answer));
    let own = match approval {
        ApprovalKind::Act => question_for(detail, UserAction::Instruct(id)).or(usual),
        ApprovalKind::Plain | ApprovalKind::Redacted => usual,
    };

    let mut question = match own {
        Some(own) if !all => own + &effect.sender_note,
        _ => effect.question,
    };
    if approval == ApprovalKind::Redacted {
        question += " The judge's passages are removed first.";
    }
    question
}

fn question_for(detail: &ItemDetail, action: UserAction) -> Option<String> {
    detail.choices.iter().find(|choice| choice.action == action)?.question.clone()
}

/// Prints every request that the answer allows, and returns the named one with its choices, and the ids of all.
async fn show_requests(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    approval: ApprovalKind,
    mode: ConfirmationMode,
) -> Result<(ItemDetail, Vec<Ulid>), CliError> {
    let screen = OutputSettings::for_questions();
    let is_act = approval == ApprovalKind::Act;
    let mut requests = link.call::<call::RequestList>(&approval.requests()).await?.requests;
    if params.all {
        // --all covers either the held requests or the delivered ones, and none that is already allowed.
        let held = link.call::<call::RequestList>(&ListRequests::default()).await?.requests;
        let is_held = |id| held.iter().any(|request| request.id() == id);
        requests.retain(|request| {
            is_held(request.id()) == is_held(params.id) && held_message(request).is_none()
        });
    }

    let sender = requests
        .iter()
        .find(|request| params.all && request.id() == params.id)
        .and_then(request_sender);

    let mut detail = ItemDetail::default();
    let mut shown = Vec::new();
    for request in &requests {
        let is_named = request.id() == params.id;
        let text = if is_named && (mode == ConfirmationMode::Prompt || is_act) {
            let overview = show::read_overview(context, link, request).await?;
            detail = overview.describe_request(request);
            let is_for_offer = matches!(request, RequestView::Task(held)
                if overview.request_recipient(held) == RequestRecipient::Offer && !overview.is_me(&held.person));
            if is_act
                && is_for_offer
                && detail
                    .choices
                    .iter()
                    .all(|choice| choice.action != UserAction::Instruct(params.id))
            {
                let why = "the offer cannot run this task: the daemon is older than this program, or offers.json is unreadable";
                return Err(
                    CliError::new(Code::InvalidState, why).with_remedy("run `messaging doctor`.")
                );
            }
            render_detail(&screen, &detail)
        } else if is_named || (sender.is_some() && request_sender(request) == sender) {
            show::report_request(&screen, link, request).await?.text
        } else {
            continue;
        };
        context.print_to_stderr(&(text + "\n"));
        shown.push(request.id());
    }
    Ok((detail, shown))
}
