//! Shows a request, and asks the person to confirm their answer to it.
//! Spec: §11, §6.9

use messaging_actions::action::UserAction;
use messaging_actions::detail::{ItemDetail, RequestRecipient};
use messaging_actions::guard_promise;
use messaging_actions::wording;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::current::call;
use messaging_ipc::latest::{ListRequests, RequestView};
use messaging_ipc::params::consent::{Answer, AnswerRequest};
use std::borrow::Borrow as _;

use super::answer::{ApprovalKind, RequestAnswerOptions, request_sender};
use super::{fresh, show};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::item::PendingRequestRef;
use crate::prompt;
use crate::render::CliOutput;
use crate::render::detail::render_detail;
use crate::screen::OutputSettings;

/// What the person has agreed to.
pub(super) enum AnswerConfirmation {
    AsGiven,
    /// They were shown these requests. One that has arrived since is not covered.
    Shown(Vec<Ulid>),
    /// They were asked whether the approval covers follow-ups.
    FollowUps(bool),
    /// They said no, or chose a fresh answer.
    Ended(CliOutput),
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
    /// Whether the request is for a session, unlike a contact request.
    has_recipient: bool,
}

/// Describes an answer's effect, and asks for confirmation unless --yes was given.
pub(super) async fn confirm_answer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    options: &RequestAnswerOptions,
) -> Result<AnswerConfirmation, CliError> {
    let &AnswerRequest { id, answer, all } = params;
    let mode = ConfirmationMode::of(context);
    let effect = preview_answer(context, link, params, options.approval).await?;

    // Nobody is asked to allow a request that they have not seen.
    let asks_to_allow =
        mode == ConfirmationMode::Prompt && matches!(answer, Answer::Once | Answer::Always);
    let (detail, shown) = if options.shows || options.approval == ApprovalKind::Act || asks_to_allow
    {
        show_requests(context, link, params, options.approval, mode).await?
    } else {
        Default::default()
    };

    let is_plain_allow = options.shows
        && answer == Answer::Once
        && options.approval == ApprovalKind::Plain
        && effect.has_recipient;
    if is_plain_allow
        && let Some(confirmation) =
            offer_alternatives(context, link, id, mode, &detail, &effect).await?
    {
        return Ok(confirmation);
    }

    let question = word_question(params, options.approval, &detail, effect);
    Ok(if !context.confirm(&question).await? {
        AnswerConfirmation::Ended(CliOutput::declined())
    } else if all && asks_to_allow {
        AnswerConfirmation::Shown(shown)
    } else {
        AnswerConfirmation::AsGiven
    })
}

async fn preview_answer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    approval: ApprovalKind,
) -> Result<AnswerEffect, CliError> {
    if approval == ApprovalKind::Act {
        let question = wording::ACT.to_owned();
        return Ok(AnswerEffect { question, sender_note: String::new(), has_recipient: true });
    }

    let preview = link.call::<call::RequestAnswerPreview>(params).await.map_err(|fault| {
        let remedy = "check the kind of request with `messaging request show`.";
        fault.with_remedy_for_code(Code::InvalidRequest, remedy)
    })?;
    let location = context.socket_location()?;
    let question =
        guard_promise::complete_answer_preview(link.borrow(), &location, params, &preview).await;
    let sender_note = match preview.from.email {
        Some(_) => format!(" Verified sender: {}.", preview.from.verified()),
        None => String::new(),
    };
    Ok(AnswerEffect { question, sender_note, has_recipient: preview.to.is_some() })
}

/// Offers a fresh answer or follow-ups in place of a plain approval. Returns `None` if the plain question is still to be asked.
async fn offer_alternatives(
    context: &CliContext,
    link: &DaemonLink<'_>,
    id: Ulid,
    mode: ConfirmationMode,
    detail: &ItemDetail,
    effect: &AnswerEffect,
) -> Result<Option<AnswerConfirmation>, CliError> {
    if mode != ConfirmationMode::Prompt {
        fresh::note_if_closed(context, link, id).await;
        if mode == ConfirmationMode::Yes
            && let Some(warning) = guard_warning(context, link, id).await
        {
            context.print_note(warning);
        }
        return Ok(None);
    }

    if let Some(output) = fresh::offer(context, link, id).await? {
        return Ok(Some(AnswerConfirmation::Ended(output)));
    }
    match question_for(detail, UserAction::AllowConversation(id)) {
        Some(question) if !context.globals.json => {
            confirm_conversation(&(question + &effect.sender_note)).await.map(Some)
        }
        _ => Ok(None),
    }
}

/// Prefers the question of the request's own choice, which the other views ask too, to the daemon's general one.
fn word_question(
    params: &AnswerRequest,
    approval: ApprovalKind,
    detail: &ItemDetail,
    effect: AnswerEffect,
) -> String {
    let &AnswerRequest { id, answer, all } = params;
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

async fn confirm_conversation(question: &str) -> Result<AnswerConfirmation, CliError> {
    let choices = [("y", "Allow with follow-ups"), ("o", "Allow once: only this question")];
    Ok(match prompt::choose(question, &choices).await?.as_str() {
        "y" | "yes" => AnswerConfirmation::FollowUps(true),
        "o" | "once" | "only" => AnswerConfirmation::FollowUps(false),
        _ => AnswerConfirmation::Ended(CliOutput::declined()),
    })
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
            is_held(request.id()) == is_held(params.id) && !super::list::is_stopped(request)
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

async fn guard_warning(
    context: &CliContext,
    link: &DaemonLink<'_>,
    id: Ulid,
) -> Option<&'static str> {
    let request = PendingRequestRef::from(id).find_request(link).await.ok()?;
    let (RequestView::Message(held) | RequestView::Task(held)) = &request else { return None };
    let mut overview = show::read_overview(context, link, &request).await.ok()?;
    if overview.request_recipient(held) == RequestRecipient::Agent {
        overview.guard_warnings.remove(&id)
    } else {
        None
    }
}
