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

use super::answer::{RequestAnswerOptions, request_sender};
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

/// Describes an answer's effect, and asks for confirmation unless --yes was given.
pub(super) async fn confirm_answer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &AnswerRequest,
    options: &RequestAnswerOptions,
) -> Result<AnswerConfirmation, CliError> {
    let &AnswerRequest { id, answer, all } = params;
    let mut question = wording::ACT.to_owned();
    let mut sender_note = String::new();
    let mut is_plain_allow =
        options.shows && answer == Answer::Once && !options.is_redacted && !options.act;
    if !options.act {
        let preview = link.call::<call::RequestAnswerPreview>(params).await.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidRequest,
                "check the kind of request with `messaging request show`.",
            )
        })?;
        is_plain_allow &= preview.to.is_some();
        question = guard_promise::complete_answer_preview(
            link.borrow(),
            &context.socket_location()?,
            params,
            &preview,
        )
        .await;
        if preview.from.email.is_some() {
            sender_note = format!(" Verified sender: {}.", preview.from.verified());
        }
    }

    let will_prompt = !context.globals.yes && prompt::can_ask();
    let mut detail = ItemDetail::default();
    let mut shown = Vec::new();
    if options.shows
        || options.act
        || (will_prompt && matches!(answer, Answer::Once | Answer::Always))
    {
        (detail, shown) = show_requests(context, link, params, options.act, will_prompt).await?;
    }
    let question_for =
        |action| detail.choices.iter().find(|choice| choice.action == action)?.question.clone();
    let act_question = if options.act { question_for(UserAction::Instruct(id)) } else { None };
    if !all && let Some(own) = act_question.or_else(|| question_for(UserAction::Answer(id, answer)))
    {
        question = own + &sender_note;
    }
    if options.is_redacted {
        question += " The judge's passages are removed first.";
    }

    if is_plain_allow && will_prompt {
        if let Some(output) = fresh::offer(context, link, id).await? {
            return Ok(AnswerConfirmation::Ended(output));
        }
        if !context.globals.json
            && let Some(question) = question_for(UserAction::AllowConversation(id))
        {
            return confirm_conversation(&(question + &sender_note)).await;
        }
    } else if is_plain_allow {
        fresh::note_if_closed(context, link, id).await;
        if context.globals.yes
            && let Some(warning) = guard_warning(context, link, id).await
        {
            context.print_note(warning);
        }
    }
    Ok(match context.confirm(&question).await? {
        true if all && will_prompt && matches!(answer, Answer::Once | Answer::Always) => {
            AnswerConfirmation::Shown(shown)
        }
        true => AnswerConfirmation::AsGiven,
        false => AnswerConfirmation::Ended(CliOutput::declined()),
    })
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
    is_act: bool,
    will_prompt: bool,
) -> Result<(ItemDetail, Vec<Ulid>), CliError> {
    let screen = OutputSettings::for_questions();
    let list_params = if is_act { ListRequests::FOR_ACT } else { ListRequests::WAITING };
    let mut requests = link.call::<call::RequestList>(&list_params).await?.requests;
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
        let text = if is_named && (will_prompt || is_act) {
            let overview = show::read_overview(context, link, request).await?;
            detail = overview.describe_request(request);
            let is_for_offer = matches!(request, RequestView::Task(held) if overview.request_recipient(held) == RequestRecipient::Offer && !overview.is_me(&held.person));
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
