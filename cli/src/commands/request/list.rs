//! `messaging request list`.
//! Spec: §11, §6.9

use std::collections::BTreeSet;

use messaging_actions::detail::held_message;
use messaging_actions::names::{DisplayNames, format_requester};
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListRequests;
use messaging_ipc::shapes::{Approval, HeldAsk, NoticeFrom, RequestView};

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{
    CliOutput, OutputTable, TableCell, format_past_time, message, wrap_with_prefix,
};

/// List the requests that are waiting for your approval
///
/// Messages and tasks for your agents come first, oldest on top. What your agents have written to colleagues follows,
/// then message requests, then your agents' contact
/// suggestions and their permission prompts.
///
/// A terminal also shows delivered mail that wakes its agent only if you allow it. Piped output leaves that mail out,
/// and --json has it under `delivered`.
///
/// Examples:
///   messaging request list
///   messaging request list --json
///
/// See also: messaging request show, messaging request once, messaging request decline
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestListArgs {}

impl RequestListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mut waiting_requests = link.call::<call::RequestList>(&ListRequests::WAITING).await?;
        let held_requests = link.call::<call::RequestList>(&ListRequests::default()).await?;

        // A script may decline every row, which would fail the tasks that a permission has delivered.
        let held_ids: BTreeSet<_> = held_requests.requests.iter().map(RequestView::id).collect();
        let (requests, delivered): (Vec<_>, Vec<_>) = waiting_requests
            .requests
            .iter()
            .cloned()
            .partition(|request| held_ids.contains(&request.id()));
        if !context.screen.tty {
            waiting_requests.requests.clone_from(&requests);
        }

        let mut table = OutputTable::new(
            &["ID", "KIND", "FROM", "FOR", "AGE", "TEXT"],
            "No requests are waiting for your approval.",
        );
        let names = link.fetch_display_names(&waiting_requests).await;
        for request in &waiting_requests.requests {
            table.add_row(request_row(context, &names, request));
        }
        let approvals = link.approvals().await.approvals;
        for approval in &approvals {
            table.add_row(super::approval::approval_row(&context.screen, approval));
        }
        let warnings = waiting_requests
            .requests
            .iter()
            .map(warnings)
            .chain(approvals.iter().map(|_| (None, None)));
        let (flags, reasons): (Vec<_>, Vec<_>) = warnings.unzip();
        table.add_optional_column("FLAGS", flags.iter().map(Option::as_ref));
        let is_ours = |row: usize| match waiting_requests.requests.get(row) {
            Some(RequestView::Message(held) | RequestView::Task(held)) => held.hold.cause.is_some(),
            _ => false,
        };
        let (judges, ours): (Vec<_>, Vec<_>) = reasons
            .into_iter()
            .enumerate()
            .map(|(row, reason)| if is_ours(row) { (None, reason) } else { (reason, None) })
            .unzip();
        table.add_optional_column("JUDGE", judges.into_iter());
        table.add_optional_column("WHY", ours.into_iter());
        let mut text = table.render(&context.screen);
        // Repeat the sender in full: a terminal truncates the column, and a partial email address
        // proves nothing.
        if context.screen.tty {
            for request in &waiting_requests.requests {
                let Some(sender) = verified_sender(request) else { continue };
                let sender_prefix = format!("{} is from ", request.id());
                text +=
                    &(wrap_with_prefix(context.screen.columns(), &sender_prefix, "  | ", &sender)
                        .join("\n")
                        + "\n");
            }
        }
        let mut report = CliOutput::of(&waiting_requests, text);
        report.json["requests"] = serde_json::json!(requests);
        report.json["approvals"] = serde_json::json!(approvals);
        if !delivered.is_empty() {
            report.json["delivered"] = serde_json::json!(delivered);
        }
        if !context.screen.tty {
            return Ok(report);
        }
        let hints = answer_hints(context, !waiting_requests.requests.is_empty(), &approvals);
        Ok(if hints.is_empty() { report } else { report.with_note(hints.join("\n")) })
    }
}

const ALL_ANSWERS: &str = "`messaging allow ID [--always]` or `messaging deny ID`";

/// Lists the answers that the requests and each agent's prompts accept.
fn answer_hints(context: &CliContext, has_requests: bool, approvals: &[Approval]) -> Vec<String> {
    let format_hint = |whom: &str, verbs: &str| format!("Answer {whom}with {verbs}.");
    let hint_for_prompt = |approval: &Approval| {
        let verbs = if !approval.can_allow {
            "`messaging deny ID`"
        } else if super::approval::offers_always(context, approval) {
            ALL_ANSWERS
        } else {
            "`messaging allow ID` or `messaging deny ID`"
        };
        format_hint(&format!("{} ", approval.asker()), verbs)
    };
    let prompt_hints: BTreeSet<_> =
        approvals.iter().filter(|approval| approval.can_deny).map(hint_for_prompt).collect();

    let audience_phrase = if approvals.is_empty() { "" } else { "other people " };
    let request_hint = has_requests.then(|| format_hint(audience_phrase, ALL_ANSWERS));
    request_hint.into_iter().chain(prompt_hints).collect()
}

/// Returns the request's prompt injection warnings, and the reason why the judge (an optional
/// message check) held it.
fn warnings(request: &RequestView) -> (Option<PeerText>, Option<&PeerText>) {
    let (flags, reason) = match request {
        _ if held_message(request).is_some() => return (None, None),
        RequestView::Message(held) | RequestView::Task(held) => (&held.flags, held.reason.as_ref()),
        RequestView::Contact { flags, .. } => (flags, None),
        RequestView::Suggestion { .. } => return (None, None),
    };
    (message::injection_warning_names(flags).map(PeerText::new), reason)
}

/// Returns the verified sender of a message request.
fn verified_sender(request: &RequestView) -> Option<String> {
    let RequestView::Contact { name, email, org, .. } = request else { return None };
    Some(format_requester(&NoticeFrom {
        name: name.clone(),
        email: email.clone(),
        org: org.clone(),
    }))
}

fn request_row(
    context: &CliContext,
    names: &DisplayNames,
    request: &RequestView,
) -> [TableCell; 6] {
    let held_request_row = |kind, ask: &HeldAsk| {
        let recipient = match &ask.hold.outgoing_to {
            Some(to) if ask.hold.is_held_message() => to.one_line(400),
            _ => ask.to.to_string(),
        };
        [
            TableCell::id(ask.id),
            TableCell::new(kind),
            if ask.hold.unconfirmed && context.screen.tty {
                TableCell::id(format!("unconfirmed {}@{}", ask.person, ask.label))
            } else {
                TableCell::id(names.format_address(&ask.address))
            },
            TableCell::new(recipient),
            TableCell::new(format_past_time(&context.screen, ask.held_at)),
            TableCell::from_peer_text(&add_truncation_ellipsis(&ask.preview)),
        ]
    };
    match request {
        RequestView::Message(held) => held_request_row("message", held),
        RequestView::Task(held) => held_request_row("task", held),
        RequestView::Contact { id, text, at, .. } => [
            TableCell::id(id),
            TableCell::new("contact"),
            TableCell::new(verified_sender(request).unwrap_or_default()),
            TableCell::new("you"),
            TableCell::new(format_past_time(&context.screen, *at)),
            TableCell::from_peer_text(text),
        ],
        RequestView::Suggestion { id, agent, email, at } => [
            TableCell::id(id),
            TableCell::new("suggestion"),
            TableCell::new(agent.as_str()),
            TableCell::new("you"),
            TableCell::new(format_past_time(&context.screen, *at)),
            TableCell::from_peer_text(email),
        ],
    }
}

/// Appends an ellipsis to a preview that may be truncated.
fn add_truncation_ellipsis(preview: &PeerText) -> PeerText {
    let text = preview.as_untrusted();
    // Truncation never splits a surrogate pair, so it may happen one UTF-16 unit early.
    if text.encode_utf16().count() >= 279 { format!("{text}…").into() } else { preview.clone() }
}
