//! `messaging allow` and `messaging deny`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_actions::detail::RequestRecipient;
use messaging_actions::overview::MAILBOX;
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::consent::{Answer, ListRequests, Subject};
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::held::DraftBasis;
use messaging_ipc::methods::share;
use messaging_ipc::shapes::{Direction, HoldCause, RequestView};

use super::answer::{ApprovalKind, RequestAnswerOptions, RequestSelectionArgs};
use super::{revoke, sender};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::candidates;
use crate::input::item::PendingRequestRef;
use crate::people::devices::confirming;
use crate::people::grants;
use crate::terminal::render::CliOutput;

/// Decide about a colleague's request, or allow your agent's message or tool call
///
/// For a colleague's request, shows the same menu as `messaging answer`: have a copy of your agent draft the answer, write
/// one, hand the request to your agent, or deny it. For what your agent has written to a colleague, shows the whole message,
/// which you send, edit or discard. If only one thing is waiting, you can leave out the id.
///
/// In a script, pass the id and --yes. That sends a held message. For a request to an agent it starts a draft, which then waits
/// until you have read it.
///
/// Examples:
///   messaging allow
///   messaging allow --fresh
///   messaging allow 3C4D --always
///   messaging allow 3C4D --answer 2
///
/// See also: messaging deny, messaging request
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AllowArgs {
    /// Request id, its last four or more characters, or the person or agent that asks [default in a terminal: the only request]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Option<String>,
    /// Let your agent do what the message asks, such as editing files; also works on a message that you have already allowed
    #[arg(long, conflicts_with = "answers")]
    act: bool,
    /// Draft from the last commit only, without your conversations and uncommitted changes
    #[arg(long, conflicts_with_all = ["always", "act", "answers"])]
    fresh: bool,
    /// Give this request and the person's later ones to your agent, which has all its tools for them (an idle one still waits for you), or let a worker repeat this exact tool call
    #[arg(long, conflicts_with_all = ["act", "answers"])]
    always: bool,
    /// When your agent asks you a question, answer with option numbers or your own words; repeat for each question
    #[arg(long = "answer", value_name = "TEXT", allow_hyphen_values = true, requires = "id")]
    answers: Vec<String>,
    /// Remove the passages that the judge flagged, and deliver the rest of the message
    #[arg(long, conflicts_with_all = ["always", "act", "answers", "fresh"])]
    redacted: bool,

    /// Release all the messages and tasks that have waited since you restored a backup
    #[arg(long, conflicts_with_all = ["id", "always", "act", "answers", "fresh", "redacted"])]
    restored: bool,
}

/// Deny a request, discard a held message, or take back an approval
///
/// After you deny a request that you had given to your agent, the agent can neither read more of it nor answer it.
///
/// Examples:
///   messaging deny
///   messaging deny 3C4D "Use the staging database."
///
/// See also: messaging allow, messaging request block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DenyArgs {
    /// Request id, its last four or more characters, or the person or agent that asks [default in a terminal: the only request]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Option<String>,
    /// Why: for the model, or for the sender if you agree to send it
    #[arg(value_name = "REASON")]
    reason: Option<String>,

    /// Deny all the messages and tasks that have waited since you restored a backup
    #[arg(long, conflicts_with_all = ["id", "reason"])]
    restored: bool,
}

impl AllowArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
    ) -> Result<CliOutput, CliError> {
        if self.restored {
            return super::restored::answer(context, Answer::Once).await;
        }

        let link = context.connect().await?;
        // A new device comes first, because what it asks may be the person's own request. A no leads on to the requests.
        if self.id.is_none() && !context.globals.yes && crate::terminal::prompt::can_ask() {
            let devices = confirming::waiting(&link).await?;
            if !devices.is_empty() {
                let output = confirming::ask_about_each(context, &link, &devices).await?;
                let requests =
                    link.call::<call::RequestList>(&ListRequests::WAITING).await?.requests;
                if requests.is_empty() {
                    return Ok(output);
                }
            }
        }

        let typed_request_ref =
            self.id.as_deref().and_then(|text| text.trim().parse::<PendingRequestRef>().ok());
        let id = given_or_only_request(
            context,
            &link,
            match (self.act, self.fresh) {
                (true, _) => "allow --act",
                (_, true) => "allow --fresh",
                _ if self.always => "allow --always",
                _ if self.redacted => "allow --redacted",
                _ => "allow",
            },
            self.id,
        )
        .await?;
        let is_plain = !self.act && !self.always && !self.redacted && self.answers.is_empty();
        if is_plain && let Some(exchange) = find_colleagues_request(context, &link, &id).await? {
            let basis = if self.fresh { DraftBasis::Commits } else { DraftBasis::PrivateWork };
            return crate::mail::answering::allow(context, exchange, basis).await;
        }
        if self.fresh {
            let why = "only a colleague's question to an agent can get a draft";
            return Err(CliError::usage(why, "omit --fresh."));
        }

        let answer = match id.find_request(&link).await {
            Ok(RequestView::Contact { .. } | RequestView::Suggestion { .. }) => Answer::Accept,
            _ if self.always => Answer::Always,
            _ => Answer::Once,
        };

        let approval = if self.act {
            ApprovalKind::Act
        } else if self.redacted {
            ApprovalKind::Redacted
        } else {
            ApprovalKind::Plain
        };
        let answer_options = RequestAnswerOptions {
            approval,
            answers: self.answers,
            shows: true,
            is_unnamed: typed_request_ref.as_ref() != Some(&id),
            reason: None,
        };
        RequestSelectionArgs { id, all: false }.answer(context, answer, answer_options).await
    }
}

impl DenyArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
    ) -> Result<CliOutput, CliError> {
        if self.restored {
            return super::restored::answer(context, Answer::Decline).await;
        }

        let (id, reason) = match (self.id, self.reason) {
            (Some(words), None) if words.trim().contains(' ') => (None, Some(words)),
            given => given,
        };

        let link = context.connect().await?;
        if let Some(output) = revoke::take_back(&link, id.as_deref()).await? {
            return Ok(match reason {
                Some(_) => {
                    output.with_note("Your reason was not sent. To explain, use `messaging send`.")
                }
                None => output,
            });
        }

        if id.is_none()
            && let Some(output) = take_back_only_approval(context, &link).await?
        {
            return Ok(output);
        }
        // The person may mean a request that they had allowed, and not know of this one.
        let typed_request_ref = id.as_deref().and_then(|text| text.trim().parse().ok());
        let id = given_or_only_request(context, &link, "deny", id).await?;
        let shows = typed_request_ref.as_ref() != Some(&id)
            && !context.globals.yes
            && crate::terminal::prompt::can_ask();
        let answer_options =
            RequestAnswerOptions { reason, shows, ..RequestAnswerOptions::default() };
        RequestSelectionArgs { id, all: false }
            .answer(context, Answer::Decline, answer_options)
            .await
    }
}

/// Returns the exchange of a request that gets the menu. A plain approval still applies to the others: the person's own
/// messages, those that an offer, a share or a script's mailbox gets, and a trusted colleague's that were stopped.
async fn find_colleagues_request(
    context: &CliContext,
    link: &DaemonLink<'_>,
    id: &PendingRequestRef,
) -> Result<Option<OpenExchange>, CliError> {
    let Ok(request) = id.find_request(link).await else { return Ok(None) };
    let (RequestView::Message(held) | RequestView::Task(held)) = &request else { return Ok(None) };
    let overview = super::show::read_overview(context, link, &request).await?;
    let exchange = overview.attention.exchanges.iter().find(|exchange| exchange.id == held.id);
    let Some(exchange) = exchange.filter(|exchange| exchange.direction == Direction::In) else {
        return Ok(None);
    };
    if overview.is_me(&held.person) || held.hold.cause == Some(HoldCause::RemovedDevice) {
        return Ok(None);
    }

    let client = overview.session(&held.to).and_then(|session| session.client.as_ref());
    let gets_menu = match overview.request_recipient(held) {
        RequestRecipient::Person => {
            held.to.as_str() == MAILBOX && exchange.question.is_some() && !context.globals.yes
        }
        RequestRecipient::Offer => false,
        RequestRecipient::Agent
            if client.is_some_and(|kind| kind.as_str() == share::CLIENT_KIND) =>
        {
            false
        }
        RequestRecipient::Agent => {
            let subject = Subject { person: Some(held.person.clone()), channel: None };
            let has_others = held.chain.as_ref().is_some_and(|chain| chain.depth > 1);
            has_others || grants::fetch_grant(context, link, subject).await?.trusted_until.is_none()
        }
    };
    Ok(gets_menu.then(|| exchange.clone()))
}

/// Offers to take back the only approval, if no request is waiting.
async fn take_back_only_approval(
    context: &CliContext,
    link: &DaemonLink<'_>,
) -> Result<Option<CliOutput>, CliError> {
    if context.globals.yes
        || !crate::terminal::prompt::can_ask()
        || !link.approvals().await.approvals.is_empty()
        || !link.call::<call::RequestList>(&ListRequests::WAITING).await?.requests.is_empty()
    {
        return Ok(None);
    }
    let allowed = revoke::list_allowed(link).await;
    let Some((_, description)) = allowed.first() else { return Ok(None) };

    let question =
        format!("Take back your approval for {}", crate::terminal::render::safe_line(description));
    let id = candidates::single_candidate("deny", "no request is waiting", allowed)?;
    if !context.confirm(&question).await? {
        return Ok(Some(CliOutput::declined()));
    }
    revoke::take_back(link, Some(id.as_str())).await
}

/// Returns the given id, or that of the only request, or the only one of the named agent or person.
async fn given_or_only_request(
    context: &CliContext,
    link: &DaemonLink<'_>,
    verb: &str,
    id: Option<String>,
) -> Result<PendingRequestRef, CliError> {
    let mut prompts = link.approvals().await.approvals;
    if let Some(text) = id.as_deref().map(str::trim) {
        // An id wins, so that no agent can take another's answer by its name.
        let parsed_ref = text.parse::<PendingRequestRef>();
        let is_id = match &parsed_ref {
            Ok(parsed_ref) => {
                parsed_ref.find_approval(link).await?.is_some()
                    || parsed_ref.find_request(link).await.is_ok()
            }
            Err(_) => false,
        };
        prompts.retain(|prompt| !is_id && prompt.asker().eq_ignore_ascii_case(text));
        if prompts.is_empty() {
            if !is_id && let Some(id) = sender::only_request_from(context, link, verb, text).await?
            {
                return Ok(id.into());
            }
            let why = "no request has that id, or comes from that agent or person";
            return parsed_ref.map_err(|_| {
                CliError::new(Code::NotFound, why).with_remedy("see `messaging status`.")
            });
        }
    }

    if context.globals.yes {
        let why = "--yes needs the id, because another request may have come since you looked";
        return Err(CliError::usage(why, "see `messaging status` for it."));
    }
    candidates::require_terminal(verb)?;

    let waiting_requests = link.call::<call::RequestList>(&ListRequests::WAITING).await?;
    let names = link.fetch_display_names(&waiting_requests).await;
    let describe_request = |request: &RequestView| match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            let who = match &held.hold.outgoing_to {
                Some(to) => format!("to {}", to.as_untrusted()),
                None => names.format_address(&held.address),
            };
            format!("{who}: {}", held.preview.as_untrusted())
        }
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => "a new contact".to_owned(),
    };
    let requests = if id.is_none() { &waiting_requests.requests[..] } else { &[] };
    let requests = requests.iter().map(|request| (request.id(), describe_request(request)));
    let prompts = prompts.into_iter();
    let prompts = prompts
        .map(|prompt| (prompt.id, format!("{}: {}", prompt.asker(), prompt.detail.as_untrusted())));
    candidates::single_candidate(verb, "no request is waiting", prompts.chain(requests))
        .map(PendingRequestRef::from)
}
